import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import { rangeThrough } from "../../core/listing/key-range.ts";
import { partsOf } from "../../core/listing/replica-groups.ts";
import { Hedging } from "../engine/hedging.ts";
import { list, type ListModules, type ListPlan } from "./list.ts";
import { queryCounts } from "./query-counts.ts";

/** How many pages of a listing each step of a request covers. They start small, in case the replicas differ. */
const STEP_PAGES = [1, 4, 16, 16, 16, 16, 16, 16] as const;
/** No further step begins after this long, or after this share of the timeout. */
const STEPS_MS_MAX = 250;
const STEPS_TIMEOUT_SHARE = 1 / 8;

export interface CountPlan extends ListPlan {
  /** False while the cluster may have replicas of a release that cannot count. */
  readonly canReplicasCount: boolean;
  readonly comparesRecords: boolean;
  readonly hasLeft: (() => boolean) | undefined;
}

export interface CountModules extends ListModules {
  /** For the requests that count, which take longer than those that list. */
  readonly countHedging: Hedging;
}

interface Counted {
  /** The live keys up to `last`. */
  readonly count: number;
  /** Undefined if the range has ended. */
  readonly last: Key | undefined;
  readonly acked: number;
  readonly work: number;
}

export function countHedging(): Hedging {
  return new Hedging({ spareDelayMs: 500, spareDelayMinMs: 250 });
}

/**
 * Counts the first live keys of a range: one page of a count.
 *
 * Invariant: it counts the keys that `list` would return. If all replicas of a quorum have the same live keys in a
 * partition, the merge of their records has those too. Any other partition is listed.
 *
 * @throws KvError `read-unavailable`, `read-timeout`
 */
export async function count(plan: CountPlan, modules: CountModules): Promise<Counted> {
  const { clock } = modules;
  const { deadline } = plan.opContext;
  const begun = clock.now();
  const stepsUntil =
    begun + Math.min(STEPS_MS_MAX, STEPS_TIMEOUT_SHARE * (deadline.endsAt - begun));
  const halfway = deadline.halfway(begun);
  const hasLeft = (): boolean => plan.hasLeft?.() === true;
  let total: Counted = { count: 0, last: plan.range.after, acked: Infinity, work: 0 };
  let asksReplicas = plan.canReplicasCount && plan.groups.length > 0;
  for (const pages of STEP_PAGES) {
    const rest = { ...plan, range: { ...plan.range, after: total.last } };
    if (asksReplicas) {
      // A client that has only half-closed its connection looks like one that has left, and needs some progress too.
      const givesUp = (): boolean => pages > 1 && (hasLeft() || clock.now() > halfway);
      const step = await countAtReplicas(rest, { pages, givesUp }, modules);
      asksReplicas = "count" in step;
      total = "count" in step ? sumOf(total, step) : { ...total, work: total.work + step.work };
      if (!asksReplicas && givesUp()) break;
    }
    if (!asksReplicas) total = sumOf(total, await countByListing(rest, modules));
    if (total.last === undefined || clock.now() > stepsUntil || hasLeft()) break;
  }
  return total;
}

/** @returns only what it has cost, if it has given up */
async function countAtReplicas(
  plan: CountPlan,
  { pages, givesUp }: { readonly pages: number; readonly givesUp: () => boolean },
  modules: CountModules,
): Promise<Counted | Pick<Counted, "work">> {
  const { counts, work } = await queryCounts(
    { ...plan, keysMax: pages * plan.limit, aliveAt: modules.timestamps.latest(plan.clock) },
    { ...modules, hedging: modules.countHedging },
  );
  // A step counts only if all of its disputed keys are listed. The first must fit into any timeout in which a page does.
  if (counts === undefined || (pages === 1 && counts.disputedKeys >= plan.limit)) return { work };
  const { through, disputed } = counts;
  const groups = partsOf(plan.groups, (partition) => disputed.has(partition));
  const clock = Math.max(plan.clock, counts.clock) as HlcTimestamp;
  const range = rangeThrough(plan.range, through);
  let total: Counted = { ...counts, work, last: range.after };
  for (let isListed = groups.length === 0; !isListed; isListed = total.last === undefined) {
    if (givesUp()) return { work: total.work };
    const rest = { ...plan, groups, clock, range: { ...range, after: total.last } };
    total = sumOf(total, await countByListing(rest, modules));
  }
  return { ...total, last: through };
}

async function countByListing(plan: ListPlan, modules: ListModules): Promise<Counted> {
  const { page, acked, work } = await list(plan, modules);
  return { count: page.keys.length, last: page.last, acked, work };
}

function sumOf(earlier: Counted, later: Counted): Counted {
  return {
    count: earlier.count + later.count,
    last: later.last,
    acked: Math.min(earlier.acked, later.acked),
    work: earlier.work + later.work,
  };
}
