import { assert } from "../../core/assert.ts";
import { readsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { equalBytes } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Key, NodeId } from "../../core/ids.ts";
import { orderOf, rangeThrough, type KeyRange } from "../../core/listing/key-range.ts";
import { agreedCount } from "../../core/listing/partition-counts.ts";
import type { ListRequest } from "../../core/messages/list.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { queryOrder } from "../engine/replica-order.ts";
import type { ListGroup } from "./list-groups.ts";
import type { ListModules } from "./list.ts";
import { queryGroups, type NodePage } from "./query-groups.ts";

const PILOT_MS_MAX = 100;
/** The other replicas must reach the pilot's end even if they have more keys before it, or are slower. */
const OTHERS_KEYS_FACTOR = 4;
const OTHERS_MS_MAX = 1_000;
/** How often the replicas are asked to count up to a common end. */
const ATTEMPTS_MAX = 3;

export interface CountQuery {
  readonly range: KeyRange;
  readonly groups: readonly ListGroup[];
  /** About how many keys one replica examines. */
  readonly keysMax: number;
  readonly comparesRecords: boolean;
  readonly aliveAt: HlcTimestamp;
  readonly opContext: OperationContext;
}

export interface ReplicaCounts {
  /** The last key covered; undefined if the range has ended. */
  readonly through: Key | undefined;
  /** The live keys up to there, in the partitions whose replicas agree. */
  readonly count: number;
  /** The other partitions. */
  readonly disputed: ReadonlySet<number>;
  /** The most keys that a replica has counted in each of those, in total. */
  readonly disputedKeys: number;
  /** The highest clock reading among the replicas. */
  readonly clock: HlcTimestamp;
  readonly acked: number;
}

/**
 * Has a quorum of each partition count the first keys of a range.
 *
 * Digests can be compared only if they cover the same keys, and each replica would stop at another one. So one node, the
 * pilot, counts first, and the others then count up to where it has stopped. If one of them stops earlier, that becomes
 * the end, and those that went beyond it count again.
 *
 * @returns no `counts` if the replicas have reached no common end
 * @throws KvError `read-unavailable`, `read-timeout`
 */
export async function queryCounts(
  query: CountQuery,
  modules: ListModules,
): Promise<{ readonly counts?: ReplicaCounts; readonly work: number }> {
  const { range, groups, keysMax, opContext } = query;
  const pilot = await queryGroups(
    {
      groups: pilotGroups(groups, modules),
      requestFor: requestsOf(query, { keysMax, msMax: PILOT_MS_MAX }),
      needsOneReplica: true,
      opContext,
    },
    modules,
  );
  let { pages } = pilot;
  let scanned = scannedIn(pages);
  for (let attempts = 0; ; attempts++) {
    const [through] = pages.flatMap((page) => page.through ?? []).toSorted(orderOf(range));
    const aligned = pages.filter((page) => endsAt(page, through));
    const open = groups
      .map((group) => ({ ...group, responded: nodesOf(pagesOf(group, aligned)) }))
      .filter((group) => group.responded.length < readsNeeded(group));
    const work = scanned / Math.max(...groups.map(readsNeeded));
    if (open.length === 0)
      return { counts: { through, ...compare(groups, aligned, modules) }, work };
    if (attempts === ATTEMPTS_MAX) return { work };
    const requestFor = requestsOf(
      { ...query, range: rangeThrough(range, through) },
      { keysMax: OTHERS_KEYS_FACTOR * keysMax, msMax: OTHERS_MS_MAX },
    );
    const others = await queryGroups({ groups: open, requestFor, opContext }, modules);
    scanned += scannedIn(others.pages);
    pages = [...aligned, ...others.pages.map((page) => (page.ended ? { ...page, through } : page))];
  }
}

/** The groups of the cheapest node. It comes first in each, so that the engine asks it for all of them. */
function pilotGroups(groups: readonly ListGroup[], modules: ListModules): readonly ListGroup[] {
  const nodes = new Set(groups.flatMap(({ replicas }) => replicas));
  const [pilot] = queryOrder(modules.replicas, [...nodes]);
  return groups.flatMap((group) =>
    pilot !== undefined && group.replicas.includes(pilot)
      ? { ...group, replicas: [...new Set([pilot, ...group.replicas])] }
      : [],
  );
}

function requestsOf(
  { range, aliveAt, comparesRecords }: CountQuery,
  limits: { readonly keysMax: number; readonly msMax: number },
): (partitions: readonly number[]) => ListRequest {
  const count = { ...limits, comparesRecords };
  const common = { range, aliveAt, count, entriesMax: 1, withRecent: false, withWork: true };
  return (partitions) => ({ ...common, partitions });
}

function scannedIn(pages: readonly NodePage[]): number {
  return pages.reduce((sum, { scanned = 0 }) => sum + 1 + scanned, 0);
}

function endsAt({ through }: NodePage, end: Key | undefined): boolean {
  return through === undefined || end === undefined ? through === end : equalBytes(through, end);
}

/** A node is asked for all partitions of a group, or for none. */
function pagesOf({ partitions }: ListGroup, pages: readonly NodePage[]): readonly NodePage[] {
  return pages.filter((page) => page.partitions.includes(partitions[0] ?? -1));
}

function nodesOf(pages: readonly NodePage[]): readonly NodeId[] {
  return [...new Set(pages.map(({ node }) => node))];
}

function compare(
  groups: readonly ListGroup[],
  pages: readonly NodePage[],
  { timestamps }: ListModules,
): Omit<ReplicaCounts, "through"> {
  const disputed = new Set<number>();
  let [count, acked, disputedKeys] = [0, Infinity, 0];
  for (const group of groups) {
    const own = pagesOf(group, pages);
    acked = Math.min(acked, withoutExtra(nodesOf(own).length, group));
    // A replica whose clock is further ahead than the allowed skew has left out keys that a listing has.
    const isTrusted = own.every(({ clock }) => timestamps.latest(clock) >= clock);
    const replicas = own.flatMap(({ counts }) => counts ?? []);
    assert(replicas.length >= readsNeeded(group), "a quorum has counted each partition");
    for (const partition of group.partitions) {
      const agreed = isTrusted ? agreedCount(partition, replicas) : undefined;
      count += agreed ?? 0;
      if (agreed !== undefined) continue;
      disputed.add(partition);
      disputedKeys += Math.max(...replicas.map((counts) => counts.get(partition)?.keys ?? 0));
    }
  }
  const clock = Math.max(NO_TIMESTAMP, ...pages.map((page) => page.clock)) as HlcTimestamp;
  return { count, disputed, disputedKeys, clock, acked };
}
