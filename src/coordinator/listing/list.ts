import { equalBytes } from "../../core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import { orderOf } from "../../core/listing/key-range.ts";
import type { ListedMetadata } from "../../core/listing/listed-metadata.ts";
import { agreedRecord } from "../../core/listing/listed-values.ts";
import { LIST_ENTRIES_MAX, mergePages } from "../../core/listing/merge-pages.ts";
import { replicaGroups, type ReplicaGroup } from "../../core/listing/replica-groups.ts";
import { hidesExpiredLease, type Mirror } from "../../core/mirror/mirror.ts";
import { isInShard, type ListShard } from "../../core/partition.ts";
import { recordKey } from "../../core/record-key.ts";
import { merge } from "../../core/version/merge.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { isLive, viewOf, type RecordView } from "../../core/version/view.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { Hedging } from "../engine/hedging.ts";
import { ListGroup, type GroupModules, type GroupPlan } from "./list-group.ts";

/**
 * How long to wait before querying a further replica. It is longer than for reads, because a replica reads from each of
 * its partitions for one page.
 */
const HEDGE_DELAY_MS = 250;
const HEDGE_DELAY_MIN_MS = 25;
/** A page ends with the key that brings its keys to this many bytes. */
const PAGE_BYTES_MAX = 256 * 1024;
/**
 * Limit on the request rounds of a page that has at least one key. A long run of tombstones can therefore leave a page
 * short. A page without keys has only the time limit in `list`, because a consumer may take it for an empty queue.
 */
const ROUNDS_MAX = 16;
/** Minimum entries per request, so that a few tombstones do not cost another round. */
const ENTRIES_MIN = 16;

interface ListPlan extends Omit<GroupPlan, "aliveAt" | "extra" | "r" | "warmsCache"> {
  readonly limit: number;
  /** Set for a range read: the only partition that has keys of the range. */
  readonly partition?: number | undefined;
  /** A subset of the partitions, so that a client can list several concurrently. */
  readonly shard?: ListShard | undefined;
  readonly replicasOf: (partition: number) => ReplicaSet;
  readonly rOf: (replicas: ReplicaSet) => number;
  /** Values expired at this timestamp are not listed, regardless of the replicas' clocks. */
  readonly clock: HlcTimestamp;
  readonly mirror: Mirror | undefined;
}

export interface ListModules extends GroupModules {
  readonly timestamps: Timestamps;
}

interface ListedPage {
  /** In the range's order. */
  readonly keys: readonly Key[];
  /** For each key, if the plan asks for the values' sizes (`sizes`); otherwise empty. */
  readonly metadata: readonly ListedMetadata[];
  /** For each key, if the plan has `withValues`: what a read would return, or undefined if the key must be read. */
  readonly views: readonly (RecordView | undefined)[];
  /** The cursor: the last key examined, whether listed or not; undefined at the end of the range. */
  readonly last: Key | undefined;
  /** The minimum number of replicas that responded for each key. */
  readonly acked: number;
  /** What the page has cost, in records scanned by one replica of each partition. */
  readonly work: number;
}

/** Listings share one hedging delay and budget per node, separate from those of other operations. */
export function listHedging(): Hedging {
  return new Hedging({ spareDelayMs: HEDGE_DELAY_MS, spareDelayMinMs: HEDGE_DELAY_MIN_MS });
}

/**
 * Returns one page of the live keys in a range. Keys are placed by hash, so R replicas of every partition list their
 * next keys, and the page is the merge of these sorted responses. Partitions with the same replicas share their
 * requests (`ListGroup`).
 *
 * Invariant: with R + W > N, a key that is live throughout a listing appears in it. Each key's records are merged as in
 * a read, so one of the R replicas has its last acknowledged write or delete. But a response proves nothing about the
 * keys after its own end. So the page, and with it the cursor, stops at the earliest end of any response. Suppose that
 * n1 has the keys a, b, c and d, that n2 has missed b and d but has e, and that each returns three keys: a, b, c and a,
 * c, e. A cursor at e would skip d for good. The page therefore ends at c. For the same reason, a page fails if any
 * partition lacks its quorum.
 *
 * There is no read repair: a write with an unknown outcome may appear in one listing and not in the next.
 *
 * @throws KvError `read-unavailable`, `read-timeout`
 */
export async function list(plan: ListPlan, modules: ListModules): Promise<ListedPage> {
  const { clock } = modules;
  // Replicas may omit the keys that are deleted or expired at this time.
  const aliveAt = modules.timestamps.reading();
  const { range, deadline, sizes, withValues, replicasOf, rOf } = plan;
  // A client that lists a shard without values is about to work on each key, as a delete by prefix does. So the
  // replicas cache the records that they list.
  const warmsCache = plan.shard !== undefined && withValues !== true;
  const groups = groupsOf(plan).map((group) => {
    // All partitions of a group have the same replicas, so any one stands for them.
    const replicas = replicasOf(group.partitions[0] ?? 0);
    const { extra } = replicas;
    return new ListGroup(
      { range, deadline, sizes, withValues, warmsCache, aliveAt, extra, r: rOf(replicas) },
      group,
    );
  });
  const halfway = (clock.now() + plan.deadline.at) / 2;
  const page = new Page(plan, modules.timestamps);
  // This is a range read, and its only partition is outside the requested shard.
  if (groups.length === 0) return Object.assign(page, { acked: 0 });
  for (let rounds = 1; ; rounds++) {
    // With partition keys, a first round that did not fill the page suggests a long run of keys in one group.
    const isSkewed = rounds > 1 && plan.range.partitionSegments !== undefined;
    await refillGroups(groups, { wanted: page.entriesWanted, isSkewed }, modules);
    page.add(groups);
    const isOutOfRounds = rounds >= ROUNDS_MAX && page.keys.length > 0;
    // No round begins after half of the timeout: a short page with a cursor is a success, and a late one is a failure.
    if (page.isOver || isOutOfRounds || clock.now() > halfway) return page;
  }
}

