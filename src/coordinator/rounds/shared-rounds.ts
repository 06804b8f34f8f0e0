import type { BucketName, NodeId } from "../../core/ids.ts";
import {
  BATCH_ITEMS_MAX,
  GROUP_BYTES_MAX,
  GROUPED_VALUE_BYTES_MAX,
  type Backlog,
} from "../../core/limits/batch-limits.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import { responseAt, type GroupResponse, type OnGroupResponse } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";
import { Deadline } from "./deadline.ts";
import {
  GroupRound,
  type Send as GroupSend,
  type SplitItem,
  type SubgroupQuorum,
} from "./group-round.ts";
import type { ReplicaFailure, SentRequest } from "./replica-selector.ts";
import {
  roundEndOf,
  HAS_NEXT_ROUND,
  queryOrder,
  type Quorum,
  type RoundEnd,
  type RoundModules,
} from "./round.ts";
import { labelOf, replicaTimes } from "./round-monitor.ts";

/**
 * A key joins a group only if its deadline differs from the first key's by at most this share of the time left. The
 * earliest deadline applies to all, so this limits the time that a key loses by joining.
 */
const DEADLINE_SPREAD_MAX = 1 / 16;
/** The limit on that difference for single requests. It is about one busy turn of the event loop. */
const ISOLATED_SPREAD_MS_MAX = 10;

/** One key's part of a shared round. In this file, `key` is this object, not the key's bytes. */
export interface KeyQuorum<T> {
  readonly quorum: Quorum<T>;
  readonly deadline: Deadline;
}

/** A key that has yet to find its group. */
export interface KeyRound<T> extends KeyQuorum<T> {
  readonly preferenceList: readonly NodeId[];
  /** How many replicas are contacted initially. */
  readonly first: number;
  /** The size of the record that is sent. */
  readonly bytes: number;
}

export interface KeyResult {
  readonly end: RoundEnd;
  /** The replicas that failed for this key. */
  readonly failed: readonly ReplicaFailure[];
}

export interface SharedPhase<K, T> {
  readonly name: "read" | "timestamp" | "write" | "promise" | "accept";
  readonly send: Send<K, T>;
  /** Requests only digests, as in `GroupRound`. */
  readonly sendDigest?: Send<K, T>;
}

type Send<K, T> = (to: Recipient, keys: readonly K[], onResponse: OnGroupResponse<T>) => void;

interface Recipient {
  readonly node: NodeId;
  readonly replica: PeerHandler;
  readonly deadline: Instant;
  readonly span: Span | undefined;
}

/** A key in a group, with its progress. */
interface Entry<K> {
  readonly key: K;
  readonly resolve: (result: KeyResult | undefined) => void;
  failed: ReplicaFailure[] | undefined;
  /** `alone`: a replica refused this key's query, which must be repeated in a round of its own to reach another. */
  end: RoundEnd | "alone" | undefined;
  isResolved: boolean;
  /** The replicas that have responded, tracked once the key's messages are split. None may count twice. */
  heard?: Set<NodeId>;
}

interface Joined<K> extends Pick<Entry<K>, "key" | "resolve"> {
  readonly reject: (error: unknown) => void;
}

interface Group<K> {
  readonly entries: Joined<K>[];
  readonly isolatedIn: BucketName | undefined;
  /** The deadline of the first key. */
  readonly firstUntil: Instant;
  readonly spreadMs: number;
  /** The earliest deadline of its keys, which applies to all. */
  until: Instant;
  bytes: number;
}

const NO_FAILURES: readonly ReplicaFailure[] = [];

/**
 * Groups the rounds of unrelated keys. When a coordinator or a sequencer starts the same phase for several keys in one
 * tick, they run as one {@link SharedRound}. `K` is what is sent for a key, and `T` a replica's response for it.
 *
 * Single requests (`Deadline.isolatedIn`) never wait for each other's quorums. They share a round only within one
 * bucket, because a replica refuses a whole message if one of its buckets has been removed.
 */
export class SharedRounds<K extends KeyRound<T>, T> {
  readonly #phase: SharedPhase<K, T>;
  readonly #modules: RoundModules;
  /** The groups that can still be joined. Each starts in a microtask, so a lone operation waits for no other event. */
  readonly #open: Group<K>[] = [];
  readonly #setIds = new WeakMap<readonly NodeId[], string>();

  constructor(phase: SharedPhase<K, T>, modules: RoundModules) {
    this.#phase = phase;
    this.#modules = modules;
  }

