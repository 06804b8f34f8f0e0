import type { Slot } from "../../../../health/traffic/figures.ts";
import { added, onBounds, type Counts } from "../../../../health/traffic/histogram.ts";
import type { Traffic } from "../../../../ports/debug.ts";

export interface Merged {
  readonly intervalMs: number;
  readonly boundsMs: readonly number[];
  /** When the last slot ends. */
  readonly endsAtMs: number;
  /** The requested number of slots, oldest first; undefined where no node has data. */
  readonly slots: readonly (Slot | undefined)[];
}

/**
 * Sums the traffic of the nodes. Their samples are not aligned, so each sample is split proportionally among the slots
 * that it overlaps. Slots start at multiples of their length, so that existing slots do not shift when new samples
 * arrive.
 *
 * @returns undefined if no node has data
 */
export function merge(traffics: readonly Traffic[], length: number): Merged | undefined {
  const [first, ...others] = traffics;
  if (first === undefined) return undefined;
  const { boundsMs } = first;
  const intervalMs = Math.max(...traffics.map((traffic) => traffic.intervalMs));
  const newest = Math.max(...traffics.map(({ endedAtMs }) => endedAtMs));
  // Do not wait for new samples from a node that is down.
  const endTimes = [first, ...others]
    .map(({ endedAtMs }) => endedAtMs)
    .filter((endedAtMs) => endedAtMs > newest - 2 * intervalMs);
  const last = Math.floor(Math.min(...endTimes) / intervalMs);
  const slots = Array.from({ length }, (_, at) => {
    const endsAtMs = (last - length + 1 + at) * intervalMs;
    return traffics.reduce<Slot | undefined>(
      (slot, traffic) => withTraffic(slot, traffic, { boundsMs, endsAtMs, intervalMs }),
      undefined,
    );
  });
  return { intervalMs, boundsMs, endsAtMs: last * intervalMs, slots };
}

interface Place {
  readonly boundsMs: readonly number[];
  readonly endsAtMs: number;
  readonly intervalMs: number;
}

function withTraffic(
  slot: Slot | undefined,
  traffic: Traffic,
  { boundsMs, endsAtMs, intervalMs }: Place,
): Slot | undefined {
  const { endedAtMs, samples } = traffic;
  // The start and end of the slot, as fractional indexes into this node's samples.
  const to = samples.length - (endedAtMs - endsAtMs) / traffic.intervalMs;
  const from = to - intervalMs / traffic.intervalMs;
  const own = (counts: Counts) => onBounds(counts, traffic.boundsMs, boundsMs);
  let sum = slot;
  for (let at = Math.max(0, Math.floor(from)); at < to; at += 1) {
    const sample = samples[at];
    if (sample === undefined) break;
    const weight = Math.min(at + 1, to) - Math.max(at, from);
    const { reads = [], writes = [], failed = 0 } = sum ?? {};
    sum = {
      endsAtMs,
      reads: added(reads, own(sample.reads), weight),
      writes: added(writes, own(sample.writes), weight),
      failed: failed + weight * sample.failed,
    };
  }
  return sum;
}
