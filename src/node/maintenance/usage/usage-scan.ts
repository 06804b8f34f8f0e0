import { timestampOfMs } from "../../../core/hlc.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { Bucket } from "../../../core/layout/replica-set.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import {
  bucketOfRecordKey,
  isHistoryKey,
  isInBucket,
  keyOfRecordKey,
  parseRecordKey,
  recordKeysOf,
} from "../../../core/record-key.ts";
import { scaledUsage, type ReplicaUsage } from "../../../core/usage/usage.ts";
import { decodeMetadataRecord, valueBytesOf } from "../../../core/version/metadata-record.ts";
import { isLive } from "../../../core/version/view.ts";
import type { MetadataStorage, ScanRange, StoragePage } from "../../../ports/storage.ts";

/** Pages are small because processing one blocks the event loop. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
/** The cost of starting a page, and of reading a byte. Reading one small record costs 1. */
const PAGE_COST = 8;
const BYTE_COST = 1 / 2_048;

interface UsageScanOptions {
  readonly id: NodeId;
  /** Once this many records of a bucket are counted, its remaining partitions are extrapolated. */
  readonly sampleRecords: number;
  /** The time by which values count as expired, in Unix milliseconds. */
  readonly nowMs: number;
  readonly clusterConfig: Pick<ClusterConfig, "buckets" | "layout">;
}

interface UsageScanModules {
  readonly isInSync: (partition: number) => boolean;
  readonly isStopped: () => boolean;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
}

export interface ScannedUsage {
  readonly buckets: readonly ReplicaUsage[];
  /** Some records are missing from the count, because a partition was out of sync or a page was damaged. */
  readonly partial: boolean;
  /** When the first of the counted values expires, in Unix milliseconds. */
  readonly validUntilMs: number;
  /** The work done, as a number of small records. */
  readonly cost: number;
}

interface Tally {
  readonly name: BucketName;
  readonly bucket: Bucket;
  keys: number;
  bytes: number;
  /** Includes expired values. */
  tombstones: number;
  historyBytes: number;
  /** The number of partitions of which this member is an in-sync replica. */
  owned: number;
  /** How many of those were read. */
  counted: number;
}

/**
 * One count of a member's records, partition by partition. Keys are placed by hash, so any partitions are a random
 * sample of a bucket. Large values are not read. Records of removed buckets, and of partitions that a rebalance is
 * moving here or has moved away, are not counted.
 */
export class UsageScan {
  readonly #options: UsageScanOptions;
  readonly #modules: UsageScanModules;
  /** Sorted by bucket name, as the records within a partition are. `#rangesToCount` relies on that order. */
  readonly #tallies: ReadonlyMap<BucketName, Tally>;
  #partial = false;
  #validUntilMs = Infinity;
  #cost = 0;

  constructor(options: UsageScanOptions, modules: UsageScanModules) {
    this.#options = options;
    this.#modules = modules;
    const nothing = { keys: 0, bytes: 0, tombstones: 0, historyBytes: 0, owned: 0, counted: 0 };
    this.#tallies = new Map(
      [...options.clusterConfig.buckets]
        .toSorted(([a], [b]) => (a < b ? -1 : 1))
        .map(([name, bucket]) => [name, { name, bucket, ...nothing }]),
    );
  }

  /** @throws StorageError */
  async run(): Promise<ScannedUsage> {
    for (let partition = 0; partition < PARTITION_COUNT; partition++) {
      for (const range of this.#rangesToCount(partition)) await this.#count(range);
    }
    const buckets = [...this.#tallies.values()].map((tally) => ({
      name: tally.name,
      ...scaledUsage(tally, tally.owned / Math.max(1, tally.counted)),
      partitions: tally.owned,
      sampled: tally.counted < tally.owned,
    }));
    return { buckets, partial: this.#partial, validUntilMs: this.#validUntilMs, cost: this.#cost };
  }

  /**
   * The key ranges to read in this partition. It also adds the partition to `owned` and `counted` in the tallies.
   * Adjacent buckets share a range, so that a thousand small buckets need only one scan of each partition.
   */
  #rangesToCount(partition: number): readonly ScanRange[] {
    const { clusterConfig, id, sampleRecords } = this.#options;
    const isInSync = this.#modules.isInSync(partition);
    const runs: { readonly first: BucketName; last: BucketName }[] = [];
    let run: (typeof runs)[number] | undefined;
    for (const tally of this.#tallies.values()) {
      const isReplica = clusterConfig.layout.currentReplicas(partition, tally.bucket).includes(id);
      if (isReplica && isInSync) tally.owned += 1;
      else if (isReplica) this.#partial = true;
      // With `partitionSegments`, all keys with the same prefix share a partition. One large prefix would make any
      // sample misleading, so such a bucket is counted in full.
      const hasEnoughSamples =
        tally.bucket.partitionSegments === undefined &&
        tally.keys + tally.tombstones >= sampleRecords;
      if (!isReplica || !isInSync || hasEnoughSamples) {
        run = undefined;
        continue;
      }
      tally.counted += 1;
      if (run === undefined) runs.push((run = { first: tally.name, last: tally.name }));
      run.last = tally.name;
    }
    return runs.map(({ first, last }) => ({
      after: recordKeysOf(partition, first).after,
      before: recordKeysOf(partition, last).before,
    }));
  }

  async #count(range: ScanRange): Promise<void> {
    const { isStopped, storage } = this.#modules;
    let after: Uint8Array | undefined = range.after;
    // Terminates because keys only increase, and an empty page is the last.
    while (after !== undefined && !isStopped()) {
      const page: StoragePage = await storage.scanMetadata({ after, before: range.before }, PAGE);
      this.#cost += PAGE_COST;
      this.#partial ||= page.damaged;
      this.#add(page.entries);
      after = page.ended ? undefined : page.entries.at(-1)?.key;
    }
  }

  #add(entries: StoragePage["entries"]): void {
    const { nowMs } = this.#options;
    const now = timestampOfMs(nowMs);
    let tally: Tally | undefined;
    for (const { key, value } of entries) {
      this.#cost += 1 + value.length * BYTE_COST;
      const address = parseRecordKey(key);
      if (address === undefined) continue;
      // A bucket's records are adjacent, so its name is decoded only when the bucket changes.
      if (tally === undefined || !isInBucket(address, tally.name)) {
        tally = this.#tallies.get(bucketOfRecordKey(address));
      }
      if (tally === undefined) continue;
      const stored = decodeMetadataRecord(address, value);
      if (stored.kind !== "metadata") continue;
      if (isHistoryKey(address)) {
        tally.historyBytes += key.length + stored.recordBytes;
        continue;
      }
      if (!isLive(stored.record, now)) {
        tally.tombstones += 1;
        continue;
      }
      tally.keys += 1;
      tally.bytes += keyOfRecordKey(address).length + valueBytesOf(stored);
      for (const { expiresAt = Infinity } of stored.record.versions) {
        if (expiresAt > nowMs) this.#validUntilMs = Math.min(this.#validUntilMs, expiresAt);
      }
    }
  }
}
