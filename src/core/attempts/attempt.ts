import { msOfTimestamp, type HlcTimestamp } from "../hlc.ts";
import { RECENT_MS, type PastWrite } from "../version/recent-writes.ts";

// A write is one client operation. An attempt is one request that carries the write: the first, or a retry. This file
// has what nodes exchange about attempts (docs/design/017-write-ids.md).
//
// Invariant: with R + W > N, no attempt undoes what followed the write's acknowledgement, however late it runs. Suppose
// that a client sends PUT k=A with the id X to n1, which freezes before it reads the request. The client retries
// through n2, gets its acknowledgement, and then writes k=B. Now n1 wakes up. If it ran the first attempt as a new
// write, A would get a timestamp above B's, and the acknowledged B would be lost. Four rules prevent that:
//
// 1. Every attempt looks up its write id before it writes, at a quorum that overlaps every write quorum. The lookup is
//    part of the timestamp query phase, or of the prepare phase in a `strong` bucket. An attempt that finds its id
//    creates no version, and reports the earlier result.
// 2. Replicas remember the ids of overwritten versions too. A record lists its last 16 writes, and a replica keeps each
//    id that leaves the list in its write history for another 10 minutes.
// 3. "Not found" counts only from a replica whose memory reaches back to when the attempt was sent. The node that reads
//    a request knows a lower bound on that time, `sentAfter`, from when it last read its sockets. So if n1 was frozen
//    until the replicas have dropped X, none of them counts, and the attempt fails for lack of a quorum.
// 4. An attempt that did its lookup before the retry was stored cannot be called back, so it is made to lose. In a
//    `strong` bucket, the lookup is valid for one ballot only: the retry's proposal preempts it, and the next round
//    finds X. In the other modes, the replicas note each attempt that queries them, and the retry neutralises those
//    attempts before it is acknowledged (`coordinator/retries/attempt-barrier.ts`).
//
// The invariant has three exceptions:
//
// - Rule 3 covers only the last hop. A request that stalled in a proxy looks new, so it is harmless only while the
//   replicas remember X (`node/http/request/send-times.ts`).
// - The notes of rule 4 are in memory. An `lww` attempt can still win if those replicas have restarted, and its clock
//   was further ahead than the restart took.
// - The notes of rule 4 are kept for only two minutes. A retry that comes later, well past `RETRY_HORIZON_MS`, may find
//   none, and then does not neutralise the earlier attempt (`node/replica/attempt-log.ts`).

/** A retry is certain to find an earlier attempt that was applied up to this long before the retry was sent. */
export const RETRY_HORIZON_MS = 60_000;

/** Allows for the offset between the clock that dated a write or a promotion and this node's. */
export const CLOCK_MARGIN_MS = 5_000;

/**
 * The earliest instant, on this node's monotonic clock, at which another attempt of the write may have been applied. A
 * replica must remember the key's writes since then to rule that out. A first attempt can only be overtaken by a retry,
 * which is sent after it. A retry may also follow an attempt that was applied before it was sent.
 */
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
  /**
   * The attempt will write with this timestamp, or just above the key's newest if that is higher. `NO_TIMESTAMP`: it
   * has written already, and only asks about other attempts.
   */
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
 * garbage-collected.
 *
 * @param fence the write fence. It is always older than `RECENT_MS`, for which write ids are kept, although it seems
 * younger to a clock that was set back.
 */
export function attemptAgeMsMax(wallMs: number, fence: HlcTimestamp): number {
  return Math.max(RECENT_MS, wallMs - msOfTimestamp(fence));
}
