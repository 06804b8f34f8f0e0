import { majority } from "../buckets/bucket.ts";
import { withExtra } from "../buckets/quorum-sizes.ts";
import type { NodeId } from "../ids.ts";
import type { ClusterConfig } from "./cluster-config.ts";

/** `degraded`: some replicas are unavailable, but a majority remains. `no-quorum`: less than a majority remains. */
type PartitionHealth = "ok" | "degraded" | "no-quorum";

/**
 * Counts the partitions in each health state. A partition's state is that of its least healthy bucket.
 *
 * @param isAvailable whether the replica can serve reads of the partition
 */
export function partitionHealth(
  { layout, buckets }: ClusterConfig,
  isAvailable: (node: NodeId, partition: number) => boolean,
): ReadonlyMap<PartitionHealth, number> {
  const distinctBuckets = [...new Set(buckets.values())];
  const counts = new Map<PartitionHealth, number>([
    ["ok", 0],
    ["degraded", 0],
    ["no-quorum", 0],
  ]);
  for (let partition = 0; partition < layout.partitionCount; partition++) {
    const healths = distinctBuckets.map((bucket): PartitionHealth => {
      const replicas = layout.replicaSet(partition, bucket);
      const { list, n } = replicas;
      const available = list.filter((node) => isAvailable(node, partition)).length;
      if (available === list.length) return "ok";
      return available >= withExtra(majority(n), replicas) ? "degraded" : "no-quorum";
    });
    const worst = (["no-quorum", "degraded"] as const).find((one) => healths.includes(one)) ?? "ok";
    counts.set(worst, (counts.get(worst) ?? 0) + 1);
  }
  return counts;
}
