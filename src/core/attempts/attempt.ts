import { msOfTimestamp, type HlcTimestamp } from "../hlc.ts";
import { RECENT_MS, type PastWrite } from "../version/recent-writes.ts";

// What replicas and coordinators exchange about the attempts of one write (docs/design/017-write-ids.md).

/** A retry is certain to find an earlier attempt that was applied up to this long before the retry was sent. */
export const RETRY_HORIZON_MS = 60_000;

/** Allows for the offset between the clock that dated a write or a promotion and this node's. */
export const CLOCK_MARGIN_MS = 5_000;

/** How far back replicas must know the key's writes to rule out that this attempt's write was applied. */
export function earliestAttemptOf({
  sentAfter = Number.POSITIVE_INFINITY,
  isRetry,
}: {
  readonly sentAfter?: number | undefined;
  readonly isRetry?: boolean | undefined;
}): number {
  return isRetry === true ? sentAfter - RETRY_HORIZON_MS : sentAfter;
}

/** An attempt of an `lww` or `siblings` write, as its timestamp query announces it. */
export interface QueryingAttempt {
  /** Tells this attempt from the others with the same write id. */
  readonly tag: number;
  /** It writes with this timestamp, or just above the key's newest. `NO_TIMESTAMP`: it has written already. */
  readonly timestamp: HlcTimestamp;
}

/** A replica's response to a {@link QueryingAttempt}. */
export interface AttemptReport {
  /** The replica would have found the write id if it had stored the write at any time in this many milliseconds. */
  readonly knownMs: number;
  /** The highest timestamp that another attempt has announced; `NO_TIMESTAMP` if none has. */
  readonly rival: HlcTimestamp;
  /** False if the replica may have forgotten an attempt of the last {@link RETRY_HORIZON_MS}, as after a restart. */
  readonly hasAllAttempts: boolean;
}

/** An acceptor's response to the write ids in a prepare request. */
export interface HistoryReport {
  /** As in {@link AttemptReport}. */
  readonly knownMs: number;
  /** In the order of the write ids. */
  readonly writes: readonly (PastWrite | undefined)[];
}

/**
 * The age up to which an attempt can be checked at all. The tombstone and the write id of an older write may have been
 * garbage-collected. The write fence is always older than `RECENT_MS`, although it seems younger to a clock that was
 * set back.
 */
export function attemptAgeMsMax(wallMs: number, fence: HlcTimestamp): number {
  return Math.max(RECENT_MS, wallMs - msOfTimestamp(fence));
}
