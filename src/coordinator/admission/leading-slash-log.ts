import type { BucketProperties } from "../../core/buckets/bucket.ts";
import { hasLeadingSlash, LeadingSlashes } from "../../core/buckets/leading-slashes.ts";
import type { WriteRequest } from "../../ports/operations.ts";
import type { AdmissionModules } from "./admission.ts";

/**
 * Warns once per bucket about a common mistake with partition keys. In a bucket that is partitioned by its first
 * segment, `/users/1` and `/orders/2` both have an empty first segment, so all such keys land in one partition.
 */
export class LeadingSlashLog {
  /** By the bucket's properties, so that a removed bucket is forgotten, and a changed one is reported again. */
  readonly #buckets = new WeakMap<BucketProperties, LeadingSlashes | "reported">();
  readonly #modules: Pick<AdmissionModules, "clusterConfig" | "telemetry">;

  constructor(modules: Pick<AdmissionModules, "clusterConfig" | "telemetry">) {
    this.#modules = modules;
  }

  observe({ bucket, key }: Pick<WriteRequest, "bucket" | "key">): void {
    if (!hasLeadingSlash(key)) return;
    const properties = this.#modules.clusterConfig().buckets.get(bucket);
    if (properties?.partitionSegments === undefined) return;
    const keys = this.#buckets.get(properties) ?? new LeadingSlashes();
    if (keys === "reported") return;
    keys.add(key);
    // The warning's text quotes parts of keys, which the log must not contain, so only its presence is used.
    const isShared = keys.warning(bucket, properties.partitionSegments) !== undefined;
    this.#buckets.set(properties, isShared ? "reported" : keys);
    if (!isShared) return;
    this.#modules.telemetry.log.warn(
      { bucket, partitionSegments: properties.partitionSegments },
      "keys with a leading slash share one partition key, because the slash ends an empty first segment; omit it, or use a new bucket with one segment more",
    );
  }
}
