import type { ClusterStatus } from "../../../../client/calls/cluster-status.ts";
import { newBucket } from "../../../../core/buckets/bucket-properties.ts";
import { parseBucketName, parseNodeId } from "../../../../core/ids.ts";
import { dataAtRisk } from "../../../../core/layout/data-at-risk.ts";
import type { DataRisk } from "../../../../core/layout/data-at-risk.ts";
import type { Layout } from "../../../../core/layout/layout.ts";

/**
 * Returns the buckets that may lose acknowledged writes if these dead members are removed. The nodes use the same rule.
 */
export function risksOf(
  { buckets, documentVersion: version }: ClusterStatus,
  layout: Layout,
  dead: readonly string[],
): readonly DataRisk[] {
  const clusterConfig = {
    version,
    layout,
    buckets: new Map(
      buckets.map(({ n, name, next, r, w }) => [
        parseBucketName(name),
        { ...newBucket({ n, r, w }, layout.members.length), next },
      ]),
    ),
    removed: new Set<never>(),
  };
  return dataAtRisk(clusterConfig, dead.map(parseNodeId)).toSorted(
    (a, b) => b.partitions - a.partitions,
  );
}
