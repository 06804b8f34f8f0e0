import { logsNeeded } from "../buckets/quorum-sizes.ts";
import type { NodeId } from "../ids.ts";
import type { ReplicaSet } from "../layout/replica-set.ts";
import { PARTITION_COUNT } from "../partition.ts";

// A page of the change feed spans all partitions, so it needs a quorum of logs for each of them.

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
