import { latin1, latin1Text } from "../../core/encoding/bytes.ts";
import type { ScanRange } from "../../ports/storage.ts";
import { countLeading } from "../../core/binary-search.ts";

/** Values by key, in byte order. An id is a key with one character for each byte. */
export class SortedEntries {
  readonly #values: Map<string, Uint8Array>;
  /** Sorted on first use. */
  #sorted: string[] | undefined;

  constructor(entries: Iterable<readonly [id: string, value: Uint8Array]> = []) {
    this.#values = new Map(entries);
  }

  get(id: string): Uint8Array | undefined {
    return this.#values.get(id);
  }

  /** @param value undefined removes the entry */
  set(id: string, value: Uint8Array | undefined): void {
    const wasThere = this.#values.has(id);
    if (value === undefined) {
      if (wasThere) this.#sorted?.splice(countBelow(this.#sorted, id), 1);
      this.#values.delete(id);
    } else {
      if (!wasThere) this.#sorted?.splice(countBelow(this.#sorted, id), 0, id);
      this.#values.set(id, value);
    }
  }

  copy(): SortedEntries {
    return new SortedEntries(this.#values);
  }

  get ids(): readonly string[] {
    return (this.#sorted ??= [...this.#values.keys()].toSorted((a, b) => (a < b ? -1 : 1)));
  }

  keysIn({ after, before, reverse }: ScanRange): readonly Uint8Array[] {
    const { ids } = this;
    const first = countBelow(ids, `${latin1Text(after)}\0`);
    const keys = ids.slice(first, countBelow(ids, latin1Text(before))).map((id) => latin1(id));
    return reverse === true ? keys.toReversed() : keys;
  }
}

/** How many of the sorted ids are less than this one. */
function countBelow(ids: readonly string[], id: string): number {
  return countLeading(ids, (other) => other < id);
}
