import { timestampAfter, type HlcTimestamp } from "../../core/hlc.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep } from "../../ports/clock.ts";
import {
  assignPromptly,
  expiryOf,
  recordAbove,
  type WriteModules,
} from "../quorum/assign-timestamp.ts";
import { queryTimestamp } from "../quorum/query-timestamp.ts";
import { checkConnected, replicate, type Written } from "../quorum/replicate.ts";
import type { WritePlan } from "../quorum/write-plan.ts";
import { announcedAttempt, needsSecondQuery } from "../retries/announce-attempt.ts";
import { mayBeRetry, raiseBarrier } from "../retries/attempt-barrier.ts";
import { confirmKnown } from "../retries/known-write.ts";

/**
 * One attempt of a PUT or a DELETE in an `lww` bucket. A client's retries are further attempts with the same write id,
 * and may overlap with this one.
 *
 * The timestamp never changes once a replica may have the record. Suppose that A were written first, and moved above a
 * concurrent B on a conflict: readers could see A, then B, then A again.
 *
 * @param newestSeen the highest timestamp that the client's session has seen for the key; the write goes above it
 * @throws KvError `write-id-reused`; `write-unavailable` or `no-space` if provably nothing was applied, otherwise
 * `write-unknown`
 */
export async function write(
  plan: WritePlan,
  newestSeen: HlcTimestamp,
  modules: WriteModules,
): Promise<Written> {
  // 1. Read this node's clock, which rarely has to wait for the disk. Suppose that this came after step 2, and the
  // attempt stalled in between, while a retry and then a newer write succeeded. The stalled attempt would get the
  // highest timestamp, and replace the newer write.
  const reading = assignPromptly(plan, modules.timestamps);
  const { timestamp: own, actor, latest } = reading instanceof Promise ? await reading : reading;
  const assigned = { timestamp: timestampAfter({ own, newest: newestSeen }), actor, latest };

  // 2. Query the replicas for the highest timestamp of any acknowledged write or returned read, and go above that too.
  // The query announces this attempt, so that attempts with the same write id learn of each other, unless R + W ≤ N.
  const attempt = announcedAttempt(plan, own, modules, assigned.timestamp);
  let query = await queryTimestamp(plan, attempt, modules);
  const record = recordAbove(plan, query, assigned);
  const { timestamp } = record;
  // If replicas that disagree have raised the timestamp above the announced one, announce the final one.
  if (query.witnesses.length === 0 && needsSecondQuery(plan, query, assigned))
    query = await queryTimestamp(plan, attempt && { ...attempt, timestamp }, modules);

  // 3. Witnesses are replicas that know the write id, so another attempt has been applied. Complete that one, rather
  // than store the write under a second timestamp.
  const { witnesses } = query;
  if (witnesses.length > 0) {
    const known = await confirmKnown(plan, { witnesses, attempt }, modules);
    return { ...known, expiresAt: expiryOf(plan, { timestamp: known.version.timestamp, latest }) };
  }

  // 4. Send the record to all N replicas, and wait for W durable acknowledgements. With fewer than W connected, fail
  // now, while the write is certainly not applied.
  checkConnected(plan, modules);
  // Fault injection for tests: stall, so that other attempts and writes can overtake this one.
  if (modules.buggify("pause-before-write")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
  const acked = await replicate(plan, { record, timestamp, purpose: "client" }, modules);

  // 5. Another attempt may still be running with a higher timestamp. Make the key's later writes go above that one, so
  // that it cannot replace them. `hasRival`: a replica has seen its query, even if the client calls this one the first.
  if (attempt !== undefined && (mayBeRetry(plan.write) || query.hasRival))
    await raiseBarrier(plan, { tag: attempt.tag, stored: { record, timestamp } }, modules);
  const expiresAt = expiryOf(plan, { timestamp, latest });
  return { version: { timestamp, writeId: plan.write.identity.writeId }, acked, expiresAt };
}
