import { readsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Key, NodeId } from "../../core/ids.ts";
import { isWithin, orderOf, type KeyRange } from "../../core/listing/key-range.ts";
import type { ListedSizes } from "../../core/listing/listed-metadata.ts";
import { mergeLive, resolveDisputed } from "../../core/listing/merge-live.ts";
import {
  mergePages,
  type MergedPages,
  type OrderedPage,
  type PageEntry,
} from "../../core/listing/merge-pages.ts";
import type { ReplicaGroup } from "../../core/listing/replica-groups.ts";
import type { ListResponse, ListRequest } from "../../core/messages/list.ts";
import { ListQuorum } from "../../core/quorum/list-quorum.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { Deadline } from "../engine/deadline.ts";
import type { RoundModules } from "../engine/engine.ts";
import type { Hedging } from "../engine/hedging.ts";
import type { Phase } from "../engine/phase.ts";
import { Round, type RoundEnd } from "../engine/round.ts";

const LIST: Phase<ListRequest, ListResponse> = {
  name: "list",
  // That of listings: see `GroupModules.hedging`.
  setsHedgingDelay: true,
  send: ({ replica, deadline, span }, request, onResponse) =>
    replica.list(request, deadline, onResponse, span),
};

export interface GroupModules extends RoundModules {
  /** Listings take longer than reads, so they have their own delay and budget. */
  readonly hedging: Hedging;
}

export interface GroupPlan {
  readonly range: KeyRange;
  readonly extra: number;
  readonly r: number;
  readonly deadline: Deadline;
  /** Replicas may omit keys that are deleted or expired at this timestamp. */
  readonly aliveAt: HlcTimestamp;
  /** Collects the sizes of the values; undefined if they are not wanted. */
  readonly sizes?: ListedSizes | undefined;
  /** Asks the replicas to list small records in full. */
  readonly withValues?: boolean | undefined;
  /** Asks the replicas to cache the small records that they list, because those keys will be read next. */
  readonly warmsCache?: boolean | undefined;
}

/**
 * Lists the keys of the partitions that share one set of replicas, by merging the responses of R of them. `list.ts`
 * merges all such groups into a page. Entries are buffered until the page consumes them, so that no replica is queried
 * twice for the same keys.
 */
export class ListGroup implements OrderedPage<readonly KvRecord[]> {
  readonly partitions: readonly number[];
  /** Keys that the page has not consumed yet, each with the replicas' records. */
  entries: readonly PageEntry<readonly KvRecord[]>[] = [];
  /** The replicas have no keys after `entries`. */
  ended = false;
  /** The fewest replicas that responded to any request, not counting the extra ones of a rebalance. */
  acked = Infinity;
  /** The highest hybrid logical clock reading among the responding replicas. */
  clock: HlcTimestamp = NO_TIMESTAMP;
  /**
   * The cost so far, which counts towards the user's rate limit. Each request adds the records that a replica has read
   * on average, plus one per partition.
   */
  work = 0;
  /** All keys up to this one have been fetched, so the next request starts after it. Meaningless once `ended`. */
  through: Key | undefined;
  readonly #plan: GroupPlan;
  readonly #replicas: ReplicaGroup["replicas"];

  constructor(plan: GroupPlan, { partitions, replicas }: ReplicaGroup) {
    this.#plan = plan;
    this.#replicas = replicas;
    this.partitions = partitions;
    this.through = plan.range.after;
  }

