import { assert } from "../../core/assert.ts";
import { acceptorsNeeded } from "../../core/buckets/quorum-sizes.ts";
import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import type { NodeId } from "../../core/ids.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import { temporaryRefusalOf } from "../../core/quorum/sequencer-quorum.ts";
import {
  gather,
  responseAt,
  type OnGroupResponse,
  type OnResponse,
  type OnResponseAt,
  type ReplicaResponse,
} from "../../core/response.ts";
import { rulesOutEarlierAttempt } from "../../core/version/strong/condition.ts";
import type { Instant } from "../../ports/clock.ts";
import {
  FORWARD_LABEL,
  isTooLateToFailOver,
  mayRetryLocked,
  sequencerRequestOf,
  type ForwardModules,
  type ForwardPlan,
} from "./forward-plan.ts";
import { proposingOrder } from "../engine/replica-order.ts";

// When the proposer of a `strong` operation fails, the coordinator sends a copy of it to another replica. The original
// cannot be recalled, so both may run, in either order.
//
// Invariant: the write takes effect at most once, and is reported as rejected only if neither can ever apply it.
//
// 1. Both have the same write id and `sentAfter`, and neither is applied before `sentAfter`. So whichever runs second
//    finds the other in the register or the write histories, or fails (`register-history.ts`). The copy is not
//    marked as a retry, which would demand a longer history than it needs.
// 2. One rejection says nothing about the other. Suppose that n1 freezes with a PUT that has `If-None-Match: *`, and n2
//    rejects the copy because the key exists. The key is deleted, and n1 resumes and applies the PUT. Had the client
//    received 412, it would hold a lock without knowing. So a rejection waits for the other response, and the outcome
//    is unknown if that never comes. The exception is an `If-Match` whose version is provably gone.
//
// Reads and the steps of transactions are idempotent, so the first result counts.

/** After this share of the time left, a group responds without its unfinished writes, which would fail the others. */
const GROUP_TIME_SHARE = 15 / 16;

type Response = ReplicaResponse<SequencerResponse>;

/**
 * Watches one message of forwarded operations, and forwards them again if their proposer fails.
 *
 * @param onResponse gets one response per operation, which stands for both the original and the copy
 * @returns the callback for the proposer's response
 */
export function withReforwarding(
  plans: readonly ForwardPlan[],
  proposer: NodeId,
  onResponse: OnGroupResponse<SequencerResponse>,
  modules: ForwardModules,
): OnGroupResponse<SequencerResponse> {
  const { clock, replicas } = modules;
  const sentAt = clock.now();
  // Stays empty while the proposer is healthy.
  const reforwards: Reforward[] = [];
  const eachReforward = (): readonly Reforward[] => {
    if (reforwards.length > 0) return reforwards;
    const add = (plan: ForwardPlan, respond: OnResponse<SequencerResponse>): void => {
      reforwards.push(new Reforward({ plan, proposer, sentAt, respond }, modules));
    };
    const leftMs = (plans[0]?.opContext.deadline.endsAt ?? 0) - clock.now();
    const timer =
      plans.length > 1
        ? clock.after(Math.max(0, leftMs) * GROUP_TIME_SHARE, () =>
            reforwards.forEach((one) => one.giveUp()),
          )
        : undefined;
    gather(plans, add, (responses) => {
      timer?.cancel();
      onResponse(responses);
    });
    return reforwards;
  };
  let isPending = true;
  const unsubscribe = replicas.whileSuspect(proposer, () => {
    assert(isPending, "no copy follows a rejection that was reported");
    for (const reforward of eachReforward()) reforward.onSuspicion();
  });
  return (response) => {
    isPending = false;
    unsubscribe();
    const hasFailed = response.kind === "ok" ? response.value.some(isUnknown) : isUnknown(response);
    if (reforwards.length === 0 && !hasFailed) return onResponse(response);
    eachReforward().forEach((reforward, at) => reforward.onOriginal(responseAt(response, at)));
  };
}

/**
 * {@link withReforwarding} for operations that get their responses one by one.
 *
 * @returns the callback for the proposer's response to each
 */
export function withStreamedReforwarding(
  plans: readonly ForwardPlan[],
  proposer: NodeId,
  onResponse: OnResponseAt<SequencerResponse>,
  modules: ForwardModules,
): OnResponseAt<SequencerResponse> {
  const sentAt = modules.clock.now();
  // No copy may follow a rejection that was reported, so only those without a response are watched.
  const isPending = plans.map(() => true);
  let left = plans.length;
  // Stays empty while the proposer is healthy.
  const reforwards: (Reforward | undefined)[] = [];
  const reforwardAt = (at: number): Reforward => {
    const plan = plans[at];
    assert(plan !== undefined, "a response is for an operation of the message");
    const respond = (response: Response): void => onResponse(response, at);
    return (reforwards[at] ??= new Reforward({ plan, proposer, sentAt, respond }, modules));
  };
  const unsubscribe = modules.replicas.whileSuspect(proposer, () => {
    for (const at of plans.keys()) if (isPending[at] === true) reforwardAt(at).onSuspicion();
  });
  return (response, at) => {
    isPending[at] = false;
    if (--left === 0) unsubscribe();
    if (reforwards[at] === undefined && !isUnknown(response)) onResponse(response, at);
    else reforwardAt(at).onOriginal(response);
  };
}

