import { assert } from "../assert.ts";
import { msOfTimestamp, type HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { withoutDead } from "./siblings/dead-siblings.ts";
import type { KvRecord } from "./record.ts";
import type { SiblingsRecord } from "./siblings/siblings-record.ts";
import { withChanges } from "./siblings/siblings.ts";
import { timestampOfBallot } from "./strong/ballot.ts";
import type { StrongRecord } from "./strong/strong-record.ts";
import type { Version } from "./version.ts";
import { isLongLease } from "./strong/lease.ts";

// Decides what tombstone garbage collection may destroy (docs/design/005-tombstone-gc.md).
//
// Invariant: a tombstone is removed only when no older version of its key is left to come back. Age does not prove
// that. Suppose that k=A has timestamp 10 on n1, n2 and n3, and is deleted at 20 while n3 is down. If n1 and n2 removed
// the tombstone after a week, the next repair would find A on n3 and nothing newer, and would resurrect it.
//
// The proof is the cluster GC watermark. It reaches 20 only after all of this:
//
// 1. Every member has raised its write fence to 20, and so rejects client writes with a timestamp up to 20.
// 2. A scrub has run since, so n3 has the tombstone too.
// 3. Every member has waited out the requests in flight, which might carry a copy of A, and has flushed its disk.
//
// So no replica has A, no copy of it is on its way, and a tombstone up to the watermark means the same as no record.
// Each replica may remove it at its own pace. Step 3 rests on a timing assumption: if a repair is delayed beyond the
// wait, its sender suspects the receiver for the overdue response. The watermark stops while any peer is suspect.
//
// While n3 is down, the watermark stands still. A disk that is restored from before the delete is detected, and its
// resync drops A. A bucket mirrored from another cluster may still receive A, so callers pass a lower watermark.
//
// Step 1 takes the fence from a past reading of the slowest member's clock. So a value that had expired by the
// watermark is absent for every reader, and counts as a tombstone.

/**
 * Whether a replica may remove the record: it has no live value, and nothing in it is newer than the watermark.
 *
 * @param clusterWatermark for a `strong` or `siblings` record, pass it through `TombstoneGc.watermarkFor` first,
 *   because a watermark that was reached under an earlier release proves nothing about those modes
 */
export function isCollectable(record: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  if (record.timestamp > clusterWatermark) return false;
  if (record.mode === "siblings" && changesAfter(record, clusterWatermark)) return false;
  if (record.mode === "strong" && isReserved(record, clusterWatermark)) return false;
  return hasNoValue(record, clusterWatermark);
}

/** Whether the record has a write or an expiry above the watermark, which its `timestamp` does not show. */
function changesAfter(record: SiblingsRecord, clusterWatermark: HlcTimestamp): boolean {
  // Even a delete that added no version counts: other replicas may not have it yet.
  if (record.lastWriteAt > clusterWatermark) return true;
  // An expired version that has lost its value looks like a tombstone, but its expiry must be below the watermark too.
  return record.versions.some(
    (version) => version.expiresAt !== undefined && !isExpiredEverywhere(version, clusterWatermark),
  );
}

/**
 * Whether a transaction or a proposer still relies on the register. An intent's transaction may still commit. And an
 * acceptor must not forget a Paxos promise, unless the write fence replaces it: all ballots up to the fence are
 * rejected anyway.
 */
function isReserved(record: StrongRecord, clusterWatermark: HlcTimestamp): boolean {
  return record.intents.length > 0 || timestampOfBallot(record.promised) > clusterWatermark;
}

/** Whether the record becomes collectable without another write: all its values, if it has any, have a TTL. */
export function isShortLived(record: KvRecord): boolean {
  if (record.mode === "siblings")
    return record.versions.every((it) => it.content === undefined || it.expiresAt !== undefined);
  const single = record.mode === "lww" ? record : record.registerValue;
  return single === undefined || single.isDeleted || single.expires;
}

/** Whether the record is empty, a tombstone, or a value that has expired by every member's clock. */
export function hasNoValue({ versions }: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  return versions.every(
    (version) => version.content === undefined || isExpiredEverywhere(version, clusterWatermark),
  );
}

/**
 * Whether a `siblings` or `strong` record still stores a value that has expired by every member's clock. A repair then
 * removes the value: from a `siblings` record with {@link withoutExpired}, and from a `strong` record by proposing a
 * tombstone in a Paxos round.
 */
export function storesExpiredValue(record: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  // An `lww` record has one version, so once that has expired, the whole record is collectable.
  if (record.mode === "lww") return false;
  return record.versions.some(
    (version) => version.content !== undefined && isExpiredEverywhere(version, clusterWatermark),
  );
}

/** The record without the values of siblings that have expired by every clock. */
export function withoutExpired(
  key: RecordKey,
  record: SiblingsRecord,
  clusterWatermark: HlcTimestamp,
): SiblingsRecord {
  const entries = withoutDead(record.entries, ({ version }) =>
    isExpiredEverywhere(version, clusterWatermark),
  );
  return withChanges(key, record, { entries });
}

/**
 * For a record whose values have all expired. Unlike {@link withoutExpired}, which may discard whole versions, this
 * keeps each as a tombstone, because a change feed must still report them.
 */
export function withoutValues(
  key: RecordKey,
  record: SiblingsRecord,
  clusterWatermark: HlcTimestamp,
): SiblingsRecord {
  assert(
    hasNoValue(record, clusterWatermark),
    "only values that have expired by every clock are removed",
  );
  const entries = record.entries.map((entry) => ({
    ...entry,
    siblings: entry.siblings.map(({ asTombstone }) => asTombstone),
  }));
  return withChanges(key, record, { entries });
}

/**
 * Whether the version had already expired when the slowest member's clock showed the watermark.
 *
 * The expiry alone is not enough. Suppose that all clocks were ahead of real time when the watermark was taken, and
 * were then set back. A value written after that can have an expiry below the watermark although it is still live. Its
 * timestamp is above the watermark, because replicas accept no lower one, so the timestamp is checked too.
 */
export function isExpiredEverywhere(
  { content, timestamp, expiresAt, lease }: Version,
  clusterWatermark: HlcTimestamp,
): boolean {
  // After a forward step of the clocks, a long lock may still be held when the watermark passes its expiry.
  if (content !== undefined && isLongLease(lease)) return false;
  return (
    expiresAt !== undefined &&
    timestamp <= clusterWatermark &&
    expiresAt <= msOfTimestamp(clusterWatermark)
  );
}
