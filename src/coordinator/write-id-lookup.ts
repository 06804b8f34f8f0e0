import { hasCode, KvError } from "../core/errors.ts";
import { NO_TIMESTAMP } from "../core/hlc.ts";
import { ID_LOOKUP, namesVersion, type Condition } from "../core/version/strong/condition.ts";
import type { WriteId } from "../core/ids.ts";
import type { WriteIdLookup, WriteRequest } from "../ports/operations.ts";
import { writePlanOf, type ProtocolModules, type WriteOperation } from "./protocol.ts";
import { PROTOCOLS } from "./protocols.ts";
import { announcedAttempt, queryTimestamp } from "./rounds/query-timestamp.ts";
import { queryOrder } from "./rounds/round.ts";

const NEVER_MET: Condition = { ifMatch: ["*"], ifNoneMatch: ["*"] };

/** The write that {@link usedIdOf} takes: a delete, or an increment by 0. It needs the same history as the real one. */
export function lookupRequestOf(lookup: WriteIdLookup): WriteRequest {
  const { arrival, attempt, bucket, key, sentAfter, timeoutMs, update, w } = lookup;
  const { requestId, span, traceparent, user } = lookup;
  return {
    arrival,
    attempt,
    bucket,
    key,
    requestId,
    sentAfter,
    span,
    timeoutMs,
    traceparent,
    user,
    w,
    writeId: lookup.verbatimId,
    update:
      update?.kind === "increment"
        ? { kind: "increment", delta: 0, attempt: update.attempt, after: update.after }
        : undefined,
    content: undefined,
    durability: undefined,
    ttlSeconds: undefined,
  };
}

/**
 * The id that an earlier attempt has used at this key; undefined if none has used the verbatim id. It applies nothing.
 *
 * Invariant: a write takes an id only if the key knows it, or the verbatim id is ruled out. In doubt, neither is safe:
 * the write's own check covers only the id that it takes, and another attempt may have been applied under the other.
 *
 * @throws KvError as a write does, also if the replicas cannot tell
 */
export async function usedIdOf(
  { canonicalId, condition, verbatimId }: WriteIdLookup,
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteId | undefined> {
  // A write that names a version applies once under any id, so it needs no proof.
  const probe = namesVersion(condition) ? NEVER_MET : ID_LOOKUP;
  const isUsed = (writeId: WriteId): Promise<boolean> =>
    isWriteIdUsed({ ...operation, request: { ...operation.request, writeId } }, probe, modules);
  try {
    return (await isUsed(verbatimId)) ? verbatimId : undefined;
  } catch (error) {
    if (error instanceof KvError && (await isUsed(canonicalId).catch(() => false)))
      return canonicalId;
    throw error;
  }
}

/** Whether the key's replicas know the write's id, with any content. */
async function isWriteIdUsed(
  operation: WriteOperation,
  condition: Condition,
  modules: ProtocolModules,
): Promise<boolean> {
  if (operation.target.properties.mode !== "strong") {
    const plan = writePlanOf(operation, modules);
    const order = queryOrder(modules.replicas, plan.preferenceList);
    const attempt = announcedAttempt(plan, NO_TIMESTAMP, modules);
    const { hasRival, witnesses } = await queryTimestamp(plan, order, attempt, modules);
    // A rival may be stored on another replica, or still run. Only a barrier under the same id can stop it.
    return witnesses.length > 0 || hasRival;
  }
  // A proposer looks the id up before it checks the condition.
  const request = { ...operation.request, condition };
  try {
    await PROTOCOLS.strong.write({ ...operation, request }, modules);
    return true;
  } catch (error) {
    if (hasCode(error, "write-id-reused")) return true;
    if (hasCode(error, "condition-unmet")) return false;
    throw error;
  }
}
