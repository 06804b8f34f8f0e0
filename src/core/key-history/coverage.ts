import { KvError } from "../errors.ts";
import { NO_TIMESTAMP, timestampOfMs, type HlcTimestamp } from "../hlc.ts";
import type { BucketName } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import { isFinal } from "../layout/finalisation.ts";
import type { Bucket } from "../layout/replica-set.ts";

// Which moments a bucket's history covers, and how long its records must therefore stay.

/** Earlier releases take the records of a history for corrupt ones. */
const HISTORY_RELEASE = "0.13.0";

/**
 * Sets `historySinceMs` for a change of the bucket's properties.
 *
 * @param wallMs when the change was requested. Every node that can set the property sends it.
 * @throws KvError `bucket-property-invalid` while a node of an earlier release may return
 */
export function withHistory(
  config: ClusterConfig,
  { before, after }: { readonly before: Bucket | undefined; readonly after: Bucket },
  wallMs: number | undefined,
): Bucket {
  if (after.historySeconds === undefined)
    return after.historySinceMs === undefined ? after : { ...after, historySinceMs: undefined };
  if (!isFinal(config, HISTORY_RELEASE)) {
    const detail = `historySeconds: a history needs the upgrade to ${HISTORY_RELEASE} to be finalised, which ends rollbacks; upgrade all members, then run 'kv upgrade finalise'`;
    throw new KvError("bucket-property-invalid", detail);
  }
  if (before?.historySeconds === undefined) return withoutEarlierHistory(after, wallMs);
  const isLonger = after.historySeconds > before.historySeconds;
  if (!isLonger) return { ...after, historySinceMs: before.historySinceMs };
  // What was replaced before the shorter span may already be collected.
  return withoutEarlierHistory(after, wallMs && earliestMs(before, wallMs));
}

/** Has the bucket's history, if it has one, begin at this time. @throws KvError `request-invalid` */
export function withoutEarlierHistory(bucket: Bucket, historySinceMs: number | undefined): Bucket {
  if (bucket.historySeconds === undefined) return bucket;
  if (historySinceMs !== undefined) return { ...bucket, historySinceMs };
  throw new KvError("request-invalid", "the change of the bucket does not say when it was made");
}

/** The earliest moment that the bucket's history covers at this time. Both are in Unix milliseconds. */
export function earliestMs(
  { historySeconds = 0, historySinceMs = 0 }: Bucket,
  wallMs: number,
): number {
  return Math.max(historySinceMs, Math.floor(wallMs) - 1_000 * historySeconds);
}

/**
 * Lowers the GC watermark to the timestamp up to which the bucket's entries, tombstones and expired values may go.
 *
 * Invariant: a version that was visible at a covered moment is on disk. Its entry is dated by its replacement, which
 * followed that moment, and a deleted or expired key keeps its own record. The span counts back from the watermark and
 * not from this node's clock: the watermark trails the slowest member's clock, whereas one clock that jumped a week
 * ahead would erase a week of history.
 */
export function limitedByHistory(
  watermark: HlcTimestamp,
  bucket: Bucket | undefined,
): HlcTimestamp {
  const span = timestampOfMs(1_000 * (bucket?.historySeconds ?? 0));
  // What is left of an earlier history, which was turned off, need not wait.
  const beforeStart = Math.min(watermark, timestampOfMs(bucket?.historySinceMs ?? 0) - 1);
  return Math.max(NO_TIMESTAMP, beforeStart, watermark - span) as HlcTimestamp;
}

export function historyOff(bucket: BucketName): KvError {
  const detail = `to record one from now on, run 'kv bucket set ${bucket} --history 7d'`;
  return new KvError("history-off", detail);
}

/** @param cause why the history does not cover the moment */
export function notCovered(coveredFromMs: number, cause: string): KvError {
  // oxlint-disable-next-line no-restricted-globals -- formats a time, and reads no clock
  const earliest = new Date(coveredFromMs).toISOString();
  const detail = `${cause}; the earliest covered moment is ${earliest}`;
  return new KvError("history-not-covered", detail, { earliest });
}
