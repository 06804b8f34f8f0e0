import { reasonText } from "../../core/response.ts";
import type { ReplicaResponse, OnResponse } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import type { Buggify } from "../../ports/buggify.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Purpose, Replicas } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { TIMER_GRAIN_MS } from "./deadline.ts";
import type { Deadline, Phase } from "./deadline.ts";
import type { Hedging } from "./hedging.ts";

type RoundName =
  | "read"
  | "learn"
  | "mint"
  | "promise"
  | "accept"
  | "write"
  | "write-back"
  | "explain"
  | "list";
/** After these the operation sends more, which it must not begin after its deadline. */
const GOES_ON: ReadonlySet<RoundName> = new Set<RoundName>(["learn", "promise"]);
export type RoundEnd = "met" | "unreachable" | "deadline";

interface Quorum<T> {
  add(node: NodeId, answer: ReplicaResponse<T>): void;
  verdict(): Verdict;
  /** Called just before each replica is asked. */
  send?(): void;
  /** False: no further replica is to be asked. */
  wantsMore?(): boolean;
  /** Called after the longest delay of {@link Hedging}; it may change the verdict. */
  hurry?(): void;
}

export interface RoundPlan<T> {
  readonly name: RoundName;
  /** In the order in which they are asked. */
  readonly replicas: readonly NodeId[];
  /** How many are asked at once; the others are spares. */
  readonly first: number;
  readonly quorum: Quorum<T>;
  readonly deadline: Deadline;
  ask(replica: PeerHandler, onResponse: OnResponse<T>): void;
}

export interface RoundModules {
  readonly buggify: Buggify;
  readonly clock: Clock;
  readonly hedging: Hedging;
  readonly replicas: Replicas;
  readonly telemetry: Telemetry;
}

/** One replica that was asked. */
interface Ask {
  readonly node: NodeId;
  readonly askedAt: Instant;
  /** It was asked beside a silent replica, not as one of the first or in place of one that failed. */
  readonly isBeside: boolean;
  /** Time until its answer, if that was ok. */
  tookMs: number | undefined;
  /** Why it did not do what it was asked. */
  failure: string | undefined;
}

/** This node's own replica is suspect after this much silence. The failure detector watches only peers. */
const OWN_SILENCE_MS_MAX = 300;

/**
 * Asks replicas until their quorum has a verdict or the deadline passes. A replica that fails is
 * replaced by a spare at once. Beside a silent replica a spare is asked too, after the delay of
 * {@link Hedging} and within its budget. If the silent replica is suspect and the spare is not, the
 * spare costs no budget, because asking it is no guess. So one dead or slow replica costs a pause and
 * never the operation.
 */
export class Round<T> {
  readonly #plan: RoundPlan<T>;
  readonly #modules: RoundModules;
  /** In the order of the plan's replicas. */
  readonly #asks: Ask[] = [];
  #failed = 0;
  #begunAt: Instant = 0;
  #overBudget = false;
  #hedgeTimer: Timer | undefined;
  #finish: ((end: RoundEnd, now: Instant) => void) | undefined;

  constructor(plan: RoundPlan<T>, modules: RoundModules) {
    this.#plan = plan;
    this.#modules = modules;
  }

  run(): Promise<RoundEnd> {
    const { deadline, first, quorum, replicas } = this.#plan;
    if (deadline.passed) return Promise.resolve("deadline");
    const { clock, hedging } = this.#modules;
    const now = clock.now();
    this.#begunAt = now;
    return new Promise((resolve) => {
      this.#finish = (end, endedAt) => {
        this.#finish = undefined;
        this.#hedgeTimer?.cancel();
        deadline.onPass(undefined);
        this.#count(end, endedAt);
        resolve(end);
      };
      // If this process was held up, answers that came in time are read in this turn of the event loop.
      deadline.onPass(() => clock.soon(() => this.#finish?.("deadline", clock.now())));
      if (first < replicas.length || quorum.hurry !== undefined) {
        hedging.begun();
        this.#lookAfter(hedging.delayMs);
      }
      this.#queryEnough(now);
      this.#decide(now);
    });
  }

  /** How many replicas did what was needed, and why others did not, for the error of a round that failed. */
  failure(
    end: RoundEnd,
    { acked, needed, did }: { acked: number; needed: number; did: string },
  ): string {
    const count = `${acked} of ${needed} required replicas ${did}`;
    if (acked >= needed)
      return `${count}, but this node was stalled and processed the responses after the deadline`;
    return `${count}${end === "deadline" ? " before the deadline" : ""}${this.failures}`;
  }

  /** Why replicas did not do what they were asked, for the error of a round that failed. */
  get failures(): string {
    const each = this.#asks.flatMap(({ node, failure }) =>
      failure === undefined ? [] : [`${node} ${reasonText(failure)}`],
    );
    return each.length === 0 ? "" : ` (${each.join(", ")})`;
  }

