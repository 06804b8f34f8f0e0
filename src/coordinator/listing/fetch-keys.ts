import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import { folderOf } from "../../core/listing/folders.ts";
import { beginsWith, orderOf, type KeyRange } from "../../core/listing/key-range.ts";
import type { ListedSizes } from "../../core/listing/listed-metadata.ts";
import { mixesMarkers } from "../../core/listing/live-marker.ts";
import { findDisputed, resolveDisputed } from "../../core/listing/merge-live.ts";
import { mergePages, type MergedEntry, type MergedPages } from "../../core/listing/merge-pages.ts";
import { partsOf } from "../../core/listing/replica-groups.ts";
import type { ListRequest } from "../../core/messages/list.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { partitionOfRecordKey, recordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import type { ListGroup } from "./list-groups.ts";
import { queryGroups, type NodePage, type QueryModules, type QuorumPages } from "./query-groups.ts";

/** A node is asked for its share of the keys plus this many standard deviations, which usually saves another round. */
const SPREAD = 2.5;

export interface FetchPlan {
  readonly range: KeyRange;
  readonly groups: readonly ListGroup[];
  /** How many entries are wanted of all partitions together. */
  readonly wanted: number;
  /** Whether a node that is asked for these partitions may have all of those entries, and not only its share. */
  readonly mayHaveAll: (partitions: readonly number[]) => boolean;
  /** Replicas omit keys that are deleted or expired at this timestamp. */
  readonly aliveAt: HlcTimestamp;
  /** If set, each replica lists only its first live key of each folder. */
  readonly delimiter: Uint8Array | undefined;
  /** Lets the replicas list keys without their records. */
  readonly namesOnly: boolean;
  readonly opContext: OperationContext;
  /** Collects the sizes of the values; undefined if they are not wanted. */
  readonly sizes: ListedSizes | undefined;
  /** Asks the replicas to list small records in full. */
  readonly withValues: boolean;
}

/** The next keys of a range, each with the records that a quorum has for it. */
export interface FetchedKeys extends MergedPages<KvRecord> {
  /** The fewest replicas that responded for any partition. */
  readonly acked: number;
  /** The highest clock reading among them. */
  readonly clock: HlcTimestamp;
  /** The records that were scanned, counting one replica of each partition, plus one for each request to it. */
  readonly work: number;
}

type Entry = MergedEntry<KvRecord>;

/**
 * Requests only live keys, so that tombstones need not be sent. If only some replicas list a key, the others have
 * either missed it or deleted it, so a second round fetches its records.
 *
 * @throws KvError `read-unavailable`, `read-timeout`
 */
export async function fetchKeys(plan: FetchPlan, modules: QueryModules): Promise<FetchedKeys> {
  const { aliveAt, opContext, delimiter, groups, namesOnly, range, withValues } = plan;
  const order = orderOf(range);
  const partitionCount = groups.reduce((sum, { partitions }) => sum + partitions.length, 0);
  const requestFor = (partitions: readonly number[]): ListRequest => {
    const fraction = plan.mayHaveAll(partitions) ? 1 : partitions.length / partitionCount;
    const entriesMax = shareOf(plan.wanted, fraction);
    // Only this request asks for values, because it alone shows whether every replica of the quorum has the key.
    const selection = { aliveAt, delimiter, namesOnly, withValues };
    return { ...commonFields(plan), ...selection, partitions, entriesMax };
  };
  const live = await queryGroups({ groups, requestFor, opContext }, modules);
  const isDisputed = disputeTest(live.pages, range);
  const { entries, through } = mergePages(live.pages, order);
  const needed = withoutSpareWitnesses(entries, isDisputed, plan);
  const merged = findDisputed({ entries: needed, through }, isDisputed, order);
  if (merged.disputed.length === 0) return resultOf(merged, [live], plan);
  const lookedUp = await lookUp(merged.disputed, plan, modules);
  const resolved = resolveDisputed(merged, mergePages(lookedUp.pages, order), order);
  return resultOf(resolved, [live, lookedUp], plan);
}

export function partitionOfKey({ bucket, partitionSegments }: KeyRange, key: Key): number {
  return partitionOfRecordKey(recordKey(bucket, key, partitionSegments));
}

/** How many of the next `wanted` keys a fraction of the partitions may have. Hashing makes that number binomial. */
function shareOf(wanted: number, fraction: number): number {
  const mean = wanted * fraction;
  return Math.min(wanted, Math.ceil(mean + SPREAD * Math.sqrt(mean * (1 - fraction)) + 1));
}

function commonFields({ range, sizes }: FetchPlan): Omit<ListRequest, "partitions" | "entriesMax"> {
  return { range, withRecent: false, withSizes: sizes !== undefined, withWork: true };
}

/** A key is disputed unless every page that covers its partition lists it, and all in the same form. */
function disputeTest(pages: readonly NodePage[], range: KeyRange): (entry: Entry) => boolean {
  const coverage = new Uint16Array(PARTITION_COUNT);
  let most = 0;
  for (const { partitions } of pages) {
    for (const partition of partitions) {
      coverage[partition] = (coverage[partition] ?? 0) + 1;
      most = Math.max(most, coverage[partition]);
    }
  }
  // The comparison with `most` saves hashing nearly all keys.
  return ({ key, values }) =>
    (values.length < most && values.length < (coverage[partitionOfKey(range, key)] ?? 0)) ||
    mixesMarkers(values);
}

/**
 * Nodes that are asked for different partitions list different keys as the witnesses of a folder. Replicas that agree
 * all list the earliest one, and then the others need no look-up.
 */
function withoutSpareWitnesses(
  entries: readonly Entry[],
  isDisputed: (entry: Entry) => boolean,
  { delimiter, range }: FetchPlan,
): readonly Entry[] {
  if (delimiter === undefined) return entries;
  let settled: Key | undefined;
  return entries.filter((entry) => {
    if (settled !== undefined && beginsWith(entry.key, settled)) return false;
    settled = isDisputed(entry) ? undefined : folderOf(entry.key, range, delimiter);
    return true;
  });
}

/** Fetches the records of these keys, dead or alive, from a quorum of each. */
function lookUp(all: readonly Key[], plan: FetchPlan, modules: QueryModules): Promise<QuorumPages> {
  const placed = all.map((key) => ({ key, partition: partitionOfKey(plan.range, key) }));
  const needed = new Set(placed.map(({ partition }) => partition));
  const groups = partsOf(plan.groups, (partition) => needed.has(partition));
  const requestFor = (partitions: readonly number[]): ListRequest => {
    const asked = new Set(partitions);
    const keys = placed.filter(({ partition }) => asked.has(partition)).map(({ key }) => key);
    return { ...commonFields(plan), partitions, entriesMax: keys.length, keys };
  };
  return queryGroups({ groups, requestFor, opContext: plan.opContext }, modules);
}

function resultOf(
  { entries, through }: MergedPages<KvRecord>,
  queries: readonly QuorumPages[],
  { sizes }: FetchPlan,
): FetchedKeys {
  let [clock, work] = [NO_TIMESTAMP, 0];
  for (const { pages } of queries) {
    const covered = pages.flatMap(({ partitions }) => partitions);
    const replicasPerPartition = covered.length / new Set(covered).size;
    for (const page of pages) {
      sizes?.add(page.entries);
      if (page.clock > clock) ({ clock } = page);
      work += (1 + (page.scanned ?? page.entries.length)) / replicasPerPartition;
    }
  }
  return { entries, through, acked: Math.min(...queries.map(({ acked }) => acked)), clock, work };
}
