import type { NodeId } from "../ids.ts";
import type { ReplicaSet } from "../layout/replica-set.ts";
import { PARTITION_COUNT } from "../partition.ts";

/** How many members count for a partition, among those that hold it. */
export type Counts = ReadonlyMap<NodeId, ReadonlySet<number>>;

/** Partitions for which some write may have been acknowledged by none of the members that count. */
export function partitionsMissed(
  replicasOf: (partition: number) => ReplicaSet,
  counts: Counts,
): readonly number[] {
  const missed: number[] = [];
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const replicas = replicasOf(partition);
    const counting = replicas.list.filter((node) => counts.get(node)?.has(partition) === true);
    if (counting.length < membersNeeded(replicas)) missed.push(partition);
  }
  return missed;
}

/**
 * So many replicas share one with whichever acknowledged a write. While a partition moves, those that have yet to copy it
 * count as well, as in every quorum.
 */
export function membersNeeded({ n, r, w, extra }: ReplicaSet): number {
  return Math.max(r, n - w + 1) + extra;
}

/** What so many replicas hold was, or will be, in every later read. */
export function holdersNeeded({ n, r, w, extra }: ReplicaSet): number {
  return Math.max(w, r, n - r + 1) + extra;
}