  #lookAfter(delayMs: number): void {
    this.#hedgeTimer = this.#modules.clock.after(delayMs, () => this.#look());
  }

  /** Replicas are silent. A spare that neither the budget nor a suspicion allows now may be allowed later. */
  #look(): void {
    const { quorum, replicas } = this.#plan;
    const { clock, hedging } = this.#modules;
    const now = clock.now();
    const leftMs = this.#begunAt + hedging.delayMsMax - now;
    const isLong = leftMs < TIMER_GRAIN_MS;
    if (isLong) {
      quorum.hurry?.();
      this.#decide(now);
    }
    this.#sendHedges(now);
    if (this.#finish === undefined) return;
    if (!isLong) this.#lookAfter(leftMs);
    else if (this.#asks.length < replicas.length) this.#lookAfter(hedging.delayMsMax);
  }

  /**
   * Asks one spare for each silent replica, first for the suspect ones. Those spares cost no budget, unless they are
   * suspect too: where all replicas are slow because they are busy, free requests would keep them busy for ever.
   */
  #sendHedges(now: Instant): void {
    const { hedging, replicas } = this.#modules;
    const suspects = this.#silent().filter((ask) => !this.#isPrompt(ask, now)).length;
    let covered = this.#asks.filter((ask) => this.#covers(ask, now)).length;
    for (; this.#finish !== undefined && covered < this.#silent().length; covered++) {
      const spare = this.#plan.replicas[this.#asks.length];
      if (spare === undefined) return;
      if (!(covered < suspects && replicas.isPrompt(spare)) && !hedging.take()) {
        this.#overBudget = true;
        return;
      }
      this.#queryNext({ askedAt: now, isBeside: true });
    }
  }

  /** Whether a spare stands in for a silent replica: not once it has been silent itself for the same delay. */
  #covers({ isBeside, askedAt, failure, tookMs }: Ask, now: Instant): boolean {
    if (!isBeside || failure !== undefined) return false;
    return tookMs !== undefined || now - askedAt < this.#modules.hedging.delayMs - TIMER_GRAIN_MS;
  }

  /** Replicas that have not answered yet, without the spares that were asked beside them. */
  #silent(): readonly Ask[] {
    return this.#asks.filter(
      ({ isBeside, tookMs, failure }) => !isBeside && tookMs === undefined && failure === undefined,
    );
  }

  #isPrompt({ node, askedAt }: Ask, now: Instant): boolean {
    const { replicas } = this.#modules;
    return node === replicas.self ? now - askedAt < OWN_SILENCE_MS_MAX : replicas.isPrompt(node);
  }

  /** Asks replicas until `first` of them have not failed, or there are no spares left. */
  #queryEnough(now: Instant): void {
    const { first, quorum, replicas } = this.#plan;
    while (
      this.#finish !== undefined &&
      this.#asks.length - this.#failed < first &&
      this.#asks.length < replicas.length &&
      quorum.wantsMore?.() !== false
    ) {
      this.#queryNext({ askedAt: now, isBeside: false });
    }
  }

  #queryNext({ askedAt, isBeside }: Pick<Ask, "askedAt" | "isBeside">): void {
    const { first, name, quorum, replicas } = this.#plan;
    const node = replicas[this.#asks.length];
    if (node === undefined) return;
    if (this.#asks.length >= first) this.#modules.telemetry.metrics.spareRequests.with(name).add();
    const ask: Ask = { node, askedAt, isBeside, tookMs: undefined, failure: undefined };
    this.#asks.push(ask);
    quorum.send?.();
    this.#plan.ask(this.#modules.replicas.of(node), (answer) => this.#take(ask, answer));
  }

  /** The clock is read once per answer: reading it costs more than most of what its time is used for. */
  #take(ask: Ask, answer: ReplicaResponse<T>): void {
    const { name, quorum } = this.#plan;
    const { clock, telemetry } = this.#modules;
    const { node } = ask;
    const now = clock.now();
    const result = answer.kind === "ok" ? "ok" : answer.reason;
    telemetry.metrics.replicaAnswers.with(node, name, result).add();
    if (answer.kind === "ok") this.#time(ask, now);
    else {
      ask.failure = answer.reason;
      this.#failed += 1;
    }
    quorum.add(node, answer);
    this.#decide(now);
    this.#queryEnough(now);
  }

  /**
   * The delay is learnt from reads, learn rounds, which are reads too, and lists, which have a delay of their
   * own. Writes and mints do not count, because they wait for disks. Nor do this node's own replica, whose times say
   * nothing about the others, and spares asked beside a silent replica, whose times say little.
   */
  #time(ask: Ask, now: Instant): void {
    const { name } = this.#plan;
    const { hedging, replicas, telemetry } = this.#modules;
    const { node } = ask;
    const tookMs = now - ask.askedAt;
    ask.tookMs = tookMs;
    telemetry.metrics.replicaDuration.with(node, name).observe(tookMs / 1_000);
    if (node === replicas.self || ask.isBeside) return;
    if (name === "read" || name === "learn" || name === "list") hedging.answered(tookMs);
  }

  #count(end: RoundEnd, now: Instant): void {
    const { hedges, roundDuration } = this.#modules.telemetry.metrics;
    const tookMs = now - this.#begunAt;
    roundDuration.with(this.#plan.name, end).observe(tookMs / 1_000);
    this.#plan.deadline.spent(() => this.#phase(end, tookMs));
    for (const { isBeside, tookMs: answered } of this.#asks) {
      if (isBeside) hedges.with(answered === undefined ? "wasted" : "won").add();
    }
    if (this.#overBudget) hedges.with("over-budget").add();
  }

  #phase(end: RoundEnd, tookMs: number): Phase {
    const replicas = this.#asks.map(({ node, tookMs: ms, failure }) => {
      const answer = ms === undefined ? failure : Math.round(ms);
      return [node, answer ?? "silent"] as const;
    });
    return {
      phase: this.#plan.name,
      ms: Math.round(tookMs),
      end,
      replicas: Object.fromEntries(replicas),
    };
  }

  /**
   * After a long pause of this process not even a quorum that was met counts. Replicas rely on this when they repair
   * what they have lost.
   */
  #decide(now: Instant): void {
    const { deadline, name, quorum } = this.#plan;
    const verdict = quorum.verdict();
    if (verdict === "pending") return;
    const isResult = verdict === "met" && !GOES_ON.has(name);
    const until = isResult ? deadline.countsUntil : deadline.at;
    this.#finish?.(now > until ? "deadline" : verdict, now);
  }
}

/**
 * The order of the preference list, with the replicas first that can be reached and mint. So a single node proposes for
 * a key as long as it can: several proposers would outbid each other.
 */
export function proposingOrder(replicas: Replicas, list: readonly NodeId[]): readonly NodeId[] {
  const isUp = (node: NodeId): boolean => replicas.isPrompt(node) && replicas.mints(node);
  return [...list.filter(isUp), ...list.filter((node) => !isUp(node))];
}

/** Orders the replicas by cost; the preference list decides ties. */
export function queryOrder(
  replicas: Replicas,
  list: readonly NodeId[],
  purpose: Purpose = "read",
): readonly NodeId[] {
  const order: NodeId[] = [];
  const costs: number[] = [];
  for (const node of list) {
    const cost = replicas.cost(node, purpose);
    let at = order.length;
    for (; at > 0 && (costs[at - 1] ?? 0) > cost; at -= 1) {
      order[at] = order[at - 1] ?? node;
      costs[at] = costs[at - 1] ?? cost;
    }
    order[at] = node;
    costs[at] = cost;
  }
  return order;
}
