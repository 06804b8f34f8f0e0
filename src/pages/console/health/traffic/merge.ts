import type { Traffic } from "../../node/nodes-response.ts";
import { added, onBounds } from "./histogram.ts";
import type { Counts } from "./histogram.ts";

/** What several nodes did between two moments. */
export interface Slot {
  readonly endsAtMs: number;
  readonly reads: Counts;
  readonly writes: Counts;
  readonly failed: number;
}

export interface Merged {
  readonly intervalMs: number;
  readonly boundsMs: readonly number[];
  /** When the last slot ends. */
  readonly endsAtMs: number;
  /** The oldest first; as many as were asked for. undefined: no node tells of that time. */
  readonly slots: readonly (Slot | undefined)[];
}

/**
 * Adds up what the nodes did. Their samples end at different moments, so each counts in the slots that it overlaps, as if
 * its requests had come evenly. The slots begin at whole multiples of their length, so that they stay as they are once
 * the next one is told.
 *
 * @returns undefined if no node tells anything
 */
export function merge(traffics: readonly Traffic[], length: number): Merged | undefined {
  const [first, ...others] = traffics;
  if (first === undefined) return undefined;
  const { boundsMs } = first;
  const intervalMs = Math.max(...traffics.map((traffic) => traffic.intervalMs));
  const newest = Math.max(...traffics.map(({ endedAtMs }) => endedAtMs));
  // Of a node that is down nobody expects news.
  const told = [first, ...others]
    .map(({ endedAtMs }) => endedAtMs)
    .filter((endedAtMs) => endedAtMs > newest - 2 * intervalMs);
  const last = Math.floor(Math.min(...told) / intervalMs);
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
  // Both ends of the slot, counted in samples of this node.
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
