import { msOfTimestamp } from "../../core/hlc.ts";
import { addsNothing, reserveWriteOf, type Requested } from "../../core/usage/reserve-writes.ts";
import { RECENT_MS } from "../../core/version/recent-writes.ts";
import type { ReadResult, WriteRequest } from "../../ports/operations.ts";

export type SizedWrite = Omit<WriteRequest, "timeoutMs">;

/** Whether the write acquires or renews a lock, an election or a registration. */
export function isLeaseWrite(write: SizedWrite): boolean {
  return reserveWriteOf(requestedBy(write)) === "lease";
}

/**
 * Whether a write to an `lww` or `strong` key adds no bytes to what was just read. Conditions are left to the proposer,
 * because a retry may find its own version.
 */
export function fitsStored(write: SizedWrite, { version, expired }: ReadResult): boolean {
  return addsNothing(requestedBy(write), expired ? undefined : version);
}

function requestedBy(write: SizedWrite): Requested {
  const lease = write.lease === true || write.wait !== undefined;
  return { ...write, condition: write.condition && { ...write.condition, lease } };
}

/**
 * Whether a retry finds its own sibling, which may be what filled the bucket. The replicas then recognise its write id.
 * The checks of age and size keep a client from storing more under an id that they have forgotten.
 */
export function isStored(write: SizedWrite, { siblings }: ReadResult, wallMs: number): boolean {
  return siblings.some(
    ({ writeId, timestamp, content }) =>
      writeId === write.writeId &&
      msOfTimestamp(timestamp) > wallMs - RECENT_MS &&
      (write.content?.value.length ?? 0) <= (content?.value.length ?? -1),
  );
}
