import type { KvError } from "../../core/errors.ts";
import { TIMESTAMPS_PER_MS, timestampOfMs, type HlcTimestamp } from "../../core/hlc.ts";
import { KEY_BYTES_MAX } from "../../core/ids.ts";
import { earliestMs, notCovered } from "../../core/key-history/coverage.ts";
import type { Bucket } from "../../core/layout/replica-set.ts";
import type { Version } from "../../core/version/version.ts";
import type { HistoryScope } from "../../ports/history.ts";
import type { KeyHistory } from "./key-history.ts";

/**
 * A change of the cluster configuration is decided within 20 s of its request, and in effect on every node 10 s later.
 * The rest allows for requests in flight and for clock offsets.
 */
const SWITCH_MS = 45_000;

/** A key counts as longer than any prefix. */
export function scopeBytesOf({ prefix }: HistoryScope): number {
  return prefix?.length ?? KEY_BYTES_MAX + 1;
}

/** Checks one request's moment against what the bucket covers, and against what each key turns out to lack. */
export class Coverage {
  /** In Unix milliseconds. It rises with each purge that is met. */
  earliestMs: number;
  /** What the bucket's settings cover. */
  readonly bucketFrom: HlcTimestamp;
  readonly #switchedBy: HlcTimestamp;
  readonly #scopeBytes: number;
  readonly #moment: HlcTimestamp | undefined;

  /** @throws KvError `history-not-covered` */
  constructor(
    bucket: Bucket,
    request: { readonly scope: HistoryScope; readonly moment: HlcTimestamp | undefined },
    wallMs: number,
  ) {
    this.#switchedBy = timestampOfMs((bucket.historySinceMs ?? 0) + SWITCH_MS);
    this.#scopeBytes = scopeBytesOf(request.scope);
    this.#moment = request.moment;
    this.earliestMs = earliestMs(bucket, wallMs);
    this.bucketFrom = timestampOfMs(this.earliestMs);
    const cause =
      this.earliestMs === bucket.historySinceMs
        ? "the history was turned on or extended later"
        : `the bucket keeps replaced versions for only ${bucket.historySeconds} s`;
    this.check(this.bucketFrom, cause);
  }

  /** @throws KvError `history-not-covered` if the moment is before this timestamp */
  check(coveredFrom: HlcTimestamp | undefined, cause: string): void {
    if (coveredFrom !== undefined && this.#moment !== undefined && this.#moment < coveredFrom)
      throw this.errorBefore(coveredFrom, cause);
  }

  errorBefore(coveredFrom: HlcTimestamp, cause: string): KvError {
    return notCovered(Math.ceil(coveredFrom / TIMESTAMPS_PER_MS), cause);
  }

  /** Where a read at this moment begins, so that it passes the versions that {@link checkRecorded} may reject. */
  startOfWalk(moment: HlcTimestamp): HlcTimestamp {
    return moment < this.#switchedBy ? this.#switchedBy : moment;
  }

  /** A purge ends the coverage only of scopes inside its own. @throws KvError `history-not-covered` */
  checkPurge({ marker }: KeyHistory): void {
    if (marker === undefined || this.#scopeBytes < marker.scopeBytes) return;
    this.earliestMs = Math.max(this.earliestMs, Math.ceil(marker.coveredFrom / TIMESTAMPS_PER_MS));
    this.check(marker.coveredFrom, "the history was purged");
  }

  /** @throws KvError `history-not-covered` */
  checkGap({ gapUntil }: KeyHistory): void {
    this.check(gapUntil, "a version of a key was lost");
  }

  /**
   * While the history is being turned on, a write may pass only nodes that do not know of it yet. What it replaces is
   * then not recorded.
   *
   * @throws KvError `history-not-covered`
   */
  checkRecorded({ origin, timestamp }: Version): void {
    if (origin === undefined && timestamp <= this.#switchedBy)
      this.check(timestamp, "a key was written while the history was being turned on");
  }
}
