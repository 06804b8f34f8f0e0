import type { HlcTimestamp } from "../../core/hlc.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import type { Directory } from "./store/directory.ts";
import type { LeaseTimers } from "./store/leases/lease-timers.ts";
import type { StoreRecords } from "./store/store.ts";
import type { EvictedWrites } from "../../ports/write-history.ts";
import type { BucketName } from "../../core/ids.ts";

/** What the local replica and its parts depend on. `StoreRecords` has the storage, its caches and the commit queue. */
export interface ReplicaModules extends StoreRecords, BaseModules {
  /** The current reading of this node's clock, as an HLC timestamp. */
  readonly clockReading: () => HlcTimestamp;
  /** False if the partition may be missing acknowledged writes, so its content cannot be trusted. */
  readonly isInSync: (partition: number) => boolean;
  /**
   * The timestamp up to which the other replicas have had every version of a `siblings` key. Say it is 100, and the
   * local record, from an old disk, has a value from 90 that an in-sync replica lacks. That value was deleted and its
   * tombstone collected, so it must be dropped. undefined unless a resync or a rebalance is copying partitions here.
   */
  readonly staleUpTo: (key: RecordKey) => HlcTimestamp | undefined;
  /**
   * Tracks the buckets of which this node had the only copy. If it has lost writes of one, no resync can bring them
   * back, so the replica `refuses` to read that bucket. `refusesAny` cheaply tells whether there is any.
   */
  readonly soleCopies: { readonly refusesAny: boolean; refuses(bucket: BucketName): boolean };
  readonly probation: { readonly isActive: boolean };
  /** Called for each key that is read, written or voted on, so that background work can yield to clients. */
  readonly onRequest: () => void;
  readonly history: EvictedWrites;
  readonly leases: LeaseTimers;
  readonly directory: Pick<Directory, "state">;
  readonly clusterWatermark: () => HlcTimestamp;
  readonly fence: () => HlcTimestamp;
}