  /** The keys for which nothing has been sent yet. */
  get backlog(): Backlog {
    const sum = { count: 0, bytes: 0 };
    for (const { entries, bytes } of this.#open) {
      sum.count += entries.length;
      sum.bytes += bytes;
    }
    return sum;
  }

  /**
   * Adds the key to a group.
   *
   * @returns undefined, at once or through the promise, if the caller must run a round for this key alone. For a write
   * or a Paxos phase, nothing has been sent then. A read or query, which contacts only some replicas at first, may
   * have been sent and refused by one. Its quorum has counted responses, so the caller starts again with a new one.
   */
  run(key: K): Promise<KeyResult | undefined> | undefined {
    const { bytes, deadline } = key;
    // A traced key runs alone too, because a shared round records no spans.
    if (bytes > GROUPED_VALUE_BYTES_MAX || deadline.span !== undefined || deadline.passed)
      return undefined;
    const group = this.#open.findLast((open) => fits(open, key)) ?? this.#openGroup(deadline);
    group.until = Math.min(group.until, deadline.at);
    group.bytes += bytes;
    return new Promise((resolve, reject) => {
      group.entries.push({ key, resolve, reject });
    });
  }

  #openGroup({ at: until, isolatedIn }: Deadline): Group<K> {
    const shareMs = (until - this.#modules.clock.now()) * DEADLINE_SPREAD_MAX;
    const spreadMs = isolatedIn === undefined ? shareMs : Math.min(shareMs, ISOLATED_SPREAD_MS_MAX);
    const group: Group<K> = {
      entries: [],
      isolatedIn,
      firstUntil: until,
      spreadMs,
      until,
      bytes: 0,
    };
    this.#open.push(group);
    void this.#start(group);
    return group;
  }

  async #start(group: Group<K>): Promise<void> {
    await Promise.resolve();
    // Microtasks run in order, so this group is the oldest.
    this.#open.shift();
    const { entries } = group;
    // No other key has joined, so there is nothing to share.
    if (entries.length === 1) return entries[0]?.resolve(undefined);
    const { clock, telemetry } = this.#modules;
    // Single requests are judged by their own grace periods. The round's only decides its outcome in the metrics.
    const countsUntil =
      group.isolatedIn === undefined
        ? group.until
        : Math.max(...entries.map(({ key }) => key.deadline.countsUntil));
    const now = clock.now();
    const deadline = new Deadline(clock, group.until - now, countsUntil - now);
    deadline.isolatedIn = group.isolatedIn;
    if (group.isolatedIn !== undefined)
      telemetry.metrics.sharedRoundRequests.with(labelOf(this.#phase.name)).add(entries.length);
    try {
      await this.#roundOf(entries, deadline).run();
    } catch (error) {
      for (const { reject } of entries) reject(error);
    } finally {
      deadline.cancel();
    }
  }

  /** Keys share a subgroup if they have the same replicas, and contact the same number of them initially. */
  #roundOf(entries: readonly Joined<K>[], deadline: Deadline): SharedRound<K, T> {
    const round = new SharedRound(this.#phase, deadline, this.#modules);
    // Each value is a sparse array, indexed by `first`.
    const byReplicas = new Map<string, Subgroup<K, T>[]>();
    for (const entry of entries) {
      const { first, preferenceList } = entry.key;
      const id = this.#idOf(preferenceList);
      let byFirst = byReplicas.get(id);
      if (byFirst === undefined) {
        byFirst = [];
        byReplicas.set(id, byFirst);
      }
      const subgroup = byFirst[first] ?? round.addSubgroup(this.#orderOf(entry.key), first);
      byFirst[first] = subgroup;
      subgroup.include(entry.key, entry.resolve);
    }
    return round;
  }

  /**
   * The order in which to contact the replicas. If all are contacted initially, the local one goes first, because
   * failures of the others may end the round before the last request is sent.
   */
  #orderOf({ first, preferenceList }: K): readonly NodeId[] {
    const { replicas } = this.#modules;
    const order = queryOrder(replicas, preferenceList);
    if (first < order.length || !order.includes(replicas.self)) return order;
    return [replicas.self, ...order.filter((node) => node !== replicas.self)];
  }

  /** Equal for lists of the same replicas. A layout reuses its lists, so each is described only once. */
  #idOf(list: readonly NodeId[]): string {
    let id = this.#setIds.get(list);
    if (id === undefined) this.#setIds.set(list, (id = list.toSorted().join()));
    return id;
  }
}

