import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { Version, VersionRef } from "../version/version.ts";
import { isSameRef } from "./origin.ts";
import { isExpiryTombstone, registerRefOf } from "./replacement.ts";
import type { StoredVersion } from "./slice.ts";

interface Parent {
  readonly ref: VersionRef;
  /** The timestamp of the version that names it; undefined if it has expired. */
  readonly namedAt: HlcTimestamp | undefined;
}

/**
 * Tells the decided versions of a `strong` key from those of abandoned proposals, as it is shown all of them, newest
 * first. Even an abandoned version names a decided parent (`withParent`). So a walk can begin anywhere: it trusts every
 * name until it has found a decided version, and from then on only that version's.
 */
export class Lineage {
  /** The history lacks a version that was visible until this timestamp. */
  gapUntil: HlcTimestamp | undefined;
  #parents: Parent[] = [];
  #isAnchored = false;

  /** @param head the decided current version, if the walk begins there */
  constructor(head: Version | undefined) {
    if (head === undefined) return;
    const namedAt = isExpiryTombstone(head) ? undefined : head.timestamp;
    this.#parents = [{ ref: registerRefOf(head), namedAt }];
    this.#isAnchored = true;
  }

  /** No older version is decided. */
  get isEnded(): boolean {
    return this.#isAnchored && this.#parents.length === 0;
  }

  isDecided({ ref, version, replacedAt }: StoredVersion): boolean {
    this.pass(ref.timestamp);
    const isDecided =
      replacedAt === undefined || this.#parents.some((parent) => isSameRef(ref, parent.ref));
    if (isDecided) [this.#parents, this.#isAnchored] = [[], true];
    if (isDecided || !this.#isAnchored) {
      const namedAt = version.origin?.followsExpiry === true ? undefined : ref.timestamp;
      for (const parent of version.origin?.replaces ?? [])
        this.#parents.push({ ref: parent, namedAt });
    }
    return isDecided;
  }

  /** Notes that all versions above this timestamp have been shown. */
  pass(timestamp: HlcTimestamp = NO_TIMESTAMP): void {
    for (const { ref, namedAt } of this.#parents) {
      if (ref.timestamp <= timestamp) continue;
      // An expired value may be collected, and then no covered moment precedes it. If one does, the tombstone was not an
      // expiry's, but that of a delete which passed only nodes that did not know of the history yet.
      this.gapUntil ??= namedAt ?? ((ref.timestamp + 1) as HlcTimestamp);
      if (namedAt !== undefined) this.#isAnchored = false;
    }
    this.#parents = this.#parents.filter(({ ref }) => ref.timestamp <= timestamp);
  }
}
