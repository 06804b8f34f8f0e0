import type { CausalContext } from "../../core/causal/causal-context.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import {
  USUAL_W,
  type SequencerResponse,
  type SequencerRequest,
} from "../../core/messages/sequencer.ts";
import { SequencerQuorum } from "../../core/quorum/sequencer-quorum.ts";
import type { WriteEffects } from "../../core/version/update.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Sequencers } from "../../ports/sequencer.ts";
import { writeFailure, type WritePlan, type Written } from "./replicate.ts";
import { Round, type RoundEnd, type RoundModules } from "./round.ts";

/**
 * A write whose key is locked by a transaction is forwarded again only while this share of its timeout is left. With
 * less, it could end with an unknown outcome, or be passed to another replica, whose proposals would preempt those of
 * the transaction.
 */
const LOCKED_LEFT_SHARE_MIN = 0.2;
const LOCKED_RETRY_AFTER_MS = 50;

export interface ForwardModules extends RoundModules {
  readonly sequencers: Sequencers;
}

/**
 * Everything that a sequencer needs to run the operation. `action` is `write`, `read` or `repair`. `step` is one
 * operation of a transaction on this key. `mustNotGrow` is set if the bucket is at its quota.
 */
export interface ForwardPlan
  extends
    WritePlan,
    Pick<SequencerRequest, "action" | "context" | "condition" | "mustNotGrow" | "step"> {}

export interface Forwarded extends Written {
  readonly context: CausalContext;
  readonly effects?: WriteEffects | undefined;
}

/** `unmet`: the condition did not hold, and nothing was written. */
export type ForwardResult =
  | ({ readonly kind: "written" } & Forwarded)
  | Extract<SequencerResponse, { kind: "unmet" | "step" }>;

/**
 * Forwards a `siblings` or `strong` operation to its sequencer: the replica that orders the key's writes, and runs
 * their rounds. That is the first replica in `order` that accepts the operation.
 *
 * The next replica is tried only if the earlier ones provably did nothing. Suppose that n1 does not respond, and n2
 * then performs the write. n1 could still perform it long after the client had its response, and would supersede the
 * writes that were acknowledged in between.
 *
 * @throws KvError the sequencer's error; `write-unavailable` if all replicas rejected the write; `write-unknown` if one
 * may have performed it
 */
export async function forward(
  plan: ForwardPlan,
  order: readonly NodeId[],
  modules: ForwardModules,
): Promise<ForwardResult> {
  const { clock } = modules;
  const begun = clock.now();
  let refusal: KvError | undefined;
  for (const replica of order) {
    const now = clock.now();
    if (refusal !== undefined && isTooLateToFailOver(plan, begun, now)) break;
    let result = await forwardTo(plan, replica, modules);
    while (result.kind === "locked") {
      if (!mayRetryLocked(plan, clock.now())) throw new KeyLockedError(plan);
      // No backoff, because the replica has already waited.
      result = await forwardTo(plan, replica, modules);
    }
    if (result.kind !== "refused") return result;
    refusal ??= result.refusal;
  }
  throw refusedError(plan, refusal);
}

/**
 * Whether two thirds of the time are used. On an overloaded key, a write that starts just before its deadline fails
 * halfway, and only delays the operations that can still succeed.
 */
function isTooLateToFailOver({ deadline }: ForwardPlan, begun: Instant, now: Instant): boolean {
  const leftMs = deadline.endsAt - now;
  const spentMs = now - begun;
  return leftMs < spentMs / 2;
}

function mayRetryLocked(
  { deadline: { begunAt, endsAt }, step }: ForwardPlan,
  now: Instant,
): boolean {
  // A step is not retried here: its transaction sends it again, with a new timeout.
  if (step !== undefined) return false;
  return endsAt - now >= (endsAt - begunAt) * LOCKED_LEFT_SHARE_MIN;
}

/** The order in which to try the replicas after one of them has refused the write. */
export function withRefuserLast(
  order: readonly NodeId[],
  refusedBy: NodeId | undefined,
): readonly NodeId[] {
  if (refusedBy === undefined || !order.includes(refusedBy)) return order;
  return [...order.filter((node) => node !== refusedBy), refusedBy];
}

/** The result of forwarding to one replica. */
type ReplicaResult =
  | ForwardResult
  /** The replica has waited a while for a transaction to release the key, or for a backup. It applied nothing. */
  | { readonly kind: "locked" }
  /** The replica provably applied nothing. `refusal` is its error, if it sent more than a reason code. */
  | { readonly kind: "refused"; readonly refusal: KvError | undefined };

async function forwardTo(
  plan: ForwardPlan,
  replica: NodeId,
  modules: ForwardModules,
): Promise<ReplicaResult> {
  const { deadline } = plan;
  const request = sequencerRequestOf(plan);
  const sequencer = modules.sequencers.of(replica);
  const quorum = new SequencerQuorum();
  const round = new Round<SequencerResponse>(
    {
      name: "forward",
      replicas: [replica],
      // The number of replicas to contact at first.
      first: 1,
      quorum,
      deadline,
      send: (_replica, onResponse, span) =>
        sequencer.sequence(
          request,
          // The deadline in force, which may have been shortened. `endsAt` is always the end of the full timeout.
          deadline.at,
          (response) => onResponse(quorum.classify(response)),
          span,
        ),
    },
    modules,
  );
  return replicaResultOf(plan, quorum, await round.run(), round);
}

export function sequencerRequestOf(plan: ForwardPlan): SequencerRequest {
  const { key, identity, content, ttlSeconds, durability } = plan;
  // `USUAL_W` tells the sequencer to take the bucket's W from its own configuration.
  const w = plan.usesBucketW === true ? USUAL_W : plan.w;
  const { action, context, condition, update, sentAfter, isRetry, mustNotGrow, step } = plan;
  return {
    action,
    key,
    identity,
    content,
    ttlSeconds,
    durability,
    w,
    context,
    condition,
    update,
    // Selects the current wire format of the request, which can carry `update` and `step`.
    withEffects: true,
    sentAfter,
    isRetry,
    mustNotGrow,
    step,
  };
}

/** The result of forwarding to one replica. @throws KvError as {@link forward} */
export function replicaResultOf(
  plan: ForwardPlan,
  quorum: SequencerQuorum,
  end: RoundEnd,
  round: { readonly failures: string },
): ReplicaResult {
  const { identity, action } = plan;
  // `quorum.result` is the sequencer's response. `unmet`, `step` and `locked` pass through unchanged. Without a
  // response, the sequencer has either refused the operation or stayed silent.
  if (quorum.result?.kind === "written") {
    const { timestamp, acked, context: seen, effects } = quorum.result;
    const version = { timestamp, writeId: identity.writeId };
    return { kind: "written", version, acked, context: seen, effects };
  }
  if (quorum.result?.kind === "failed") throw quorum.result.error;
  if (quorum.result !== undefined) return quorum.result;
  // A read or repair is safe to repeat on another replica, whatever this one did.
  const outcome = action === "write" ? quorum.failedOutcome() : "not-applied";
  if (outcome === "unknown" || end === "deadline") {
    throw unconfirmedError(plan, { outcome, end, failures: round.failures });
  }
  return { kind: "refused", refusal: quorum.refusal };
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
