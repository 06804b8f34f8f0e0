import { recoveryQuorum } from "../buckets/bucket.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Bucket } from "../layout/replica-set.ts";
import { changedAt } from "../merkle/record-hash.ts";
import { keyWatermark } from "../mirror/mirror.ts";
import { bucketOfRecordKey, partitionOfRecordKey, type RecordKey } from "../record-key.ts";
import type { KvRecord } from "../version/record.ts";

/** The partitions that a node owns for at least one bucket. */
export function partitionsOf({ layout, buckets }: ClusterConfig, node: NodeId): readonly number[] {
  const distinctBuckets = [...new Set(buckets.values())];
  const partitions = Array.from({ length: layout.partitionCount }, (_, i) => i);
  return partitions.filter((partition) =>
    distinctBuckets.some((bucket) => layout.replicaSet(partition, bucket).list.includes(node)),
  );
}

/** A partition that a node copies. */
export interface Copy {
  readonly clusterConfig: ClusterConfig;
  readonly partition: number;
  readonly node: NodeId;
  /** True for an inbound transfer in a rebalance; false for a resync after data loss. */
  readonly isInbound: boolean;
}

/** The other replicas that have what the node is to copy, for all buckets together, in the layout's order. */
export function sourcesOf(copy: Copy): readonly NodeId[] {
  const lists = sourcesPerBucket(copy).map(({ others }) => others);
  return [...new Set(lists.toSorted((a, b) => b.length - a.length).flat())];
}

/**
 * Whether the replicas in `copied` together have every acknowledged write, for each bucket.
 *
 * An inbound transfer must copy from all previous replicas except those in `skippable`. It then also gets writes that fewer
 * than W replicas have, so that a client that wrote with w=1 still reads its write in its session.
 */
export function areEnough(
  copied: ReadonlySet<NodeId>,
  copy: Copy,
  skippable: ReadonlySet<NodeId> = NOBODY,
): boolean {
  return sourcesPerBucket(copy).every(
    ({ others, needed }) =>
      others.filter((other) => copied.has(other)).length >= needed &&
      (!copy.isInbound || others.every((other) => copied.has(other) || skippable.has(other))),
  );
}

/**
 * Whether a copy made under the configuration `before` is also sufficient under `after`. A copy omits buckets that the
 * node did not know at the time.
 */
export function coversCopy(
  { partition, node }: Pick<Copy, "node" | "partition">,
  before: ClusterConfig,
  after: ClusterConfig,
): boolean {
  const sourcesBy = (clusterConfig: ClusterConfig): readonly string[] =>
    sourcesPerBucket({ clusterConfig, partition, node, isInbound: false }).map(
      ({ others, needed }) => `${needed} of ${others.join(" ")}`,
    );
  const known = new Set(sourcesBy(before));
  return sourcesBy(after).every((sources) => known.has(sources));
}

const NOBODY: ReadonlySet<NodeId> = new Set();

/**
 * For each bucket that the node must copy: the other replicas that have it, and how many of them together have every
 * acknowledged write. While the partition is moving, these are its previous replicas.
 */
function sourcesPerBucket({
  clusterConfig: { layout, buckets },
  partition,
  node,
  isInbound,
}: Copy): readonly { readonly needed: number; readonly others: readonly NodeId[] }[] {
  return [...new Set(buckets.values())].flatMap((bucket) => {
    const replicas = isInbound
      ? layout.gaining(partition, bucket)
      : layout.replicaSet(partition, bucket).list;
    if (!replicas.includes(node)) return [];
    const sources = layout.sources(partition, bucket);
    const others = sources.filter((other) => other !== node);
    const coveringCount = recoveryQuorum(bucket);
    // An operator has accepted the loss of writes that only the dead members had.
    if (sources.length < coveringCount) return [{ others, needed: others.length }];
    // If N is being lowered, the node is itself a previous replica and counts towards the number needed.
    const selfCount = sources.includes(node) ? 1 : 0;
    return [
      {
        others,
        needed: isInbound
          ? coveringCount - selfCount
          : Math.min(bucket.n - selfCount, coveringCount),
      },
    ];
  });
}

/**
 * Whether the node should have the key. A node that is only becoming its replica may not, even if it owns the partition
 * for other buckets.
 */
export function isSourceOf(
  { buckets, layout }: ClusterConfig,
  key: RecordKey,
  node: NodeId,
): boolean {
  const bucket = buckets.get(bucketOfRecordKey(key));
  return bucket !== undefined && layout.sources(partitionOfRecordKey(key), bucket).includes(node);
}

/**
 * Whether a record from a replica that is out of sync must be ignored. An in-sync replica has every record up to its
 * local GC watermark, or a newer one, unless the key was deleted and its tombstone collected. So such a record adds
 * nothing, or resurrects a deleted key.
 *
 * @param watermarks the local GC watermarks of the in-sync replicas that were copied, as they apply to the record's mode
 */
export function mayBeCollected(
  clusterConfig: ClusterConfig,
  { key, record }: { readonly key: RecordKey; readonly record: KvRecord },
  watermarks: ReadonlyMap<NodeId, HlcTimestamp>,
): boolean {
  const changed = record.mode === "siblings" ? record.lastWriteAt : changedAt(record);
  // A register that has only a promise has nothing to resurrect.
  if (changed === NO_TIMESTAMP) return false;
  return [...watermarks].some(
    ([node, watermark]) =>
      isSourceOf(clusterConfig, key, node) &&
      changed <= keyWatermark(clusterConfig, key, watermark),
  );
}

/** @returns undefined unless both nodes are replicas of the key; otherwise a difference between them means nothing */
export function sharedBucket(
  { buckets, layout }: ClusterConfig,
  key: RecordKey,
  [one, other]: readonly [NodeId, NodeId],
): Bucket | undefined {
  const bucket = buckets.get(bucketOfRecordKey(key));
  if (bucket === undefined) return undefined;
  const { list } = layout.replicaSet(partitionOfRecordKey(key), bucket);
  return list.includes(one) && list.includes(other) ? bucket : undefined;
}
