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
 * Answers for the writes of one proposal (docs/design/017-write-ids.md).
 *
 * Invariant: `absent` means that no attempt of the write is among the register's ancestors. The proposer then applies
 * it, so a wrong `absent` would apply a write twice, or after it was acknowledged. This rests on two rules. Only
 * decided writes are evicted (`Proposal.decide`), so a majority has stored each evicted write. And a replica remembers
 * every write that it has stored for the time that it reports (`WriteHistory`).
 */
export type RegisterHistory = (plan: ForwardPlan) => EarlierVerdict;

type WallAndNow = Pick<Clock, "now" | "wallMs">;

const ABSENT: EarlierVerdict = { kind: "absent" };

export const NOTHING_EVICTED: RegisterHistory = () => ABSENT;

/**
 * From the promises of a prepare phase that asked about these writes, in this order.
 *
 * @param reports may still grow, as late promises arrive
 */
export function reportedHistory(
  asked: readonly ForwardPlan[],
  reports: readonly HistoryReport[],
  { recent, clock }: { readonly recent: RecentWrites; readonly clock: WallAndNow },
): RegisterHistory {
  if (!isFull(recent)) return NOTHING_EVICTED;
  return fromReports(asked, reports, { evictedBelow: listedAfter(recent), clock });
}

/** Like {@link reportedHistory}, for the increments that a counter's write-id window does not list. */
export function reportedIncrements(
  asked: readonly ForwardPlan[],
  reports: readonly HistoryReport[],
  { window, clock }: { readonly window: Uint8Array | undefined; readonly clock: WallAndNow },
): RegisterHistory {
  const evictedUpTo = evictedUpToOf(window);
  if (evictedUpTo === NO_TIMESTAMP) return NOTHING_EVICTED;
  return fromReports(asked, reports, { evictedBelow: evictedUpTo + 1, clock });
}

function fromReports(
  asked: readonly ForwardPlan[],
  reports: readonly HistoryReport[],
  { evictedBelow, clock }: { readonly evictedBelow: number; readonly clock: WallAndNow },
): RegisterHistory {
  return (plan) => {
    const at = asked.indexOf(plan);
    if (at < 0) return ABSENT;
    // A write within the span of the list that is not on it belongs to an abandoned proposal.
    const evicted = reports
      .flatMap(({ writes }) => writes[at] ?? [])
      .filter(({ timestamp }) => timestamp < evictedBelow);
    const write = evicted.find(({ isDecided }) => isDecided);
    if (write !== undefined) return { kind: "applied", write };
    if (evicted.length > 0 || mayPredatePromotion(plan, clock)) return { kind: "in-doubt" };
    const neededMs = lookBackMs(plan, clock);
    const vouching = reports.filter(({ knownMs }) => knownMs >= neededMs);
    return vouching.length >= plan.w + plan.extra ? ABSENT : { kind: "forgotten" };
  };
}

/**
 * From this node's own history, for a register with a full list, of which it has made every proposal since some time.
 *
 * @returns undefined if that does not answer for all of the writes, so that they need a prepare phase
 */
export function localHistory(
  writes: readonly ForwardPlan[],
  { record, proposerSince }: { readonly record: StrongRecord; readonly proposerSince: Instant },
  own: {
    readonly evictedWrites: EvictedWrites;
    readonly clock: WallAndNow;
    readonly fence: HlcTimestamp;
  },
): RegisterHistory | undefined {
  const key = writes[0]?.key;
  if (key === undefined) return NOTHING_EVICTED;
  const { evictedWrites, clock, fence } = own;
  const since = Math.max(proposerSince, clock.now() - evictedWrites.knownMs(key, record, fence));
  const applied = new Map<ForwardPlan, EarlierVerdict>();
  for (const plan of writes) {
    const write = evictedWrites.find(key, plan.identity.idHash);
    if (write?.isDecided === true) applied.set(plan, { kind: "applied", write });
    else if (write !== undefined || mayPredatePromotion(plan, clock)) return undefined;
    else if (earliestAttemptOf(plan) < since && !isSelfEvident(plan)) return undefined;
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
  // A retried increment is checked against the entire history, because a queue may redeliver it minutes later.
  const needsAll =
    isRetriedIncrement(plan) || (plan.update?.kind === "increment" && plan.sentAfter === undefined);
  return needsAll ? Math.max(ms, RECENT_MS) : ms;
}

function isRetriedIncrement({ update }: ForwardPlan): boolean {
  return update?.kind === "increment" && update.attempt !== "first";
}

/**
 * Whether a mirror's old source may have applied an earlier attempt. A mirror sends only the latest state of a key, so
 * the replicas here have never seen the ids that the source evicted between two pulls.
 */
function mayPredatePromotion(plan: ForwardPlan, clock: WallAndNow): boolean {
  const promotedAtMs = plan.mirror?.promotedAtMs;
  if (promotedAtMs === undefined) return false;
  if (plan.isRetry !== true && !isRetriedIncrement(plan)) return false;
  return clock.wallMs() - lookBackMs(plan, clock) < promotedAtMs + CLOCK_MARGIN_MS;
}

/** A first attempt with `If-Match` and an ETag: if the condition holds, no other attempt has been applied. */
function isSelfEvident(plan: ForwardPlan): boolean {
  return plan.isRetry !== true && namesVersion(plan.condition);
}
