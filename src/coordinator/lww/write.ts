import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, timestampAfter, type HlcTimestamp } from "../../core/hlc.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep } from "../../ports/clock.ts";
import type { WriteResult } from "../../ports/operations.ts";
import {
  writePlanOf,
  type ProtocolModules,
  type SharedPhases,
  type WriteOperation,
} from "../protocol.ts";
import { confirmKnown } from "../rounds/known-write.ts";
import { raiseBarrier, mayBeRetry } from "../rounds/attempt-barrier.ts";
import { announcedAttempt, queryTimestamp } from "../rounds/query-timestamp.ts";
import {
  assignPromptly,
  needsSecondQuery,
  recordAbove,
  type WriteModules,
} from "../rounds/assign-timestamp.ts";
import { checkConnected, replicate, type WritePlan, type Written } from "../rounds/replicate.ts";
import { queryOrder } from "../rounds/round.ts";
import { KeySession } from "../sessions/key-session.ts";
import { writeRestored } from "../rounds/restore-write.ts";

/**
 * Coordinates a PUT or a DELETE in an `lww` bucket. {@link writeAbove} has the protocol.
 *
 * @throws KvError `write-id-reused`, and the errors of {@link Protocol.write}
 */
export async function write(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  const { request, target, w, shared } = operation;
  const session = KeySession.of(request, target, modules);
  const plan = writePlanOf(operation, modules);
  const { version, acked, isReplay } = await (request.restoreStart !== undefined
    ? writeRestored(request.restoreStart, plan, modules)
    : session === undefined
      ? writeAbove(NO_TIMESTAMP, plan, modules, shared)
      : writeInSession(session, plan, modules));
  return {
    version,
    isReplay,
    context: undefined,
    session: session?.tokenAfterWrite(version, acked),
    quorum: { needed: w, acked, epoch: target.epoch },
  };
}

/**
 * Writes a version that supersedes everything the session has seen of the key. If the outcome is unknown, the error
 * carries a session token, so that the client's next write supersedes this one even if it is applied late.
 */
async function writeInSession(
  session: KeySession,
  plan: WritePlan,
  modules: WriteModules,
): Promise<Written> {
  try {
    return await writeAbove(session.newest, plan, modules);
  } catch (error) {
    if (!(error instanceof KvError) || error.outcome === "not-applied") throw error;
    // `stamp` is the write's timestamp, if it got as far as having one.
    const token = session.tokenAfterUnknownWrite(
      (error.data.stamp ?? NO_TIMESTAMP) as HlcTimestamp,
    );
    const data = { ...error.data, session: token };
    throw new KvError(error.code, error.message, data, { cause: error.cause });
  }
}

/**
 * Runs one attempt of a write. A client's retries are further attempts with the same write id, and may overlap with
 * this one. There are three steps:
 *
 * 1. Read this node's clock. Suppose that this came after step 2, and the attempt stalled in between, while a retry and
 *    then a newer write succeeded. The stalled attempt would get the highest timestamp, and replace the newer write.
 * 2. The timestamp query phase finds the highest timestamp of any acknowledged write or returned read. The write's
 *    timestamp is above both that and the clock reading. If the query finds the write id, another attempt has been
 *    applied, and that one is confirmed instead.
 * 3. Send the record to all N replicas, and wait for W durable acknowledgements. If another attempt may still be
 *    running with a higher timestamp, `raiseBarrier` makes the key's later writes take timestamps above that one, so
 *    that it cannot replace them.
 *
 * The timestamp never changes once a replica may have the record. Suppose that A were written first, and moved above a
 * concurrent B on a conflict: readers could see A, then B, then A again.
 *
 * @param newestSeen the highest timestamp that the client's session has seen for the key; the write goes above it
 */
async function writeAbove(
  newestSeen: HlcTimestamp,
  plan: WritePlan,
  modules: WriteModules,
  shared?: SharedPhases,
): Promise<Written> {
  // `actor` identifies this node as a writer. `latest` is the highest timestamp that a correct clock could show now.
  const { timestamp: own, actor, latest } = await assignPromptly(plan, modules.timestamps);
  const assigned = { timestamp: timestampAfter({ own, newest: newestSeen }), actor, latest };
  // The query announces this attempt and its timestamp. Replicas note that, so that attempts with the same write id
  // learn of each other. undefined if R + W ≤ N, or until the upgrade that introduced it is finalised.
  const attempt = announcedAttempt(plan, own, modules, assigned.timestamp);
  const order = queryOrder(modules.replicas, plan.preferenceList);
  const sharedQuery = shared?.queries.query(plan, order, attempt);
  let query = await (sharedQuery ?? queryTimestamp(plan, order, attempt, modules));
  const record = recordAbove(plan, query, assigned);
  const { timestamp } = record;
  // Witnesses are the replicas that know the write id. If there are none, and replicas that disagree have raised the
  // timestamp above the announced one, announce the final one.
  if (query.witnesses.length === 0 && needsSecondQuery(plan, query, assigned))
    query = await queryTimestamp(plan, order, attempt && { ...attempt, timestamp }, modules);
  // If another attempt has been applied, complete that one rather than store the write under a second timestamp.
  const { witnesses } = query;
  if (witnesses.length > 0) return confirmKnown(plan, order, { witnesses, attempt }, modules);
  // With fewer than W replicas connected, fail now, while the write is certainly not applied.
  checkConnected(plan, modules);
  // Fault injection for tests: stall, so that other attempts and writes can overtake this one.
  if (modules.buggify("pause-before-write")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
  // Replicas take a tombstone in a multi-key message for part of a bulk delete, and do not cache it.
  const writes = plan.content === undefined ? undefined : shared?.writes;
  const replicated = { record, timestamp, purpose: "client", shared: writes } as const;
  const acked = await replicate(plan, order, replicated, modules);
  // `hasRival`: a replica has seen the query of another attempt, even if the client calls this one the first.
  if (attempt !== undefined && (mayBeRetry(plan) || query.hasRival))
    await raiseBarrier(plan, order, { tag: attempt.tag, stored: { record, timestamp } }, modules);
  return { version: { timestamp, writeId: plan.identity.writeId }, acked };
}