function groupsOf({ partition, shard, replicasOf }: ListPlan): readonly ReplicaGroup[] {
  const groups =
    partition === undefined
      ? replicaGroups(
          (one) => replicasOf(one).list,
          (one) => replicasOf(one).n,
        )
      : [{ replicas: replicasOf(partition).list, partitions: [partition] }];
  if (shard === undefined) return groups;
  return groups
    .map(({ replicas, partitions }) => ({
      replicas,
      partitions: partitions.filter((one) => isInShard(one, shard)),
    }))
    .filter(({ partitions }) => partitions.length > 0);
}

/** Concurrently queries the groups that have buffered less than their share of the requested entries. */
async function refillGroups(
  groups: readonly ListGroup[],
  { wanted, isSkewed }: { readonly wanted: number; readonly isSkewed: boolean },
  modules: ListModules,
): Promise<void> {
  const partitions = groups.reduce((sum, group) => sum + group.partitions.length, 0);
  const results = await Promise.allSettled(
    groups.map(async (group) => {
      // All keys with one partition key are in the same group, so a group whose buffer is empty may have the whole rest
      // of the page.
      const mayHaveAll = groups.length === 1 || (isSkewed && group.entries.length === 0);
      const share = mayHaveAll ? wanted : (wanted * group.partitions.length) / partitions;
      if (group.ended || group.entries.length >= share) return;
      // Keys are spread over the groups by hash, so some have more than their share. Ask for about two standard
      // deviations more, which usually saves another round.
      const spread = mayHaveAll ? 0 : 2 * Math.sqrt(share) + 1;
      await group.fetch(Math.min(LIST_ENTRIES_MAX, Math.ceil(share + spread)), modules);
    }),
  );
  for (const end of results) if (end.status === "rejected") throw end.reason;
}

class Page implements ListedPage {
  readonly keys: Key[] = [];
  readonly metadata: ListedMetadata[] = [];
  readonly views: (RecordView | undefined)[] = [];
  last: Key | undefined;
  acked = Infinity;
  work = 0;
  /** The page is full, or the range has ended. */
  isOver = false;
  #bytes = 0;
  /** Keys examined, including deleted and expired ones. */
  #examined = 0;
  readonly #plan: ListPlan;
  readonly #timestamps: Timestamps;

  constructor(plan: ListPlan, timestamps: Timestamps) {
    this.#plan = plan;
    this.#timestamps = timestamps;
  }

  /** The number of keys still missing, scaled by the proportion of deleted and expired keys seen so far. */
  get entriesWanted(): number {
    const missing = this.#plan.limit - this.keys.length;
    const perKey = Math.max(1, this.#examined / Math.max(1, this.keys.length));
    return Math.min(LIST_ENTRIES_MAX, Math.max(ENTRIES_MIN, Math.ceil(missing * perKey)));
  }

  /** Adds keys up to the last one that all groups cover. */
  add(groups: readonly ListGroup[]): void {
    const { clock, limit, sizes, withValues } = this.#plan;
    this.acked = Math.min(...groups.map(({ acked }) => acked));
    this.work = groups.reduce((sum, { work }) => sum + work, 0);
    // Expiry is judged by the latest of the plan's, the replicas' and this node's clocks.
    const now = this.#timestamps.latest(
      groups.reduce((max, it) => (it.clock > max ? it.clock : max), clock),
    );
    // `through` is the last key that all groups cover; undefined if all have reached the end of the range.
    const { entries, through } = mergePages(groups, orderOf(this.#plan.range));
    for (const [at, { key, values: recordsByGroup }] of entries.entries()) {
      this.last = key;
      this.#examined += 1;
      // A key belongs to one partition, and so to one group.
      const [records = []] = recordsByGroup;
      // Set if all replicas listed the same record with its value. Only then can the page supply the value without a
      // read.
      const agreed = agreedRecord(records);
      const merged = agreed ?? this.#merged(key, records);
      if (merged === undefined || !isLive(merged, now)) continue;
      // A lease stays live until its tombstone is written. A read-only mirror cannot write one, so it goes by the
      // clock.
      if (hidesExpiredLease(this.#plan.mirror, merged, now)) continue;
      this.keys.push(key);
      if (sizes !== undefined) this.metadata.push(sizes.metadataOf(key, merged, now));
      if (withValues === true) this.views.push(agreed && viewOf(agreed, now));
      this.#bytes += key.length;
      if (this.keys.length >= limit || this.#bytes >= PAGE_BYTES_MAX) {
        this.isOver = true;
        // A page that is full with the very last key of the range needs no cursor.
        if (through === undefined && at === entries.length - 1) this.last = undefined;
        return;
      }
    }
    this.last = through;
    this.isOver = through === undefined;
    if (through !== undefined) for (const group of groups) group.consume(through);
  }

  #merged(key: Key, records: readonly KvRecord[]): KvRecord | undefined {
    const [first] = records;
    if (first === undefined) return undefined;
    if (records.every((it) => it === first || equalBytes(it.bytes, first.bytes))) return first;
    const { bucket, partitionSegments } = this.#plan.range;
    const address = recordKey(bucket, key, partitionSegments);
    let merged: KvRecord | undefined;
    for (const record of records) merged = merge(address, merged, record);
    return merged;
  }
}
