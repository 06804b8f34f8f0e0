import { compareBytes, EMPTY_BYTES } from "../encoding/bytes.ts";
import type { NodeId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";

interface NextPage {
  readonly source: NodeId;
  readonly after: RecordKey | undefined;
  /** Another source has already been read beyond `after`, or to its end, so this page is probably a duplicate. */
  readonly isBehind: boolean;
  /** Where the page must end at the latest: the furthest key read from any source. undefined if none is ahead. */
  readonly through: RecordKey | undefined;
}

/**
 * Decides which page a node requests next while it copies a key range from several other replicas, its sources
 * (`node/cluster/resync/copier.ts`). Any one source may have missed a write, so each is read completely, with its own cursor.
 *
 * The source that is furthest behind goes next, which saves traffic. Say that n1 has just sent the keys a to f. n2 is
 * then asked for the keys through f, and is given the digest of n1's page. If its own page is the same, it responds
 * without the records. That is likely even while clients write, because both are read at nearly the same time.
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
