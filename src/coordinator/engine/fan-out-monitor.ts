import type { Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { spanNameOf, type Span } from "../../ports/tracing.ts";
import type { Hedging } from "./hedging.ts";
import { labelOf, type PhaseName, type Recipient } from "./phase.ts";
import type { RoundEnd, SentRequest } from "./round.ts";

type Message = SentRequest & Pick<Recipient, "isLocal" | "span">;

/** Measures the messages of one fan-out: for metrics, spans and the hedging delay. It counts messages, not keys. */
export class FanOutMonitor {
  readonly #name: PhaseName;
  readonly #hedging: Hedging;
  readonly #metrics: Telemetry["metrics"];
  #span: Span | undefined;
  #hedged: SentRequest[] | undefined;
  #isOverBudget = false;

  constructor(name: PhaseName, hedging: Hedging, { metrics }: Telemetry) {
    this.#name = name;
    this.#hedging = hedging;
    this.#metrics = metrics;
  }

  /** @param sharers how many single requests share the messages */
  begin(traced: Span | undefined, sharers: number): void {
    this.#span = traced?.child(`${spanNameOf(this.#name)} phase`);
    if (sharers > 0) this.#metrics.sharedRoundRequests.with(labelOf(this.#name)).add(sharers);
  }

  /** Takes one hedged request from the node's budget. @returns false if the budget is exhausted */
  takeHedge(): boolean {
    if (this.#hedging.take()) return true;
    this.#isOverBudget = true;
    return false;
  }

  /** @returns the message's span. That ends with the response, which may arrive after the fan-out has ended. */
  sending(message: Message, isTraced: boolean): Span | undefined {
    const { isLocal, node, reason } = message;
    // A spare request is a hedged one, or a fallback after a failure.
    if (reason !== "initial") this.#metrics.spareRequests.with(labelOf(this.#name)).add();
    if (reason === "hedged") (this.#hedged ??= []).push(message);
    if (!isTraced) return undefined;
    return this.#span?.child(
      `${spanNameOf(this.#name)} on ${node}${reason === "initial" ? "" : ` (${reason})`}`,
      { "quorate.replica": node, "quorate.request": reason },
      // The span's kind in OpenTelemetry: a remote call, unless the replica is local.
      isLocal ? undefined : "client",
    );
  }

  /**
   * The hedging delay is derived from the response times of reads and timestamp queries. Listings feed a separate
   * delay, because they have their own `Hedging`. Writes and `forward` requests are excluded because they wait
   * for disks. The local replica and hedged requests are excluded because their times are not representative.
   */
  received({ failure, isLocal, node, reason, span, tookMs }: Message): void {
    const name = this.#name;
    this.#metrics.replicaAnswers.with(node, labelOf(name), failure ?? "ok").add();
    span?.end(failure);
    if (tookMs === undefined) return;
    this.#metrics.replicaDuration.with(node, labelOf(name)).observe(tookMs / 1_000);
    if (isLocal || reason === "hedged") return;
    if (name === "read" || name === "timestamp" || name === "list")
      this.#hedging.recordResponse(tookMs);
  }

  endTrace(end: RoundEnd): void {
    this.#span?.end(end === "met" ? undefined : end);
  }

  end(end: RoundEnd, tookMs: Instant): void {
    const { hedges, roundDuration } = this.#metrics;
    roundDuration.with(labelOf(this.#name), end).observe(tookMs / 1_000);
    for (const hedge of this.#hedged ?? [])
      hedges.with(hedge.tookMs === undefined ? "wasted" : "won").add();
    if (this.#isOverBudget) hedges.with("over-budget").add();
  }
}
