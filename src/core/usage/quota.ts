import { KvError } from "../errors.ts";
import { msOfTimestamp, type HlcTimestamp } from "../hlc.ts";
import { PARTITION_COUNT } from "../partition.ts";
import { bucketOfRecordKey, keyOfRecordKey, type RecordKey } from "../record-key.ts";
import { MetadataRecord, valueBytesOf } from "../version/metadata-record.ts";
import type { KvRecord } from "../version/record.ts";
import type { Version } from "../version/version.ts";
import { isLease } from "../version/strong/lease.ts";

// The arithmetic of bucket quotas: what a record counts for, and how a bucket's size is estimated. Each member keeps a
// sum per partition (`node/maintenance/usage/quota-counter.ts`), and a coordinator combines the members' sums. A full bucket
// rejects writes that add bytes, except for a small allowance of leases, because a client may have to take a lock
// before it can delete.

/** A bucket's size is estimated only from at least this many partitions. */
const SAMPLE_PARTITIONS_MIN = 4;
/** The allowance for leases in a full bucket: this share of its quota, but at least `LEASE_BYTES_MIN`. */
const LEASE_SHARE = 1 / 16;
const LEASE_BYTES_MIN = 64 * 1024;

/** All values of a bucket, or only its leases. */
export type QuotaPart = "all" | "leases";

/** A bucket's bytes on one member, by partition; null unless it is an in-sync replica and has counted the partition. */
export type PartitionSizes = readonly (number | null)[];

export interface BucketSize {
  /** undefined if too few partitions were reported. */
  readonly bytes: number | undefined;
  /** No partition had to be estimated. */
  readonly isComplete: boolean;
}

/** What a record counts towards a quota. */
export interface Charge {
  readonly bytes: number;
  readonly isLease: boolean;
  /** When the last of its values expires, and that value's TTL; undefined if one never does. */
  readonly expiry: { readonly atMs: number; readonly ttlMs: number } | undefined;
}

export const NO_CHARGE: Charge = { bytes: 0, isLease: false, expiry: undefined };

/** Siblings count together until the last one expires, because a record's metadata has only their total size. */
export function chargeOf(key: RecordKey, stored: KvRecord | MetadataRecord | undefined): Charge {
  if (stored === undefined) return NO_CHARGE;
  const metadata = stored.kind === "metadata" ? stored : new MetadataRecord(stored);
  const last = lastToExpire(metadata.record.versions);
  if (last === undefined) return NO_CHARGE;
  const { expiresAt: atMs, timestamp } = last;
  return {
    bytes: keyOfRecordKey(key).length + valueBytesOf(metadata),
    isLease: metadata.record.mode === "strong" && isLease(last),
    expiry: atMs === undefined ? undefined : { atMs, ttlMs: atMs - msOfTimestamp(timestamp) },
  };
}

/** undefined if there are only tombstones. */
function lastToExpire(versions: readonly Version[]): Version | undefined {
  let last: Version | undefined;
  let lastExpiresAt = 0;
  for (const version of versions) {
    const { content, expiresAt = Infinity } = version;
    if (content === undefined || expiresAt <= lastExpiresAt) continue;
    last = version;
    lastExpiresAt = expiresAt;
  }
  return last;
}

/** @throws KvError `quota-exceeded` if `next` counts for more than `before`, which counts for nothing once expired */
export function checkGrowth(
  key: RecordKey,
  { before, next, clock }: { before: KvRecord | undefined; next: KvRecord; clock: HlcTimestamp },
): void {
  const { bytes, expiry } = chargeOf(key, before);
  const replacedBytes = (expiry?.atMs ?? Infinity) > msOfTimestamp(clock) ? bytes : 0;
  if (chargeOf(key, next).bytes <= replacedBytes) return;
  throw growthError();
}

/** @throws KvError `quota-exceeded`, with `bucket`, if the keys of one bucket together add bytes to it */
export function checkNetGrowth(growthBytes: ReadonlyMap<RecordKey, number>): void {
  const sums = new Map<string, number>();
  for (const [key, bytes] of growthBytes) {
    const bucket = bucketOfRecordKey(key);
    sums.set(bucket, (sums.get(bucket) ?? 0) + bytes);
  }
  for (const [bucket, bytes] of sums)
    if (bytes > 0)
      throw new KvError("quota-exceeded", "the transaction would enlarge a full bucket", {
        bucket,
      });
}

/** A placeholder: the coordinator replaces this error with one that states the bucket's usage. */
export function growthError(): KvError {
  return new KvError("quota-exceeded", "the write would enlarge a key of a full bucket");
}

/** A full bucket accepts new leases while its leases take less than this. */
export function leaseAllowanceOf(quotaBytes: number): number {
  return Math.max(LEASE_BYTES_MIN, Math.ceil(quotaBytes * LEASE_SHARE));
}

/** The size of each partition that some member has reported. It takes the median, to ignore a replica that lags. */
export function reportedSizes(reports: readonly PartitionSizes[]): readonly number[] {
  const sizes: number[] = [];
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const replicas = reports
      .map((report) => report[partition] ?? null)
      .filter((bytes) => bytes !== null);
    if (replicas.length > 0) sizes.push(median(replicas));
  }
  return sizes;
}

/**
 * A bucket's size. A missing partition counts as the median of the others, because the mean would let one large
 * partition fill the quota.
 *
 * @returns undefined if too few partitions were reported
 */
export function bucketSize(sizes: readonly number[]): number | undefined {
  if (sizes.length < SAMPLE_PARTITIONS_MIN) return undefined;
  const missingBytes = (PARTITION_COUNT - sizes.length) * median(sizes);
  return sizes.reduce((sum, bytes) => sum + bytes, missingBytes);
}

function median(numbers: readonly number[]): number {
  return numbers.toSorted((a, b) => a - b)[numbers.length >> 1] ?? 0;
}
