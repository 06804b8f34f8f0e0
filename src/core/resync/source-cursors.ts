import { compareBytes, EMPTY_BYTES } from "../encoding/bytes.ts";
import type { NodeId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";

interface NextPage {
  readonly source: NodeId;
  readonly after: RecordKey | undefined;
  /** Another source has already supplied keys beyond `after`, so this page is probably a duplicate. */
  readonly isBehind: boolean;
  /** The furthest key of any source, if that is ahead. A page that ends there brings this source level with it. */
  readonly through: RecordKey | undefined;
}

/**
 * Decides which page a node requests next while it copies a key range from several other replicas, its sources. Each
 * source is read completely, with its own cursor. The one that is furthest behind goes next, so all read the same keys
 * at nearly the same time. Their pages are then mostly identical even while clients write, and only one of them has to
 * be sent.
 */
export class SourceCursors {
  readonly #cursors: Map<NodeId, RecordKey | undefined>;
  #furthest: RecordKey | undefined;
  #hasAnyEnded = false;

  /** @param sources in order of preference */
  constructor(sources: readonly NodeId[]) {
    this.#cursors = new Map(sources.map((source) => [source, undefined]));
  }

  /** undefined once every source has ended or failed. */
  get next(): NextPage | undefined {
    const [first] = [...this.#cursors].toSorted(([, a], [, b]) => compare(a, b));
    if (first === undefined) return undefined;
    const [source, after] = first;
    const through = compare(after, this.#furthest) < 0 ? this.#furthest : undefined;
    return { source, after, through, isBehind: through !== undefined || this.#hasAnyEnded };
  }

  /** @param through the last key of the source's page; undefined if it was the last page */
  advance(source: NodeId, through: RecordKey | undefined): void {
    if (through === undefined) {
      this.#hasAnyEnded = true;
      this.#cursors.delete(source);
      return;
    }
    this.#cursors.set(source, through);
    if (compare(through, this.#furthest) > 0) this.#furthest = through;
  }

  fail(source: NodeId): void {
    this.#cursors.delete(source);
  }
}

function compare(a: RecordKey | undefined, b: RecordKey | undefined): number {
  return compareBytes(a ?? EMPTY_BYTES, b ?? EMPTY_BYTES);
}
