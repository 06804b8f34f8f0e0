import type { JobRegistry } from "../../ports/jobs.ts";
import { METRICS, type MetricName } from "../../ports/metrics.ts";
import type { LogFields, Logger, Metrics, Telemetry } from "../../ports/telemetry.ts";

export interface LogLine {
  readonly level: "error" | "warn" | "info" | "debug";
  readonly fields: LogFields;
  readonly message: string;
}

type NameOf<Kind> = {
  [K in MetricName]: (typeof METRICS)[K]["kind"] extends Kind ? K : never;
}[MetricName];

const METRIC_NAMES = Object.keys(METRICS) as readonly MetricName[];

export class RecordingTelemetry implements Telemetry {
  readonly lines: LogLine[] = [];
  readonly log: Logger = {
    error: (fields, message) => this.lines.push({ level: "error", fields, message }),
    warn: (fields, message) => this.lines.push({ level: "warn", fields, message }),
    info: (fields, message) => this.lines.push({ level: "info", fields, message }),
    debug: (fields, message) => this.lines.push({ level: "debug", fields, message }),
  };
  readonly metrics: Metrics;
  readonly jobs: JobRegistry = new Map();
  readonly #series = new Map<MetricName, Map<string, Series>>();

  constructor() {
    const families = METRIC_NAMES.map((metric) => {
      const family = new Map<string, Series>();
      this.#series.set(metric, family);
      return [metric, { with: (...labels: readonly string[]) => seriesOf(metric, family, labels) }];
    });
    // There is one entry for each of METRICS, and each series can be used as any of the three kinds.
    this.metrics = Object.fromEntries(families) as Metrics & Record<MetricName, unknown>;
  }

  /** The value of a counter; 0 if it was never incremented. */
  count(metric: NameOf<"counter">, ...labels: readonly string[]): number {
    return this.#find(metric, labels)?.number ?? 0;
  }

  gauge(metric: NameOf<"gauge">, ...labels: readonly string[]): number | undefined {
    return this.#find(metric, labels)?.number;
  }

  observations(metric: NameOf<"histogram">, ...labels: readonly string[]): readonly number[] {
    return this.#find(metric, labels)?.observations ?? [];
  }

  /** Drops the log lines and the histograms' observations, which a real node does not keep. */
  clearRecordings(): void {
    this.lines.length = 0;
    for (const family of this.#series.values())
      for (const series of family.values()) series.observations.length = 0;
  }

  #find(metric: MetricName, labels: readonly string[]): Series | undefined {
    return this.#series.get(metric)?.get(nameOf(metric, labels));
  }
}

/** The values of one metric, for one set of labels. */
class Series {
  /** undefined if it was never set. */
  number: number | undefined;
  readonly observations: number[] = [];

  add(amount = 1): void {
    this.number = (this.number ?? 0) + amount;
  }

  set(value: number): void {
    this.number = value;
  }

  observe(value: number): void {
    this.observations.push(value);
  }
}

function seriesOf(
  metric: MetricName,
  family: Map<string, Series>,
  labels: readonly string[],
): Series {
  const name = nameOf(metric, labels);
  return family.getOrInsertComputed(name, () => new Series());
}

function nameOf(metric: MetricName, labels: readonly string[]): string {
  const named = METRICS[metric].labels;
  if (labels.length !== named.length) throw new Error(`${metric} has ${named.length} labels`);
  return labels.length <= 1 ? (labels[0] ?? "") : labels.join("\n");
}
