import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import { LIST_ENTRIES_MAX, mergePages } from "../../core/listing/merge-pages.ts";
import { replicaGroups } from "../../core/listing/replica-groups.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { recordKey } from "../../core/record-key.ts";
import { merge } from "../../core/version/merge.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { isLive } from "../../core/version/view.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { Hedging } from "../rounds/hedging.ts";
import { ListGroup } from "./list-group.ts";
import type { GroupPlan } from "./list-group.ts";
import type { RoundModules } from "../rounds/round.ts";

/** For a page a replica reads a little of each of its partitions, which takes longer than reading one key. */
const SPARE_DELAY_MS = 250;
const SPARE_DELAY_MIN_MS = 25;
/** A page ends with the key that brings its keys to this many bytes. */
const PAGE_BYTES_MAX = 256 * 1024;
/** How often replicas are asked for one page. Dead keys fill no page, so it may end short of its limit. */
const ROUNDS_MAX = 16;
/** A page asks for at least this many entries: a few dead keys must not cost another round. */
const ENTRIES_MIN = 16;

export interface ListPlan extends Omit<GroupPlan, "aliveAt" | "n" | "r"> {
  readonly limit: number;
  readonly replicasOf: (partition: number) => ReplicaSet;
  readonly rOf: (replicas: ReplicaSet) => number;
  /** What has expired by this reading of a clock is not listed, whatever the clocks of the replicas show. */
  readonly clock: HlcTimestamp;
}

export interface ListModules extends RoundModules {
  readonly timestamps: Timestamps;
}

export interface ListedPage {
  /** In byte order. */
  readonly keys: readonly Key[];
  /** The last key that was dealt with, listed or not; undefined: the range ends here. */
  readonly last: Key | undefined;
  /** At least this many replicas vouch for each key. */
  readonly acked: number;
}

/** All listings of a node share one delay and one budget, apart from those of its other operations. */
export function listHedging(): Hedging {
  return new Hedging({ spareDelayMs: SPARE_DELAY_MS, spareDelayMinMs: SPARE_DELAY_MIN_MS });
}

/**
 * One page of the live keys of a range. R replicas of every partition tell what they hold from the start
 * of the range on. Their records are merged like those of a read, up to the last key that all answers
 * cover. So no page misses a key that W replicas acknowledged, or its delete (R + W > N). Nothing is
 * written back: a write in doubt may be in one listing and not in the next.
 *
 * @throws KvError `read-unavailable`, `read-timeout`: never a page that lacks a partition.
 */
export async function list(plan: ListPlan, modules: ListModules): Promise<ListedPage> {
  const { clock } = modules;
  const aliveAt = modules.timestamps.reading();
  const { replicasOf, rOf } = plan;
  const groups = replicaGroups(
    (partition) => replicasOf(partition).list,
    (partition) => replicasOf(partition).n,
  ).map((group) => {
    const replicas = replicasOf(group.partitions[0] ?? 0);
    return new ListGroup({ ...plan, aliveAt, n: replicas.n, r: rOf(replicas) }, group);
  });
  const halfway = (clock.now() + plan.deadline.at) / 2;
  const page = new Page(plan, modules.timestamps);
  for (let rounds = 1; ; rounds++) {
    await queryFurther(groups, page.entriesWanted, modules);
    page.add(groups);
    // A short page with a cursor is a success; a full page that comes too late is a failure.
    if (page.isOver || rounds === ROUNDS_MAX || clock.now() > halfway) return page;
  }
}

/** Asks the groups that hold less than their share of the wanted entries, all at once. */
async function queryFurther(
  groups: readonly ListGroup[],
  wanted: number,
  modules: ListModules,
): Promise<void> {
  const asked = await Promise.allSettled(
    groups.map(async (group) => {
      const share = (wanted * group.partitions.length) / PARTITION_COUNT;
      if (group.ended || group.entries.length >= share) return;
      // Keys are spread over the groups by hash, so some have more than their share.
      const spread = groups.length === 1 ? 0 : 2 * Math.sqrt(share) + 1;
      await group.ask(Math.min(LIST_ENTRIES_MAX, Math.ceil(share + spread)), modules);
    }),
  );
  for (const end of asked) if (end.status === "rejected") throw end.reason;
}

/** Collects the live keys of one page. */
class Page implements ListedPage {
  readonly keys: Key[] = [];
  last: Key | undefined;
  acked = Infinity;
  isOver = false;
  #bytes = 0;
  /** Keys dealt with, live or dead. */
  #seen = 0;
  readonly #plan: ListPlan;
  readonly #timestamps: Timestamps;

  constructor(plan: ListPlan, timestamps: Timestamps) {
    this.#plan = plan;
    this.#timestamps = timestamps;
  }

  /** As many as are missing, and as many dead ones between them as there were so far. */
  get entriesWanted(): number {
    const missing = this.#plan.limit - this.keys.length;
    const perKey = Math.max(1, this.#seen / Math.max(1, this.keys.length));
    return Math.min(LIST_ENTRIES_MAX, Math.max(ENTRIES_MIN, Math.ceil(missing * perKey)));
  }

  /** Takes what is certain of all groups together. */
  add(groups: readonly ListGroup[]): void {
    const { clock, limit } = this.#plan;
    this.acked = Math.min(...groups.map(({ acked }) => acked));
    const now = this.#timestamps.latest(
      groups.reduce((max, it) => (it.clock > max ? it.clock : max), clock),
    );
    const { entries, through } = mergePages(groups);
    for (const [at, { key, values }] of entries.entries()) {
      this.last = key;
      this.#seen += 1;
      if (!this.#isLive(key, values.flat(), now)) continue;
      this.keys.push(key);
      this.#bytes += key.length;
      if (this.keys.length < limit && this.#bytes < PAGE_BYTES_MAX) continue;
      this.isOver = true;
      if (through === undefined && at === entries.length - 1) this.last = undefined;
      return;
    }
    this.last = through;
    this.isOver = through === undefined;
    if (through !== undefined) for (const group of groups) group.dealtWith(through);
  }

  #isLive(key: Key, records: readonly KvRecord[], now: HlcTimestamp): boolean {
    const address = recordKey(this.#plan.range.bucket, key);
    const merged = records.reduce<KvRecord | undefined>(
      (all, record) => merge(address, all, record),
      undefined,
    );
    return merged !== undefined && isLive(merged, now);
  }
}
