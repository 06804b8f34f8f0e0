import {
  CLOCK_MARGIN_MS,
  earliestAttemptOf,
  type HistoryReport,
} from "../../../core/attempts/attempt.ts";
import { acceptorsNeeded } from "../../../core/buckets/quorum-sizes.ts";
import { NO_TIMESTAMP } from "../../../core/hlc.ts";
import type { ClientWrite } from "../../../core/version/client-write.ts";
import {
  isFull,
  completeAbove,
  RECENT_MS,
  type EarlierVerdict,
} from "../../../core/version/recent-writes.ts";
import { evictedUpToOf } from "../../../core/version/strong/increment-window.ts";
import type { StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";

/**
 * Tells a proposer whether a write of a `strong` key was applied before, if the register does not list its write id.
 * The register lists only its last 16 writes. Each replica moves the ids that leave the list (are evicted) into its
 * write history (docs/design/017-write-ids.md). A `SequencerPlan` is one client request, as it was forwarded to the
 * proposer.
 *
 * Invariant: `absent` means that no attempt of the write is among the register's ancestors. The proposer then applies
 * it. Suppose that a retry of PUT A was acknowledged, 16 other writes followed, and the first attempt arrives only now.
 * A wrong `absent` would put A over those 16 writes. Three rules make it right:
 *
 * 1. Only decided writes leave the list (`Proposal.decide`). So a majority has stored A's id, say n1 and n2.
 * 2. A replica remembers every write that it has stored, for as long as it reports in `knownMs` (`WriteHistory`).
 * 3. `absent` needs a majority whose `knownMs` reaches back to the earliest time at which another attempt could have
 *    been applied. That majority includes n1 or n2, which reports the id. With fewer, the verdict is `forgotten`.
 *
 * The verdict is `applied` if a replica has the id and knows that its proposal was decided, and `in-doubt` if it has
 * the id but does not know that. After `forgotten` or `in-doubt`, the caller fails the write unless `If-Match` proves
 * it new.
 *
 * No attempt can be applied between the lookup and the write, because both belong to one ballot. Another proposal in
 * between preempts that ballot, and the next round looks the id up again.
 *
 * A counter lists its increments separately, in a longer list called its window. The same rules apply to that list.
 *
 * {@link reportedHistory} builds this function from a prepare phase. `local-history.ts` builds it for a proposal that
 * skips that phase.
 */
export type RegisterHistory = (plan: SequencerPlan) => EarlierVerdict;

type WallAndNow = Pick<Clock, "now" | "wallMs">;

export const ABSENT: EarlierVerdict = { kind: "absent" };

export const NOTHING_EVICTED: RegisterHistory = () => ABSENT;

/** What a prepare phase has asked the replicas' write histories, and what they have reported. */
interface HistoryLookup {
  readonly lookedUp: readonly SequencerPlan[];
  readonly areIncrements: boolean;
  /** One per promise, with its writes in the order of `lookedUp`. It may still grow, as late promises arrive. */
  readonly reports: readonly HistoryReport[];
}

/**
 * The history according to the promises of a prepare phase.
 *
 * @param found the newest register among the promises
 */
export function reportedHistory(
  { lookedUp, areIncrements, reports }: HistoryLookup,
  found: StrongRecord | undefined,
  clock: WallAndNow,
): RegisterHistory {
  const evictedBelow = areIncrements ? incrementsEvictedBelow(found) : writesEvictedBelow(found);
  if (evictedBelow === undefined) return NOTHING_EVICTED;
  return (plan) => {
    const at = lookedUp.indexOf(plan);
    // Not looked up: a read, or an internal write, which has no send time. The invariant does not cover such a write,
    // because nothing says how far back a history must reach.
    if (at < 0) return ABSENT;
    // Each report has at most one write per plan. The list evicts its oldest entries first, so an unlisted write that
    // is newer than those was never on it. It comes from an abandoned proposal, and does not count.
    const evicted = reports
      .flatMap(({ writes }) => writes[at] ?? [])
      .filter(({ timestamp }) => timestamp < evictedBelow);
    const write = evicted.find(({ isDecided }) => isDecided);
    if (write !== undefined) return { kind: "applied", write };
    // An abandoned write can also be older than the list, and then looks like an evicted one.
    if (evicted.length > 0 || mayPredatePromotion(plan, clock)) return { kind: "in-doubt" };
    const neededMs = lookBackMs(plan.write, clock);
    // A report is conclusive if it reaches back far enough.
    const conclusive = reports.filter(({ knownMs }) => knownMs >= neededMs);
    return conclusive.length >= acceptorsNeeded(plan) ? ABSENT : { kind: "forgotten" };
  };
}

/** Every increment that has left the window has a lower timestamp than this; undefined if none has left. */
function incrementsEvictedBelow(register: StrongRecord | undefined): number | undefined {
  const evictedUpTo = evictedUpToOf(register?.window);
  return evictedUpTo === NO_TIMESTAMP ? undefined : evictedUpTo + 1;
}

/** The timestamp of the oldest of the last 16 writes; undefined if the register lists fewer. */
function writesEvictedBelow(register: StrongRecord | undefined): number | undefined {
  if (register === undefined || !isFull(register.recent)) return undefined;
  return completeAbove(register.recent);
}

/** How long ago another attempt of the write may have been applied. */
export function lookBackMs(write: ClientWrite, clock: WallAndNow): number {
  const ms = clock.now() - earliestAttemptOf(write);
  // A retried increment is checked against the entire history (`RECENT_MS`), because a client's message queue may
  // redeliver it minutes later. So is one without `sentAfter`, the lower bound on when the client sent it.
  const needsAll =
    isRetriedIncrement(write) ||
    (write.update?.kind === "increment" && write.sentAfter === undefined);
  return needsAll ? Math.max(ms, RECENT_MS) : ms;
}

/** An increment is marked as a retry by `update.attempt`, any other write by `isRetry`. */
function isRetriedIncrement({ update }: ClientWrite): boolean {
  return update?.kind === "increment" && update.attempt !== "first";
}

/**
 * Whether an earlier attempt may have been applied by the cluster that this one mirrored, before a promotion made this
 * one writable. A mirror sends only the latest state of a key, so the replicas here have never seen the ids that the
 * source evicted between two pulls. Only a retry has an earlier attempt.
 */
export function mayPredatePromotion(plan: SequencerPlan, clock: WallAndNow): boolean {
  const promotedAtMs = plan.mirror?.promotedAtMs;
  if (promotedAtMs === undefined) return false;
  if (!plan.write.isRetry && !isRetriedIncrement(plan.write)) return false;
  // The margin allows for the offset between this node's clock and the one that dated the promotion.
  return clock.wallMs() - lookBackMs(plan.write, clock) < promotedAtMs + CLOCK_MARGIN_MS;
}
