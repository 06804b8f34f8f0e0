import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep } from "../../ports/clock.ts";
import type { WriteResult } from "../../ports/operations.ts";
import { writePlanOf, type ProtocolModules, type WriteOperation } from "../protocol.ts";
import { confirmKnown } from "../rounds/known-write.ts";
import { queryTimestamp } from "../rounds/query-timestamp.ts";
import { assignPromptly, recordAbove, type WriteModules } from "../rounds/assign-timestamp.ts";
import { checkConnected, replicate, type WritePlan, type Written } from "../rounds/replicate.ts";
import { queryOrder } from "../rounds/round.ts";
import { KeySession } from "../sessions/key-session.ts";

/** @throws KvError `write-id-reused`, and the errors of {@link Protocol.write} */
export async function write(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  const { request, target, w } = operation;
  const session = KeySession.of(request, target, modules);
  const plan = writePlanOf(operation, modules);
  const { version, acked } = await (session === undefined
    ? writeAbove(NO_TIMESTAMP, plan, modules)
    : writeInSession(session, plan, modules));
  return {
    version,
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
    const token = session.tokenAfterUnknownWrite(
      (error.data.stamp ?? NO_TIMESTAMP) as HlcTimestamp,
    );
    const data = { ...error.data, session: token };
    throw new KvError(error.code, error.message, data, { cause: error.cause });
  }
}

/**
 * Writes in three steps:
 * - The timestamp query phase finds the highest timestamp of any acknowledged write or returned read, and whether this
 *   write id has already been applied.
 * - One timestamp is assigned, above both that timestamp and this node's clock.
 * - The record is sent to all N replicas, and the write succeeds with W durable acknowledgements.
 *
 * The timestamp never changes during an attempt. Assigning it first and reassigning it on a conflict would let readers
 * see v, z, v.
 *
 * @param newestSeen the highest timestamp that the client's session has seen for the key; the write goes above it
 */
async function writeAbove(
  newestSeen: HlcTimestamp,
  plan: WritePlan,
  modules: WriteModules,
): Promise<Written> {
  modules.timestamps.prepare();
  const order = queryOrder(modules.replicas, plan.preferenceList);
  const { newest, recent, witnesses } = await queryTimestamp(plan, order, modules);
  if (witnesses.length > 0) return confirmKnown(plan, order, witnesses, modules);
  checkConnected(plan, modules);
  if (modules.buggify("pause-before-write")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
  const assigned = await assignPromptly(plan, modules.timestamps);
  const above = newest > newestSeen ? newest : newestSeen;
  const record = recordAbove(plan, { newest: above, recent }, assigned);
  const { timestamp } = record;
  const acked = await replicate(plan, order, { record, timestamp, purpose: "client" }, modules);
  return { version: { timestamp, writeId: plan.identity.writeId }, acked };
}
