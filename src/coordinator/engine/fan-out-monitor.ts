import type { Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { spanNameOf, type Span } from "../../ports/tracing.ts";
import type { Hedging } from "./hedging.ts";
import { labelOf, type Phase, type Recipient } from "./phase.ts";
import type { RoundEnd, SentRequest } from "./round.ts";

type MonitoredPhase = Pick<Phase<never, never>, "label" | "name" | "setsHedgingDelay">;
type Message = SentRequest & Pick<Recipient, "isLocal" | "span">;

/** Measures the messages of one fan-out: for metrics, spans and the hedging delay. It counts messages, not keys. */
export class FanOutMonitor {
  readonly #phase: MonitoredPhase;
  readonly #label: string;
  readonly #hedging: Hedging;
  readonly #metrics: Telemetry["metrics"];
  #span: Span | undefined;
  #hedged: SentRequest[] | undefined;

  constructor(phase: MonitoredPhase, hedging: Hedging, { metrics }: Telemetry) {
    this.#phase = phase;
    this.#label = labelOf(phase);
    this.#hedging = hedging;
    this.#metrics = metrics;
  }

  /** @param sharers how many single requests share the messages */
  begin(traced: Span | undefined, sharers: number): void {
    this.#span = traced?.child(`${spanNameOf(this.#phase.name)} phase`);
    if (sharers > 0) this.#metrics.sharedRoundRequests.with(this.#label).add(sharers);
  }

  /** @returns the message's span. That ends with the response, which may arrive after the fan-out has ended. */
  sending(message: Message, isTraced: boolean): Span | undefined {
    const { isLocal, node, reason } = message;
    // A spare request is a hedged one, or a fallback after a failure.
    if (reason !== "initial") this.#metrics.spareRequests.with(this.#label).add();
    if (reason === "hedged") (this.#hedged ??= []).push(message);
    if (!isTraced) return undefined;
    return this.#span?.child(
      `${spanNameOf(this.#phase.name)} on ${node}${reason === "initial" ? "" : ` (${reason})`}`,
      { "quorate.replica": node, "quorate.request": reason },
      // The span's kind in OpenTelemetry: a remote call, unless the replica is local.
      isLocal ? undefined : "client",
    );
  }

  /**
   * The local replica and hedged requests do not set the hedging delay: their times are not representative.
   *
   * @param result that of one key, if the response is streamed
   */
  received(message: Message, result: SentRequest = message): void {
    const { isLocal, node, reason, span } = message;
    const { failure, tookMs } = result;
    this.#metrics.replicaAnswers.with(node, this.#label, failure ?? "ok").add();
    span?.end(failure);
    if (tookMs === undefined) return;
    this.#metrics.replicaDuration.with(node, this.#label).observe(tookMs / 1_000);
    if (isLocal || reason === "hedged") return;
    if (this.#phase.setsHedgingDelay === true) this.#hedging.recordResponse(tookMs);
  }

  /** A round that has not met its quorum ends its span with an error. */
  endTrace(end: RoundEnd): void {
    this.#span?.end(end === "met" ? undefined : end);
  }

  end(end: RoundEnd, tookMs: Instant): void {
    const { hedges, roundDuration } = this.#metrics;
    roundDuration.with(this.#label, end).observe(tookMs / 1_000);
    for (const hedge of this.#hedged ?? [])
      hedges.with(hedge.tookMs === undefined ? "wasted" : "won").add();
  }

  countOverBudget(): void {
    this.#metrics.hedges.with("over-budget").add();
  }
}
