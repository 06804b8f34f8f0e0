import { constants, performance, PerformanceObserver } from "node:perf_hooks";
import process from "node:process";
import { Counter, Gauge, Histogram, type Registry } from "prom-client";

export const NO_USAGE = {
  userMicros: 0,
  systemMicros: 0,
  residentBytes: 0,
  heapUsed: 0,
  heapTotal: 0,
  external: 0,
};

export type ProcessUsage = Readonly<typeof NO_USAGE>;

export interface Pauses {
  /** The longest stall of the event loop. */
  readonly stallMs: number;
  readonly collections: readonly { readonly kind: string; readonly seconds: number }[];
}

export interface ProcessMetrics {
  /** The CPU time and memory of this process and its workers. */
  readonly usage: () => ProcessUsage;
  readonly addUsage: (increase: ProcessUsage) => void;
  readonly addPauses: (ofWorker: Pauses) => void;
}

const MEMORY_GAUGES = [
  ["process_resident_memory_bytes", "residentBytes"],
  ["nodejs_heap_size_used_bytes", "heapUsed"],
  ["nodejs_heap_size_total_bytes", "heapTotal"],
  ["nodejs_external_memory_bytes", "external"],
] as const;
const GC_KINDS = new Map([
  [constants.NODE_PERFORMANCE_GC_MAJOR, "major"],
  [constants.NODE_PERFORMANCE_GC_INCREMENTAL, "incremental"],
  [constants.NODE_PERFORMANCE_GC_WEAKCB, "weakcb"],
]);
const STALL_CHECK_MS = 50;
const COLLECTIONS_MAX = 10_000;

/** Makes prom-client's standard metrics of CPU time, memory and pauses include the workers. */
export function processMetrics(registry: Registry): ProcessMetrics {
  let workers = NO_USAGE;
  let longestStallMs = 0;
  for (const [name, field] of MEMORY_GAUGES)
    adjustGauge(registry, name, (own) => own + workers[field]);
  adjustGauge(registry, "nodejs_eventloop_lag_max_seconds", (own) => {
    const seconds = Math.max(own, longestStallMs / 1_000);
    longestStallMs = 0;
    return seconds;
  });
  const addSeconds = (name: string, micros: number): void => {
    const counter = registry.getSingleMetric(`process_cpu_${name}_total`);
    if (counter instanceof Counter) counter.inc(Math.max(0, micros) / 1e6);
  };
  return {
    usage: () => {
      const { user: userMicros, system: systemMicros } = process.cpuUsage();
      const memory = process.memoryUsage();
      return addedUsage(workers, {
        ...memory,
        userMicros,
        systemMicros,
        residentBytes: memory.rss,
      });
    },
    addUsage: (increase) => {
      workers = addedUsage(workers, increase);
      addSeconds("user_seconds", increase.userMicros);
      addSeconds("system_seconds", increase.systemMicros);
      addSeconds("seconds", increase.userMicros + increase.systemMicros);
    },
    addPauses: ({ collections, stallMs }) => {
      longestStallMs = Math.max(longestStallMs, stallMs);
      const durations = registry.getSingleMetric("nodejs_gc_duration_seconds");
      if (durations instanceof Histogram)
        for (const { kind, seconds } of collections) durations.observe({ kind }, seconds);
    },
  };
}

export function addedUsage(
  usage: ProcessUsage,
  other: ProcessUsage,
  sign: 1 | -1 = 1,
): ProcessUsage {
  const sum = { ...usage };
  for (const field of Object.keys(sum) as (keyof ProcessUsage)[]) sum[field] += sign * other[field];
  return sum;
}

/** Changes what a scrape shows. prom-client resets these gauges at each scrape, some from another gauge's `collect`. */
function adjustGauge(registry: Registry, name: string, adjust: (own: number) => number): void {
  const gauge = registry.getSingleMetric(name);
  if (!(gauge instanceof Gauge)) return;
  const getOwn = gauge.get.bind(gauge);
  gauge.get = async () => {
    const own = await getOwn();
    return { ...own, values: own.values.map((one) => ({ ...one, value: adjust(one.value) })) };
  };
}

/**
 * Watches this process for as long as it runs. `monitorEventLoopDelay` would miss a stall that follows its reset.
 * @returns a function that gives the pauses since its previous call
 */
export function watchPauses(): () => Pauses {
  const collections: Pauses["collections"][number][] = [];
  let stallMs = 0;
  let checkedAt = performance.now();
  setInterval(() => {
    stallMs = Math.max(stallMs, performance.now() - checkedAt - STALL_CHECK_MS);
    checkedAt = performance.now();
  }, STALL_CHECK_MS).unref();
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries().slice(0, COLLECTIONS_MAX - collections.length)) {
      const { detail } = entry.toJSON() as { detail: { kind: number } };
      collections.push({
        kind: GC_KINDS.get(detail.kind) ?? "minor",
        seconds: entry.duration / 1_000,
      });
    }
  }).observe({ entryTypes: ["gc"] });
  return () => {
    const pauses = { stallMs, collections: collections.splice(0) };
    stallMs = 0;
    return pauses;
  };
}

/** @returns a function that gives the share of the time since its previous call in which the event loop was busy */
export function watchUtilisation(): () => number {
  let previous = performance.eventLoopUtilization();
  return () => {
    const before = previous;
    previous = performance.eventLoopUtilization();
    return performance.eventLoopUtilization(previous, before).utilization;
  };
}
