import { hasCode } from "../core/errors.ts";
import { NO_TIMESTAMP } from "../core/hlc.ts";
import type { Condition } from "../core/version/strong/condition.ts";
import type { WriteIdLookup, WriteRequest } from "../ports/operations.ts";
import { writePlanOf, type ProtocolModules, type WriteOperation } from "./protocol.ts";
import { PROTOCOLS } from "./protocols.ts";
import { announcedAttempt, queryTimestamp } from "./rounds/query-timestamp.ts";
import { queryOrder } from "./rounds/round.ts";

const NEVER_MET: Condition = { ifMatch: ["*"], ifNoneMatch: ["*"] };

/** The write that {@link isWriteIdKnown} takes: a delete, or an increment by 0. */
export function lookupRequestOf(lookup: WriteIdLookup): WriteRequest {
  const { bucket, key, requestId, span, timeoutMs, traceparent, user, w, writeId } = lookup;
  const isIncrement = lookup.update?.kind === "increment";
  return {
    bucket,
    key,
    requestId,
    span,
    timeoutMs,
    traceparent,
    user,
    w,
    writeId,
    update: isIncrement ? { kind: "increment", delta: 0, attempt: "first" } : undefined,
    content: undefined,
    durability: undefined,
    ttlSeconds: undefined,
    attempt: 1,
  };
}

/**
 * Whether the key's replicas know the write's id, with any content. It applies nothing.
 *
 * @throws KvError as a write does
 */
export async function isWriteIdKnown(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<boolean> {
  if (operation.target.properties.mode !== "strong") {
    const plan = writePlanOf(operation, modules);
    const order = queryOrder(modules.replicas, plan.preferenceList);
    const attempt = announcedAttempt(plan, NO_TIMESTAMP, modules);
    const { witnesses } = await queryTimestamp(plan, order, attempt, modules);
    return witnesses.length > 0;
  }
  // A proposer looks the id up before it checks the condition.
  const request = { ...operation.request, condition: NEVER_MET };
  try {
    await PROTOCOLS.strong.write({ ...operation, request }, modules);
    return true;
  } catch (error) {
    if (hasCode(error, "write-id-reused")) return true;
    if (hasCode(error, "condition-unmet")) return false;
    throw error;
  }
}
