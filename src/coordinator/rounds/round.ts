import { reasonText } from "../../core/response.ts";
import type { ReplicaResponse, OnResponse } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import type { Buggify } from "../../ports/buggify.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Purpose, Replicas } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { spanNameOf } from "../../ports/tracing.ts";
import type { Span } from "../../ports/tracing.ts";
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
/** Rounds that are followed by further requests, which must not be sent after the deadline. */
const HAS_NEXT_ROUND: ReadonlySet<RoundName> = new Set<RoundName>(["learn", "promise"]);
export type RoundEnd = "met" | "unreachable" | "deadline";

interface Quorum<T> {
  add(node: NodeId, response: ReplicaResponse<T>): void;
  verdict(): Verdict;
  /** Called just before each request is sent. */
  send?(): void;
  /** Returns false to stop sending to further replicas. */
  wantsMore?(): boolean;
  /** Called after the longest delay of {@link Hedging}; it may change the verdict. */
  hurry?(): void;
}

export interface RoundPlan<T> {
  readonly name: RoundName;
  /** In the order in which they are contacted. */
  readonly replicas: readonly NodeId[];
  /** How many replicas are contacted initially. The rest are for hedged and fallback requests. */
  readonly first: number;
  readonly quorum: Quorum<T>;
  readonly deadline: Deadline;
  send(replica: PeerHandler, onResponse: OnResponse<T>, span: Span | undefined): void;
}

export interface RoundModules {
  readonly buggify: Buggify;
  readonly clock: Clock;
  readonly hedging: Hedging;
  readonly replicas: Replicas;
  readonly telemetry: Telemetry;
}

/** A request to one replica. */
interface SentRequest {
  readonly node: NodeId;
  readonly sentAt: Instant;
  /** True for a hedged request; false for an initial or fallback request. */
  readonly isHedge: boolean;
  readonly span: Span | undefined;
  /** The response time, if the request succeeded. */
  tookMs: number | undefined;
  /** The reason, if the request failed. */
  failure: string | undefined;
}

export type ReplicaFailure = Pick<SentRequest, "node" | "failure">;

/** The local replica is suspect after this long without a response. The failure detector covers only peers. */
const OWN_SILENCE_MS_MAX = 300;

/**
 * One round of requests to replicas, which runs until the quorum has a verdict or the deadline passes.
 *
 * A failed request is immediately replaced by a fallback request to the next replica. A slow one triggers a hedged
 * request, after the delay and within the budget of {@link Hedging}. Hedging is free if the slow replica is suspect and
 * the next one is not. One dead or slow replica therefore delays an operation but does not fail it.
 */
export class Round<T> {
  readonly #plan: RoundPlan<T>;
  readonly #modules: RoundModules;
  /** In the order of `plan.replicas`. */
  readonly #requests: SentRequest[] = [];
  #failed = 0;
  #begunAt: Instant = 0;
  #overBudget = false;
  #hedgeTimer: Timer | undefined;
  #span: Span | undefined;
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
    this.#span = deadline.span?.child(`${spanNameOf(this.#plan.name)} phase`);
    return new Promise((resolve) => {
      this.#finish = (end, endedAt) => {
        this.#finish = undefined;
        this.#hedgeTimer?.cancel();
        deadline.onPass(undefined);
        this.#count(end, endedAt);
        this.#span?.end(end === "met" ? undefined : end);
        resolve(end);
      };
      // If this process was stalled, let this iteration of the event loop read the responses that arrived in time.
      deadline.onPass(() => clock.soon(() => this.#finish?.("deadline", clock.now())));
      if (first < replicas.length || quorum.hurry !== undefined) {
        hedging.begun();
        this.#checkAfter(hedging.delayMs);
      }
      this.#queryEnough(now);
      this.#decide(now);
    });
  }

  /** The error detail for a failed round: how many replicas succeeded, and why the others failed. */
  failure(
    end: RoundEnd,
    { acked, needed, did }: { acked: number; needed: number; did: string },
    failed: readonly ReplicaFailure[] = this.#requests,
  ): string {
    const count = `${acked} of ${needed} required replicas ${did}`;
    if (acked >= needed)
      return `${count}, but this node was stalled and processed the responses after the deadline`;
    return `${count}${end === "deadline" ? " before the deadline" : ""}${failuresText(failed)}`;
  }

