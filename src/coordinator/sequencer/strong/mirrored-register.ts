import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import type { StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Prepared } from "./prepared.ts";
import type { Applied, OperationBatch } from "./operation-batch.ts";

/**
 * The Paxos proposal that stores a `strong` key received from the other site of a mirror, if its version is newer than
 * the local one.
 *
 * Up to the bucket's inbound fence, a timestamp, this site may have garbage-collected tombstones, so a value that old
 * could resurrect a deleted key. Say the fence is 30, and a value with timestamp 10 arrives. What the key has here
 * decides:
 *
 * - Nothing: drop it. The key may have been deleted at 20, and that tombstone collected.
 * - A value from 5: store it. A delete at 20 would have replaced that value, so there was none.
 * - A tombstone from 5: drop it. A delayed response of the other site may have stored that tombstone again, after the
 *   one from 20 was collected.
 *
 * A received tombstone resurrects nothing, so the fence does not apply to it. Nor could it: an expiry's tombstone has
 * its value's timestamp plus one, which may be far below the fence.
 *
 * No client waits for this batch. Its caller needs only the error if it fails, so it has no responses or outcomes.
 */
export function mirroredRegister(
  { registerValue, window }: StrongRecord,
  inboundFence: () => HlcTimestamp,
): OperationBatch {
  const apply = (prepared: Prepared): Applied | undefined => {
    const fencedUpTo = inboundFence();
    const local = prepared.registerValue;
    if (registerValue === undefined) return undefined;
    if (registerValue.timestamp <= (local?.timestamp ?? NO_TIMESTAMP)) return undefined;
    const isOldValue = !registerValue.isDeleted && registerValue.timestamp <= fencedUpTo;
    const hasLocalValue = local !== undefined && !local.isDeleted;
    if (isOldValue && !hasLocalValue) return undefined;
    return window === undefined ? { registerValue } : { registerValue, window };
  };
  return {
    purpose: "repair",
    apply,
    changesNothing: (prepared) => apply(prepared) === undefined,
    markUnknown: () => {},
    responses: () => [],
    failures: (error) => [{ kind: "failed", error }],
  };
}
