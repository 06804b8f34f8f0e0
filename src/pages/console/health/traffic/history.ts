import type { Traffic } from "../../../../ports/debug.ts";
import type { NodeReport } from "../../node/nodes-response.ts";
import { onBounds } from "../../../../health/traffic/histogram.ts";

/** The maximum number of samples that the page keeps per node. */
const SAMPLES_MAX = 60;

/** The traffic that a node has reported. It is kept while the node is unreachable. */
export interface Remembered {
  /** With times converted to the browser's clock. */
  readonly traffic: Traffic;
  /** How far the browser's clock is ahead of the node's; 0 if they roughly agree. */
  readonly shiftMs: number;
}

export type History = ReadonlyMap<string, Remembered>;

/**
 * Adds new samples to the history.
 *
 * @returns the same object if no node has new samples
 */
export function remember(history: History, nodes: readonly NodeReport[], nowMs: number): History {
  const updates = nodes.flatMap(({ node, traffic }) => {
    const before = history.get(node);
    if (traffic === null) return [];
    const shiftMs = shiftOf(traffic, before?.shiftMs ?? 0, nowMs);
    const endedAtMs = traffic.endedAtMs + shiftMs;
    if (before?.traffic.endedAtMs === endedAtMs) return [];
    const reported = { ...traffic, endedAtMs };
    return [[node, { traffic: joined(before?.traffic, reported), shiftMs }] as const];
  });
  return updates.length === 0 ? history : new Map([...history, ...updates]);
}

/** Estimates the clock offset. A node's newest sample has always just ended, so an implausible age means clock skew. */
function shiftOf({ endedAtMs, intervalMs }: Traffic, shiftMs: number, nowMs: number): number {
  const ageMs = nowMs - endedAtMs - shiftMs;
  return ageMs < -intervalMs || ageMs > 3 * intervalMs ? nowMs - endedAtMs : shiftMs;
}

/** Appends new samples to the old ones. A restarted node has lost its earlier samples, and the gap counts as idle. */
function joined(before: Traffic | undefined, reported: Traffic): Traffic {
  const { boundsMs, endedAtMs, intervalMs } = reported;
  if (before === undefined || before.intervalMs !== intervalMs) return reported;
  const beganAtMs = endedAtMs - reported.samples.length * intervalMs;
  const apart = Math.round((beganAtMs - before.endedAtMs) / intervalMs);
  const kept = before.samples.slice(0, Math.max(0, before.samples.length + Math.min(0, apart)));
  const idle = { reads: [], writes: [], failed: 0 };
  const samples = [
    ...kept.map(({ failed, reads, writes }) => ({
      reads: onBounds(reads, before.boundsMs, boundsMs),
      writes: onBounds(writes, before.boundsMs, boundsMs),
      failed,
    })),
    ...Array.from({ length: Math.min(SAMPLES_MAX, Math.max(0, apart)) }, () => idle),
    ...reported.samples,
  ];
  return { ...reported, samples: samples.slice(-SAMPLES_MAX) };
}
