import { earliestAttemptOf } from "../../../core/attempts/attempt.ts";
import { mayBeUnmarkedRetry } from "../../../core/attempts/derived-id.ts";
import { isFull, RECENT_MS, type EarlierVerdict } from "../../../core/version/recent-writes.ts";
import { namesVersion } from "../../../core/version/strong/condition.ts";
import { evictedUpToOf } from "../../../core/version/strong/increment-window.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import type { OperationBatch } from "./operation-batch.ts";
import type { LastProposal, ProposalModules } from "./proposal.ts";
import {
  ABSENT,
  lookBackMs,
  mayPredatePromotion,
  NOTHING_EVICTED,
  type RegisterHistory,
} from "./register-history.ts";

type LocalModules = Pick<ProposalModules, "clock" | "evictedWrites" | "windowLimits">;

/**
 * Recognises retried writes of a `strong` key without asking the other replicas, so that a proposal can skip the Paxos
 * prepare phase. The key's record lists only its latest write ids. But this node has made every proposal for the key
 * since `last.proposerSince`, so its own write history (`evictedWrites`) has all ids that have left the list since
 * then.
 *
 * Say it has been the key's proposer for 30 s. If a write was first sent 2 s ago and its id is not found, it is new. If
 * it was first sent 40 s ago, another proposer may have applied it, so the replicas must be asked.
 *
 * @returns undefined if this node cannot answer for every write of the batch, which then needs a prepare phase
 */
export function localHistory(
  { writes = [], increments }: OperationBatch,
  last: LastProposal,
  modules: LocalModules,
): RegisterHistory | undefined {
  // A batch has only increments or none.
  if (increments !== undefined) return historyOfIncrements(increments, last, modules);
  return isFull(last.record.recent) ? historyOfWrites(writes, last, modules) : NOTHING_EVICTED;
}

function historyOfIncrements(
  increments: readonly SequencerPlan[],
  { record, proposerSince }: LastProposal,
  { clock, evictedWrites, windowLimits }: LocalModules,
): RegisterHistory | undefined {
  const { agedUpTo } = windowLimits();
  const key = increments[0]?.key;
  // No retry of an increment up to `agedUpTo` is expected. If the window has evicted only those, it alone decides.
  if (key === undefined || evictedUpToOf(record.window) <= agedUpTo) return NOTHING_EVICTED;
  const coveredMs = Math.min(
    clock.now() - proposerSince,
    evictedWrites.incrementsKnownMs(key, agedUpTo),
  );
  const applied = new Map<SequencerPlan, EarlierVerdict>();
  for (const plan of increments) {
    const write = evictedWrites.findIncrement(key, plan.write.identity.idHash);
    if (write === undefined) {
      if (mayPredatePromotion(plan, clock) || lookBackMs(plan.write, clock) > coveredMs)
        return undefined;
      if (mayBeUnmarkedRetry(plan.write.identity) && RECENT_MS > coveredMs) return undefined;
      continue;
    }
    if (!write.isDecided) return undefined;
    applied.set(plan, { kind: "applied", write });
  }
  return (plan) => applied.get(plan) ?? ABSENT;
}

function historyOfWrites(
  writes: readonly SequencerPlan[],
  { record, proposerSince }: LastProposal,
  { clock, evictedWrites, windowLimits }: LocalModules,
): RegisterHistory | undefined {
  // Ids up to this timestamp may have been garbage-collected, so the history reaches no further back.
  const { agedUpTo } = windowLimits();
  const key = writes[0]?.key;
  if (key === undefined) return NOTHING_EVICTED;
  const historyBegins = clock.now() - evictedWrites.knownMs(key, record, agedUpTo);
  const coveredSince = Math.max(proposerSince, historyBegins);
  const applied = new Map<SequencerPlan, EarlierVerdict>();
  for (const plan of writes) {
    const write = evictedWrites.find(key, plan.write.identity.idHash);
    if (write === undefined) {
      if (mayPredatePromotion(plan, clock)) return undefined;
      const attempt = mayBeUnmarkedRetry(plan.write.identity)
        ? { ...plan.write, isRetry: true }
        : plan.write;
      if (earliestAttemptOf(attempt) < coveredSince && !isProvenByCondition(attempt))
        return undefined;
      continue;
    }
    if (!write.isDecided) return undefined;
    applied.set(plan, { kind: "applied", write });
  }
  return (plan) => applied.get(plan) ?? ABSENT;
}

/** A first attempt with `If-Match` and an ETag: if the condition holds, no other attempt has been applied. */
function isProvenByCondition({ condition, isRetry }: SequencerPlan["write"]): boolean {
  return !isRetry && namesVersion(condition);
}
