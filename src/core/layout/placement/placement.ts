import { assert } from "../../assert.ts";
import { utf8 } from "../../encoding/bytes.ts";
import { hash32 } from "../../encoding/hash.ts";
import type { NodeId } from "../../ids.ts";
import { PARTITION_COUNT } from "../../partition.ts";
import { Deadlines } from "./deadlines.ts";
import { fairShares, hasWeights, leastOf, mostOf, type Weighted } from "./fair-shares.ts";
import { balanceLoad, type Place } from "./load-balancing.ts";

interface Placeable extends Weighted {
  readonly id: NodeId;
}

/**
 * Orders all members for each partition; a bucket takes the first n of an order. Pure and deterministic in the
 * set of members. The result must never change between releases, because it says where stored data is.
 *
 * This is rendezvous hashing (Thaler & Ravishankar, 1998) with bounded loads. Each position goes to a member
 * from the zones used least so far in this order; among these, to one that is not yet over its share; among
 * these, to the one with the highest score for the partition. Scores keep movement small when members change,
 * and the share keeps the load even at every n.
 *
 * With different weights, members own partitions in proportion to them at every n, as far as one replica for
 * each member and an even use of zones allow: `fairShares` has the rule. Greedy choices alone would miss these
 * shares, so `Deadlines` looks ahead and `balanceLoad` corrects each position. Equal weights act like no weights.
 *
 * @returns for each partition, indices into `members`, a permutation.
 */
export function placeMembers(members: readonly Placeable[]): readonly (readonly number[])[] {
  assert(members.length > 0, "a layout has members");
  const isWeighted = hasWeights(members);
  /** `shares[n - 1][member]` is the number of partitions that the member should own with n replicas. */
  const shares = members.map((_, index) =>
    isWeighted
      ? fairShares(members, index + 1)
      : members.map(() => (PARTITION_COUNT * (index + 1)) / members.length),
  );
  const deadlines = isWeighted ? new Deadlines(members, shares) : undefined;
  const orders = Array.from({ length: PARTITION_COUNT }, (): number[] => []);
  const costs = orders.map((_, partition) => rendezvousCosts(members, partition, { isWeighted }));
  /** By member, the index of the first one in the same zone. */
  const zones = members.map(({ zone }) => members.findIndex((other) => other.zone === zone));
  /** By member, the positions that it has so far. It accumulates over the rounds, as `shares` does. */
  const loads = members.map(() => 0);
  // Each round fills the next position of every partition's order.
  for (const share of shares) {
    // A share may be fractional. `leastOf` and `mostOf` give the whole numbers of partitions that satisfy it.
    const most = share.map(mostOf);
    const places = orders.map((order, partition): Place => {
      const open = inLeastUsedZones(zones, order);
      // With weights, prefer the members that must be placed now if they are to reach their share at a higher n.
      const candidates = deadlines?.pressing(open, order) ?? open;
      const options = { candidates, costs: costs[partition] ?? [] };
      const chosen = choose(options, loads, most);
      loads[chosen] = (loads[chosen] ?? 0) + 1;
      return { ...options, chosen };
    });
    // This changes `chosen` in `places`, and updates `loads` to match.
    if (isWeighted) balanceLoad(places, loads, { least: share.map(leastOf), most });
    for (const [partition, { chosen }] of places.entries()) orders[partition]?.push(chosen);
  }
  return orders;
}

/** Each member's rendezvous score for the partition, inverted so that the lowest wins. */
function rendezvousCosts(
  members: readonly Placeable[],
  partition: number,
  { isWeighted }: { readonly isWeighted: boolean },
): readonly number[] {
  return members.map(({ id, weight = 1 }) => {
    const hash = hash32(utf8(`${partition}/${id}`));
    // Adding 0.5 maps the hash into (0, 1), without the 0 that has no logarithm.
    return isWeighted ? minusLog((hash + 0.5) / 2 ** 32) / weight : -hash;
  });
}

/** The members not yet in the order, from the zones that it uses least. */
function inLeastUsedZones(zones: readonly number[], order: readonly number[]): readonly number[] {
  const uses = zones.map(() => 0);
  const isTaken = zones.map(() => false);
  for (const member of order) {
    const zone = zones[member] ?? 0;
    uses[zone] = (uses[zone] ?? 0) + 1;
    isTaken[member] = true;
  }
  let least = Infinity;
  let found: number[] = [];
  for (let member = 0; member < zones.length; member++) {
    if (isTaken[member] === true) continue;
    const used = uses[zones[member] ?? 0] ?? 0;
    if (used < least) {
      least = used;
      found = [];
    }
    if (used === least) found.push(member);
  }
  return found;
}

/** The member that is least over its share, and of several the one with the lowest cost. */
function choose(
  { candidates, costs }: Omit<Place, "chosen">,
  loads: readonly number[],
  most: readonly number[],
): number {
  let best: number | undefined;
  let bestOver = Infinity;
  let bestCost = Infinity;
  for (const index of candidates) {
    const over = Math.max(0, (loads[index] ?? 0) + 1 - (most[index] ?? 0));
    const cost = costs[index] ?? 0;
    if (over > bestOver || (over === bestOver && cost >= bestCost)) continue;
    best = index;
    bestOver = over;
    bestCost = cost;
  }
  assert(best !== undefined, "an order has at most one place for each member");
  return best;
}

/**
 * −ln x for 0 < x < 1, to five digits. The lowest −ln(x) / weight of several random x falls on each member in
 * proportion to its weight. `Math.log` may differ between versions of the engine, and all nodes must agree.
 */
function minusLog(x: number): number {
  let rest = x;
  let halvings = 0;
  for (; rest < 0.5; halvings++) rest *= 2;
  // With `rest` in [0.5, 1), the series −ln(rest) = 2 (s + s³/3 + s⁵/5 + …) converges quickly.
  const s = (1 - rest) / (1 + rest);
  const q = s * s;
  return halvings * Math.LN2 + 2 * s * (1 + q * (1 / 3 + q * (1 / 5 + q * (1 / 7 + q / 9))));
}
