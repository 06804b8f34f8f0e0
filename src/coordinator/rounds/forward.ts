import type { CausalContext } from "../../core/causal/causal-context.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import { SequencerQuorum } from "../../core/quorum/sequencer-quorum.ts";
import { responseAt, type OnResponse } from "../../core/response.ts";
import type { WriteEffects } from "../../core/version/update.ts";
import {
  isTooLateToFailOver,
  mayRetryLocked,
  sequencerRequestOf,
  type ForwardModules,
  type ForwardPlan,
} from "./forward-plan.ts";
import { withReforwarding } from "./reforward.ts";
import { writeFailure, type Written } from "./replicate.ts";
import { Round, type RoundEnd } from "./round.ts";

const LOCKED_RETRY_AFTER_MS = 50;

export interface Forwarded extends Written {
  readonly context: CausalContext;
  readonly effects?: WriteEffects | undefined;
}

/** `unmet`: the condition did not hold, and nothing was written. */
export type ForwardResult =
  | ({ readonly kind: "written" } & Forwarded)
  | Extract<SequencerResponse, { kind: "unmet" | "step" }>;

/**
 * Forwards a `siblings` or `strong` operation to its sequencer. That is the first replica in `order` that accepts the
 * operation.
 *
 * The next replica is tried only if the earlier ones provably did nothing. Suppose that n1 does not respond, and n2
 * then performs the write. n1 could still perform it long after the client had its response, and would supersede the
 * writes that were acknowledged in between. A `strong` proposer would find the write id instead, so `reforward.ts`
 * can go further.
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
    if (replica !== order[0] && plan.arrival?.isAbandoned === true) break;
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
      send: (_replica, onResponse, span) => {
        const classify: OnResponse<SequencerResponse> = (response) =>
          onResponse(quorum.classify(response));
        const isWatched = plan.mayReforward === true && replica !== modules.replicas.self;
        const respond = isWatched ? reforwarding(plan, replica, classify, modules) : classify;
        // The deadline in force, which may have been shortened. `endsAt` is always the end of the full timeout.
        sequencer.sequence(request, deadline.at, respond, span);
      },
    },
    modules,
  );
  return replicaResultOf(plan, quorum, await round.run(), round);
}

/** {@link withReforwarding} for a single operation. */
function reforwarding(
  plan: ForwardPlan,
  proposer: NodeId,
  onResponse: OnResponse<SequencerResponse>,
  modules: ForwardModules,
): OnResponse<SequencerResponse> {
  const respond = withReforwarding(
    [plan],
    proposer,
    (all) => onResponse(responseAt(all, 0)),
    modules,
  );
  return (response) => respond({ kind: "ok", value: [response] });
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
