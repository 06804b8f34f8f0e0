import { assert } from "../../core/assert.ts";
import type { CausalContext } from "../../core/causal/vector-clock.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { SequencerRequest, SequencerResponse } from "../../core/messages/sequencer.ts";
import { listedBytesOf } from "../../core/messages/transaction-step.ts";
import { SequencerQuorum } from "../../core/quorum/sequencer-quorum.ts";
import type { OnResponse } from "../../core/response.ts";
import type { WriteEffects } from "../../core/version/update.ts";
import {
  FORWARD_LABEL,
  isTooLateToFailOver,
  mayRetryLocked,
  sequencerRequestOf,
  type ForwardModules,
  type ForwardPlan,
} from "./forward-plan.ts";
import { withReforwarding, withStreamedReforwarding } from "./reforward.ts";
import { writeFailure, type Written } from "../quorum/replicate.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Phase, Recipient } from "../engine/phase.ts";
import { Round, type RoundEnd } from "../engine/round.ts";

const LOCKED_RETRY_AFTER_MS = 50;

export interface Forwarded extends Written {
  readonly context: CausalContext;
  readonly effects?: WriteEffects | undefined;
}

/** `unmet`: the condition did not hold, and nothing was written. */
export type ForwardResult =
  | ({ readonly kind: "written" } & Forwarded)
  | Extract<SequencerResponse, { kind: "unmet" | "step" }>;

/** The item of a round. */
interface Forward {
  readonly plan: ForwardPlan;
  readonly request: SequencerRequest;
  readonly modules: ForwardModules;
}

/**
 * With which others a forward may share a message:
 *
 * - `shared`: those that can wait for each other, because the sequencer responds when all have ended
 * - `streamed`: those of other single writes, each of which gets its response as soon as it has ended
 */
type Sharing = "alone" | "shared" | "streamed";

/** A remote proposer is watched, so that its operations can be forwarded again if it fails (`reforward.ts`). */
const FORWARD: Phase<Forward, SequencerResponse> = {
  name: "forward",
  label: FORWARD_LABEL,
  delegates: true,
  waitsFor: ({ plan }) => plan.preferenceList,
  send: sendAlone,
  sendMany({ deadline, isLocal, node, span }, forwards, onResponse) {
    const modules = forwards[0]?.modules;
    assert(modules !== undefined, "a message has a key");
    const plans = forwards.map(({ plan }) => plan);
    const isWatched = !isLocal && plans.every(mayReforward);
    const respond = isWatched ? withReforwarding(plans, node, onResponse, modules) : onResponse;
    const requests = forwards.map(({ request }) => request);
    modules.sequencers.of(node).sequenceMany(requests, deadline, respond, span);
  },
};

const STREAMED_FORWARD: Phase<Forward, SequencerResponse> = {
  name: "forward",
  label: FORWARD_LABEL,
  delegates: true,
  waitsFor: ({ plan }) => plan.preferenceList,
  send: sendAlone,
  sendStreamed({ deadline, isLocal, node }, forwards, onResponse) {
    const modules = forwards[0]?.modules;
    assert(modules !== undefined, "a message has a key");
    const plans = forwards.map(({ plan }) => plan);
    const respond = isLocal
      ? onResponse
      : withStreamedReforwarding(plans, node, onResponse, modules);
    const requests = forwards.map(({ request }) => request);
    modules.sequencers.of(node).sequenceStreamed(requests, deadline, respond);
  },
};

/**
 * Forwards a `siblings` or `strong` operation to its sequencer. That is the first replica in `order` that accepts the
 * operation.
 *
 * The next replica is tried only if the earlier ones provably did nothing. Suppose that n1 does not respond, and n2
 * then performs the write. n1 could still perform it long after the client had its response, and would supersede the
 * writes that were acknowledged in between. A `strong` proposer would find the write id instead, so `reforward.ts`
 * can go further.
 *
 * @param sharing of the first try, for a caller that knows whether the operation can wait. Later tries travel alone.
 * @throws KvError the sequencer's; `write-unavailable` if all replicas rejected the write; `write-unknown` if one may
 * have performed it
 */
