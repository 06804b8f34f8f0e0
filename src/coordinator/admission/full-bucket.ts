import { msOfTimestamp } from "../../core/hlc.ts";
import { fitsExclusiveLease, isLease, reserveWriteOf } from "../../core/usage/reserve-writes.ts";
import { RECENT_MS } from "../../core/version/recent-writes.ts";
import { kindOfLease } from "../../core/version/strong/lease.ts";
import type { Version } from "../../core/version/version.ts";
import type { ReadResult, WriteRequest } from "../../ports/operations.ts";

export type SizedWrite = Omit<WriteRequest, "timeoutMs">;

/** Whether the write acquires or renews a lock, an election or a registration. */
export function isLeaseWrite(write: SizedWrite): boolean {
  const lease = write.lease === true || write.wait !== undefined;
  const condition = write.condition && { ...write.condition, lease };
  return reserveWriteOf({ ...write, condition }) === "lease";
}

/**
 * Whether a write to an `lww` or `strong` key adds no bytes to what was just read. An increment counts as none, because
 * a counter has at most 17 characters. Conditions are left to the proposer, because a retry may find its own version.
 *
 * A lease may be stored beyond the quota, so it must not become an ordinary value. That would free the allowance for
 * the next lease, without limit.
 */
export function addsNothing(write: SizedWrite, { version, expired }: ReadResult): boolean {
  const isTouch = write.update?.kind === "touch";
  if (version?.content === undefined || expired) return isTouch;
  if (isLease(version) && !keepsLease(write, version)) return false;
  return (write.content?.value.length ?? 0) <= version.content.value.length;
}

function keepsLease(write: SizedWrite, version: Version): boolean {
  const { condition, ttlSeconds, update } = write;
  if (update?.kind === "increment") return false;
  const isRenewal = update !== undefined || condition !== undefined;
  if (isRenewal && kindOfLease(version.lease) === "requested" && fitsExclusiveLease(ttlSeconds))
    return true;
  // A touch keeps the label in the content type.
  return update === undefined ? isLeaseWrite(write) : isLease({ ...version, lease: undefined });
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
