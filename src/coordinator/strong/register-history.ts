import {
  CLOCK_MARGIN_MS,
  earliestAttemptOf,
  type HistoryReport,
} from "../../core/attempts/attempt.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import {
  isFull,
  listedAfter,
  RECENT_MS,
  type EarlierVerdict,
  type RecentWrites,
} from "../../core/version/recent-writes.ts";
import { namesVersion } from "../../core/version/strong/condition.ts";
import { evictedUpToOf } from "../../core/version/strong/increment-window.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { EvictedWrites } from "../../ports/write-history.ts";
import type { ForwardPlan } from "../rounds/forward.ts";

/**
 * Tells a proposer whether a write of a `strong` key was applied before, if the register does not list its write id.
 * The register is the key's Paxos-replicated record, and lists only its last 16 writes. Each replica moves the ids that
 * leave the list (are evicted) into its write history (docs/design/017-write-ids.md). A `ForwardPlan` is one client
 * request, as it was forwarded to the proposer.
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
 * A counter lists its increments separately, in a longer list called its window. A retried increment is marked by
 * `update.attempt`, which is separate from `isRetry`.
 */
export type RegisterHistory = (plan: ForwardPlan) => EarlierVerdict;

type WallAndNow = Pick<Clock, "now" | "wallMs">;

const ABSENT: EarlierVerdict = { kind: "absent" };

export const NOTHING_EVICTED: RegisterHistory = () => ABSENT;

/**
 * The history according to the promises of a prepare phase that looked up these writes, in this order.
 *
 * @param reports may still grow, as late promises arrive
 */
export function reportedHistory(
  lookedUp: readonly ForwardPlan[],
  reports: readonly HistoryReport[],
  { recent, clock }: { readonly recent: RecentWrites; readonly clock: WallAndNow },
): RegisterHistory {
  if (!isFull(recent)) return NOTHING_EVICTED;
  // `listedAfter` is the timestamp of the list's oldest entry.
  return fromReports(lookedUp, reports, { evictedBelow: listedAfter(recent), clock });
}

/** Like {@link reportedHistory}, for the increments that a counter's write-id window does not list. */
export function reportedIncrements(
  lookedUp: readonly ForwardPlan[],
  reports: readonly HistoryReport[],
  { window, clock }: { readonly window: Uint8Array | undefined; readonly clock: WallAndNow },
): RegisterHistory {
  const evictedUpTo = evictedUpToOf(window);
  if (evictedUpTo === NO_TIMESTAMP) return NOTHING_EVICTED;
  return fromReports(lookedUp, reports, { evictedBelow: evictedUpTo + 1, clock });
}

function fromReports(
  lookedUp: readonly ForwardPlan[],
  reports: readonly HistoryReport[],
  { evictedBelow, clock }: { readonly evictedBelow: number; readonly clock: WallAndNow },
): RegisterHistory {
  return (plan) => {
    const at = lookedUp.indexOf(plan);
    // Not looked up: a read, or a write without a send time (an internal one, or one from before an upgrade enabled
    // `attempts`). The invariant does not cover such a write, because nothing says how far back a history must reach.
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
    const neededMs = lookBackMs(plan, clock);
    // A report is conclusive if it reaches back far enough. `w + extra` is the quorum, which grows in a rebalance.
    const conclusive = reports.filter(({ knownMs }) => knownMs >= neededMs);
    return conclusive.length >= plan.w + plan.extra ? ABSENT : { kind: "forgotten" };
  };
}

/**
 * The history according to this node alone, for a proposal that skips the prepare phase. This node has made every
 * proposal for the key since `proposerSince`, so its own write history has all ids that were evicted since then.
 *
 * @returns undefined if that does not answer for all of the writes, so that they need a prepare phase
 */
