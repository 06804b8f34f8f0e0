import { generationOf } from "../../../core/buckets/removals.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";

/** Holds the cluster configuration that this node uses. It is created first, because almost every part reads it. */
export class CurrentConfig {
  #clusterConfig: ClusterConfig;
  /** Only the `strong` buckets that the last change did not concern. */
  #unchangedSince: ReadonlyMap<BucketName, number> = new Map();

  constructor(first: ClusterConfig) {
    this.#clusterConfig = first;
  }

  readonly get = (): ClusterConfig => this.#clusterConfig;

  /** A version since which this `strong` bucket has had the same generation, replicas, mirror phase and release. */
  readonly unchangedSince = (bucket: BucketName): number =>
    this.#unchangedSince.get(bucket) ?? this.#clusterConfig.version;

  /** Call this only with a configuration that is on this node's disk. */
  set(clusterConfig: ClusterConfig): void {
    const unchanged = unchangedBuckets(this.#clusterConfig, clusterConfig);
    this.#unchangedSince = new Map(unchanged.map((name) => [name, this.unchangedSince(name)]));
    this.#clusterConfig = clusterConfig;
  }
}

function unchangedBuckets(before: ClusterConfig, after: ClusterConfig): readonly BucketName[] {
  // Skipped versions may have undone each other: a mirror that is added and removed has purged its bucket in between.
  if (after.version !== before.version + 1 || clusterText(before) !== clusterText(after)) return [];
  return [...after.buckets]
    .filter(
      ([name, { mode }]) =>
        mode === "strong" && bucketText(before, name) === bucketText(after, name),
    )
    .map(([name]) => name);
}

function clusterText({ layout, finalisation, voters = new Map() }: ClusterConfig): string {
  const directories = [...voters].map((voter) => voter.join()).toSorted();
  return JSON.stringify([layout.epoch, finalisation?.release, directories]);
}

function bucketText(config: ClusterConfig, name: BucketName): string {
  const [bucket, mirror] = [config.buckets.get(name), config.mirrors?.get(name)];
  const mirrorState = mirror && [mirror.id, mirror.role, mirror.phase, mirror.epoch];
  return JSON.stringify([generationOf(config, name), bucket?.mode, bucket?.n, mirrorState]);
}
