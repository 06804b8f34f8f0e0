import type { NodeId } from "../ids.ts";
import { PARTITION_COUNT } from "../partition.ts";

/** Partitions with the same replicas, so that one request to each replica covers them all. */
export interface ReplicaGroup {
  /** In the order of the first partition's preference list. */
  readonly replicas: readonly NodeId[];
  readonly partitions: readonly number[];
}

/**
 * Groups all partitions by their set of replicas.
 *
 * @param kindOf separates partitions that have the same replicas but need other quorums, such as by their N
 */
export function replicaGroups(
  replicasOf: (partition: number) => readonly NodeId[],
  kindOf: (partition: number) => number = () => 0,
): readonly ReplicaGroup[] {
  const groups = new Map<string, { replicas: readonly NodeId[]; partitions: number[] }>();
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const replicas = replicasOf(partition);
    const name = `${kindOf(partition)} ${replicas.toSorted().join()}`;
    groups.getOrInsert(name, { replicas, partitions: [] }).partitions.push(partition);
  }
  return [...groups.values()];
}

/** The groups with only the selected partitions, without those that have none. */
export function partsOf<Group extends ReplicaGroup>(
  groups: readonly Group[],
  isSelected: (partition: number) => boolean,
): readonly Group[] {
  return groups
    .map((group) => ({ ...group, partitions: group.partitions.filter(isSelected) }))
    .filter(({ partitions }) => partitions.length > 0);
}
