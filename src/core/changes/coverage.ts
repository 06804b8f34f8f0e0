import type { NodeId } from "../ids.ts";
import type { ReplicaSet } from "../layout/replica-set.ts";
import { PARTITION_COUNT } from "../partition.ts";

/** For each member, the partitions for which its log counts towards a quorum. */
export type Coverage = ReadonlyMap<NodeId, ReadonlySet<number>>;

/** The partitions in which an acknowledged write may be missing from all the members that count. */
export function uncoveredPartitions(
  replicasOf: (partition: number) => ReplicaSet,
  coverage: Coverage,
): readonly number[] {
  const uncovered: number[] = [];
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const replicas = replicasOf(partition);
    const counting = replicas.list.filter((node) => coverage.get(node)?.has(partition) === true);
    if (counting.length < membersNeeded(replicas)) uncovered.push(partition);
  }
  return uncovered;
}

/**
 * The number of replicas needed to intersect every write quorum. While a partition is moving, replicas that have not
 * copied it yet count too, as in every quorum.
 */
export function membersNeeded({ n, r, w, extra }: ReplicaSet): number {
  return Math.max(r, n - w + 1) + extra;
}

/** The number of replicas that must have a version for every later read to see it. */
export function holdersNeeded({ n, r, w, extra }: ReplicaSet): number {
  return Math.max(w, r, n - r + 1) + extra;
}