export async function forward(
  plan: ForwardPlan,
  order: readonly NodeId[],
  modules: ForwardModules,
  sharing = sharingOf(plan),
): Promise<ForwardResult> {
  const { clock, engine } = modules;
  const item = { plan, request: sequencerRequestOf(plan), modules };
  /** The index in `order` of the replica that is being tried. */
  let at = 0;
  let begunAt: Instant | undefined;
  /** The first replica's error, if it sent more than a reason code. */
  let refusal: KvError | undefined;
  for (let isFirst = true; ; isFirst = false) {
    const round = roundOf(item, order.slice(at, at + 1), isFirst ? sharing : "alone");
    const end = await engine.run(round);
    const { quorum } = round;
    const { result } = quorum;
    begunAt ??= round.requests[0]?.sentAt;
    if (result?.kind === "written") {
      const { timestamp, acked, context, effects } = result;
      const version = { timestamp, writeId: plan.write.identity.writeId };
      return { kind: "written", version, acked, context, effects };
    }
    if (result?.kind === "failed") throw result.error;
    if (result?.kind === "locked") {
      // The replica has waited a while for a transaction to release the key, or for a backup, so no backoff is needed.
      if (mayRetryLocked(plan, clock.now())) continue;
      throw new KeyLockedError(plan);
    }
    if (result !== undefined) return result;

    // The replica has refused the operation, or stayed silent. A read or repair is safe to repeat on another replica,
    // whatever this one did.
    const outcome = plan.action === "write" ? quorum.failedOutcome() : "not-applied";
    if (outcome === "unknown" || end === "deadline")
      throw unconfirmedError(plan, { outcome, end, failures: round.failures });
    refusal ??= quorum.refusal;
    at += 1;
    const now = clock.now();
    const isTooLate = refusal !== undefined && isTooLateToFailOver(plan, begunAt ?? now, now);
    if (at === order.length || isTooLate || plan.arrival?.isAbandoned === true)
      throw refusedError(plan, refusal);
  }
}

function roundOf(
  item: Forward,
  replicas: readonly NodeId[],
  sharing: Sharing,
): Round<Forward, SequencerResponse, SequencerQuorum> {
  const { opContext, key, step, write } = item.plan;
  return new Round({
    phase: sharing === "streamed" ? STREAMED_FORWARD : FORWARD,
    item,
    sharedKey: sharing === "alone" ? undefined : key,
    bytes: (write.content?.value.length ?? 0) + listedBytesOf(step),
    replicas,
    quorum: new SequencerQuorum(),
    opContext,
  });
}

function sharingOf(plan: ForwardPlan): Sharing {
  const { batch, span } = plan.opContext;
  if (mayReturnValue(plan)) return "alone";
  if (batch !== undefined) return "shared";
  // A traced write needs its own trace context, and a message has only one.
  return plan.mode === "strong" && span === undefined ? "streamed" : "alone";
}

/**
 * The sequencer may respond to these with the key's value, which can be too large for a shared response: a read, a
 * repair and a conditional increment.
 */
function mayReturnValue({ action, write: { condition, update } }: ForwardPlan): boolean {
  return action !== "write" || (condition !== undefined && update?.kind === "increment");
}

/** Only a `strong` proposer would recognise the copy of a write that another one may still run. */
function mayReforward({ mode }: ForwardPlan): boolean {
  return mode === "strong";
}

function sendAlone(
  { deadline, isLocal, node, span }: Recipient,
  { modules, plan, request }: Forward,
  onResponse: OnResponse<SequencerResponse>,
): void {
  const sequencer = modules.sequencers.of(node);
  if (!mayReforward(plan) || isLocal)
    return sequencer.sequence(request, deadline, onResponse, span);
  const respond = withStreamedReforwarding([plan], node, onResponse, modules);
  sequencer.sequence(request, deadline, (response) => respond(response, 0), span);
}

export class KeyLockedError extends KvError {
  constructor({ write }: ForwardPlan) {
    const { writeId } = write.identity;
    const detail =
      "timed out while transactions held the key, or a backup paused writes; nothing was written; retry";
    super("overloaded", detail, { writeId, retryAfterMs: LOCKED_RETRY_AFTER_MS });
  }
}

function unconfirmedError(
  plan: ForwardPlan,
  facts: { outcome: "not-applied" | "unknown"; end: RoundEnd; failures: string },
): KvError {
  const when = facts.end === "deadline" ? " before the deadline" : "";
  return writeFailure(plan, {
    outcome: facts.outcome,
    needed: plan.w,
    acked: 0,
    detail: `the replica that sequences the write did not confirm it${when}${facts.failures}`,
  });
}

/**
 * The error when no replica accepted the write. A replica's refusal says `not-applied`, which is true only of a
 * client's first attempt. An earlier attempt may have been applied, and `writeFailure` takes that into account.
 */
function refusedError(plan: ForwardPlan, refusal: KvError | undefined): KvError {
  if (refusal !== undefined && plan.attempt === 1) return refusal;
  const why = "no replica of the key can sequence the write; nothing was written";
  return writeFailure(plan, {
    outcome: "not-applied",
    needed: plan.w,
    acked: 0,
    detail: refusal?.message ?? why,
  });
}