  /** Fetches the next keys. @throws KvError `read-unavailable`, `read-timeout` */
  async fetch(entriesMax: number, modules: GroupModules): Promise<void> {
    const { range } = this.#plan;
    const listing =
      (await this.#requestLiveKeys(entriesMax, modules)) ??
      (await this.#requestAll(entriesMax, modules));
    const { entries, through, acked, clock } = listing;
    this.entries = [...this.entries, ...entries.map(({ key, values }) => ({ key, value: values }))];
    this.ended = through === undefined;
    // No `through` means that the group has ended. Nothing is requested after that, so any position will do.
    this.through = through ?? range.after;
    this.acked = Math.min(this.acked, withoutExtra(acked, this.#plan));
    if (clock > this.clock) this.clock = clock;
  }

  /** Drops the buffered keys up to this one, which the client's page has taken. */
  consume(through: Key): void {
    const rest = { ...this.#plan.range, after: through };
    this.entries = this.entries.filter(({ key }) => isWithin(rest, key));
  }

  /**
   * Requests only live keys, so that tombstones need not be sent. If only some replicas list a key, the others have
   * either missed it or deleted it, so a second round fetches its records.
   *
   * @returns undefined if too few replicas complete either round
   */
  async #requestLiveKeys(
    entriesMax: number,
    modules: GroupModules,
  ): Promise<GroupListing | undefined> {
    const { aliveAt, withValues } = this.#plan;
    const connected = this.#replicas.filter((node) => modules.replicas.isConnected(node));
    if (connected.length < readsNeeded(this.#plan)) return undefined;
    // Only this request asks for values, because it alone shows whether every replica of the quorum has the key.
    const live = await this.#query(connected, { entriesMax, aliveAt, withValues }, modules);
    if (live.end === "deadline") throw this.#failure(live);
    if (live.end !== "met") return undefined;
    const order = orderOf(this.#plan.range);
    const merged = mergeLive(live.quorum.pages, order);
    const first = listingOf(live.quorum, merged);
    // The keys that only some of the replicas listed.
    const { disputed: keys } = merged;
    if (keys.length === 0) return first;
    const lookedUp = await this.#query(connected, { entriesMax: keys.length, keys }, modules);
    if (lookedUp.end === "deadline") throw this.#failure(lookedUp);
    if (lookedUp.end !== "met") return undefined;
    const listing = listingOf(
      lookedUp.quorum,
      resolveDisputed(merged, mergePages(lookedUp.quorum.pages, order), order),
    );
    return { ...listing, acked: Math.min(listing.acked, first.acked) };
  }

  /** The fallback: requests all records, including tombstones, which needs no second round. */
  async #requestAll(entriesMax: number, modules: GroupModules): Promise<GroupListing> {
    const queried = await this.#query(this.#replicas, { entriesMax }, modules);
    if (queried.end !== "met") throw this.#failure(queried);
    return listingOf(queried.quorum, mergePages(queried.quorum.pages, orderOf(this.#plan.range)));
  }

  async #query(
    replicas: readonly NodeId[],
    queried: Pick<ListRequest, "entriesMax" | "aliveAt" | "keys" | "withValues">,
    modules: GroupModules,
  ): Promise<RoundResult> {
    const { partitions } = this;
    const needed = readsNeeded(this.#plan);
    const quorum = new ListQuorum({ replicas, needed });
    const range = { ...this.#plan.range, after: this.through };
    const { sizes, warmsCache } = this.#plan;
    const { entriesMax, aliveAt, keys, withValues } = queried;
    const withSizes = sizes !== undefined;
    const request = {
      range,
      partitions,
      entriesMax,
      aliveAt,
      keys,
      // Lists of recent write ids are not needed. `withWork` makes the replicas report `scanned`.
      withRecent: false,
      withSizes,
      withValues,
      withWork: true,
      warmsCache,
    };
    // A page has many rounds. With their own deadlines, they stay out of its line in the log.
    const leftMs = this.#plan.deadline.at - modules.clock.now();
    const deadline = new Deadline(modules.clock, leftMs, leftMs, this.#plan.deadline.span);
    try {
      const round = new Round({
        phase: LIST,
        item: request,
        sharedKey: undefined,
        replicas,
        first: needed,
        quorum,
        deadline,
        hedging: modules.hedging,
      });
      const end = await modules.engine.run(round);
      for (const { entries, scanned = entries.length } of quorum.pages) {
        sizes?.add(entries);
        this.work += (partitions.length + scanned) / quorum.pages.length;
      }
      return { quorum, end, failures: round.failures };
    } finally {
      deadline.cancel();
    }
  }

  #failure({ quorum: { acked }, end, failures }: RoundResult): KvError {
    const needed = readsNeeded(this.#plan);
    return new KvError(
      end === "deadline" ? "read-timeout" : "read-unavailable",
      `${acked} of ${needed} required replicas responded for ${this.partitions.length} partitions${failures}`,
      { needed, acked },
    );
  }
}

interface RoundResult {
  readonly quorum: ListQuorum;
  readonly end: RoundEnd;
  /** Why replicas failed, as in `Round`. */
  readonly failures: string;
}

/** A quorum's merged response for the next keys. */
interface GroupListing extends MergedPages<KvRecord> {
  readonly acked: number;
  readonly clock: HlcTimestamp;
}

function listingOf({ acked, clock }: ListQuorum, merged: MergedPages<KvRecord>): GroupListing {
  return { entries: merged.entries, through: merged.through, acked, clock };
}
