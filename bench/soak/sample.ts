import { metricsOf } from "../../test/support/processes/scrape.ts";
import type { OpenLoadResult } from "../load/loops.ts";

/** Metrics that must not grow in a long-running process. */
export interface Gauges {
  readonly residentBytes: number;
  readonly heapBytes: number;
  readonly handles: number;
  readonly openFiles: number;
  readonly loopP99Seconds: number;
}

export interface SoakSample {
  /** When the sample ended, since the load began. */
  readonly atSeconds: number;
  readonly load: OpenLoadResult;
  /** By node; undefined for a node that did not respond. */
  readonly gauges: Readonly<Record<string, Gauges | undefined>>;
}

const METRICS: Readonly<Record<keyof Gauges, string>> = {
  residentBytes: "process_resident_memory_bytes",
  heapBytes: "nodejs_heap_size_used_bytes",
  handles: "nodejs_active_handles_total",
  openFiles: "process_open_fds",
  loopP99Seconds: "nodejs_eventloop_lag_p99_seconds",
};

/** @returns undefined if the node does not respond. */
export async function gaugesOf(url: string): Promise<Gauges | undefined> {
  const metrics = await metricsOf(url).catch(() => undefined);
  if (metrics === undefined) return undefined;
  const of = (gauge: keyof Gauges): number => metrics.get(METRICS[gauge])?.[0] ?? Number.NaN;
  return {
    residentBytes: of("residentBytes"),
    heapBytes: of("heapBytes"),
    handles: of("handles"),
    openFiles: of("openFiles"),
    loopP99Seconds: of("loopP99Seconds"),
  };
}
