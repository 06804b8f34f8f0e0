import { othersThatHoldAll } from "../buckets/bucket.ts";
import type { NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Bucket } from "../layout/replica-set.ts";
import { bucketOfRecordKey, partitionOfRecordKey } from "../record-key.ts";
import type { RecordKey } from "../record-key.ts";

/** The partitions that a node must hold for some bucket. */
export function partitionsOf({ layout, buckets }: ClusterConfig, node: NodeId): readonly number[] {
  const alike = [...new Set(buckets.values())];
  const partitions = Array.from({ length: layout.partitionCount }, (_, i) => i);
  return partitions.filter((partition) =>
    alike.some((bucket) => layout.replicaSet(partition, bucket).list.includes(node)),
  );
}

/** A partition that a node copies. */
export interface Copy {
  readonly document: ClusterConfig;
  readonly partition: number;
  readonly node: NodeId;
  /** Keys are moving, and the node gains the partition. Otherwise its directory has lost it. */
  readonly isInbound: boolean;
}

/** The other replicas that have what the node is to copy, for all buckets together, in the layout's order. */
export function sourcesOf(copy: Copy): readonly NodeId[] {
  const lists = sharers(copy).map(({ others }) => others);
  return [...new Set(lists.toSorted((a, b) => b.length - a.length).flat())];
}

/**
 * Whether the replicas in `copied` have, together, everything that was acknowledged, for each bucket.
 *
 * A node that gains the partition copies from all former replicas but those in `away`. It then also has what fewer than
 * W replicas hold, so that a client that wrote with w=1 finds its write again in its session.
 */
export function areEnough(
  copied: ReadonlySet<NodeId>,
  copy: Copy,
  away: ReadonlySet<NodeId> = NOBODY,
): boolean {
  return sharers(copy).every(
    ({ others, needed }) =>
      others.filter((other) => copied.has(other)).length >= needed &&
      (!copy.isInbound || others.every((other) => copied.has(other) || away.has(other))),
  );
}

/**
 * Whether a directory that has copied the partition by one document has copied enough by the other, too. A copy leaves
 * out buckets that the node did not know.
 */
export function coversCopy(
  { partition, node }: Pick<Copy, "node" | "partition">,
  before: ClusterConfig,
  after: ClusterConfig,
): boolean {
  const sourcesBy = (document: ClusterConfig): readonly string[] =>
    sharers({ document, partition, node, isInbound: false }).map(
      ({ others, needed }) => `${needed} of ${others.join(" ")}`,
    );
  const known = new Set(sourcesBy(before));
  return sourcesBy(after).every((sources) => known.has(sources));
}

const NOBODY: ReadonlySet<NodeId> = new Set();

/**
 * For each bucket of which the node has something to copy: the other replicas that have it, and the fewest of them that
 * have, together, everything that was acknowledged. While the partition moves, these are its former replicas.
 */
function sharers({
  document: { layout, buckets },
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
    const holdAll = othersThatHoldAll(bucket);
    // An operator has accepted that what only the dead had is lost.
    if (sources.length < holdAll) return [{ others, needed: others.length }];
    // Where N falls, the node is a former replica itself, and one of those that hold all.
    const own = sources.includes(node) ? 1 : 0;
    return [{ others, needed: isInbound ? holdAll - own : Math.min(bucket.n - own, holdAll) }];
  });
}

/** A node that is only becoming a replica of the key may lack it, even if it holds the partition's other buckets. */
export function isSourceOf(
  { buckets, layout }: ClusterConfig,
  key: RecordKey,
  node: NodeId,
): boolean {
  const bucket = buckets.get(bucketOfRecordKey(key));
  return bucket !== undefined && layout.sources(partitionOfRecordKey(key), bucket).includes(node);
}

/** @returns undefined unless both are replicas of the key: otherwise it says nothing that only one of them holds it. */
export function bucketOfBoth(
  { buckets, layout }: ClusterConfig,
  key: RecordKey,
  [one, other]: readonly [NodeId, NodeId],
): Bucket | undefined {
  const bucket = buckets.get(bucketOfRecordKey(key));
  if (bucket === undefined) return undefined;
  const { list } = layout.replicaSet(partitionOfRecordKey(key), bucket);
  return list.includes(one) && list.includes(other) ? bucket : undefined;
}