function fits<K>(
  group: Group<K>,
  { bytes, deadline }: Pick<KeyRound<never>, "bytes" | "deadline">,
): boolean {
  return (
    group.isolatedIn === deadline.isolatedIn &&
    Math.abs(group.firstUntil - deadline.at) <= group.spreadMs &&
    group.entries.length < BATCH_ITEMS_MAX &&
    group.bytes + bytes <= GROUP_BYTES_MAX
  );
}

/** One phase of many keys, with one message per node. Each key keeps its own quorum and outcome. */
export class SharedRound<K extends KeyQuorum<T>, T> {
  readonly #phase: SharedPhase<K, T>;
  readonly #facts: RoundFacts;
  readonly #modules: RoundModules;
  readonly #subgroups: Subgroup<K, T>[] = [];
  #round: GroupRound<K, T, Subgroup<K, T>> | undefined;

  constructor(phase: SharedPhase<K, T>, deadline: Deadline, modules: RoundModules) {
    const { clock } = modules;
    this.#phase = phase;
    this.#facts = { name: phase.name, deadline, begunAt: clock.now(), clock };
    this.#modules = modules;
  }

  /** @param first how many of the replicas are contacted initially */
  addSubgroup(replicas: readonly NodeId[], first: number): Subgroup<K, T> {
    const subgroup: Subgroup<K, T> = new Subgroup(
      replicas,
      first,
      this.#facts,
      () => this.#round?.requestsOf(subgroup) ?? [],
    );
    this.#subgroups.push(subgroup);
    return subgroup;
  }

  run(): Promise<void> {
    const { name, send, sendDigest } = this.#phase;
    const { deadline } = this.#facts;
    const isWrite = name === "write" || name === "accept";
    // Fault injection for the simulator.
    let sendsLeft = isWrite && this.#modules.buggify("write-reaches-one-replica") ? 1 : Infinity;
    const adapt =
      (sendKeys: Send<K, T>): GroupSend<K, T> =>
      (replica, keys, onResponse, span, node) => {
        sendsLeft -= 1;
        if (sendsLeft >= 0)
          sendKeys({ node, replica, deadline: deadline.at, span }, keys, onResponse);
      };
    this.#round = new GroupRound<K, T, Subgroup<K, T>>(
      {
        name,
        quorums: this.#subgroups,
        deadline,
        splitsOverdue:
          deadline.isolatedIn !== undefined && (name === "read" || name === "timestamp"),
        send: adapt(send),
        sendDigest: sendDigest && adapt(sendDigest),
        onEnded: (ended) => ended.forEach(({ quorum }) => quorum.close()),
      },
      this.#modules,
    );
    return this.#round.run();
  }
}

interface RoundFacts extends Pick<RoundModules, "clock"> {
  readonly name: SharedPhase<never, never>["name"];
  readonly deadline: Deadline;
  readonly begunAt: Instant;
}

/**
 * The keys of a shared round that have the same replicas. `GroupRound` treats it as one quorum, and it passes each call
 * on to the keys' own quorums, so that each key ends with its own verdict.
 *
 * `include` adds the keys before the round. `GroupRound` then calls `sendTo` before each message, `add` with each
 * response, and `verdict` to see whether all keys have ended. `close` comes last.
 */
class Subgroup<K extends KeyQuorum<T>, T> implements SubgroupQuorum<K, T> {
  readonly replicas: readonly NodeId[];
  readonly first: number;
  readonly #round: RoundFacts;
  readonly #requests: () => readonly SentRequest[];
  readonly #entries: Entry<K>[] = [];
  /** The keys in each node's message, in the order of its responses. */
  readonly #sent = new Map<NodeId, readonly Entry<K>[]>();
  /** The keys of a batch that go on to another phase wait for each other, so that they share that too. */
  #delaysResults: boolean;
  #pending = 0;
  #hasFailed = false;

  constructor(
    replicas: readonly NodeId[],
    first: number,
    round: RoundFacts,
    requests: () => readonly SentRequest[],
  ) {
    this.replicas = replicas;
    this.first = first;
    this.#round = round;
    this.#requests = requests;
    this.#delaysResults = HAS_NEXT_ROUND.has(round.name) && round.deadline.isolatedIn === undefined;
  }

  get items(): readonly K[] {
    return this.#entries.map(({ key }) => key);
  }

