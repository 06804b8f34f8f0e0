import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Key, NodeId } from "../../core/ids.ts";
import type { KeyRange } from "../../core/listing/key-range.ts";
import { isWithin } from "../../core/listing/key-range.ts";
import { mergeLive, clearDoubts } from "../../core/listing/merge-live.ts";
import { mergePages } from "../../core/listing/merge-pages.ts";
import type { MergedPages, OrderedPage, PageEntry } from "../../core/listing/merge-pages.ts";
import type { ReplicaGroup } from "../../core/listing/replica-groups.ts";
import type { ListResponse, ListRequest } from "../../core/messages/list.ts";
import { ListQuorum } from "../../core/quorum/list-quorum.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Instant } from "../../ports/clock.ts";
import { Deadline } from "../rounds/deadline.ts";
import { queryOrder, Round } from "../rounds/round.ts";
import type { RoundEnd, RoundModules } from "../rounds/round.ts";

export interface GroupPlan {
  readonly range: KeyRange;
  readonly n: number;
  readonly r: number;
  readonly deadline: Deadline;
  /** What is dead at this reading of a clock need not be told. */
  readonly aliveAt: HlcTimestamp;
}

/**
 * What R replicas have told of the keys in their partitions, merged. It is kept until the page gets there, so that no
 * replica is asked twice for the same keys.
 */
export class ListGroup implements OrderedPage<readonly KvRecord[]> {
  readonly partitions: readonly number[];
  /** Keys that the page has not dealt with yet, each with what the replicas hold. */
  entries: readonly PageEntry<readonly KvRecord[]>[] = [];
  ended = false;
  /** At least this many of the key's own replicas vouch for each key. */
  acked = Infinity;
  /** The greatest reading of the answering replicas' clocks. */
  clock: HlcTimestamp = NO_TIMESTAMP;
  /** All keys up to this one are known. */
  through: Key | undefined;
  readonly #plan: GroupPlan;
  readonly #replicas: ReplicaGroup["replicas"];

  constructor(plan: GroupPlan, { partitions, replicas }: ReplicaGroup) {
    this.#plan = plan;
    this.#replicas = replicas;
    this.partitions = partitions;
    this.through = plan.range.after;
  }

  /** Asks for the next keys. @throws KvError `read-unavailable`, `read-timeout` */
  async ask(entriesMax: number, modules: RoundModules): Promise<void> {
    const { range } = this.#plan;
    const told =
      (await this.#requestLiveKeys(entriesMax, modules)) ??
      (await this.#requestAll(entriesMax, modules));
    const { entries, through, acked, clock } = told;
    this.entries = [...this.entries, ...entries.map(({ key, values }) => ({ key, value: values }))];
    this.ended = through === undefined;
    this.through = through ?? range.after;
    this.acked = Math.min(this.acked, acked - this.#extra);
    if (clock > this.clock) this.clock = clock;
  }

  /** Drops the keys up to this one. */
  dealtWith(through: Key): void {
    const rest = { ...this.#plan.range, after: through };
    this.entries = this.entries.filter(({ key }) => isWithin(rest, key));
  }

  /** Replicas beyond N, which partitions have while they move. They can only add to what the others hold. */
  get #extra(): number {
    return this.#replicas.length - this.#plan.n;
  }

  async #requestAll(entriesMax: number, modules: RoundModules): Promise<Told> {
    const asked = await this.#ask(this.#replicas, { entriesMax }, modules);
    if (asked.end !== "met") throw this.#failure(asked);
    return toldBy(asked.quorum, mergePages(asked.quorum.pages));
  }

  #failure({ quorum: { acked }, end, failures }: Asked): KvError {
    const needed = this.#plan.r + this.#extra;
    return new KvError(
      end === "deadline" ? "read-timeout" : "read-unavailable",
      `${acked} of ${needed} required replicas responded for ${this.partitions.length} partitions${failures}`,
      { needed, acked },
    );
  }

  /**
   * Asks only for what is alive, and then for the keys on which the replicas do not agree.
   * @returns undefined: too few replicas can tell.
   */
  async #requestLiveKeys(entriesMax: number, modules: RoundModules): Promise<Told | undefined> {
    const { aliveAt, deadline } = this.#plan;
    const { clock, replicas } = modules;
    const isUp = (node: NodeId): boolean => replicas.isPrompt(node);
    const able = this.#replicas.filter((node) => replicas.knows(node, "live-lists"));
    const others = this.#replicas.filter((node) => !able.includes(node) && isUp(node));
    // The others can stand in for one that is silent, so it is not waited for until the end.
    const hasOthers = others.length > 0;
    const asked = hasOthers ? able.filter(isUp) : able;
    if (asked.length < this.#plan.r + this.#extra) return undefined;
    const until = hasOthers ? (clock.now() + deadline.at) / 2 : deadline.at;
    const live = await this.#ask(able, { entriesMax, aliveAt }, modules, until);
    if (live.end === "deadline" && !hasOthers) throw this.#failure(live);
    if (live.end !== "met") return undefined;
    const merged = mergeLive(live.quorum.pages);
    const first = toldBy(live.quorum, merged);
    const { doubtful: keys } = merged;
    if (keys.length === 0) return first;
    const looked = await this.#ask(able, { entriesMax: keys.length, keys }, modules, until);
    if (looked.end === "deadline" && !hasOthers) throw this.#failure(looked);
    if (looked.end !== "met") return undefined;
    const told = toldBy(looked.quorum, clearDoubts(merged, mergePages(looked.quorum.pages)));
    return { ...told, acked: Math.min(told.acked, first.acked) };
  }

  async #ask(
    replicas: readonly NodeId[],
    asked: Pick<ListRequest, "entriesMax" | "aliveAt" | "keys">,
    modules: RoundModules,
    until: Instant = this.#plan.deadline.at,
  ): Promise<Asked> {
    const { partitions } = this;
    const order = queryOrder(modules.replicas, replicas);
    const needed = this.#plan.r + this.#extra;
    const quorum = new ListQuorum({ replicas: order, needed });
    const range = { ...this.#plan.range, after: this.through };
    const request = { range, partitions, withRecent: false, ...asked };
    // Each round has a deadline of its own: they run concurrently here, and a deadline can tell only one.
    const deadline = new Deadline(modules.clock, until - modules.clock.now());
    try {
      const round = new Round<ListResponse>(
        {
          name: "list",
          replicas: order,
          first: needed,
          quorum,
          deadline,
          ask: (replica, onResponse) => replica.list(request, deadline.at, onResponse),
        },
        modules,
      );
      return { quorum, end: await round.run(), failures: round.failures };
    } finally {
      deadline.cancel();
    }
  }
}

interface Asked {
  readonly quorum: ListQuorum;
  readonly end: RoundEnd;
  /** Why replicas failed, as in `Round`. */
  readonly failures: string;
}

/** What a quorum has told of the next keys. */
interface Told extends MergedPages<KvRecord> {
  readonly acked: number;
  readonly clock: HlcTimestamp;
}

function toldBy({ acked, clock }: ListQuorum, merged: MergedPages<KvRecord>): Told {
  return { entries: merged.entries, through: merged.through, acked, clock };
}
