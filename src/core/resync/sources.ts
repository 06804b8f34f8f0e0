import { recoveryQuorum } from "../buckets/quorum-sizes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Bucket } from "../layout/replica-set.ts";
import { changedAt } from "../merkle/record-hash.ts";
import { keyWatermark } from "../mirror/mirror.ts";
import { bucketOfRecordKey, partitionOfRecordKey, type RecordKey } from "../record-key.ts";
import type { KvRecord } from "../version/record.ts";
import { quorumsInUse } from "../buckets/quorum-transition.ts";

// Decides from which other replicas, its sources, a node must copy a partition: in a resync, after its data directory
// has lost data, or in an inbound transfer, when a rebalance makes it a replica. `node/cluster/resync/copier.ts` does the
// copying.
//
// What must hold: the sources that were copied together have every acknowledged write. An acknowledged write is on W of
// the N replicas, so at most N − W lack it, and any N − W + 1 include one that has it. With one source fewer, a write
// can be lost. Take N = 3 and W = 2: n1 and n2 acknowledge a write that n3 misses, and n1 loses its disk. If n1 copied
// only from n3, a read of n1 and n3 would find nothing. So n1 must copy from both n2 and n3. With W = 1, the
// writes that only the lost disk had are gone, and the N − 1 others must do.
//
// N and W are properties of a bucket, and a partition has keys of all buckets. So the rule must hold for each bucket.
//
// Below, a replica is "copied" once the node has copied from it. `layout.sources` are the replicas from before any
// rebalance, except those that an operator declared dead, and may include the node itself. The functions from
// `partitionsOf` on tell resync and repair which nodes should have which data.

export interface Copy {
  readonly clusterConfig: ClusterConfig;
  readonly partition: number;
  readonly node: NodeId;
  /** True for an inbound transfer in a rebalance; false for a resync after data loss. */
  readonly isInbound: boolean;
}

const NOBODY: ReadonlySet<NodeId> = new Set();

/** The sources for all buckets together, in the order of the longest preference list. */
export function sourcesOf(copy: Copy): readonly NodeId[] {
  const lists = sourcesPerBucket(copy).map(({ others }) => others);
  return [...new Set(lists.toSorted((a, b) => b.length - a.length).flat())];
}

/**
 * Whether the replicas in `copied` together have every acknowledged write, for each bucket.
 *
 * An inbound transfer must also copy from all other previous replicas. It then gets the writes that fewer than W
 * replicas have, so that a client that wrote with w=1 still reads its write in its session.
 *
 * @param skippable previous replicas that have been down for so long that an inbound transfer goes on without them
 */
export function hasCopiedEnough(
  copied: ReadonlySet<NodeId>,
  copy: Copy,
  skippable: ReadonlySet<NodeId> = NOBODY,
): boolean {
  for (const { others, needed } of sourcesPerBucket(copy)) {
    const uncopied = others.filter((other) => !copied.has(other));
    if (others.length - uncopied.length < needed) return false;
    if (copy.isInbound && uncopied.some((other) => !skippable.has(other))) return false;
  }
  return true;
}

/**
 * Whether a resync under the configuration `before` used the sources that `after` requires. The caller must check for
 * new buckets itself, because a copy omits those that the node did not know.
 */
export function coversCopy(
  { partition, node }: Pick<Copy, "node" | "partition">,
  before: ClusterConfig,
  after: ClusterConfig,
): boolean {
  // Each requirement as text, such as "2 of n2 n3", so that a Set can compare them.
  const requirementsUnder = (clusterConfig: ClusterConfig): readonly string[] =>
    sourcesPerBucket({ clusterConfig, partition, node, isInbound: false }).map(
      ({ others, needed }) => `${needed} of ${others.join(" ")}`,
    );
  const known = new Set(requirementsUnder(before));
  return requirementsUnder(after).every((sources) => known.has(sources));
}

/**
 * For each bucket that the node must copy: the other replicas that have it, and how many of them together have every
 * acknowledged write. While the partition is moving, these are its previous replicas, and N and W are the old ones.
 * Buckets with equal properties share one object, and so one result.
 */