interface ReforwardOptions {
  readonly plan: ForwardPlan;
  readonly proposer: NodeId;
  readonly sentAt: Instant;
  readonly respond: OnResponse<SequencerResponse>;
}

/** Decides whether to send a copy of one operation, and merges the two responses. */
class Reforward {
  readonly #options: ReforwardOptions;
  readonly #modules: ForwardModules;
  #original: Response | "pending" = "pending";
  #copy: Response | "pending" | "unsent" = "unsent";
  #hasResponded = false;

  constructor(options: ReforwardOptions, modules: ForwardModules) {
    const { plan } = options;
    assert(
      isIdempotent(plan) || plan.write.sentAfter !== undefined,
      "a copy can find its original",
    );
    this.#options = options;
    this.#modules = modules;
  }

  /**
   * A copy needs a quorum that is clearly faster than the proposer, so it adds no load to a uniformly slow cluster. A
   * proposer that still responds, as behind a saturated link, gets half of the time.
   */
  onSuspicion(): void {
    const { plan, proposer, sentAt } = this.#options;
    const { clock, replicas } = this.#modules;
    const isPastHalf = clock.now() >= (sentAt + plan.opContext.deadline.endsAt) / 2;
    this.#copyToQuorumOf(
      (node) =>
        replicas.isPrompt(node) &&
        !replicas.isCongested(node) &&
        (isPastHalf || replicas.witnessesSilence(node, proposer)),
    );
  }

  onOriginal(response: Response): void {
    const { proposer } = this.#options;
    const { replicas } = this.#modules;
    this.#original = response;
    if (isUnknown(response)) {
      // Overload also ends connections, but not without warning.
      const hasCrashed = !replicas.isConnected(proposer) && !replicas.isCongested(proposer);
      this.#copyToQuorumOf(
        (node) => replicas.isConnected(node) && (hasCrashed || !replicas.isCongested(node)),
      );
    }
    this.#decide(response);
  }

  giveUp(): void {
    this.#respond({ kind: "unknown", reason: "deadline" });
  }

  #copyToQuorumOf(isUsable: (node: NodeId) => boolean): void {
    const { plan, proposer, sentAt } = this.#options;
    const { clock, replicas, telemetry } = this.#modules;
    if (this.#hasResponded || this.#copy !== "unsent") return;
    if (isTooLateToFailOver(plan, sentAt, clock.now())) return;
    const others = plan.preferenceList.filter((node) => node !== proposer);
    if (others.filter(isUsable).length < acceptorsNeeded(plan)) return;
    this.#copy = "pending";
    telemetry.metrics.spareRequests.with(FORWARD_LABEL).add();
    this.#sendCopy(proposingOrder(replicas, others));
  }

  /** As in `forward`, the copy is sent again only after a response that proves that it did nothing. */
  #sendCopy([node, ...rest]: readonly NodeId[]): void {
    assert(node !== undefined, "a replica is left");
    const { plan, sentAt } = this.#options;
    const { clock, sequencers } = this.#modules;
    const span = plan.opContext.span?.child(`re-forward to ${node}`, { "quorate.replica": node });
    const onCopy = (response: Response): void => {
      span?.end(response.kind === "ok" ? undefined : response.reason);
      if (this.#hasResponded) return;
      const isLocked = response.kind === "ok" && response.value.kind === "locked";
      if (isLocked && mayRetryLocked(plan, clock.now())) return this.#sendCopy([node, ...rest]);
      const mayGoOn = rest.length > 0 && !isTooLateToFailOver(plan, sentAt, clock.now());
      if (isRefusal(response) && mayGoOn) return this.#sendCopy(rest);
      this.#copy = response;
      this.#decide(response);
    };
    sequencers
      .of(node)
      .sequence(sequencerRequestOf(plan), plan.opContext.deadline.endsAt, onCopy, span);
  }

  #decide(latest: Response): void {
    const original = this.#original;
    const copy = this.#copy;
    if (copy === "unsent" || holdsForBoth(latest, this.#options.plan)) return this.#respond(latest);
    if (original === "pending" || copy === "pending") return;
    this.#respond(isUnknown(original) || isRefusal(copy) ? original : copy);
  }

  #respond(response: Response): void {
    if (this.#hasResponded) return;
    this.#hasResponded = true;
    this.#options.respond(response);
  }
}

/** Whether the response is the operation's result, whatever the other proposer does. */
function holdsForBoth(response: Response, plan: ForwardPlan): boolean {
  if (response.kind !== "ok" || response.value.kind === "failed") return false;
  const { value } = response;
  if (value.kind === "written" || isIdempotent(plan)) return true;
  return (
    value.kind === "unmet" &&
    rulesOutEarlierAttempt(plan.write.condition, value.record?.recent ?? EMPTY_BYTES)
  );
}

function isIdempotent({ action, step }: ForwardPlan): boolean {
  return action !== "write" || step !== undefined;
}

function isUnknown(response: Response): boolean {
  if (response.kind !== "ok") return response.kind === "unknown";
  return response.value.kind === "failed" && response.value.error.outcome === "unknown";
}

function isRefusal(response: Response): boolean {
  return response.kind === "refused" || temporaryRefusalOf(response) !== undefined;
}
