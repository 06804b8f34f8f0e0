import type { BucketName, NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Bucket } from "../layout/replica-set.ts";

// How many partitions each member owns before and after a rebalance, as shown to operators.

/** How many partitions of some buckets a member owns, before and after the current rebalance. */
interface MemberOwnership {
  readonly id: NodeId;
  readonly now: number;
  readonly next: number;
  /** How many of its future partitions it must copy, or compare because N is being lowered. */
  readonly toCopy: number;
}

/** Ownership for the buckets with one N, which all have the same placement. */
interface OwnershipBySize {
  readonly n: number;
  /** N after the rebalance. */
  readonly nextN: number;
  readonly buckets: readonly BucketName[];
  readonly members: readonly MemberOwnership[];
}

/** Each member's partition ownership, grouped by N, with members in id order. */
export function ownershipOf({ buckets, layout }: ClusterConfig): readonly OwnershipBySize[] {
  const groups = new Map<string, { readonly bucket: Bucket; readonly names: BucketName[] }>();
  for (const [name, bucket] of buckets) {
    const sizes = `${bucket.n} ${bucket.next?.n ?? bucket.n}`;
    groups.getOrInsert(sizes, { bucket, names: [] }).names.push(name);
  }
  const partitions = Array.from({ length: layout.partitionCount }, (_, partition) => partition);
  return [...groups.values()]
    .toSorted((a, b) => a.bucket.n - b.bucket.n || nextN(a.bucket) - nextN(b.bucket))
    .map(({ bucket, names }) => {
      const now = countsOf(partitions, (it) => layout.currentReplicas(it, bucket));
      const next = countsOf(partitions, (it) => layout.nextReplicas(it, bucket));
      const toCopy = countsOf(partitions, (it) => layout.gaining(it, bucket));
      const members = layout.members.map(({ id }) => ({
        id,
        now: now.get(id) ?? 0,
        next: next.get(id) ?? 0,
        toCopy: toCopy.get(id) ?? 0,
      }));
      return { n: bucket.n, nextN: nextN(bucket), buckets: names, members };
    });
}

function nextN({ n, next }: Bucket): number {
  return next?.n ?? n;
}

/** In how many partitions each node is named. */
function countsOf(
  partitions: readonly number[],
  nodesOf: (partition: number) => readonly NodeId[],
): ReadonlyMap<NodeId, number> {
  const counts = new Map<NodeId, number>();
  for (const node of partitions.flatMap(nodesOf)) counts.set(node, (counts.get(node) ?? 0) + 1);
  return counts;
}
