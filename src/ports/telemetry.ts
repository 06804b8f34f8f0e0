import type { JobRegistry } from "./jobs.ts";
import type { METRICS, MetricName } from "./metrics.ts";
import type { Tracer } from "./tracing.ts";

// How a node logs, counts and traces. `node/io/telemetry.ts` implements it in production, and the simulator records the calls.

/** Levels: error = needs an operator's attention; info = a notable state change; debug = everything else. */
export interface Logger {
  error(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  debug(fields: LogFields, message: string): void;
}

/** Fields that are never logged. If one is passed anyway, the sink redacts it at any depth. */
export const UNLOGGED = ["key", "value", "body", "secret", "authorization", "proof"] as const;

/** Never keys, values or secrets. `err` is printed with its stack and causes. */
export type LogFields = Readonly<Record<string, unknown>> & {
  readonly [K in (typeof UNLOGGED)[number]]?: never;
};

interface Counter {
  add(amount?: number): void;
}

interface Gauge {
  set(value: number): void;
  /** For a gauge that several parts keep. */
  add(amount: number): void;
}

interface Histogram {
  observe(value: number): void;
}

interface Instruments {
  readonly counter: Counter;
  readonly gauge: Gauge;
  readonly histogram: Histogram;
}

/** The instruments by metric. `with` takes the label values in the order of `METRICS`, and its result may be cached. */
export type Metrics = {
  readonly [K in MetricName]: {
    with(
      ...labels: LabelValues<(typeof METRICS)[K]["labels"]>
    ): Instruments[(typeof METRICS)[K]["kind"]];
  };
};

type LabelValues<L extends readonly string[]> = { readonly [I in keyof L]: string };

export interface Telemetry {
  readonly log: Logger;
  readonly metrics: Metrics;
  readonly jobs: JobRegistry;
  /** Undefined if tracing is off. */
  readonly tracer?: Tracer | undefined;
}
