import type { NodeId } from "../../core/ids.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import type { Instant, Timer } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { spanNameOf, type Span } from "../../ports/tracing.ts";
import { TIMER_GRAIN_MS, type Deadline, type Phase } from "./deadline.ts";
import type { Hedging } from "./hedging.ts";
import type { RoundEnd, SentRequest } from "./replica-selector.ts";

/**
 * A round sends one kind of request to replicas, and waits for enough responses.
 *
 * - `timestamp`: the query for a key's highest timestamp, before a write
 * - `forward`: hands an operation to its sequencer
 * - `promise`, `accept`: the two phases of Paxos
 * - `write-back`: read repair
 * - `explain`: reads a key's replicas for an operator's diagnosis
 */
export type RoundName =
  | "read"
  | "timestamp"
  | "forward"
  | "promise"
  | "accept"
  | "write"
  | "write-back"
  | "explain"
  | "list";

/** A round's name in metrics and logs, which keep the names of earlier releases. */
export function labelOf(name: RoundName): string {
  if (name === "timestamp") return "learn";
  return name === "forward" ? "mint" : name;
}

export interface MonitorModules extends BaseModules {
  readonly hedging: Hedging;
  readonly replicas: Replicas;
}

/**
 * Called when responses are overdue.
 * @param isLongOverdue the longest delay of {@link Hedging} has passed, so the quorum may give up on slow replicas
 * @returns whether a replica is left for a later hedged request
 */
type OnOverdue = (now: Instant, isLongOverdue: boolean) => boolean;

/** Times the requests of one round: for hedging, metrics, spans and the operation log. */
export class RoundMonitor {
  readonly #name: RoundName;
  readonly #deadline: Deadline;
  readonly #modules: MonitorModules;
  #begunAt: Instant = 0;
  #span: Span | undefined;
  #timer: Timer | undefined;
  #isOverBudget = false;
  #hasEnded = false;

  constructor(
    { name, deadline }: { readonly name: RoundName; readonly deadline: Deadline },
    modules: MonitorModules,
  ) {
    this.#name = name;
    this.#deadline = deadline;
    this.#modules = modules;
  }

  begin(now: Instant): void {
    this.#begunAt = now;
    this.#span = this.#deadline.span?.child(`${spanNameOf(this.#name)} phase`);
  }

  /**
   * Calls back after the current hedging delay, again at the longest delay, and then at that interval while a replica
   * is left. It repeats because the budget (`takeHedge`) may allow a hedged request later.
   */
  watch(onOverdue: OnOverdue, delayMs: number = this.#modules.hedging.delayMs): void {
    const { clock, hedging } = this.#modules;
    this.#timer = clock.after(delayMs, () => {
      const now = clock.now();
      const leftMs = this.#begunAt + hedging.delayMsMax - now;
      // A timer may fire slightly early, so less than its resolution counts as no time left.
      const isLongOverdue = leftMs < TIMER_GRAIN_MS;
      const canHedge = onOverdue(now, isLongOverdue);
      if (this.#hasEnded) return;
      if (!isLongOverdue) this.watch(onOverdue, leftMs);
      else if (canHedge) this.watch(onOverdue, hedging.delayMsMax);
    });
  }

  /** Takes one hedged request from the node's budget. @returns false if the budget is exhausted */
  takeHedge(): boolean {
    if (this.#modules.hedging.take()) return true;
    this.#isOverBudget = true;
    return false;
  }

  /** Starts the request's span. That ends with the response, which may arrive after the round has ended. */
  sending(request: SentRequest): void {
    const { node, reason } = request;
    const { replicas, telemetry } = this.#modules;
    // A spare request is a hedged one, or a fallback after a failure.
    if (reason !== "initial") telemetry.metrics.spareRequests.with(labelOf(this.#name)).add();
    request.span = this.#span?.child(
      `${spanNameOf(this.#name)} on ${node}${reason === "initial" ? "" : ` (${reason})`}`,
      { "quorate.replica": node, "quorate.request": reason },
      // The span's kind in OpenTelemetry: a remote call, unless the replica is local.
      node === replicas.self ? undefined : "client",
    );
  }

  /**
   * Records a response in metrics, and in `request.failure` or `request.tookMs`.
   *
   * The hedging delay is derived from the response times of reads and timestamp queries. Listings feed a separate
   * delay, because they have their own `Hedging`. Writes and `forward` requests are excluded because they wait
   * for disks. The local replica and hedged requests are excluded because their times are not representative.
   */
  received(request: SentRequest, response: ReplicaResponse<unknown>, now: Instant): void {
    const name = this.#name;
    const { hedging, replicas, telemetry } = this.#modules;
    const { node } = request;
    request.failure = response.kind === "ok" ? undefined : response.reason;
    telemetry.metrics.replicaAnswers.with(node, labelOf(name), request.failure ?? "ok").add();
    request.span?.end(request.failure);
    if (request.failure !== undefined) return;
    const tookMs = now - request.sentAt;
    request.tookMs = tookMs;
    telemetry.metrics.replicaDuration.with(node, labelOf(name)).observe(tookMs / 1_000);
    if (node === replicas.self || request.reason === "hedged") return;
    if (name === "read" || name === "timestamp" || name === "list") hedging.recordResponse(tookMs);
  }

  end(end: RoundEnd, requests: readonly SentRequest[], now: Instant): void {
    const { hedges, roundDuration } = this.#modules.telemetry.metrics;
    const ms = now - this.#begunAt;
    this.#hasEnded = true;
    this.#timer?.cancel();
    roundDuration.with(labelOf(this.#name), end).observe(ms / 1_000);
    this.#deadline.recordPhase((): Phase => ({
      phase: labelOf(this.#name),
      ms: Math.round(ms),
      end,
      replicas: replicaTimes(requests),
    }));
    for (const { reason, tookMs } of requests) {
      if (reason === "hedged") hedges.with(tookMs === undefined ? "wasted" : "won").add();
    }
    if (this.#isOverBudget) hedges.with("over-budget").add();
    // A round that has not met its quorum ends its span with an error.
    this.#span?.end(end === "met" ? undefined : end);
  }
}

export function replicaTimes(requests: readonly SentRequest[]): NonNullable<Phase["replicas"]> {
  return Object.fromEntries(requests.map(logged));
}

function logged({ node, tookMs, failure }: SentRequest): readonly [NodeId, number | string] {
  return [node, tookMs === undefined ? (failure ?? "silent") : Math.round(tookMs)];
}
