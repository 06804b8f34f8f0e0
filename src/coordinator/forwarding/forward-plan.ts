import { USUAL_W, type SequencerRequest } from "../../core/messages/sequencer.ts";
import type { Mirror } from "../../core/mirror/mirror.ts";
import type { Instant } from "../../ports/clock.ts";
import type { RequestArrival } from "../../ports/operations.ts";
import type { Sequencers } from "../../ports/sequencer.ts";
import type { WritePlan } from "../quorum/replicate.ts";
import type { RoundModules } from "../engine/engine.ts";

/**
 * A write whose key is locked by a transaction is forwarded again only while this share of its timeout is left. With
 * less, it could end with an unknown outcome, or be passed to another replica, whose proposals would preempt those of
 * the transaction.
 */
const LOCKED_LEFT_SHARE_MIN = 0.2;

/** The name of the phase `forward` in metrics and logs. */
export const FORWARD_LABEL = "mint";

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
    Pick<SequencerRequest, "action" | "context" | "condition" | "mustNotGrow" | "step"> {
  /** A second proposer may run it too (`reforward.ts`). */
  readonly mayReforward?: boolean;
  readonly arrival?: RequestArrival | undefined;
  /** Set if the bucket is replicated to or from another cluster. It may then be read-only, or just promoted. */
  readonly mirror?: Mirror | undefined;
}

export function sequencerRequestOf(plan: ForwardPlan): SequencerRequest {
  const { key, identity, content, ttlSeconds, keepTtl, durability } = plan;
  // `USUAL_W` tells the sequencer to take the bucket's W from its own configuration.
  const w = plan.usesBucketW === true ? USUAL_W : plan.w;
  const { action, context, condition, update, sentAfter, isRetry, mustNotGrow, step } = plan;
  return {
    action,
    key,
    identity,
    content,
    ttlSeconds,
    keepTtl,
    expiresBy: plan.expiresBy,
    isPermanent: plan.isPermanent,
    durability,
    w,
    context,
    condition,
    update,
    sentAfter,
    isRetry,
    mustNotGrow,
    step,
    origin: plan.deadline,
  };
}

/**
 * Whether two thirds of the time are used. On an overloaded key, a write that starts just before its deadline fails
 * halfway, and only delays the operations that can still succeed. It is also too late once the client has given up,
 * because it may have repeated the write under another id, and moved on.
 */
export function isTooLateToFailOver(
  { arrival, deadline }: ForwardPlan,
  begun: Instant,
  now: Instant,
): boolean {
  const leftMs = deadline.endsAt - now;
  const spentMs = now - begun;
  return leftMs < spentMs / 2 || arrival?.isAbandoned === true;
}

export function mayRetryLocked(
  { arrival, deadline: { begunAt, endsAt }, step }: ForwardPlan,
  now: Instant,
): boolean {
  // A step is not retried here: its transaction sends it again, with a new timeout.
  if (step !== undefined) return false;
  if (arrival?.isAbandoned === true) return false;
  return endsAt - now >= (endsAt - begunAt) * LOCKED_LEFT_SHARE_MIN;
}
