import type { Traffic } from "../../../../../src/ports/debug.ts";

export const INTERVAL_MS = 10_000;
/** A whole number of intervals. */
export const NOW = 1_700_000_000_000;

/**
 * A node's traffic with the given number of reads per interval, each within 1 ms, and no writes.
 */
export function trafficOf(reads: readonly number[], endedAtMs = NOW): Traffic {
  return {
    intervalMs: INTERVAL_MS,
    endedAtMs,
    boundsMs: [1, 10],
    samples: reads.map((count) => ({ reads: [count, 0, 0], writes: [0, 0, 0], failed: 0 })),
  };
}
