import type { HlcTimestamp } from "../../core/hlc.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Directory } from "../store/directory.ts";
import type { LeaseTimers } from "../store/leases/lease-timers.ts";
import type { StoreRecords } from "../store/store.ts";
import type { EvictedWrites } from "../../ports/write-history.ts";
import type { BucketName } from "../../core/ids.ts";

/** What the local replica and its parts depend on. `StoreRecords` has the storage, its caches and the commit queue. */
export interface ReplicaModules extends StoreRecords {
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  /** The current reading of this node's clock, as an HLC timestamp. */
  readonly clockReading: () => HlcTimestamp;
  /** False if the partition may be missing acknowledged writes, so its content cannot be trusted. */
  readonly isInSync: (partition: number) => boolean;
  /**
   * For a `siblings` key: a local value up to this timestamp is stale if an in-sync replica lacks it, because that
   * replica has had every version up to it. undefined unless a resync or a rebalance is copying partitions here.
   */
  readonly staleUpTo: (key: RecordKey) => HlcTimestamp | undefined;
  /**
   * Tracks the buckets of which this node had the only copy. If it has lost writes of one, no resync can bring them
   * back, so the replica `refuses` to read that bucket. `refusesAny` cheaply tells whether there is any.
   */
  readonly soleCopies: { readonly refusesAny: boolean; refuses(bucket: BucketName): boolean };
  /** Called for each key that is read, written or voted on. */
  readonly onRequest: () => void;
  /** The write history: the write ids that no longer fit into their records, by which retries are still recognised. */
  readonly history: EvictedWrites;
  /** The monotonic timers that measure the TTLs of values in `strong` buckets. */
  readonly leases: LeaseTimers;
  readonly directory: Pick<Directory, "state">;
  /** The cluster GC watermark. Every replica has each version up to this timestamp, or a newer one of its key. */
  readonly clusterWatermark: () => HlcTimestamp;
  /** The write fence. This replica rejects new writes and ballots with a timestamp at or below it. */
  readonly fence: () => HlcTimestamp;
}
