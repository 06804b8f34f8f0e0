import type { BucketProperties } from "../../core/buckets/bucket.ts";
import type { TimestampLimits } from "../../core/buckets/timestamp-limits.ts";
import type { NodeId } from "../../core/ids.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { ClientWrite } from "../../core/version/client-write.ts";
import type { LeaseKind } from "../../core/version/strong/lease.ts";
import type { OperationContext } from "../engine/operation-context.ts";

/** A write with its key's replicas. */
export interface RoutedWrite {
  readonly key: RecordKey;
  readonly write: ClientWrite;
  /**
   * 1 for the client's first attempt. Only that one can fail as `not-applied`. On a sequencer it is always 1, because
   * the coordinator needs the outcome of this attempt alone.
   */
  readonly attempt: number;
  readonly preferenceList: readonly NodeId[];
  /** How many more than N replicas the list has while the partition moves. Each quorum grows by that many. */
  readonly extra: number;
  readonly w: number;
  readonly opContext: OperationContext;
}

/** A write with the bucket's settings, on the node that creates its version: an `lww` coordinator, or a sequencer. */
export interface WritePlan extends RoutedWrite {
  readonly bucketTtlSeconds: number | undefined;
  /** Set if replicas also time the TTL on their monotonic clocks, as a lease. Locks use this. */
  readonly leasing: LeaseKind | undefined;
  /** The bucket's R, which decides how many replicas the timestamp query needs. */
  readonly r: number;
  readonly limits: TimestampLimits;
}

export function bucketTtlFor(write: ClientWrite, bucket: BucketProperties): number | undefined {
  return write.isPermanent === true ? undefined : bucket.ttlSeconds;
}