function sourcesPerBucket(
  copy: Copy,
): readonly { readonly needed: number; readonly others: readonly NodeId[] }[] {
  const { layout, buckets } = copy.clusterConfig;
  return [...new Set(buckets.values())]
    .filter((bucket) => mustCopy(copy, bucket))
    .map((bucket) => {
      const sources = layout.sources(copy.partition, bucket);
      const others = sources.filter((other) => other !== copy.node);
      return { others, needed: othersNeeded(copy, bucket, sources) };
    });
}

/** In an inbound transfer, the nodes that gain the partition need a copy. In a resync, any of its replicas does. */
function mustCopy(
  { clusterConfig: { layout }, partition, node, isInbound }: Copy,
  bucket: Bucket,
): boolean {
  if (isInbound) return layout.gaining(partition, bucket).includes(node);
  return layout.replicaSet(partition, bucket).list.includes(node);
}

/** From how many of `sources`, other than itself, the node must copy the bucket. */
function othersNeeded(
  { node, isInbound }: Copy,
  bucket: Bucket,
  sources: readonly NodeId[],
): number {
  // N − W + 1: any this many replicas include one that has each acknowledged write.
  const coveringCount = recoveryQuorum({ n: bucket.n, w: quorumsInUse(bucket).storedW });
  const selfCount = sources.includes(node) ? 1 : 0;
  // So many replicas were declared dead that the rest cannot cover every write. The operator has accepted that.
  if (sources.length < coveringCount) return sources.length - selfCount;
  // The node is its own source only if N is being lowered, when all remaining replicas must copy. From N = 5 with
  // W = 3, it needs 5 − 3 + 1 = 3 sources: itself and 2 others.
  if (isInbound) return coveringCount - selfCount;
  // In a resync its own data is incomplete, and does not count. With W = 1, the N − 1 others must do.
  return Math.min(coveringCount, bucket.n - selfCount);
}

export function partitionsOf({ layout, buckets }: ClusterConfig, node: NodeId): readonly number[] {
  const distinctBuckets = [...new Set(buckets.values())];
  const partitions = Array.from({ length: layout.partitionCount }, (_, i) => i);
  return partitions.filter((partition) =>
    distinctBuckets.some((bucket) => layout.replicaSet(partition, bucket).list.includes(node)),
  );
}

/**
 * Whether the node should already have the key. That is false for a node that a rebalance is only now making its
 * replica, even if the node owns the partition for other buckets.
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
 * If too few sources are in sync, a node also copies from those that have lost data themselves. This tells whether a
 * record from such a source must be ignored, because its key may have been deleted and the tombstone collected.
 *
 * Say n2 is in sync and was copied. Its local GC watermark is 30, so it has had every write up to that timestamp. n3
 * offers a record from 10. Either n2 has that record or a newer one, so it adds nothing, or n2 has collected the key's
 * tombstone, and the record would resurrect the key.
 *
 * @param watermarks those of the in-sync sources that were copied. `siblings` records have a separate set.
 */
export function mayBeCollected(
  clusterConfig: ClusterConfig,
  { key, record }: { readonly key: RecordKey; readonly record: KvRecord },
  watermarks: ReadonlyMap<NodeId, HlcTimestamp>,
): boolean {
  // A `siblings` delete that leaves other values adds no version, so only `lastWriteAt` reflects it.
  const changed = record.mode === "siblings" ? record.lastWriteAt : changedAt(record);
  // A `strong` record with only a Paxos promise, and no accepted value, has nothing to resurrect.
  if (changed === NO_TIMESTAMP) return false;
  // `keyWatermark` lowers the watermark for a bucket that may still receive older records from another cluster.
  return [...watermarks].some(
    ([node, watermark]) =>
      isSourceOf(clusterConfig, key, node) &&
      changed <= keyWatermark(clusterConfig, key, watermark),
  );
}

/** The key's bucket, if both nodes are replicas of the key. Only then may repair compare their records of it. */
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
