import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import { withoutHistory, type WindowLimits } from "../../core/version/strong/increment-window.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { Prepared } from "./prepared.ts";
import type { Applied, OperationBatch } from "./operation-batch.ts";

/** A proposal that keeps the higher timestamp. An expiry's tombstone is as old as its value, so it passes the fence. */
export function mirroredRegister(
  { registerValue, window: received }: StrongRecord,
  fence: () => HlcTimestamp,
  limits: () => WindowLimits,
): OperationBatch {
  // After a promotion, proposers would take the peer's marks as a sign that this cluster has been finalised.
  const window = received && (limits().hasHistory === true ? received : withoutHistory(received));
  const apply = (prepared: Prepared): Applied | undefined => {
    const fenced = fence();
    if (
      registerValue === undefined ||
      registerValue.timestamp <= (prepared.registerValue?.timestamp ?? NO_TIMESTAMP)
    )
      return undefined;
    // An older value here proves that no newer version was collected, so a value below the fence is a late write.
    // An older tombstone proves nothing: a delayed page may have just stored it again.
    return registerValue.isDeleted ||
      registerValue.timestamp > fenced ||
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
