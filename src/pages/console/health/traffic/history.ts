import type { NodeReport, Traffic } from "../../node/nodes-response.ts";
import { onBounds } from "./histogram.ts";

/** The most samples of a node that the page keeps. */
const SAMPLES_MAX = 60;

/** What a node told of its requests, also while it does not answer any more. */
export interface Remembered {
  /** By the clock of this page. */
  readonly traffic: Traffic;
  /** How far this clock is ahead of the node's, if they are not about the same. */
  readonly shiftMs: number;
}

export type History = ReadonlyMap<string, Remembered>;

/** @returns the same history if no node has told anything new */
export function remember(history: History, nodes: readonly NodeReport[], nowMs: number): History {
  const news = nodes.flatMap(({ node, traffic }) => {
    const before = history.get(node);
    if (traffic === null) return [];
    const shiftMs = shiftOf(traffic, before?.shiftMs ?? 0, nowMs);
    const endedAtMs = traffic.endedAtMs + shiftMs;
    if (before?.traffic.endedAtMs === endedAtMs) return [];
    const told = { ...traffic, endedAtMs };
    return [[node, { traffic: joined(before?.traffic, told), shiftMs }] as const];
  });
  return news.length === 0 ? history : new Map([...history, ...news]);
}

/** A node's newest sample ended a moment ago. If its clock says otherwise, the clock is wrong. */
function shiftOf({ endedAtMs, intervalMs }: Traffic, shiftMs: number, nowMs: number): number {
  const ageMs = nowMs - endedAtMs - shiftMs;
  return ageMs < -intervalMs || ageMs > 3 * intervalMs ? nowMs - endedAtMs : shiftMs;
}

/** A node that was started again has forgotten what it did before. In between it served nobody. */
function joined(before: Traffic | undefined, told: Traffic): Traffic {
  const { boundsMs, endedAtMs, intervalMs } = told;
  if (before === undefined || before.intervalMs !== intervalMs) return told;
  const beganAtMs = endedAtMs - told.samples.length * intervalMs;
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
    ...told.samples,
  ];
  return { ...told, samples: samples.slice(-SAMPLES_MAX) };
}
