import type { HistoryPage, KeyVersion } from "../../client/client.ts";
import { keyBytes } from "../../client/calls/target.ts";
import { equalBytes } from "../../core/encoding/bytes.ts";

/** No page takes this long. A version that is dated later is from a clock that was wrong, and must not block a rollback. */
const PAGE_MS_MAX = 60_000;

/** What the history says about a key that was written after the rollback's target. Its size has a limit. */
export interface ChangedKey {
  readonly key: Uint8Array;
  readonly newest: KeyVersion;
  /** Those of its listed versions that nothing had replaced. */
  readonly current: readonly KeyVersion[];
  /** The moment whose state to restore, as the ETag of a version; undefined: the rollback's target. */
  readonly base: string | undefined;
  /** With `by`: that user has also written before `base`, so one of its siblings may be a write to undo. */
  readonly isBaseMixed: boolean;
  /** With `by`: the latest write of another user, if it came after all of that one's. */
  readonly otherWrite: KeyVersion | undefined;
  /** It was written after the rollback began. */
  readonly isLate: boolean;
}

export interface Selection {
  /** Only keys that this user has written, back to the last write of anyone else. */
  readonly by: string | undefined;
  /** Gets each version that is listed. */
  readonly onVersion?: (version: KeyVersion) => void;
}

/** Folds the versions, which come key by key and newest first, into one item for each key. */
export async function* changedKeys(
  pages: AsyncIterable<HistoryPage> | Iterable<HistoryPage>,
  { by, onVersion }: Selection,
): AsyncGenerator<ChangedKey> {
  let fold: KeyFold | undefined;
  let first: HistoryPage | undefined;
  for await (const page of pages) {
    first ??= page;
    for (const version of page.versions) {
      onVersion?.(version);
      if (fold === undefined || !equalBytes(fold.key, keyBytes(version.key))) {
        yield* fold?.result() ?? [];
        const afterMs = Date.parse(version.lastModified) - Date.parse(first.now);
        const isMisdated = page === first && afterMs > PAGE_MS_MAX;
        fold = new KeyFold(version, { by, isLate: afterMs > 0 && !isMisdated });
      }
      fold.add(version);
    }
  }
  yield* fold?.result() ?? [];
}

class KeyFold {
  readonly key: Uint8Array;
  readonly #newest: KeyVersion;
  readonly #by: string | undefined;
  readonly #isLate: boolean;
  readonly #current: KeyVersion[] = [];
  #isSelected = false;
  #isBaseMixed = false;
  #base: string | undefined;
  #otherWrite: KeyVersion | undefined;

  constructor(newest: KeyVersion, { by, isLate }: { by: string | undefined; isLate: boolean }) {
    this.key = keyBytes(newest.key);
    this.#newest = newest;
    this.#by = by;
    this.#isLate = isLate;
  }

  add(version: KeyVersion): void {
    if (version.isCurrent) this.#current.push(version);
    if (this.#by === undefined || version.user === this.#by) {
      this.#isSelected = true;
      this.#isBaseMixed ||= this.#base !== undefined;
    } else if (this.#isSelected) this.#base ??= version.etag;
    else this.#otherWrite ??= version;
  }

  result(): readonly ChangedKey[] {
    if (!this.#isSelected) return [];
    const [key, newest, current, base] = [this.key, this.#newest, this.#current, this.#base];
    const [isBaseMixed, otherWrite, isLate] = [this.#isBaseMixed, this.#otherWrite, this.#isLate];
    return [{ key, newest, current, base, isBaseMixed, otherWrite, isLate }];
  }
}
