import type { BucketName, NodeId } from "../ids.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { quorumLeast } from "./replica-set.ts";

/** Writes of a bucket that W replicas acknowledged, all of which are taken for dead. */
export interface DataRisk {
  readonly bucket: BucketName;
  readonly w: number;
  /** Partitions in which that can have happened. */
  readonly partitions: number;
}

/** What may be lost if these members never come back: what they, and nobody else, may have acknowledged. */
export function dataAtRisk(
  { buckets, layout }: ClusterConfig,
  dead: readonly NodeId[],
): readonly DataRisk[] {
  if (dead.length === 0) return [];
  const isDead = (node: NodeId): boolean => dead.includes(node) || layout.isDead(node);
  return [...buckets].flatMap(([bucket, properties]) => {
    const { w } = properties;
    const partitions = Array.from({ length: layout.partitionCount }, (_, partition) =>
      layout.sources(partition, properties),
    ).filter((replicas) => {
      const left = replicas.filter((node) => !isDead(node)).length;
      return left < properties.n - w + 1;
    }).length;
    return partitions === 0 ? [] : [{ bucket, w, partitions }];
  });
}

/**
 * Whether partitions go on without the quorum of their former replicas, because too many of these were taken for dead.
 * What is written then is on none of the dead, so they can never count again.
 */
export function goesOnWithoutQuorum({ buckets, layout }: ClusterConfig): boolean {
  const { dead = [], stage } = layout.transfer ?? {};
  if (dead.length === 0 || stage !== "moving") return false;
  return [...new Set(buckets.values())].some((bucket) =>
    Array.from({ length: layout.partitionCount }, (_, partition) =>
      layout.sources(partition, bucket),
    ).some((left) => left.length < quorumLeast(bucket)),
  );
}

/**
 * Whether partitions move although none of their former replicas is left. What is written meanwhile is only where they
 * move to, and would be dropped there if the transfer began anew.
 */
export function movesWithoutSource({ buckets, layout }: ClusterConfig): boolean {
  if (layout.transfer?.stage !== "moving" || layout.transfer.dead === undefined) return false;
  return [...new Set(buckets.values())].some((bucket) =>
    Array.from({ length: layout.partitionCount }, (_, partition) =>
      layout.sources(partition, bucket),
    ).some((left) => left.length === 0),
  );
}

const NAMED_MAX = 8;

export function riskText(stakes: readonly DataRisk[], dead: readonly NodeId[]): string {
  const named = stakes
    .slice(0, NAMED_MAX)
    .map(({ bucket, w, partitions }) => `'${bucket}' (w=${w}) in ${partitions} partitions`);
  const others = stakes.length > NAMED_MAX ? `, and ${stakes.length - NAMED_MAX} more buckets` : "";
  return `writes acknowledged only by ${dead.join(", ")} would be lost: bucket ${named.join(", ")}${others}`;
}
