import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import { isMet, isRepair, rulesOutEarlierAttempt } from "../../core/version/strong/condition.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { etagOf } from "../../core/version/etag.ts";
import { viewOf } from "../../core/version/view.ts";
import type { WriteResult } from "../../ports/operations.ts";
import { proposingOrder } from "../engine/replica-order.ts";
import { forward, type ForwardResult } from "../forwarding/forward.ts";
import type { ForwardPlan } from "../forwarding/forward-plan.ts";
import { forwardPlanOf, writeOf, type ProtocolModules, type WriteOperation } from "../protocol.ts";
import { KeySession } from "../sessions/key-session.ts";
import { assert } from "../../core/assert.ts";

/**
 * Coordinates a write of a `strong` key: forwards it to the key's proposer, which checks the condition and writes in
 * one Paxos proposal, and turns the response into the client's result or error.
 *
 * @throws KvError `write-id-reused` from the proposer, and as {@link forward} and {@link writeResultOf}
 */
export async function write(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  // Undefined without a client session. Created first, so that an invalid token fails before anything is written.
  const session = KeySession.of(operation.request, operation.target, modules);
  const plan = planOf(operation, modules);
  const order = proposingOrder(modules.replicas, plan.preferenceList);
  const decided = await forward(plan, order, modules);
  return writeResultOf(operation, plan, decided, session);
}

function planOf(operation: WriteOperation, modules: ProtocolModules): ForwardPlan {
  const { request } = operation;
  // `lease` asks for a TTL that never ends early, as a lock needs, and is valid only with a condition. `wait` implies
  // it: such a write queues until the key has no value, which is how a client acquires a lock.
  const lease = request.wait !== undefined || request.lease === true;
  const condition = request.condition && { ...request.condition, lease };
  // `kv key repair` sends `If-Match: "none"`, which no version matches. The proposer then proposes the current value
  // again, so that stale replicas catch up.
  const action = isRepair(condition) ? "repair" : "write";
  return forwardPlanOf(operation, writeOf(operation, modules, { condition }), {
    mode: "strong",
    action,
  });
}

/** @throws KvError `condition-unmet` with the current ETag; `key-not-found` for a touch */
function writeResultOf(
  { request, target, w }: WriteOperation,
  plan: ForwardPlan,
  decided: ForwardResult,
  session?: KeySession,
): WriteResult {
  if (decided.kind === "unmet") throw unmetError(plan, decided.record);
  // `forward` also serves the steps of transactions, whose results have the kind `step`.
  assert(decided.kind === "written", "only a step has the result of a step");
  const { version, acked, effects } = decided;
  const isWaiting = request.wait !== undefined;
  // A waiting write acquires a lock. If an earlier attempt got the lock and has lost it since, a success would make the
  // client believe that it still holds it.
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
  // The session token stays as it was, because `strong` reads see all writes anyway.
  return {
    version,
    expiresAt: effects?.expiresAt,
    removed: effects?.removed,
    counter: effects?.counter,
    isReplay: effects?.isReplay,
    context: undefined,
    fencingToken: version.timestamp,
    // `WaitingWrites` replaces the 0 with the real wait. If an earlier attempt got the lock, its wait is not known.
    waitedMs: isWaiting && effects?.earlier === undefined ? 0 : undefined,
    session: session?.token,
    quorum: { needed: w, acked, epoch: target.epoch },
  };
}

function unmetError(plan: ForwardPlan, record: StrongRecord | undefined): KvError {
  const { condition } = plan.write;
  // The proposer has already decided whether the value has expired, so view it at time 0.
  const { version } = viewOf(record, NO_TIMESTAMP);
  const live = version?.content === undefined ? undefined : version;
  const detail =
    live === undefined ? "the key has no value" : `the key's current ETag is ${etagOf(live)}`;
  // A retry's condition may have failed because an earlier attempt changed the key, so its outcome is unknown. The
  // exception: it has `If-Match: "v1"`, and the key still lists every write since v1, none of which is this one.
  const isNotApplied =
    plan.attempt === 1 || rulesOutEarlierAttempt(condition, record?.recent ?? EMPTY_BYTES);
  // A touch changes the TTL of an existing value. If its own condition holds, it failed only for lack of a value.
  const isMissing =
    plan.write.update?.kind === "touch" && live === undefined && isMet(condition, live);
  return new KvError(isMissing ? "key-not-found" : "condition-unmet", detail, {
    outcome: isNotApplied ? "not-applied" : "unknown",
    writeId: plan.write.identity.writeId,
    ...(live !== undefined && { etag: etagOf(live) }),
  });
}