  /** The replicas' failure reasons in parentheses, for an error detail; empty if there are none. */
  get failures(): string {
    return failuresText(this.#requests);
  }

  #checkAfter(delayMs: number): void {
    this.#hedgeTimer = this.#modules.clock.after(delayMs, () => this.#onOverdue());
  }

  /** Runs when responses are overdue. It reschedules itself, because a hedge that is not allowed now may be later. */
  #onOverdue(): void {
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
    if (!isLong) this.#checkAfter(leftMs);
    else if (this.#requests.length < replicas.length) this.#checkAfter(hedging.delayMsMax);
  }

  /**
   * Sends one hedged request per unresponsive replica, suspect ones first. Hedging for a suspect replica is free unless
   * the target is suspect too: if all replicas are slow from overload, free requests would keep them overloaded.
   */
  #sendHedges(now: Instant): void {
    const { hedging, replicas } = this.#modules;
    const suspects = this.#silent().filter((request) => !this.#isPrompt(request, now)).length;
    let covered = this.#requests.filter((request) => this.#covers(request, now)).length;
    for (; this.#finish !== undefined && covered < this.#silent().length; covered++) {
      const next = this.#plan.replicas[this.#requests.length];
      if (next === undefined) return;
      if (!(covered < suspects && replicas.isPrompt(next)) && !hedging.take()) {
        this.#overBudget = true;
        return;
      }
      this.#queryNext({ sentAt: now, isHedge: true });
    }
  }

  /** Whether a hedged request covers for a slow replica: it succeeded, or has been pending for less than the delay. */
  #covers({ isHedge, sentAt, failure, tookMs }: SentRequest, now: Instant): boolean {
    if (!isHedge || failure !== undefined) return false;
    return tookMs !== undefined || now - sentAt < this.#modules.hedging.delayMs - TIMER_GRAIN_MS;
  }

  /** Pending requests, excluding hedged ones. */
  #silent(): readonly SentRequest[] {
    return this.#requests.filter(
      ({ isHedge, tookMs, failure }) => !isHedge && tookMs === undefined && failure === undefined,
    );
  }

  #isPrompt({ node, sentAt }: SentRequest, now: Instant): boolean {
    const { replicas } = this.#modules;
    return node === replicas.self ? now - sentAt < OWN_SILENCE_MS_MAX : replicas.isPrompt(node);
  }

  /** Sends requests until `first` of them have not failed, or no replicas are left. */
  #queryEnough(now: Instant): void {
    const { first, quorum, replicas } = this.#plan;
    while (
      this.#finish !== undefined &&
      this.#requests.length - this.#failed < first &&
      this.#requests.length < replicas.length &&
      quorum.wantsMore?.() !== false
    ) {
      this.#queryNext({ sentAt: now, isHedge: false });
    }
  }

  #queryNext({ sentAt, isHedge }: Pick<SentRequest, "sentAt" | "isHedge">): void {
    const { first, name, quorum, replicas } = this.#plan;
    const node = replicas[this.#requests.length];
    if (node === undefined) return;
    if (this.#requests.length >= first)
      this.#modules.telemetry.metrics.spareRequests.with(name).add();
    const span = this.#requestSpan(node, isHedge);
    const request: SentRequest = {
      node,
      sentAt,
      isHedge,
      span,
      tookMs: undefined,
      failure: undefined,
    };
    this.#requests.push(request);
    quorum.send?.();
    this.#plan.send(
      this.#modules.replicas.of(node),
      (response) => this.#take(request, response),
      span,
    );
  }

  /** The span ends with the response, which may arrive after the round has ended. */
  #requestSpan(node: NodeId, isHedge: boolean): Span | undefined {
    if (this.#span === undefined) return undefined;
    const { first, name } = this.#plan;
    const further = isHedge ? "hedged" : "fallback";
    const reason = this.#requests.length < first ? "initial" : further;
    return this.#span.child(
      `${spanNameOf(name)} on ${node}${reason === "initial" ? "" : ` (${reason})`}`,
      { "quorate.replica": node, "quorate.request": reason },
      node === this.#modules.replicas.self ? undefined : "client",
    );
  }

  /** Handles a response. The clock is read only once, because that costs more than most uses of the reading. */
  #take(request: SentRequest, response: ReplicaResponse<T>): void {
    const { name, quorum } = this.#plan;
    const { clock, telemetry } = this.#modules;
    const { node } = request;
    const now = clock.now();
    const result = response.kind === "ok" ? "ok" : response.reason;
    telemetry.metrics.replicaAnswers.with(node, name, result).add();
    request.span?.end(response.kind === "ok" ? undefined : response.reason);
    if (response.kind === "ok") this.#time(request, now);
    else {
      request.failure = response.reason;
      this.#failed += 1;
    }
    quorum.add(node, response);
    this.#decide(now);
    this.#queryEnough(now);
  }

  /**
   * Records a response time. The hedging delay is derived from reads, timestamp queries, and listings (which have their
   * own delay). Writes and sequencer requests are excluded because they wait for disks. The local replica and hedged
   * requests are excluded because their times are not representative.
   */
  #time(request: SentRequest, now: Instant): void {
    const { name } = this.#plan;
    const { hedging, replicas, telemetry } = this.#modules;
    const { node } = request;
    const tookMs = now - request.sentAt;
    request.tookMs = tookMs;
    telemetry.metrics.replicaDuration.with(node, name).observe(tookMs / 1_000);
    if (node === replicas.self || request.isHedge) return;
    if (name === "read" || name === "learn" || name === "list") hedging.recordResponse(tookMs);
  }

  #count(end: RoundEnd, now: Instant): void {
    const { hedges, roundDuration } = this.#modules.telemetry.metrics;
    const tookMs = now - this.#begunAt;
    roundDuration.with(this.#plan.name, end).observe(tookMs / 1_000);
    this.#plan.deadline.spent(() => this.#phase(end, tookMs));
    for (const { isHedge, tookMs: answered } of this.#requests) {
      if (isHedge) hedges.with(answered === undefined ? "wasted" : "won").add();
    }
    if (this.#overBudget) hedges.with("over-budget").add();
  }

  #phase(end: RoundEnd, tookMs: number): Phase {
    const replicas = this.#requests.map(({ node, tookMs: ms, failure }) => {
      const response = ms === undefined ? failure : Math.round(ms);
      return [node, response ?? "silent"] as const;
    });
    return {
      phase: this.#plan.name,
      ms: Math.round(tookMs),
      end,
      replicas: Object.fromEntries(replicas),
    };
  }

  /** Ends the round if the quorum has a verdict. */
  #decide(now: Instant): void {
    const { deadline, name, quorum } = this.#plan;
    const end = endOf(name, quorum.verdict(), deadline, now);
    if (end !== undefined) this.#finish?.(end, now);
  }
}

/**
 * How a round with this verdict ends; undefined if it goes on. After a long process pause, even a met quorum counts as
 * a timeout. Replicas rely on this when they resync lost data.
 */
export function endOf(
  name: RoundName,
  verdict: Verdict,
  deadline: Deadline,
  now: Instant,
): RoundEnd | undefined {
  if (verdict === "pending") return undefined;
  const isResult = verdict === "met" && !HAS_NEXT_ROUND.has(name);
  const until = isResult ? deadline.countsUntil : deadline.at;
  return now > until ? "deadline" : verdict;
}

function failuresText(failed: readonly ReplicaFailure[]): string {
  const each = failed.flatMap(({ node, failure }) =>
    failure === undefined ? [] : [`${node} ${reasonText(failure)}`],
  );
  return each.length === 0 ? "" : ` (${each.join(", ")})`;
}

/**
 * The preference list, with responsive replicas that can act as sequencer first. This keeps a single proposer per key
 * where possible, since several would preempt each other.
 */
export function proposingOrder(replicas: Replicas, list: readonly NodeId[]): readonly NodeId[] {
  const isUp = (node: NodeId): boolean => replicas.isPrompt(node) && replicas.canSequence(node);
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
