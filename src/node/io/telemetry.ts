import { openSync, writeSync } from "node:fs";
import process from "node:process";
import { pino, stdSerializers } from "pino";
import { collectDefaultMetrics, Counter, Gauge, Registry } from "prom-client";
import { METRICS, type MetricName } from "../../ports/metrics.ts";
import { UNLOGGED, type Metrics, type Telemetry } from "../../ports/telemetry.ts";
import { PlainHistogram } from "./plain-histogram.ts";
import { processMetrics, type ProcessMetrics, type ProcessUsage } from "./process-metrics.ts";
import { RequestCounts } from "./traffic/request-counts.ts";

// The production implementation of the telemetry port: JSON log lines through pino, and Prometheus metrics through
// prom-client. A node may run worker processes for client requests. Its main process, the member, adds their metrics
// and log lines to its own, so the node has one log and one `/metrics`.
//
// A family is one metric, a series is one combination of its label values, and an instrument is the object through
// which the code updates one series.

export interface SystemTelemetry extends Telemetry, ProcessMetrics {
  /** The requests since the node started, summed from the request metrics for the traffic log and `kv top`. */
  readonly requests: Pick<RequestCounts, "ofReplica" | "total">;
  /** Calls `updateGauges` before every scrape, for gauges that are too costly to keep up to date all the time. */
  onScrape(updateGauges: () => void): void;
  /** Replaces all series of a gauge, for gauges whose series can disappear. From then on, `set` on it is ignored. */
  replaceSeries(gauge: MetricName, series: readonly GaugeSeries[]): void;
  /**
   * Awaits `collect`, which fetches the workers' metrics, before every scrape and ahead of the `onScrape` callbacks.
   */
  beforeScrape(collect: () => Promise<void>): void;
  scrape(): Promise<Scrape>;
  /** The current values of all metrics, which a worker reports to its member. */
  totals(): { readonly series: readonly SeriesValues[]; readonly usage: ProcessUsage };
  /** The values of each series of a counter or histogram, including the workers' share. */
  valuesOf(name: MetricName): readonly SeriesValues["values"][];
  /** Adds the change in one of a worker's series since its last report. */
  addSeries(increase: SeriesValues): void;
  /** Writes a worker's log line to this process's log. */
  writeLine(line: string): void;
}

export interface SeriesValues {
  readonly name: MetricName;
  readonly labels: readonly string[];
  /** One value, or the counts of a histogram followed by its sum. */
  readonly values: readonly number[];
}

/** What every instrument has, so that the series of several processes can be summed. */
interface Summable {
  values(): readonly number[];
  merge(values: readonly number[]): void;
}

interface Family<I> {
  /** The instrument for these label values, of which there are at most three. It is created on first use. */
  with(first?: string, second?: string, third?: string): I;
  readonly all: readonly { readonly labels: readonly string[]; readonly instrument: I }[];
}

type Families = Readonly<Record<MetricName, Family<Summable>>>;

interface GaugeSeries {
  readonly labels: readonly string[];
  readonly value: number;
}

/** The metrics in Prometheus' text format and its content type. */
interface Scrape {
  readonly body: string;
  readonly contentType: string;
}

