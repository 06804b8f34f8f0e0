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
 */
export function fairShares(members: readonly Weighted[], n: number): readonly number[] {
  const zones = new Map<Zone | undefined, Weighted[]>();
  for (const member of members) zones.set(member.zone, [...(zones.get(member.zone) ?? []), member]);
  const rounds = replicasPerZone([...zones.values()], n);
  /** A zone's share at `perUnit` partitions per unit of weight, clamped to keep the zones even. */
  const zoneShare = (zone: readonly Weighted[], perUnit: number): number => {
    const least = PARTITION_COUNT * Math.min(rounds, zone.length);
    const most = PARTITION_COUNT * Math.min(rounds + 1, zone.length);
    return Math.min(Math.max(partitionsOf(zone, perUnit), least), most);
  };
  // First divide all replicas among the zones, and then each zone's share among its members.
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

/** The number of replicas that each partition has in every zone with at least that many members. */
function replicasPerZone(zones: readonly (readonly Weighted[])[], n: number): number {
  let rounds = 0;
  while (rounds < n && sum(zones.map((zone) => Math.min(zone.length, rounds + 1))) <= n) rounds++;
  return rounds;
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
