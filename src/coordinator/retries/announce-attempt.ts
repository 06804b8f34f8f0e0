import type { QueryingAttempt } from "../../core/attempts/attempt.ts";
import { hasOverlap } from "../../core/buckets/quorum-sizes.ts";
import { crc32OfText } from "../../core/encoding/hash.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { QueryQuorum } from "../../core/quorum/query-quorum.ts";
import type { RoundModules } from "../engine/engine.ts";
import type { AssignedTimestamp } from "../quorum/assign-timestamp.ts";
import type { WritePlan } from "../quorum/write-plan.ts";

/**
 * What a write announces in its timestamp queries. An attempt is one try of a write; all have the same write id.
 * Replicas note it, because a stalled attempt could otherwise overwrite a later write. Say an `lww` attempt announces
 * timestamp 150 and stalls. Its retry finds the note, and makes later writes go above 150 (`attempt-barrier.ts`).
 *
 * Nothing is announced in two cases:
 *
 * - R + W ≤ N. The query may then miss the other attempts, so its responses would prove nothing.
 * - The plan has no `sentAfter`, the earliest time at which the client can have sent the attempt. Internal writes have
 *   none.
 *
 * @param localClock mixed with the node's id, it makes the 32-bit `tag` that tells the attempts of one write apart
 * @param timestamp with which the attempt intends to write. An `lww` write may already know that it must exceed the
 * local clock, and the query's result can raise it further.
 */
export function announcedAttempt(
  plan: WritePlan,
  localClock: HlcTimestamp,
  { replicas }: Pick<RoundModules, "replicas">,
  timestamp = localClock,
): QueryingAttempt | undefined {
  if (plan.write.sentAfter === undefined || !hasOverlap(plan)) return undefined;
  return { tag: (crc32OfText(replicas.self) ^ localClock) >>> 0, timestamp };
}

/**
 * Whether an `lww` write must repeat its timestamp query, because the responses disagreed and raised its timestamp. A
 * query looks up the write id, and announces the timestamp that this attempt of the write intends to use.
 *
 * Suppose that an attempt to write A announces 100. n1 reports 90 as the key's newest timestamp, and n2 later reports
 * 200, so A would get 201. That is unsafe if the client has retried A:
 *
 * - The retry may have been acknowledged between the two responses, and 200 may be the client's next write, B. A at 201
 *   would undo B.
 * - A retry makes later writes exceed the timestamps that other attempts have announced (`raiseBarrier`). n1 would
 *   report 100, so B could get 101 and lose against A.
 *
 * The second query announces 201, and finds the write id if a retry has been acknowledged. That is certain only if
 * R + W > N (`hasOverlap`), so other writes skip it.
 */
export function needsSecondQuery(
  plan: WritePlan,
  query: Pick<QueryQuorum, "agreesOnNewest" | "newest">,
  assigned: AssignedTimestamp,
): boolean {
  return query.newest >= assigned.timestamp && !query.agreesOnNewest && hasOverlap(plan);
}
