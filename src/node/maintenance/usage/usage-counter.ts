import type { BucketName, NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import type { MemberUsage, QuotaUsage } from "../../../core/usage/usage.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { MetadataStorage } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { Worker } from "../../background/worker.ts";
import type { RecordCache } from "../../replica/store/record-cache.ts";
import { UsageScan, type ScannedUsage } from "./usage-scan.ts";
import type { PartitionSizes } from "../../../core/usage/quota.ts";

/** A sample of this size has a standard error of 1 % in the number of keys. */
const SAMPLE_RECORDS = 10_000;
/** Limits the average cost of counting, however often the figures are requested. */
const RECORDS_PER_SECOND = 4_000;

interface UsageCounterModules {
  readonly cache: Pick<RecordCache, "partitionTicket">;
  readonly clock: Clock;
  readonly clusterConfig: () => Pick<ClusterConfig, "buckets" | "layout" | "version">;
  readonly isInSync: (partition: number) => boolean;
  readonly quotaSizes: (bucket: BucketName) => PartitionSizes;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
  readonly telemetry: Telemetry;
}

interface Count extends ScannedUsage {
  readonly begunAt: Instant;
  /** The state of the store when the count began. */
  readonly fingerprint: string;
}

/**
 * Counts the keys and bytes that this member stores, from a sample if there are many. It counts only on request, and
 * only if something has changed since the last count. Nothing is persisted and writes do no bookkeeping for it, so
 * errors do not accumulate. The quota figures are not counted here, but come from the store (`quotaSizes`).
 */
export class UsageCounter extends Worker {
  readonly #id: NodeId;
  readonly #modules: UsageCounterModules;
  #last: Count | undefined;
  #nextCountAt: Instant = -Infinity;

  constructor({ id }: { readonly id: NodeId }, modules: UsageCounterModules) {
    super(modules, { name: "usage-count", run: () => this.#count() });
    this.#id = id;
    this.#modules = modules;
  }

  /** The last figures; undefined before the first count has finished. Schedules a count if they are outdated. */
  latest(): MemberUsage | undefined {
    const last = this.#last;
    const isCurrent = last !== undefined && this.#isCurrent(last);
    if (!isCurrent && !this.isPending) this.wake(this.delayMs);
    if (last === undefined) return undefined;
    // 0 means that the figures are current, so an outdated count is at least 1 ms old.
    const ageMs = isCurrent ? 0 : Math.max(1, Math.ceil(this.#modules.clock.now() - last.begunAt));
    const quotas = this.#quotas();
    return {
      buckets: last.buckets,
      partial: last.partial,
      ageMs,
      ...(quotas.length > 0 && { quotas }),
    };
  }

  /** How long the rate limit delays the next count; 0 if it may start now, or is running. */
  get delayMs(): number {
    return Math.max(0, Math.ceil(this.#nextCountAt - this.#modules.clock.now()));
  }

  /** This member's bytes of each bucket with a quota, summed over the partitions whose size it knows. */
  #quotas(): readonly QuotaUsage[] {
    const { clusterConfig, quotaSizes } = this.#modules;
    return [...clusterConfig().buckets].flatMap(([name, { quotaBytes }]) => {
      if (quotaBytes === undefined) return [];
      const sizes = quotaSizes(name).filter((size) => size !== null);
      const bytes = sizes.reduce((sum, size) => sum + size, 0);
      return sizes.length === 0 ? [] : [{ name, quotaBytes, bytes, partitions: sizes.length }];
    });
  }

  /** Nothing has been committed since the count began, and none of the counted values has expired (`validUntilMs`). */
  #isCurrent({ fingerprint, validUntilMs }: Count): boolean {
    return fingerprint === this.#fingerprint() && this.#modules.clock.wallMs() < validUntilMs;
  }

  /** Changes with every commit, because a partition's ticket is the record cache's number for its last commit. */
  #fingerprint(): string {
    const { cache, clusterConfig, isInSync } = this.#modules;
    const tickets = Array.from({ length: PARTITION_COUNT }, (_, partition) =>
      isInSync(partition) ? cache.partitionTicket(partition) : "resync",
    );
    return `${clusterConfig().version}:${tickets.join()}`;
  }

  async #count(): Promise<void> {
    const { clock, clusterConfig, isInSync, storage, telemetry } = this.#modules;
    const isStopped = (): boolean => this.isStopped;
    const begun = { begunAt: clock.now(), fingerprint: this.#fingerprint() };
    const scan = new UsageScan(
      {
        id: this.#id,
        sampleRecords: SAMPLE_RECORDS,
        nowMs: clock.wallMs(),
        clusterConfig: clusterConfig(),
      },
      { isInSync, isStopped, storage },
    );
    // The work done, as a number of small records. A failed count costs a full sample, so retries are limited too.
    let cost = SAMPLE_RECORDS;
    try {
      const scanned = await scan.run();
      if (!isStopped()) this.#last = { ...scanned, ...begun };
      ({ cost } = scanned);
    } catch (error) {
      this.noteFailure(error);
      telemetry.log.warn({ err: error }, "the stored keys could not be counted");
    }
    this.#nextCountAt = begun.begunAt + (1_000 * cost) / RECORDS_PER_SECOND;
  }
}
