import type { NodeId } from "../../core/ids.ts";
import type { Layout } from "../../core/layout/layout.ts";
import type { Bucket, ReplicaSet } from "../../core/layout/replica-set.ts";
import { partsOf, replicaGroups, type ReplicaGroup } from "../../core/listing/replica-groups.ts";
import { isInShard, type ListShard } from "../../core/partition.ts";

/** Partitions with the same replicas and quorum size, whose quorums are therefore met together. */
export interface ListGroup extends ReplicaGroup {
  readonly r: number;
  readonly extra: number;
  /** Replicas whose responses the caller already has. They count towards the quorum, and are not asked. */
  readonly responded?: readonly NodeId[];
}

interface Selection {
  /** Set for a range read: the only partition that has keys of the range. */
  readonly partition: number | undefined;
  /** A subset of the partitions, so that a client can list several concurrently. */
  readonly shard: ListShard | undefined;
  readonly rOf: (replicas: ReplicaSet) => number;
}

/** Divides the partitions of a listing into groups. */
export class ListGroups {
  /** Grouping all partitions would be much of the cost of a short listing. */
  readonly #cache = new WeakMap<Layout, WeakMap<Bucket, readonly ReplicaGroup[]>>();

  of(layout: Layout, bucket: Bucket, { partition, shard, rOf }: Selection): readonly ListGroup[] {
    const all =
      partition === undefined
        ? this.#all(layout, bucket)
        : [{ replicas: layout.replicaSet(partition, bucket).list, partitions: [partition] }];
    const selected = shard === undefined ? all : partsOf(all, (one) => isInShard(one, shard));
    return selected.map(({ replicas, partitions }) => {
      // All partitions of a group have the same replicas, so any one stands for them.
      const set = layout.replicaSet(partitions[0] ?? 0, bucket);
      return { replicas, partitions, r: rOf(set), extra: set.extra };
    });
  }

  #all(layout: Layout, bucket: Bucket): readonly ReplicaGroup[] {
    const byBucket = this.#cache.getOrInsertComputed(layout, () => new WeakMap());
    return byBucket.getOrInsertComputed(bucket, () =>
      replicaGroups(
        (partition) => layout.replicaSet(partition, bucket).list,
        (partition) => layout.replicaSet(partition, bucket).n,
      ),
    );
  }
}