/** pino to standard output, prom-client behind `/metrics`. */
export function systemTelemetry(opts: {
  level: string;
  /** The fields that every log line has. */
  base: Readonly<Record<string, string>>;
  /** Where the log goes instead of standard output. */
  file?: string;
  /** Receives each log line as it is written, after redaction. */
  onLine?: (line: string) => void;
  /** Takes the log lines instead. `file` and `onLine` are then ignored. */
  destination?: { write(line: string): void } | undefined;
}): SystemTelemetry {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  const destination = opts.destination ?? new LogFile(opts.file, opts.onLine);
  const log = pino(
    {
      level: opts.level,
      base: opts.base,
      timestamp: () => `,"time":"${new Date().toISOString()}"`,
      formatters: { level: (label) => ({ level: label }), log: withoutBytes },
      // Anything can be thrown, but a log store rejects a field that is an object in one line and text in another.
      serializers: {
        err: (error: unknown) =>
          error instanceof Error ? stdSerializers.err(error) : { message: String(error) },
      },
      // Hides the fields with these names, down to the third level of nesting.
      redact: UNLOGGED.flatMap((name) => [name, `*.${name}`, `*.*.${name}`]),
    },
    destination,
  );
  const requests = new RequestCounts();
  // By gauge: the series from `replaceSeries`.
  const replaced = new Map<string, readonly GaugeSeries[]>();
  const metrics = instruments(registry, requests, replaced);
  metrics.buildInfo.with(opts.base["version"] ?? "unknown", process.version).set(1);
  const gaugeUpdaters: (() => void)[] = [];
  const collectors: (() => Promise<void>)[] = [];
  const { addPauses, addUsage, usage } = processMetrics(registry);
  const families: Families = metrics;
  let inFlight: Promise<Scrape> | undefined;
  const render = async (): Promise<Scrape> => {
    for (const collect of collectors) await collect();
    for (const update of gaugeUpdaters) update();
    return { body: await registry.metrics(), contentType: registry.contentType };
  };
  return {
    log,
    metrics,
    jobs: new Map(),
    requests,
    onScrape: (updateGauges) => void gaugeUpdaters.push(updateGauges),
    beforeScrape: (collect) => void collectors.push(collect),
    usage,
    totals: () => {
      for (const update of gaugeUpdaters) update();
      return { series: seriesOf(families), usage: usage() };
    },
    valuesOf: (name) => families[name].all.map(({ instrument }) => instrument.values()),
    addSeries: ({ name, labels, values }) => families[name].with(...labels).merge(values),
    addPauses,
    addUsage,
    writeLine: (line) => destination.write(line),
    replaceSeries: (name, series) => void replaced.set(name, series),
    // Concurrent scrapes share one result, because rendering blocks the event loop for milliseconds.
    scrape: () =>
      (inFlight ??= render().finally(() => {
        inFlight = undefined;
      })),
  };
}

function seriesOf(families: Families): readonly SeriesValues[] {
  return (Object.keys(families) as MetricName[]).flatMap((name) =>
    families[name].all.map(({ labels, instrument }) => ({
      name,
      labels,
      values: instrument.values(),
    })),
  );
}

/**
 * Replaces each top-level field that is a byte array with its length, because it may be a key or a value. Nested fields
 * are not inspected here; pino's `redact` hides those that are named in `UNLOGGED`.
 */
function withoutBytes(fields: Record<string, unknown>): Record<string, unknown> {
  const entries = Object.entries(fields).map(([name, field]) =>
    field instanceof Uint8Array ? [name, `[${field.length} bytes]`] : [name, field],
  );
  return Object.fromEntries(entries) as Record<string, unknown>;
}

/**
 * Creates the instruments of all metrics. Hot paths count in plain fields, which are copied to prom-client on each
 * scrape. Each new counter or histogram series is also offered to `requests.add`, which keeps a reader for the series
 * that count requests and ignores the others.
 */
function instruments(
  registry: Registry,
  requests: RequestCounts,
  replaced: ReadonlyMap<string, readonly GaugeSeries[]>,
): Metrics & Families {
  const families = Object.entries(METRICS).map(([name, spec]) => {
    const { name: promName, help, labels } = spec;
    const config = { name: promName, help, labelNames: [...labels], registers: [registry] };
    const onSeries: OnSeries = (labelValues, read) => requests.add(name, labelValues, read);
    switch (spec.kind) {
      case "counter":
        return [name, counterFamily(config, onSeries)];
      case "gauge":
        return [name, gaugeFamily(config, () => replaced.get(name))];
      case "histogram":
        return [name, histogramFamily({ ...config, buckets: [...spec.buckets] }, onSeries)];
    }
  });
  // There is one entry for each of METRICS, so the object has exactly its names.
  return Object.fromEntries(families) as Metrics & Families;
}

/** A metric's definition, as prom-client takes it. */
interface FamilyConfig {
  readonly name: string;
  readonly help: string;
  readonly labelNames: string[];
  readonly registers: Registry[];
}

/** Called for each new series, with a function that reads its current values. */
type OnSeries = (labelValues: readonly string[], read: () => ArrayLike<number>) => void;

