import type { BucketName, NodeId } from "../ids.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import type { Layout } from "./layout.ts";
import { quorumMin, type Bucket } from "./replica-set.ts";
import { quorumsInUse } from "../buckets/quorum-transition.ts";

// What it costs to declare members dead: which acknowledged writes may be lost, and when the rebalance can no longer be
// cancelled or restarted. `plan.ts` rejects a plan on these grounds, and `kv status` uses them for its advice.
//
// A partition's sources are its replicas from before the rebalance, without those that are already declared dead. In
// the stage `moving`, its next replicas copy from them and already take part in quorums.

/** Writes in a bucket that may have been acknowledged only by replicas that are declared dead. */
export interface DataRisk {
  readonly bucket: BucketName;
  readonly w: number;
  /** The number of affected partitions. */
  readonly partitions: number;
}

/** What may be lost if these members never return: writes that only they acknowledged. */
export function dataAtRisk(
  { buckets, layout }: ClusterConfig,
  dead: readonly NodeId[],
): readonly DataRisk[] {
  if (dead.length === 0) return [];
  const risks: DataRisk[] = [];
  for (const [name, bucket] of buckets) {
    const { n } = bucket;
    const w = quorumsInUse(bucket).storedW;
    // Only N − W + 1 replicas are sure to include one of the W that acknowledged a write.
    const atRisk = liveSourceCounts(layout, bucket, dead).filter((count) => count < n - w + 1);
    if (atRisk.length > 0) risks.push({ bucket: name, w, partitions: atRisk.length });
  }
  return risks;
}

/**
 * Whether any partition is serving without a quorum of its previous replicas, because too many were declared dead. The
 * dead members can then never be readmitted. Take the replicas n1, n2 and n3 with R = W = 2, of which n1 and n2 are
 * dead. Writes are now acknowledged without either of them, so if both came back, a read from the two would miss those.
 */
export function servesWithoutQuorum({ buckets, layout }: ClusterConfig): boolean {
  const { dead = [], stage } = layout.transfer ?? {};
  if (dead.length === 0 || stage !== "moving") return false;
  return [...new Set(buckets.values())].some((bucket) =>
    liveSourceCounts(layout, bucket).some(
      (count) => count < quorumMin({ ...bucket, ...bucket.transition }),
    ),
  );
}

/**
 * Whether any partition is moving with none of its previous replicas left. New writes then exist only on its next
 * replicas, which would drop them if the rebalance restarted.
 */
export function movesWithoutSource({ buckets, layout }: ClusterConfig): boolean {
  if (layout.transfer?.stage !== "moving" || layout.transfer.dead === undefined) return false;
  return [...new Set(buckets.values())].some((bucket) =>
    liveSourceCounts(layout, bucket).includes(0),
  );
}

/** For each partition, the number of its sources that are not in `newlyDead`. */
function liveSourceCounts(
  layout: Layout,
  bucket: Bucket,
  newlyDead: readonly NodeId[] = [],
): readonly number[] {
  return Array.from(
    { length: layout.partitionCount },
    (_, partition) =>
      layout.sources(partition, bucket).filter((node) => !newlyDead.includes(node)).length,
  );
}

const NAMED_MAX = 8;

export function riskText(risks: readonly DataRisk[], dead: readonly NodeId[]): string {
  const named = risks
    .slice(0, NAMED_MAX)
    .map(({ bucket, w, partitions }) => `'${bucket}' (w=${w}) in ${partitions} partitions`);
  const others = risks.length > NAMED_MAX ? `, and ${risks.length - NAMED_MAX} more buckets` : "";
  return `writes acknowledged only by ${dead.join(", ")} would be lost: bucket ${named.join(", ")}${others}`;
}
