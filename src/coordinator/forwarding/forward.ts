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
import { promised, type Caller } from "../engine/caller.ts";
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

type ForwardRound = Round<Forward, SequencerResponse, SequencerQuorum>;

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
    const isWatched = !isLocal && plans.every(({ mayReforward }) => mayReforward);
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
 * It fails with the sequencer's error; with `write-unavailable` if all replicas rejected the write; and with
 * `write-unknown` if one may have performed it.
 */
export class Forward {
  readonly plan: ForwardPlan;
  readonly request: SequencerRequest;
  readonly modules: ForwardModules;
  readonly #order: readonly NodeId[];
  readonly #caller: Caller<ForwardResult>;
  /** The index in `#order` of the replica that is being tried. */
  #at = 0;
  #begunAt: Instant | undefined;
  /** The first replica's error, if it sent more than a reason code. */
  #refusal: KvError | undefined;

  constructor(
    plan: ForwardPlan,
    order: readonly NodeId[],
    modules: ForwardModules,
    caller: Caller<ForwardResult>,
  ) {
    this.plan = plan;
    this.request = sequencerRequestOf(plan);
    this.modules = modules;
    this.#order = order;
    this.#caller = caller;
  }

  /** Only the first try may share a message. */
  start(): void {
    this.send(sharingOf(this.plan));
  }

  /** Instead of `start`, for a caller that knows whether the operation can wait. */
  send(sharing: Sharing): void {
    const { content, deadline, key, step } = this.plan;
    const round: ForwardRound = new Round({
      phase: sharing === "streamed" ? STREAMED_FORWARD : FORWARD,
      item: this,
      sharedKey: sharing === "alone" ? undefined : key,
      bytes: (content?.value.length ?? 0) + listedBytesOf(step),
      replicas: this.#order.slice(this.#at, this.#at + 1),
      quorum: new SequencerQuorum(),
      deadline,
    });
    this.modules.engine.start(round, () => this.#onResponse(round), this.#caller);
  }

  #onResponse(round: ForwardRound): void {
    const { plan } = this;
    const { result } = round.quorum;
    this.#begunAt ??= round.requests[0]?.sentAt;
    if (result === undefined) return this.#failOver(round);
    if (result.kind === "failed") throw result.error;
    if (result.kind === "locked") {
      // The replica has waited a while for a transaction to release the key, or for a backup, so no backoff is needed.
      if (!mayRetryLocked(plan, this.modules.clock.now())) throw new KeyLockedError(plan);
      return this.send("alone");
    }
    if (result.kind !== "written") return this.#caller.resolve(result);
    const { timestamp, acked, context, effects } = result;
    const version = { timestamp, writeId: plan.identity.writeId };
    this.#caller.resolve({ kind: "written", version, acked, context, effects });
  }

  /** The replica has refused the operation, or stayed silent. */
  #failOver({ end, failures, quorum }: ForwardRound): void {
    const { plan } = this;
    // A read or repair is safe to repeat on another replica, whatever this one did.
    const outcome = plan.action === "write" ? quorum.failedOutcome() : "not-applied";
    if (outcome === "unknown" || end === "deadline")
      throw unconfirmedError(plan, { outcome, end, failures });
    this.#refusal ??= quorum.refusal;
    this.#at += 1;
    const now = this.modules.clock.now();
    const isTooLate =
      this.#refusal !== undefined && isTooLateToFailOver(plan, this.#begunAt ?? now, now);
    if (this.#at === this.#order.length || isTooLate || plan.arrival?.isAbandoned === true)
      throw refusedError(plan, this.#refusal);
    this.send("alone");
  }
}

/** Runs a {@link Forward} from `async` code. */
export function forward(
  plan: ForwardPlan,
  order: readonly NodeId[],
  modules: ForwardModules,
): Promise<ForwardResult> {
  return promised((caller) => new Forward(plan, order, modules, caller).start());
}

function sharingOf(plan: ForwardPlan): Sharing {
  const { batch, span } = plan.deadline;
  if (mayReturnValue(plan)) return "alone";
  if (batch !== undefined) return "shared";
  // `mayReforward` marks a `strong` write. A traced one needs its own trace context, and a message has only one.
  return plan.mayReforward === true && span === undefined ? "streamed" : "alone";
}

/**
 * The sequencer may respond to these with the key's value, which can be too large for a shared response: a read, a
 * repair and a conditional increment.
 */
function mayReturnValue({ action, condition, update }: ForwardPlan): boolean {
  return action !== "write" || (condition !== undefined && update?.kind === "increment");
}

function sendAlone(
  { deadline, isLocal, node, span }: Recipient,
  { modules, plan, request }: Forward,
  onResponse: OnResponse<SequencerResponse>,
): void {
  const sequencer = modules.sequencers.of(node);
  if (plan.mayReforward !== true || isLocal)
    return sequencer.sequence(request, deadline, onResponse, span);
  const respond = withStreamedReforwarding([plan], node, onResponse, modules);
  sequencer.sequence(request, deadline, (response) => respond(response, 0), span);
}

export class KeyLockedError extends KvError {
  constructor({ identity: { writeId } }: ForwardPlan) {
    const detail =
      "timed out while transactions held the key, or a backup paused writes; nothing was written; retry";
    super("overloaded", detail, { writeId, retryAfterMs: LOCKED_RETRY_AFTER_MS });
  }
}

function unconfirmedError(
  plan: ForwardPlan,
  facts: { outcome: "not-applied" | "unknown"; end: RoundEnd | undefined; failures: string },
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
