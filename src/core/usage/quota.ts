import { PARTITION_COUNT } from "../partition.ts";
import { keyOfRecordKey, type RecordKey } from "../record-key.ts";
import { MetadataRecord } from "../version/metadata-record.ts";
import type { KvRecord } from "../version/record.ts";
import { valueBytesOf } from "../version/value-bytes.ts";

/** Fewer partitions say too little about the others. */
const SAMPLE_PARTITIONS_MIN = 4;

/** A bucket's bytes on one member, by partition; null unless it is an in-sync replica and has counted the partition. */
export type PartitionSizes = readonly (number | null)[];

export interface BucketSize {
  /** undefined if too few partitions were reported. */
  readonly bytes: number | undefined;
  /** No partition had to be estimated. */
  readonly isComplete: boolean;
}

/** What a record counts towards a quota. It does not depend on the time, so only a commit can change a bucket's sum. */
export function quotaBytesOf(
  key: RecordKey,
  stored: KvRecord | MetadataRecord | undefined,
): number {
  if (stored === undefined) return 0;
  const metadata = stored.kind === "metadata" ? stored : new MetadataRecord(stored);
  if (metadata.record.versions.every(({ content }) => content === undefined)) return 0;
  return keyOfRecordKey(key).length + valueBytesOf(metadata);
}

/** The size of each partition that some member has reported. The median ignores a replica that lags. */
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
