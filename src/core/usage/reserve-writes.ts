import { NO_TIMESTAMP } from "../hlc.ts";
import { WAITING_VALUE_BYTES_MAX } from "../buckets/bucket.ts";
import type { ReserveWrite } from "../limits/free-space.ts";
import { keyOfRecordKey, type RecordKey } from "../record-key.ts";
import type { ClientWrite } from "../version/client-write.ts";
import { newestListed } from "../version/recent-writes.ts";
import type { KvRecord } from "../version/record.ts";
import { isConditional } from "../version/strong/condition.ts";
import { isLabelled } from "../version/strong/lease-label.ts";
import { isLease, kindOfLease, renewsLease, touchKeepsLease } from "../version/strong/lease.ts";
import type { Version } from "../version/version.ts";
import { stagedIn } from "../version/strong/intent-list.ts";

// Which writes are still accepted when a disk or a bucket's quota is full. Clients must be able to free space, so
// deletes pass. So do small leases, because a consumer may have to take a lock before it can delete.

/** The parts of a client's write that decide whether it passes. A delete has neither `content` nor `update`. */
export type RequestedWrite = Pick<ClientWrite, "content" | "ttlSeconds"> &
  Partial<Pick<ClientWrite, "update" | "condition" | "keepTtl">>;

/**
 * Classifies a request at its coordinator.
 * @returns the kind of write that may use the reserved space; undefined for an ordinary write
 */
export function reserveWriteOf(request: RequestedWrite): ReserveWrite | undefined {
  const { content, update, condition, ttlSeconds } = request;
  if (content === undefined) return update === undefined ? "delete" : undefined;
  if (!isConditional(condition) || ttlSeconds === undefined) return undefined;
  // With `keepTtl`, the value may never expire.
  if (request.keepTtl === true) return undefined;
  // A lease is small if it is within the size limit of writes that wait for a lock.
  if (content.value.length > WAITING_VALUE_BYTES_MAX) return undefined;
  return condition.lease === true || isLabelled(content.contentType) ? "lease" : undefined;
}

/** Classifies a record by its last write, so that replicas need no flag from the coordinator. */
export function reserveWriteOfRecord(record: KvRecord): ReserveWrite | undefined {
  if (record.mode === "lww" && record.isEntry) return undefined;
  // A transaction has locked the key and staged its next version, so that version is the write.
  const staged = record.mode === "strong" ? stagedIn(record.intents) : undefined;
  if (staged !== undefined) return staged.isDeleted ? "delete" : undefined;
  const values = record.versions.filter(({ content }) => content !== undefined);
  if (record.mode === "strong" && values.some(isLease))
    return values.every(isSmall) ? "lease" : undefined;
  // The last write was a delete if it is newer than every value. With siblings from 10 and 11, a delete of the first at
  // 12 adds no version, and shows only in the list of recent writes. In the other modes, a delete leaves no value.
  const lastWrite = record.mode === "siblings" ? newestListed(record.recent) : NO_TIMESTAMP;
  return values.every(({ timestamp }) => timestamp < lastWrite) ? "delete" : undefined;
}

/**
 * Whether a write adds no bytes to an `lww` or `strong` key, so that a bucket at its quota can accept it. An increment
 * counts as adding none, because a counter has at most 17 characters. Of an absent key, only a touch (a change of TTL)
 * adds none.
 *
 * Turning a lease into an ordinary value counts as growth. A full bucket has a small extra allowance for leases, and a
 * client could otherwise exceed the quota without limit: write a lease, make it an ordinary value, and repeat.
 *
 * The coordinator checks this against a read. The key may change just after that, so for a `strong` key the Paxos
 * proposer checks again.
 *
 * @param present undefined if the key has expired or was never written
 */
export function addsNothing(write: RequestedWrite, present: Version | undefined): boolean {
  if (present?.content === undefined) return write.update?.kind === "touch";
  if (isLease(present) && !keepsLease(write, present)) return false;
  return (write.content?.value.length ?? 0) <= present.content.value.length;
}

/**
 * What a transaction's write adds to its bucket, by the rules of {@link addsNothing}; negative if it frees bytes. A
 * lease frees none for other keys, because it may have come from the extra allowance.
 */
export function growthBytesOf(
  key: RecordKey,
  write: RequestedWrite,
  present: Version | undefined,
): number {
  const { content, update } = write;
  const keyBytes = keyOfRecordKey(key).length;
  if (update?.kind === "increment")
    return addsNothing(write, present) ? 0 : keyBytes + String(update.delta).length;
  const bytes = content === undefined ? 0 : keyBytes + content.value.length;
  if (present?.content === undefined) return bytes;
  if (isLease(present)) return addsNothing(write, present) ? 0 : bytes;
  return bytes - keyBytes - present.content.value.length;
}

/** Whether the key is still a lease after the write. */
function keepsLease(write: RequestedWrite, version: Version): boolean {
  const { condition, ttlSeconds, update } = write;
  if (update?.kind === "increment") return false;
  if (update !== undefined) return touchKeepsLease(version, ttlSeconds);
  if (write.keepTtl === true)
    return kindOfLease(version.lease) === "requested" || isLabelled(write.content?.contentType);
  const isRenewal =
    condition !== undefined && renewsLease(version, { value: write.content?.value, ttlSeconds });
  return isRenewal || reserveWriteOf(write) === "lease";
}

function isSmall({ content }: Version): boolean {
  return (content?.value.length ?? 0) <= WAITING_VALUE_BYTES_MAX;
}
