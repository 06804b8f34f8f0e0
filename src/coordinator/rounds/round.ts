import type { ReplicaResponse, OnResponse } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import type { Buggify } from "../../ports/buggify.ts";
import type { Instant } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Purpose, Replicas } from "../../ports/replicas.ts";
import type { Span } from "../../ports/tracing.ts";
import type { Deadline } from "./deadline.ts";
import {
  ReplicaSelector,
  type ReplicaFailure,
  type ReplicaOrder,
  type RoundEnd,
  type SentRequest,
} from "./replica-selector.ts";
import { RoundMonitor, type MonitorModules, type RoundName } from "./round-monitor.ts";

export type { RoundEnd };

/**
 * The rounds that a write phase follows: the timestamp query, and the Paxos prepare. A quorum that they meet after the
 * deadline is useless, because no round starts then. Other rounds get a grace period: see {@link roundEndOf}.
 */
export const HAS_NEXT_ROUND: ReadonlySet<RoundName> = new Set<RoundName>(["timestamp", "promise"]);

/** Collects the responses of a round and decides when it is over. The implementations, in `core/quorum`, do no I/O. */
export interface Quorum<T> {
  add(node: NodeId, response: ReplicaResponse<T>, now: Instant): void;
  verdict(): Verdict;
  /** Called just before each request is sent. */
  send?(): void;
  /** Returns false to stop sending to further replicas. */
  wantsMore?(): boolean;
  /**
   * Called once responses are long overdue (the longest hedging delay). A quorum may then stop waiting for
   * responses that it wants but does not need.
   */
  noteLongDelay?(): void;
}

interface RoundPlan<T> extends ReplicaOrder {
  readonly name: RoundName;
  readonly quorum: Quorum<T>;
  readonly deadline: Deadline;
  send(replica: PeerHandler, onResponse: OnResponse<T>, span: Span | undefined): void;
}

export interface RoundModules extends MonitorModules {
  readonly buggify: Buggify;
}

/**
 * One phase of an operation on one key: sends a request to the replicas, and runs until the quorum has a verdict or the
 * deadline passes. Every read, write and Paxos phase is a round. The `ReplicaSelector` decides whom to contact and
 * when, the plan's `Quorum` judges the responses, and the `RoundMonitor` times them.
 *
 * Only the plan's `first` replicas are contacted at once. Another one is contacted if a request fails, or as a hedged
 * request if one is overdue.
 */
export class Round<T> {
  readonly #plan: RoundPlan<T>;
  readonly #modules: RoundModules;
  readonly #selector: ReplicaSelector;
  readonly #monitor: RoundMonitor;
  /** Set only while the round is running. */
  #finish: ((end: RoundEnd, now: Instant) => void) | undefined;

  constructor(plan: RoundPlan<T>, modules: RoundModules) {
    this.#plan = plan;
    this.#modules = modules;
    this.#selector = new ReplicaSelector(plan);
    this.#monitor = new RoundMonitor(plan, modules);
  }

  run(): Promise<RoundEnd> {
    const { deadline, first, quorum, replicas } = this.#plan;
    if (deadline.passed) return Promise.resolve("deadline");
    const { clock, hedging } = this.#modules;
    const now = clock.now();
    this.#monitor.begin(now);
    return new Promise((resolve) => {
      this.#finish = (end, endedAt) => {
        this.#finish = undefined;
        deadline.onPass(undefined);
        this.#monitor.end(end, this.#selector.requests, endedAt);
        resolve(end);
      };
      // If this process was stalled, let this iteration of the event loop read the responses that arrived in time.
      deadline.onPass(() => clock.soon(() => this.#finish?.("deadline", clock.now())));
      // The timer is needed only if a replica is left to hedge with, or the quorum may stop waiting for slow ones.
      if (first < replicas.length || quorum.noteLongDelay !== undefined) {
        // Each such round adds to the node's budget of hedged requests.
        hedging.addRoundToBudget();
        this.#monitor.watch((at, isLongOverdue) => this.#onOverdue(at, isLongOverdue));
      }
      this.#sendRequired(now);
      this.#decide(now);
    });
  }

  /** The requests so far, each with the reason if it has failed. */
  get requests(): readonly ReplicaFailure[] {
    return this.#selector.requests;
  }

  /** The failures as text for an error message; see {@link ReplicaSelector.failures}. */
  get failures(): string {
    return this.#selector.failures;
  }

  /**
   * Sends hedged requests.
   *
   * @param isLongOverdue whether the longest hedging delay has passed
   * @returns whether a replica is left for a later hedged request
   */
  #onOverdue(now: Instant, isLongOverdue: boolean): boolean {
    if (isLongOverdue) {
      this.#plan.quorum.noteLongDelay?.();
      this.#decide(now);
    }
    const { hedging, replicas } = this.#modules;
    const hedges = this.#selector.hedges(now, () => this.#monitor.takeHedge(), hedging, replicas);
    while (this.#finish !== undefined) {
      const { done, value: request } = hedges.next();
      if (done === true) break;
      this.#send(request);
    }
    return this.#selector.next !== undefined;
  }

