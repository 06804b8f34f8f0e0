import { compareBytes, latin1, latin1Text } from "../../../../core/encoding/bytes.ts";
import type { BucketName } from "../../../../core/ids.ts";
import { PARTITION_COUNT } from "../../../../core/partition.ts";
import {
  bucketOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../../core/record-key.ts";
import { chargeOf, type Charge } from "../../../../core/usage/quota.ts";
import type { KvRecord } from "../../../../core/version/record.ts";
import type { Clock } from "../../../../ports/clock.ts";
import { ExpiringSums, type SavedSums } from "./expiring-sums.ts";

/** If the wall clock steps back by more than this, all counts start again, because expired values may be live again. */
const CLOCK_STEP_MS_MAX = 1_000;

/** Which records of a partition are counted: none, those up to and including a key, or all. */
type Coverage = "none" | Uint8Array | "all";

/** Identifies the records that a bucket has in a partition now; undefined if they are unknown. */
export type Fingerprint = (bucket: BucketName, partition: number) => string | undefined;

/** The sizes as JSON, taken between two commits. */
export interface SavedSizes {
  /** The highest wall clock reading so far, for detecting a step back. */
  readonly latestMs: number;
  readonly buckets: readonly (readonly [BucketName, SavedCount])[];
}

interface SavedCount {
  readonly all: SavedSums;
  readonly leases: SavedSums;
  readonly partitions: readonly {
    readonly fingerprint: string | undefined;
    readonly covers: "none" | { readonly upTo: string } | "all";
  }[];
}

/** The size of each partition of a bucket: the sum of its records' charges, the bytes that count towards the quota. */
export class BucketCount {
  /** By partition: how far the scan has got, and so which records are in the sums. */
  readonly covers: Coverage[] = Array.from({ length: PARTITION_COUNT }, () => "none");
  readonly all: ExpiringSums;
  /** The part of `all` taken by leases, such as locks. A full bucket still accepts those, up to a separate limit. */
  readonly leases: ExpiringSums;

  constructor(saved?: SavedCount) {
    this.all = new ExpiringSums(saved?.all);
    this.leases = new ExpiringSums(saved?.leases);
    for (const [partition, { covers }] of saved?.partitions.entries() ?? [])
      this.covers[partition] = typeof covers === "string" ? covers : latin1(covers.upTo);
  }

  add(partition: number, charge: Charge): void {
    if (charge.bytes > 0) this.all.add(partition, charge);
    if (charge.isLease) this.leases.add(partition, charge);
  }

  subtract(partition: number, charge: Charge): void {
    if (charge.bytes > 0) this.all.subtract(partition, charge);
    if (charge.isLease) this.leases.subtract(partition, charge);
  }

  reset(partition: number): void {
    this.covers[partition] = "none";
    this.all.clear(partition);
    this.leases.clear(partition);
  }
}

/**
 * The bytes that this replica stores of each bucket with a quota. `QuotaCounter` scans each partition once, and
 * `covers` is its cursor. The commit queue reports every change behind the cursor, which keeps the sums exact; the scan
 * will find those ahead of it.
 */
export class StoredSizes {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #buckets = new Map<BucketName, BucketCount>();
  #latestMs = 0;

  constructor(clock: Pick<Clock, "wallMs">) {
    this.#clock = clock;
  }

  get names(): readonly BucketName[] {
    return [...this.#buckets.keys()];
  }

  /** Tracks exactly these buckets from now on. */
  track(names: ReadonlySet<BucketName>): void {
    for (const name of this.#buckets.keys()) if (!names.has(name)) this.#buckets.delete(name);
    for (const name of names)
      if (!this.#buckets.has(name)) this.#buckets.set(name, new BucketCount());
  }

  /** Drops the expired charges, and returns the bucket's count; undefined if it has no quota. */
  of(name: BucketName): BucketCount | undefined {
    if (!this.#buckets.has(name)) return undefined;
    const nowMs = this.#clock.wallMs();
    if (nowMs < this.#latestMs - CLOCK_STEP_MS_MAX) {
      // Expired charges have been dropped and cannot be added back, so every bucket must be scanned again.
      for (const each of this.#buckets.keys()) this.#buckets.set(each, new BucketCount());
      this.#latestMs = nowMs;
    }
    this.#latestMs = Math.max(this.#latestMs, nowMs);
    const count = this.#buckets.get(name);
    count?.all.advance(nowMs);
    count?.leases.advance(nowMs);
    return count;
  }

  /** Call this between commits. */
  save(fingerprintOf: Fingerprint): SavedSizes {
    const buckets = [...this.#buckets].map(([name, count]): [BucketName, SavedCount] => {
      const partitions = count.covers.map((covers, partition) => ({
        fingerprint: fingerprintOf(name, partition),
        covers: typeof covers === "string" ? covers : { upTo: latin1Text(covers) },
      }));
      return [name, { all: count.all.save(), leases: count.leases.save(), partitions }];
    });
    return { latestMs: this.#latestMs, buckets };
  }

  /**
   * Replaces the counts of the tracked buckets with saved ones. Call this between commits.
   *
   * A saved sum holds only for the records that it was taken from, and commits do not update it on disk. Records may
   * have changed after it was saved: before a crash, while the bucket had no quota, or under a release that ignores
   * it. Later commits would then subtract charges that were never added. So a partition keeps its sum and its cursor
   * only if its fingerprint is the same, and is otherwise counted again.
   */
  restore({ buckets, latestMs }: SavedSizes, fingerprintOf: Fingerprint): void {
    this.#latestMs = Math.max(this.#latestMs, latestMs);
    for (const [name, saved] of buckets) {
      if (!this.#buckets.has(name)) continue;
      const count = new BucketCount(saved);
      for (const [partition, { fingerprint }] of saved.partitions.entries()) {
        if (fingerprint === undefined || fingerprint !== fingerprintOf(name, partition))
          count.reset(partition);
      }
      this.#buckets.set(name, count);
    }
  }

  /** Discards the partition's sums in every bucket, so that it is scanned again. Call this between commits. */
  recount(partition: number): void {
    for (const count of this.#buckets.values()) count.reset(partition);
  }

  /** Whether a change of this record must be reported. The scan will find the others. */
  covers(key: RecordKey): boolean {
    if (this.#buckets.size === 0) return false;
    return isCovered(key, this.#buckets.get(bucketOfRecordKey(key)));
  }

  /**
   * @param replaced the old record's charge: what it counted towards the quota. undefined if the change is unknown, so
   * that the partition must be counted again.
   */
  changed(key: RecordKey, record: KvRecord | undefined, replaced: Charge | undefined): void {
    if (this.#buckets.size === 0) return;
    const count = this.of(bucketOfRecordKey(key));
    if (count === undefined || !isCovered(key, count)) return;
    const partition = partitionOfRecordKey(key);
    if (replaced === undefined) return count.reset(partition);
    count.subtract(partition, replaced);
    count.add(partition, chargeOf(key, record));
  }
}

function isCovered(key: RecordKey, count: BucketCount | undefined): boolean {
  const covers = count?.covers[partitionOfRecordKey(key)] ?? "none";
  return covers === "all" || (covers !== "none" && compareBytes(key, covers) <= 0);
}
