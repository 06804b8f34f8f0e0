import { assert } from "../assert.ts";
import type { NodeId } from "../ids.ts";
import { hasWeights } from "./placement/fair-shares.ts";
import type { Member } from "./member.ts";
import { PARTITION_COUNT } from "../partition.ts";
import { placeMembers } from "./placement/placement.ts";

/** Partitions whose member order overrides the computed placement, each with that order. */
export type KeptOrders = ReadonlyMap<number, readonly NodeId[]>;

export const NOTHING_KEPT: KeptOrders = new Map();

/** The replicas of each partition among a set of members. Immutable. */
export class PreferenceLists {
  /** In the order of their ids. */
  readonly members: readonly Member[];
  /** By partition: all members, in order of preference. The first N are the replicas. */
  readonly #orders: readonly (readonly NodeId[])[];
  /** A cache: by N and then by partition, the first N of the order. */
  readonly #lists = new Map<number, readonly (readonly NodeId[])[]>();

  constructor(members: readonly Member[], kept = NOTHING_KEPT) {
    this.members = byId(members);
    const idOf = (index: number): NodeId => {
      const member = this.members[index];
      assert(member !== undefined, "placement names members");
      return member.id;
    };
    this.#orders = placeMembers(this.members).map(
      (order, partition) => kept.get(partition) ?? order.map(idOf),
    );
  }

  /**
   * The lines that are hashed into the layout's epoch, by which nodes check that they place keys alike. Nodes store
   * that hash, so the format must not change. For the same reason, weights are left out if all are equal.
   */
  get identity(): readonly string[] {
    const isWeighted = hasWeights(this.members);
    return [
      ...this.members.map(
        ({ id, zone, weight = 1 }) => `member ${id} ${zone ?? ""}${isWeighted ? ` ${weight}` : ""}`,
      ),
      ...this.#orders.map((order) => order.join(" ")),
    ];
  }

  /** All members in order of preference, of which `list` returns the first N. */
  order(partition: number): readonly NodeId[] {
    return this.list(partition, this.members.length);
  }

  list(partition: number, n: number): readonly NodeId[] {
    assert(n >= 1 && n <= this.members.length, "1 <= N <= members");
    let lists = this.#lists.get(n);
    if (lists === undefined) {
      lists = this.#orders.map((order) => order.slice(0, n));
      this.#lists.set(n, lists);
    }
    const list = lists[partition];
    assert(list !== undefined, "there is such a partition");
    return list;
  }
}

export function byId(members: readonly Member[]): readonly Member[] {
  return members.toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

/** N of a bucket before and after a rebalance. */
export type SizeChange = readonly [before: number, after: number];

/**
 * The partitions that a rebalance leaves in place because they would move to a member that is down, which would block
 * the rebalance. Such a partition keeps its remaining members in their current order, unless that would spread its
 * replicas over fewer zones. The next rebalance gives every member its fair share again.
 *
 * `to` lists the members after the rebalance. `sizes` covers the buckets, which share a partition's order but use
 * different numbers of its members.
 */
export function keptOrders(
  current: PreferenceLists,
  to: readonly Member[],
  {
    unreachable,
    sizes,
  }: { readonly unreachable: readonly NodeId[]; readonly sizes: readonly SizeChange[] },
): KeptOrders {
  if (unreachable.length === 0) return NOTHING_KEPT;
  const next = new PreferenceLists(to);
  const zoneOfMember = new Map(to.map(({ id, zone }) => [id, zone]));
  const kept = new Map<number, readonly NodeId[]>();
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const fairOrder = next.order(partition);
    if (!movesToUnreachable(partition, fairOrder)) continue;
    // The alternative order: the members that are still in the cluster as they stand now, and then the new ones. It may
    // not help either, if a replica leaves and the next in line is down.
    const staying = current.order(partition).filter((id) => zoneOfMember.has(id));
    const order = [...staying, ...fairOrder.filter((id) => !staying.includes(id))];
    if (!movesToUnreachable(partition, order) && zoneSpread(order) >= zoneSpread(fairOrder))
      kept.set(partition, order);
  }
  return kept;

  /** Whether this order makes an unreachable member a new replica of the partition, for any bucket. */
  function movesToUnreachable(partition: number, order: readonly NodeId[]): boolean {
    for (const [nBefore, nAfter] of sizes) {
      const previous = current.list(partition, nBefore);
      const added = order.slice(0, nAfter).filter((id) => !previous.includes(id));
      if (added.some((id) => unreachable.includes(id))) return true;
    }
    return false;
  }

  /** The number of zones that have a replica under this order, summed over `sizes`. */
  function zoneSpread(order: readonly NodeId[]): number {
    let spread = 0;
    for (const [, nAfter] of sizes) {
      spread += new Set(order.slice(0, nAfter).map((id) => zoneOfMember.get(id))).size;
    }
    return spread;
  }
}
