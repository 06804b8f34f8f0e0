import type { BucketName, NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Bucket } from "../layout/replica-set.ts";

/** How many partitions of some buckets a member holds, before the transfer that is under way and after it. */
export interface MemberOwnership {
  readonly id: NodeId;
  readonly now: number;
  readonly next: number;
  /** Of those that it holds afterwards, how many it has to copy, or to compare because N falls. */
  readonly toCopy: number;
}

/** Buckets with one N lie alike. */
export interface OwnershipBySize {
  readonly n: number;
  /** N after the transfer. */
  readonly nextN: number;
  readonly buckets: readonly BucketName[];
  readonly members: readonly MemberOwnership[];
}

/** What each member holds of the buckets, by N, in the order of the ids. */
export function ownershipOf({ buckets, layout }: ClusterConfig): readonly OwnershipBySize[] {
  const alike = new Map<string, { readonly bucket: Bucket; readonly names: BucketName[] }>();
  for (const [name, bucket] of buckets) {
    const sizes = `${bucket.n} ${bucket.next?.n ?? bucket.n}`;
    const known = alike.get(sizes);
    if (known === undefined) alike.set(sizes, { bucket, names: [name] });
    else known.names.push(name);
  }
  const partitions = Array.from({ length: layout.partitionCount }, (_, partition) => partition);
  return [...alike.values()]
    .toSorted((a, b) => a.bucket.n - b.bucket.n || nextN(a.bucket) - nextN(b.bucket))
    .map(({ bucket, names }) => {
      const now = countsOf(partitions, (it) => layout.present(it, bucket));
      const next = countsOf(partitions, (it) => layout.coming(it, bucket));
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
