import { USUAL_W, type SequencerRequest } from "../../core/messages/sequencer.ts";
import type { Instant } from "../../ports/clock.ts";
import type { RequestArrival } from "../../ports/operations.ts";
import type { Sequencers } from "../../ports/sequencer.ts";
import type { RoutedWrite } from "../quorum/write-plan.ts";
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

/** An operation that its coordinator forwards to the key's sequencer. */
export interface ForwardPlan extends RoutedWrite {
  readonly action: SequencerRequest["action"];
  readonly step: SequencerRequest["step"];
  readonly mode: "siblings" | "strong";
  /** The client did not set W, so the sequencer takes the bucket's from its own configuration. */
  readonly usesBucketW: boolean;
  readonly arrival: RequestArrival | undefined;
}

export function sequencerRequestOf(plan: ForwardPlan): SequencerRequest {
  const { action, key, write, step, opContext: origin } = plan;
  return { action, key, write, w: plan.usesBucketW ? USUAL_W : plan.w, step, origin };
}

/**
 * Whether two thirds of the time are used. On an overloaded key, a write that starts just before its deadline fails
 * halfway, and only delays the operations that can still succeed. It is also too late once the client has given up,
 * because it may have repeated the write under another id, and moved on.
 */
export function isTooLateToFailOver(
  { arrival, opContext }: ForwardPlan,
  begun: Instant,
  now: Instant,
): boolean {
  const leftMs = opContext.deadline.endsAt - now;
  const spentMs = now - begun;
  return leftMs < spentMs / 2 || arrival?.isAbandoned === true;
}

export function mayRetryLocked({ arrival, opContext, step }: ForwardPlan, now: Instant): boolean {
  // A step is not retried here: its transaction sends it again, with a new timeout.
  if (step !== undefined) return false;
  if (arrival?.isAbandoned === true) return false;
  const { begunAt, endsAt } = opContext.deadline;
  return endsAt - now >= (endsAt - begunAt) * LOCKED_LEFT_SHARE_MIN;
}
