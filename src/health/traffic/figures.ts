import { quantile, total, type Counts } from "./histogram.ts";

/** The combined traffic of several nodes in one interval. */
export interface Slot {
  readonly endsAtMs: number;
  readonly reads: Counts;
  readonly writes: Counts;
  readonly failed: number;
}

/** Latency percentiles in milliseconds; undefined if there were no requests. */
export interface Latency {
  readonly p50: number | undefined;
  readonly p99: number | undefined;
}

export interface Figures {
  readonly endsAtMs: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  readonly failedPerSecond: number;
  readonly read: Latency;
  readonly write: Latency;
}

export function figuresOf(
  { failed, endsAtMs, reads, writes }: Slot,
  { boundsMs, intervalMs }: { readonly boundsMs: readonly number[]; readonly intervalMs: number },
): Figures {
  const perSecond = (count: number) => (count * 1_000) / intervalMs;
  const latency = (counts: readonly number[]): Latency => ({
    p50: quantile(counts, boundsMs, 0.5),
    p99: quantile(counts, boundsMs, 0.99),
  });
  return {
    endsAtMs,
    readsPerSecond: perSecond(total(reads)),
    writesPerSecond: perSecond(total(writes)),
    failedPerSecond: perSecond(failed),
    read: latency(reads),
    write: latency(writes),
  };
}

const LARGE = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const SMALL = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });

/** Formats a rate without insignificant digits: `1,240`, `125`, `0.3`. */
export function rateText(perSecond: number): string {
  if (perSecond > 0 && perSecond < 0.1) return "< 0.1";
  return (perSecond < 100 ? SMALL : LARGE).format(perSecond);
}

/** @param longestMs the highest histogram bound, above which the latency is unknown */
export function timeText(ms: number | undefined, longestMs: number): string {
  if (ms === undefined) return "–";
  return ms === Infinity ? `> ${msText(longestMs)}` : msText(ms);
}

function msText(ms: number): string {
  if (ms >= 1_000) return `${(ms / 1_000).toFixed(ms < 10_000 ? 1 : 0)} s`;
  return `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}