function counterFamily(config: FamilyConfig, onSeries: OnSeries): Family<Summable> {
  const publishers: (() => void)[] = [];
  // prom-client calls `collect` at each scrape.
  const collect = (): void => publishers.forEach((publish) => publish());
  const counter = new Counter({ ...config, collect });
  return family(config.labelNames, (labelValues) => {
    const child = counter.labels(...labelValues);
    let count = 0;
    let published = 0;
    publishers.push(() => {
      child.inc(count - published);
      published = count;
    });
    onSeries(labelValues, () => [count]);
    return {
      add: (amount = 1) => (count += amount),
      values: () => [count],
      merge: ([amount = 0]: readonly number[]) => void (count += amount),
    };
  });
}

/** @param replacement the series from `replaceSeries`, if that was called for this gauge */
function gaugeFamily(
  config: FamilyConfig,
  replacement: () => readonly GaugeSeries[] | undefined,
): Family<Summable> {
  const publishers: (() => void)[] = [];
  const collect = (): void => {
    const series = replacement();
    if (series === undefined) return publishers.forEach((publish) => publish());
    gauge.reset();
    // `reset` leaves a gauge without labels at 0, but it must be absent if there is no series.
    if (config.labelNames.length === 0) gauge.remove();
    for (const one of series) gauge.labels(...one.labels).set(one.value);
  };
  const gauge: Gauge = new Gauge({ ...config, collect });
  return family(config.labelNames, (labelValues) => {
    const child = gauge.labels(...labelValues);
    let current = 0;
    // The sum of the workers' values. They report changes, so `merge` adds.
    let ofWorkers = 0;
    publishers.push(() => child.set(current + ofWorkers));
    return {
      set: (value: number) => (current = value),
      add: (amount: number) => void (current += amount),
      values: () => [current],
      merge: ([amount = 0]: readonly number[]) => void (ofWorkers += amount),
    };
  });
}

function histogramFamily(
  config: FamilyConfig & { readonly buckets: number[] },
  onSeries: OnSeries,
): Family<Summable> {
  const histogram = new PlainHistogram(config);
  return family(config.labelNames, (labelValues) => {
    const series = histogram.series(labelValues);
    onSeries(labelValues, () => series.counts);
    return series;
  });
}

/** A tree of instruments, with one level for each label. */
interface Branch<I> {
  readonly next: Map<string, Branch<I>>;
  instrument: I | undefined;
}

function branch<I>(): Branch<I> {
  return { next: new Map(), instrument: undefined };
}

/** Remembers the instrument of each combination of labels, so that the hot path costs one Map look-up per label. */
function family<I>(
  labels: readonly string[],
  create: (labelValues: readonly string[]) => I,
): Family<I> {
  const root = branch<I>();
  const all: Family<I>["all"][number][] = [];
  const make = (labelValues: readonly string[]): I => {
    const instrument = create(labelValues);
    all.push({ labels: labelValues, instrument });
    return instrument;
  };
  if (labels.length === 0) root.instrument = make([]);
  // To find an existing instrument, no array of labels is made and no labels are joined.
  const childOf = (parent: Branch<I>, label: string | undefined): Branch<I> => {
    if (label === undefined) return parent;
    let child = parent.next.get(label);
    if (child === undefined) {
      child = branch<I>();
      parent.next.set(label, child);
    }
    return child;
  };
  return {
    all,
    with(first?: string, second?: string, third?: string): I {
      const leaf = childOf(childOf(childOf(root, first), second), third);
      leaf.instrument ??= make([first, second, third].filter((label) => label !== undefined));
      return leaf.instrument;
    },
  };
}

const STANDARD_OUTPUT = 1;

/**
 * An unbuffered log destination. A line that cannot be written is dropped, because a full log disk must not stop a node
 * whose data is on another disk.
 */
class LogFile {
  readonly #file: number;
  readonly #onLine: ((line: string) => void) | undefined;
  /** Only a part of the last line was written. */
  #isTorn = false;

  constructor(path: string | undefined, onLine?: (line: string) => void) {
    this.#onLine = onLine;
    this.#file = path === undefined ? STANDARD_OUTPUT : openSync(path, "a");
  }

  write(line: string): void {
    this.#onLine?.(line);
    // End the torn line first, so that it does not spoil this one.
    const bytes = Buffer.from(this.#isTorn ? `\n${line}` : line);
    try {
      const taken = writeSync(this.#file, bytes);
      if (taken > 0) this.#isTorn = taken < bytes.length;
    } catch {
      // Nothing was written, and there is nowhere else to report it.
    }
  }
}
