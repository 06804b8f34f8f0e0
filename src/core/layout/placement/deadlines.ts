import type { Zone } from "../../ids.ts";
import { PARTITION_COUNT } from "../../partition.ts";
import { leastOf, type Weighted } from "./fair-shares.ts";

/**
 * Look-ahead for weighted placement, which fills each partition's preference list one position at a time. Members are
 * indices into the member list. A deadline is a position, counted from 1, and not a time.
 *
 * Say that a member is so heavy that its fair share at N=2 is all partitions. It must then be within the first two
 * positions of every list, so its deadline is 2. Zones have deadlines too: if a zone's share at N=5 is twice the number
 * of partitions, every list needs a second member of that zone by position 5. A greedy choice could postpone members
 * and zones until it cannot meet all deadlines. So this class narrows the candidates to those that cannot wait.
 */
export class Deadlines {
  readonly #zoneOf: readonly (Zone | undefined)[];
  readonly #memberDeadlines: readonly number[];
  /** All members, the earliest deadline first. */
  readonly #membersByDeadline: readonly number[];
  /** For each zone, the deadlines for its first, second and further members. */
  readonly #zoneDeadlines = new Map<Zone | undefined, readonly number[]>();

  /** @param shares `shares[n - 1][member]` is the number of partitions that the member should own with n replicas */
  constructor(members: readonly Weighted[], shares: readonly (readonly number[])[]) {
    this.#zoneOf = members.map(({ zone }) => zone);
    // The lowest n at which the share that `select` gives, rounded down, is at least this many partitions. There always
    // is one: when n is the number of members, each of them owns all partitions.
    const lowestNWith = (
      partitions: number,
      select: (share: readonly number[]) => number,
    ): number => 1 + shares.findIndex((share) => leastOf(select(share)) >= partitions);
    this.#memberDeadlines = members.map((_, member) =>
      lowestNWith(PARTITION_COUNT, (share) => share[member] ?? 0),
    );
    this.#membersByDeadline = this.#memberDeadlines
      .map((_, member) => member)
      .toSorted((a, b) => this.#deadlineOf(a) - this.#deadlineOf(b));
    for (const zone of new Set(this.#zoneOf)) {
      const inZone = this.#membersByDeadline.filter((member) => this.#zoneOf[member] === zone);
      const zoneShare = (share: readonly number[]): number =>
        inZone.reduce((sum, member) => sum + (share[member] ?? 0), 0);
      this.#zoneDeadlines.set(
        zone,
        inZone.map((_, uses) => lowestNWith((uses + 1) * PARTITION_COUNT, zoneShare)),
      );
    }
  }

  /**
   * The candidates that cannot wait for a later position, by their own deadlines and then by those of their zones. If
   * all can wait, it returns them all.
   *
   * @param candidates members of the zones that have the fewest members in `order`
   * @param order the partition's preference list so far
   */
  pressing(candidates: readonly number[], order: readonly number[]): readonly number[] {
    const taken = new Set(order);
    const free = this.#membersByDeadline.filter((member) => !taken.has(member));
    const tight = firstTightDeadline(
      free.map((member) => this.#deadlineOf(member)),
      order.length,
    );
    // This can be empty: the members that cannot wait may all be in zones whose turn it is not.
    const due = candidates.filter((member) => this.#deadlineOf(member) <= tight);
    return this.#inPressingZones(due.length > 0 ? due : candidates, order);
  }

  #inPressingZones(candidates: readonly number[], order: readonly number[]): readonly number[] {
    const zones = [...new Set(candidates.map((member) => this.#zoneOf[member]))];
    if (zones.length === 1) return candidates;
    // How many members each of these zones already has in `order`. That is the same for all, so count the first's.
    const uses = order.filter((member) => this.#zoneOf[member] === zones[0]).length;
    const deadline = (zone: Zone | undefined): number =>
      this.#zoneDeadlines.get(zone)?.[uses] ?? Infinity;
    const tight = firstTightDeadline(
      zones.map(deadline).toSorted((a, b) => a - b),
      order.length,
    );
    return candidates.filter((member) => deadline(this.#zoneOf[member]) <= tight);
  }

  #deadlineOf(member: number): number {
    return this.#memberDeadlines[member] ?? Infinity;
  }
}

/**
 * The first deadline that has as many deadlines up to it as there are positions left before it. Each of those positions
 * must then meet one of them. With one position filled and the deadlines [3, 3, 5], that is 3: positions 2 and 3 must
 * go to the first two. Infinity if there is no such deadline.
 *
 * @param deadlines in ascending order
 * @param filled the number of positions that are taken
 */
function firstTightDeadline(deadlines: readonly number[], filled: number): number {
  return deadlines.find((deadline, index) => index + 1 >= deadline - filled) ?? Infinity;
}