export function localHistory(
  writes: readonly ForwardPlan[],
  { record, proposerSince }: { readonly record: StrongRecord; readonly proposerSince: Instant },
  local: {
    readonly evictedWrites: EvictedWrites;
    readonly clock: WallAndNow;
    /** The write fence. Ids up to this timestamp may have been garbage-collected, so it limits `knownMs`. */
    readonly fence: HlcTimestamp;
  },
): RegisterHistory | undefined {
  const key = writes[0]?.key;
  if (key === undefined) return NOTHING_EVICTED;
  const { evictedWrites, clock, fence } = local;
  const since = Math.max(proposerSince, clock.now() - evictedWrites.knownMs(key, record, fence));
  const applied = new Map<ForwardPlan, EarlierVerdict>();
  for (const plan of writes) {
    const write = evictedWrites.find(key, plan.identity.idHash);
    if (write?.isDecided === true) applied.set(plan, { kind: "applied", write });
    else if (write !== undefined || mayPredatePromotion(plan, clock)) return undefined;
    // Another attempt may have been applied before the period that this node's history covers.
    else if (earliestAttemptOf(plan) < since && !isProvenByCondition(plan)) return undefined;
  }
  return (plan) => applied.get(plan) ?? ABSENT;
}

/** Like {@link localHistory}, for the increments that a counter's write-id window does not list. */
export function localIncrementHistory(
  increments: readonly ForwardPlan[],
  { record, proposerSince }: Parameters<typeof localHistory>[1],
  { evictedWrites, clock, fence }: Parameters<typeof localHistory>[2],
): RegisterHistory | undefined {
  const key = increments[0]?.key;
  // If all evicted increments are at or below the fence, they are older than the period in which a retry is
  // recognised (`attemptAgeMsMax`), so the window alone decides.
  if (key === undefined || evictedUpToOf(record.window) <= fence) return NOTHING_EVICTED;
  const knownMs = Math.min(
    clock.now() - proposerSince,
    evictedWrites.incrementsKnownMs(key, fence),
  );
  const applied = new Map<ForwardPlan, EarlierVerdict>();
  for (const plan of increments) {
    const write = evictedWrites.findIncrement(key, plan.identity.idHash);
    if (write?.isDecided === true) applied.set(plan, { kind: "applied", write });
    else if (write !== undefined || mayPredatePromotion(plan, clock)) return undefined;
    else if (lookBackMs(plan, clock) > knownMs) return undefined;
  }
  return (plan) => applied.get(plan) ?? ABSENT;
}

/** How long ago another attempt of the write may have been applied. */
function lookBackMs(plan: ForwardPlan, clock: WallAndNow): number {
  const ms = clock.now() - earliestAttemptOf(plan);
  // A retried increment is checked against the entire history (`RECENT_MS`), because a client's message queue may
  // redeliver it minutes later. So is one without `sentAfter`, the lower bound on when the client sent it.
  const needsAll =
    isRetriedIncrement(plan) || (plan.update?.kind === "increment" && plan.sentAfter === undefined);
  return needsAll ? Math.max(ms, RECENT_MS) : ms;
}

function isRetriedIncrement({ update }: ForwardPlan): boolean {
  return update?.kind === "increment" && update.attempt !== "first";
}

/**
 * Whether an earlier attempt may have been applied by the cluster that this one mirrored, before a promotion made this
 * one writable. A mirror sends only the latest state of a key, so the replicas here have never seen the ids that the
 * source evicted between two pulls. Only a retry has an earlier attempt.
 */
function mayPredatePromotion(plan: ForwardPlan, clock: WallAndNow): boolean {
  const promotedAtMs = plan.mirror?.promotedAtMs;
  if (promotedAtMs === undefined) return false;
  if (plan.isRetry !== true && !isRetriedIncrement(plan)) return false;
  // The margin allows for the offset between this node's clock and the one that dated the promotion.
  return clock.wallMs() - lookBackMs(plan, clock) < promotedAtMs + CLOCK_MARGIN_MS;
}

/** A first attempt with `If-Match` and an ETag: if the condition holds, no other attempt has been applied. */
function isProvenByCondition(plan: ForwardPlan): boolean {
  return plan.isRetry !== true && namesVersion(plan.condition);
}
