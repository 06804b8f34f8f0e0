import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import { isMet, isRepair, isRuledOut } from "../../core/version/strong/condition.ts";
import type { Condition } from "../../core/version/strong/condition.ts";
import { etagOf } from "../../core/version/etag.ts";
import { viewOf } from "../../core/version/view.ts";
import type { WriteResult } from "../../ports/operations.ts";
import { writePlanOf } from "../protocol.ts";
import type { ProtocolModules, WriteOperation } from "../protocol.ts";
import { forward } from "../rounds/forward.ts";
import type { Forwarded, ForwardModules } from "../rounds/forward.ts";
import type { WritePlan } from "../rounds/replicate.ts";
import { proposingOrder } from "../rounds/round.ts";
import { KeySession } from "../sessions/key-session.ts";

/** @throws KvError `write-id-reused`, and as {@link writeRegister} */
export async function write(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  const { request, target, w } = operation;
  const isWaiting = request.wait !== undefined;
  const condition = request.condition && {
    ...request.condition,
    lease: isWaiting || request.lease === true,
  };
  const session = KeySession.of(request, target, modules);
  const plan = writePlanOf(operation, modules);
  const { version, acked, effects } = await writeRegister(plan, condition, modules);
  // Its client would otherwise believe that it holds a lock that another may hold by now.
  if (isWaiting && effects?.earlier === "superseded") {
    const detail =
      "an earlier attempt was applied, but its version has since expired or been replaced; use a new write id";
    const { writeId } = version;
    throw new KvError("condition-unmet", detail, {
      outcome: "unknown",
      reason: "superseded",
      writeId,
    });
  }
  return {
    version,
    expiresAt: effects?.expiresAt,
    removed: effects?.removed,
    counter: effects?.counter,
    context: undefined,
    fencingToken: version.stamp,
    waitedMs: isWaiting && effects?.earlier === undefined ? 0 : undefined,
    session: session?.token,
    quorum: { needed: w, acked, epoch: target.epoch },
  };
}

/**
 * Atomically checks the condition and writes a `strong` key.
 *
 * @throws KvError `condition-unmet` with the current ETag; `key-not-found` for a touch; otherwise as {@link forward}
 */
async function writeRegister(
  plan: WritePlan,
  condition: Condition | undefined,
  modules: ForwardModules,
): Promise<Forwarded> {
  const order = proposingOrder(modules.replicas, plan.preferenceList);
  const intent = isRepair(condition) ? "repair" : "write";
  const requested = { ...plan, intent, context: undefined, condition } as const;
  const decided = await forward(requested, order, modules);
  if (decided.kind === "written") return decided;
  const { record } = decided;
  const { version } = viewOf(record, NO_TIMESTAMP);
  const present = version?.content === undefined ? undefined : version;
  const detail =
    present === undefined ? "the key has no value" : `the key's current ETag is ${etagOf(present)}`;
  // Unless this is ruled out, an earlier attempt may have changed the key or may still be in flight.
  const isProven = plan.attempt === 1 || isRuledOut(condition, record?.recent ?? EMPTY_BYTES);
  const isMissing =
    plan.update?.kind === "touch" && present === undefined && isMet(condition, present);
  throw new KvError(isMissing ? "key-not-found" : "condition-unmet", detail, {
    outcome: isProven ? "not-applied" : "unknown",
    writeId: plan.identity.writeId,
    ...(present !== undefined && { etag: etagOf(present) }),
  });
}
