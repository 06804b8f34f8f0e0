/**
 * What docs/reference/consistency.md predicts for N replicas, one of which is partitioned from all other members. The
 * rules are restated here instead of imported from core/quorum, so that a bug there does not change the prediction too.
 */
import type { Mode } from "../../../core/buckets/bucket.ts";

/** With fewer, neither side of the partition would have a majority of the members. */
export const MEMBERS_MIN = 3;

export const SIDES = ["majority", "minority"] as const;
export type Side = (typeof SIDES)[number];

/** What all buckets of one matrix have in common. */
export interface Shape {
  readonly n: number;
  readonly mode: Mode;
}

export interface Pair {
  readonly r: number;
  readonly w: number;
}

/** A strong bucket always uses majorities. */
export function pairsOf({ n, mode }: Shape): readonly Pair[] {
  const majority = Math.floor(n / 2) + 1;
  if (mode === "strong") return [{ r: majority, w: majority }];
  return Array.from({ length: n * n }, (_, at) => ({ r: Math.floor(at / n) + 1, w: (at % n) + 1 }));
}

/** What happens to a bucket with one R and W. Its JSON form is stable. */
export interface Behaviour {
  readonly majorityReads: boolean;
  readonly majorityWrites: boolean;
  readonly minorityReads: boolean;
  readonly minorityWrites: boolean;
  /** A read returned an older value than a write that was acknowledged before the read began. */
  readonly staleReads: boolean;
  /** Both sides acknowledged a write to one key, and last-write-wins discarded one of the two. */
  readonly supersededWrites: boolean;
  /** After healing, a read of all replicas found neither an acknowledged write nor one that superseded it. */
  readonly lostWrites: boolean;
}

/** Anomalies are true where the settings allow them. */
export function predict({ r, w }: Pair, { n, mode }: Shape): Behaviour {
  const overlaps = r + w > n;
  // Overlapping quorums need the configuration lease, which only the majority can renew.
  const serves = (side: Side, needed: number): boolean =>
    side === "majority" ? needed <= n - 1 : needed === 1 && !overlaps;
  // Their writes also need the timestamp query phase to reach as many replicas as a read.
  const writeNeeds = overlaps ? Math.max(r, w) : w;
  return {
    majorityReads: serves("majority", r),
    majorityWrites: serves("majority", writeNeeds),
    minorityReads: serves("minority", r),
    minorityWrites: serves("minority", writeNeeds),
    staleReads: !overlaps,
    supersededWrites: mode === "lww" && SIDES.every((side) => serves(side, writeNeeds)),
    lostWrites: false,
  };
}

/** Whether the majority can read only keys on which its replicas agree, because a blocking repair needs more of them. */
export function readsNeedAgreement({ r, w }: Pair, { n }: Shape): boolean {
  // A read of one replica sees no disagreement.
  if (r === 1 || r > n - 1) return false;
  return Math.max(r, w, n - r + 1) > n - 1;
}

const ANOMALIES: ReadonlySet<keyof Behaviour> = new Set([
  "staleReads",
  "supersededWrites",
  "lostWrites",
] as const);

/** Availability must be as predicted. An allowed anomaly may be absent, but a forbidden one must be. */
export function contradictionsOf(
  observed: Behaviour,
  predicted: Behaviour,
): readonly (keyof Behaviour)[] {
  return (Object.keys(predicted) as (keyof Behaviour)[]).filter(
    (name) => observed[name] !== predicted[name] && (observed[name] || !ANOMALIES.has(name)),
  );
}