  /** Sends the initial requests, and later a replacement for each one that has failed. */
  #sendRequired(now: Instant): void {
    while (this.#finish !== undefined) {
      const request = this.#selector.required(now);
      if (request === undefined || this.#plan.quorum.wantsMore?.() === false) return;
      this.#send(request);
    }
  }

  #send(request: SentRequest): void {
    this.#selector.requests.push(request);
    this.#monitor.sending(request);
    this.#plan.quorum.send?.();
    const replica = this.#modules.replicas.of(request.node);
    this.#plan.send(replica, (response) => this.#receive(request, response), request.span);
  }

  /** Handles a response. The clock is read only once, because that costs more than most uses of the reading. */
  #receive(request: SentRequest, response: ReplicaResponse<T>): void {
    const now = this.#modules.clock.now();
    this.#monitor.received(request, response, now);
    this.#plan.quorum.add(request.node, response, now);
    this.#decide(now);
    this.#sendRequired(now);
  }

  /** Ends the round if the quorum has a verdict. */
  #decide(now: Instant): void {
    const { deadline, name, quorum } = this.#plan;
    const end = roundEndOf(name, quorum.verdict(), deadline, now);
    if (end !== undefined) this.#finish?.(end, now);
  }
}

/**
 * How a round with this verdict ends; undefined if it goes on.
 *
 * After a long process pause, even a met quorum counts as a timeout, so no operation outlasts the longest request
 * timeout. A replica that has lost its disk relies on that: it waits this long before it copies from the others. If a
 * paused coordinator counted the lost disk's acknowledgement later, it would acknowledge a write that the copy may have
 * missed.
 */
export function roundEndOf(
  name: RoundName,
  verdict: Verdict,
  deadline: Deadline,
  now: Instant,
): RoundEnd | undefined {
  if (verdict === "pending") return undefined;
  const isResult = verdict === "met" && !HAS_NEXT_ROUND.has(name);
  // `at` is the deadline, and `countsUntil` ends a grace period: a result that was merely read late beats a timeout.
  const until = isResult ? deadline.countsUntil : deadline.at;
  return now > until ? "deadline" : verdict;
}

/**
 * The preference list, with those replicas first that respond promptly and can act as the key's sequencer, which orders
 * its writes. Coordinators thus tend to pick the same Paxos proposer for a key; several would preempt each other.
 */
export function proposingOrder(replicas: Replicas, list: readonly NodeId[]): readonly NodeId[] {
  const isUp = (node: NodeId): boolean => replicas.isPrompt(node) && replicas.canSequence(node);
  return list.every(isUp) ? list : [...list.filter(isUp), ...list.filter((node) => !isUp(node))];
}

/** For ordering many replica sets for reads at one moment: each node's cost is computed once. */
export function cachedCosts(replicas: Replicas): Pick<Replicas, "cost"> {
  const costs = new Map<NodeId, number>();
  return {
    cost(node) {
      let cost = costs.get(node);
      if (cost === undefined) costs.set(node, (cost = replicas.cost(node, "read")));
      return cost;
    },
  };
}

/**
 * Orders the replicas by cost, a rank that is usually lowest for the local one; the preference list decides ties. This
 * is a stable insertion sort, written out because it runs for every operation and allocates less than `toSorted` with a
 * map of the costs.
 */
export function queryOrder(
  replicas: Pick<Replicas, "cost">,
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
