import type { Zone } from "../../ids.ts";
import { PARTITION_COUNT } from "../../partition.ts";

export interface Weighted {
  readonly zone: Zone | undefined;
  /** undefined: 1 */
  readonly weight?: number | undefined;
}

/** Far above the rounding error of a share, and far below the distance of any fractional share from an integer. */
const TOLERANCE = 1e-6;

/** Bisection steps over an interval of {@link PARTITION_COUNT}, which leave an error far below one partition. */
const HALVINGS = 48;

/**
 * The fractional number of partitions that each member should own when each partition has n replicas.
 *
 * Shares are proportional to weight, under two constraints: no member owns more than all partitions, and each partition
 * spreads evenly across zones. Whatever a constraint adds to or removes from some members is redistributed among the
 * others by the same rule.
 *
 * Take 256 partitions with n = 3, and equal members: six in zone A and two in zone B. By weight alone each would own 96
 * partitions, and zone B only 192. But every partition needs a replica in B, so B gets 256 (128 per member), and A the
 * other 512 (85.3 per member).
 */
export function fairShares(members: readonly Weighted[], n: number): readonly number[] {
  const zones = new Map<Zone | undefined, Weighted[]>();
  for (const member of members) zones.set(member.zone, [...(zones.get(member.zone) ?? []), member]);
  const perZone = replicasPerZone([...zones.values()], n);
  /**
   * A zone's share at `perUnit` partitions per unit of weight. It is clamped, because a zone has `perZone` or
   * `perZone + 1` replicas of each partition, and at most one per member.
   */
  const zoneShare = (zone: readonly Weighted[], perUnit: number): number => {
    const least = PARTITION_COUNT * Math.min(perZone, zone.length);
    const most = PARTITION_COUNT * Math.min(perZone + 1, zone.length);
    return Math.min(Math.max(partitionsOf(zone, perUnit), least), most);
  };
  // First divide all replicas among the zones, and then each zone's share among its members. The clamping makes shares
  // non-linear in `perUnit`, so each step searches for the value at which they add up to the total.
  const perUnit = bisect(PARTITION_COUNT * n, (it) =>
    sum([...zones.values()].map((zone) => zoneShare(zone, it))),
  );
  const perUnitIn = new Map<Zone | undefined, number>();
  for (const [name, zone] of zones) {
    perUnitIn.set(
      name,
      bisect(zoneShare(zone, perUnit), (it) => partitionsOf(zone, it)),
    );
  }
  return members.map((member) => partitionsOf([member], perUnitIn.get(member.zone) ?? 0));
}

/** A member's share is fractional, so it may own from `leastOf` to `mostOf` partitions. */
export function leastOf(share: number): number {
  return Math.floor(share + TOLERANCE);
}

export function mostOf(share: number): number {
  return Math.ceil(share - TOLERANCE);
}

export function hasWeights(members: readonly Weighted[]): boolean {
  return new Set(members.map(({ weight = 1 }) => weight)).size > 1;
}

/**
 * The number of replicas of a partition that every zone gets, as far as it has members for them. With n = 3, that is 1
 * for two zones of two members, and 0 for four zones.
 */
function replicasPerZone(zones: readonly (readonly Weighted[])[], n: number): number {
  let perZone = 0;
  while (perZone < n && sum(zones.map((zone) => Math.min(zone.length, perZone + 1))) <= n)
    perZone++;
  return perZone;
}

/** The partitions that the members own together, at `perUnit` partitions per unit of weight. */
function partitionsOf(members: readonly Weighted[], perUnit: number): number {
  return sum(members.map(({ weight = 1 }) => Math.min(PARTITION_COUNT, perUnit * weight)));
}

/** By bisection, the smallest argument up to {@link PARTITION_COUNT} at which non-decreasing `f` reaches the target. */
function bisect(target: number, f: (at: number) => number): number {
  let [below, reached] = [0, PARTITION_COUNT];
  for (let i = 0; i < HALVINGS; i++) {
    const middle = (below + reached) / 2;
    if (f(middle) < target) below = middle;
    else reached = middle;
  }
  return reached;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