  include(key: K, resolve: Entry<K>["resolve"]): void {
    this.#entries.push({ key, resolve, failed: undefined, end: undefined, isResolved: false });
    this.#pending += 1;
  }

  /**
   * The keys to send to this node. It omits those whose quorum has become unreachable: a write that is reported as not
   * applied must reach no further replica. `quorum.send` only tells a key's quorum that a request is leaving.
   */
  sendTo(node: NodeId): readonly K[] {
    const entries = this.#entries.filter(({ key }) => key.quorum.wantsMore?.() !== false);
    this.#sent.set(node, entries);
    for (const { key } of entries) key.quorum.send?.();
    return entries.map(({ key }) => key);
  }

  add(node: NodeId, response: GroupResponse<T>, now: Instant): void {
    // The round falls back to another replica only if a whole message fails. A key that is refused within a successful
    // message, and still lacks a verdict, must therefore continue `alone` to reach the other replicas.
    const lacksFallback = response.kind === "ok" && this.first < this.replicas.length;
    this.#sent.get(node)?.forEach((entry, at) => {
      if (entry.end !== undefined || entry.heard?.has(node) === true) return;
      entry.heard?.add(node);
      const keyResponse = responseAt(response, at);
      entry.key.quorum.add(node, keyResponse, now);
      if (keyResponse.kind === "ok") return this.#decide(entry, now);
      entry.failed ??= [];
      entry.failed.push({ node, failure: keyResponse.reason });
      this.#decide(entry, now, lacksFallback ? "alone" : undefined);
    });
    if (!this.#delaysResults) this.#resolveEnded(now);
  }

  split(node: NodeId): readonly SplitItem<K, T>[] {
    const pending = this.#sent.get(node)?.filter(({ end }) => end === undefined) ?? [];
    return pending.map((entry) => {
      const heard = (entry.heard ??= new Set());
      const add = (response: GroupResponse<T>, now: Instant): void => {
        const own = responseAt(response, 0);
        // After a failure, the original message may still succeed.
        if (own.kind !== "ok" || entry.end !== undefined || heard.has(node)) return;
        heard.add(node);
        entry.key.quorum.add(node, own, now);
        this.#decide(entry, now);
        this.#resolveEnded(now);
      };
      return { item: entry.key, add };
    });
  }

  /** Called once responses are long overdue. Quorums stop waiting for optional ones, and ended keys resolve. */
  noteLongDelay(): void {
    const now = this.#round.clock.now();
    for (const entry of this.#entries) {
      if (entry.end !== undefined) continue;
      entry.key.quorum.noteLongDelay?.();
      this.#decide(entry, now);
    }
    this.#delaysResults = false;
    this.#resolveEnded(now);
  }

  /** The subgroup's verdict, for the `GroupRound`. Callers get that of their own key. */
  verdict(): Verdict {
    if (this.#pending > 0) return "pending";
    return this.#hasFailed ? "unreachable" : "met";
  }

  /** Called when the round has ended for this subgroup. */
  close(): void {
    for (const entry of this.#entries) entry.end ??= "deadline";
    this.#resolveEnded(this.#round.clock.now());
  }

  /** Ends the key if its quorum has a verdict or its time is up. If not, the key's end is `otherwise`. */
  #decide(entry: Entry<K>, now: Instant, otherwise?: "alone"): void {
    const { deadline: common, name } = this.#round;
    // A single request keeps its grace period for responses that a stalled process reads late.
    const deadline = common.isolatedIn === undefined ? common : entry.key.deadline;
    entry.end = roundEndOf(name, entry.key.quorum.verdict(), deadline, now) ?? otherwise;
    if (entry.end === undefined) return;
    this.#pending -= 1;
    this.#hasFailed ||= entry.end !== "met" && entry.end !== "alone";
  }

  #resolveEnded(now: Instant): void {
    const { begunAt, deadline, name } = this.#round;
    const ms = Math.round(now - begunAt);
    for (const entry of this.#entries) {
      const { end, failed = NO_FAILURES } = entry;
      if (end === undefined || entry.isResolved) continue;
      entry.isResolved = true;
      // A `Deadline` also collects its operation's phases for the log. The round may go on for other keys.
      if (entry.key.deadline !== deadline)
        entry.key.deadline.recordPhase(() => ({
          phase: labelOf(name),
          ms,
          end,
          replicas: replicaTimes(this.#requests()),
        }));
      entry.resolve(end === "alone" ? undefined : { end, failed });
    }
  }
}
