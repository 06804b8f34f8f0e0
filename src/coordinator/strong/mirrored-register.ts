import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import { withoutHistory, type WindowLimits } from "../../core/version/strong/increment-window.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { Prepared } from "./prepared.ts";
import type { Applied, OperationBatch } from "./operation-batch.ts";

/**
 * The Paxos proposal that stores a `strong` key received from the other site of a mirror, if its version is newer than
 * the local one.
 *
 * Up to the bucket's inbound `fence`, this site may have garbage-collected tombstones. A value that old could be a
 * delayed copy of one that was deleted since, so it is stored only over an older value. A tombstone resurrects nothing
 * and always passes. It has to: the tombstone of an expiry is as old as its value.
 */
export function mirroredRegister(
  { registerValue, window: received }: StrongRecord,
  fence: () => HlcTimestamp,
  limits: () => WindowLimits,
): OperationBatch {
  // A counter's window lists the write ids of its latest increments. A flag in it says that the replicas' write
  // histories have the older ones. If this cluster keeps no such histories yet, the flag is cleared, or its proposers
  // would rely on it after a promotion has made this site writable.
  const window = received && (limits().hasHistory === true ? received : withoutHistory(received));
  const apply = (prepared: Prepared): Applied | undefined => {
    const fencedUpTo = fence();
    if (
      registerValue === undefined ||
      registerValue.timestamp <= (prepared.registerValue?.timestamp ?? NO_TIMESTAMP)
    )
      return undefined;
    // An older value here proves that no newer version was collected, so a value below the fence is a late write.
    // An older tombstone proves nothing: a delayed page may have just stored it again.
    return registerValue.isDeleted ||
      registerValue.timestamp > fencedUpTo ||
      prepared.registerValue?.isDeleted === false
      ? { registerValue, ...(window && { window }) }
      : undefined;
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
