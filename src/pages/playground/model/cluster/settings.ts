import { majority, type Mode } from "../../../../core/buckets/bucket.ts";

/** The data type of the key: a value that each write replaces, or a cart to which each write adds an item. */
export type Habit = "value" | "cart";

/** The initial settings of a run. The same settings and steps always give the same run. */
export interface Settings {
  readonly nodes: number;
  /** Replicas of the key. */
  readonly n: number;
  /** Replicas that must respond to a read. */
  readonly r: number;
  /** Replicas that must acknowledge a write. */
  readonly w: number;
  readonly mode: Mode;
  readonly habit: Habit;
  readonly seed: number;
}

export const NODES = { min: 3, max: 7 } as const;
export const SEED_MAX = 999_999;
export const MODES: readonly Mode[] = ["lww", "siblings", "strong"];
export const HABITS: readonly Habit[] = ["value", "cart"];

export const DEFAULT_SETTINGS: Settings = {
  nodes: 3,
  n: 3,
  r: 2,
  w: 2,
  mode: "lww",
  habit: "value",
  seed: 1,
};

/** Clamps settings to valid ones: N is at most the number of nodes, and R and W are at most N. */
export function possible(wanted: Settings): Settings {
  const nodes = within(wanted.nodes, NODES.min, NODES.max);
  const n = within(wanted.n, 1, nodes);
  // In a strong bucket R and W cannot be chosen.
  const size = (chosen: number): number =>
    wanted.mode === "strong" ? majority(n) : within(chosen, 1, n);
  const seed = within(wanted.seed, 1, SEED_MAX);
  return { ...wanted, nodes, n, r: size(wanted.r), w: size(wanted.w), seed };
}

function within(value: number, least: number, most: number): number {
  return Math.min(most, Math.max(least, Math.round(value)));
}
