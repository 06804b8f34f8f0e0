import { compareBytes } from "../../../core/encoding/bytes.ts";
import type { BucketName } from "../../../core/ids.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import {
  bucketOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../core/record-key.ts";
import { quotaBytesOf } from "../../../core/usage/quota.ts";
import type { KvRecord } from "../../../core/version/record.ts";

/** The size of one partition of a bucket. */
export interface PartitionCount {
  bytes: number;
  /** The records that `bytes` covers. A key means those up to and including it. */
  covers: "none" | Uint8Array | "all";
}

/** The sizes of the buckets that have a quota. `QuotaCounter` scans each once, and commits keep the sums exact. */
export class StoredSizes {
  readonly buckets = new Map<BucketName, readonly PartitionCount[]>();

  /** Tracks exactly these buckets from now on. */
  track(names: ReadonlySet<BucketName>): void {
    for (const name of this.buckets.keys()) if (!names.has(name)) this.buckets.delete(name);
    for (const name of names) {
      if (!this.buckets.has(name))
        this.buckets.set(name, Array.from({ length: PARTITION_COUNT }, uncounted));
    }
  }

  /** Whether a change of this record must be reported. The scan will find the others. */
  covers(key: RecordKey): boolean {
    const covers = this.#countOf(key)?.covers ?? "none";
    return covers === "all" || (covers !== "none" && compareBytes(key, covers) <= 0);
  }

  /** @param replacedBytes undefined if the change is unknown, so that the partition must be counted again */
  changed(key: RecordKey, record: KvRecord | undefined, replacedBytes: number | undefined): void {
    const count = this.#countOf(key);
    if (count === undefined || !this.covers(key)) return;
    if (replacedBytes === undefined) Object.assign(count, uncounted());
    else count.bytes += quotaBytesOf(key, record) - replacedBytes;
  }

  #countOf(key: RecordKey): PartitionCount | undefined {
    if (this.buckets.size === 0) return undefined;
    return this.buckets.get(bucketOfRecordKey(key))?.[partitionOfRecordKey(key)];
  }
}

function uncounted(): PartitionCount {
  return { bytes: 0, covers: "none" };
}
