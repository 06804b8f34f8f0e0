import type { NodeId } from "../ids.ts";
import type { ReplicaSet } from "../layout/replica-set.ts";
import { PARTITION_COUNT } from "../partition.ts";

// The quorum arithmetic of the change feed. A page spans all partitions, so it needs a quorum of logs for each of them.
// In a `ReplicaSet`, `extra` is the number of replicas beyond N while a rebalance moves the partition.

/** For each member, the partitions for which its log is complete, and so counts towards a quorum. */
export type Coverage = ReadonlyMap<NodeId, ReadonlySet<number>>;

/** The partitions with too few complete logs: an acknowledged write may be missing from all of them. */
export function uncoveredPartitions(
  replicasOf: (partition: number) => ReplicaSet,
  coverage: Coverage,
): readonly number[] {
  const uncovered: number[] = [];
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const replicas = replicasOf(partition);
    const counting = replicas.list.filter((node) => coverage.get(node)?.has(partition) === true);
    if (counting.length < logsNeeded(replicas)) uncovered.push(partition);
  }
  return uncovered;
}

/**
 * How many of a partition's replicas a page must read: N − W + 1 to overlap every write quorum, and at least R to be as
 * new as a read. A replica that is still copying the partition may respond too, so each one raises the number.
 */
export function logsNeeded({ n, r, w, storedW = w, extra }: ReplicaSet): number {
  return Math.max(r, n - storedW + 1) + extra;
}

/**
 * The number of replicas that must have a version for every later read to see it: N − R + 1 to overlap every read
 * quorum, and no fewer than a write or a read needs.
 */
export function holdersNeeded({ n, r, w, extra }: ReplicaSet): number {
  return Math.max(w, r, n - r + 1) + extra;
}
