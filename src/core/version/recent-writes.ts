import { assert } from "../assert.ts";
import { allocateBytes, EMPTY_BYTES, equalBytes, equalParts, hex } from "../encoding/bytes.ts";
import { ByteWriter, hexWordAt, u32At, u64At } from "../encoding/codec.ts";
import { NO_TIMESTAMP, TIMESTAMPS_PER_MS, type HlcTimestamp } from "../hlc.ts";
import type { WriteIdentity, WriteIdHash } from "./write-identity.ts";

/**
 * The list in every record of the key's latest writes, whether their versions are live or superseded. It makes writes
 * idempotent: an attempt that finds its write id here is not applied again. Entries as stored, newest first:
 *
 *     timestamp, 8 | hash of the write id, 8 | hash of the content, 4
 *
 * Invariant: a replica that has stored a write can find its id, here or in its write history, or reports that these
 * do not reach back that far. The version's own write id would not do. Suppose that A is written with the id X, then B,
 * and then a delayed attempt of X arrives: the record shows only B, so X would look new, and A would replace B. Two
 * rules keep the list usable as proof:
 *
 * - The oldest entries leave first. So the list is complete above {@link completeAbove}, and a replica can compute
 *   which entries a commit evicts ({@link firstEvicted}). It moves those into its write history, on disk, atomically
 *   with the record.
 * - In `lww` and `siblings` records, what is kept depends only on the set of writes: the newest RECENT_MAX of those
 *   within RECENT_MS of the newest. Merging thus stays commutative, associative and idempotent, and replicas converge
 *   on the same bytes. Entries are ordered as their bytes are.
 *
 * The record of a `strong` key (a register) is never merged, and its list grows by {@link withNewestEntry} instead.
 * docs/design/017-write-ids.md has the whole protocol.
 */
export type RecentWrites = Uint8Array;

/** Recent writes where they are, such as within a record. A view of them costs more than most work on them. */
export interface RecentRange {
  readonly bytes: Uint8Array;
  readonly recentStart: number;
  readonly recentEnd: number;
}

/** An entry among a record's recent writes. */
export interface KnownWrite {
  readonly timestamp: HlcTimestamp;
  readonly contentHash: number;
}

/** What a replica's write history reports about a write, which the record may no longer list. */
export interface PastWrite extends KnownWrite {
  /** In a `strong` bucket: false if the write may belong to a proposal that was abandoned. */
  readonly isDecided: boolean;
  /** The result of an increment. */
  readonly counter?: number | undefined;
}

/** Whether a write that its register no longer lists was applied. */
export type EarlierVerdict =
  /** It certainly was not. */
  | { readonly kind: "absent" }
  | { readonly kind: "applied"; readonly write: PastWrite }
  /**
   * A replica stored it, but perhaps in a proposal that was abandoned. Or, after a failover between mirrored clusters,
   * the other cluster may have applied it.
   */
  | { readonly kind: "in-doubt" }
  /** The replicas' histories do not reach back far enough. */
  | { readonly kind: "forgotten" };

export const RECENT_MAX = 16;
export const RECENT_MS = 10 * 60 * 1000;
export const RECENT_ENTRY_BYTES = 20;
const FULL_BYTES = RECENT_MAX * RECENT_ENTRY_BYTES;
/** The most writes that one Paxos proposal combines. It must equal the proposer's `COMBINED_WRITES_MAX`. */
const PROPOSAL_WRITES_MAX = RECENT_MAX / 2;
const TIMESTAMP_BYTES = 8;
export const ID_HASH_AT = TIMESTAMP_BYTES;
const ID_HASH_BYTES = 8;
const NO_ID_HASH = "0".repeat(2 * ID_HASH_BYTES) as WriteIdHash;

export function rangeOf(recent: RecentWrites): RecentRange {
  return { bytes: recent, recentStart: 0, recentEnd: recent.length };
}

/** The single entry for a newly created version. */
export function recentOf(
  timestamp: HlcTimestamp,
  { idHash, contentHash }: Pick<WriteIdentity, "idHash" | "contentHash">,
): RecentWrites {
  const writer = new ByteWriter(RECENT_ENTRY_BYTES);
  writer.u64(timestamp);
  writer.hex(idHash);
  writer.u32(contentHash);
  return writer.written();
}

/** Merges two lists. Returns one of its arguments, by identity, when the result equals it. */
export function mergeRecent(a: RecentWrites, b: RecentWrites): RecentWrites {
  if (isOneWriteAfter(rangeOf(a), rangeOf(b))) return a;
  const merged = trimmed(union(a, b));
  if (isSame(merged, a)) return a;
  return isSame(merged, b) ? b : merged;
}

/**
 * Puts an evicted write back on the list, so that the replicas that receive the record learn its id. The result may
 * exceed the limits, because trimming would drop that old entry again. A replica moves the excess into its history.
 */
export function withEntry(recent: RecentWrites, entry: RecentWrites): RecentWrites {
  return union(trimmed(recent), entry);
}

/**
 * The recent writes of a register with a new first entry. Registers are not merged, so an entry can stay until no
 * retry of it is accepted, even if a clock jumps forward. So a list that is not full has every write that can still be
 * retried.
 *
 * @param entry newer than all others
 * @param agedUpTo no attempt of a write with this timestamp or an earlier one is accepted any more
 */
export function withNewestEntry(
  recent: RecentWrites,
  entry: RecentWrites,
  agedUpTo: HlcTimestamp,
): RecentWrites {
  // An entry is too old only if it is both RECENT_MS older than the new one and not above `agedUpTo`.
  assert(entry.length === RECENT_ENTRY_BYTES, "a register's list grows by one entry");
  const oldest = Math.min(oldestKept(entry), agedUpTo + 1);
  const end = keptBytesOf(recent, FULL_BYTES - RECENT_ENTRY_BYTES, oldest);
  const longer = allocateBytes(RECENT_ENTRY_BYTES + end);
  longer.set(entry);
  longer.set(part(recent, 0, end), RECENT_ENTRY_BYTES);
  return longer;
}

/**
 * An entry that belongs to no write. It only makes later writes of an `lww` key take a higher timestamp than this one.
 * Suppose that a retry is stored at 100, while a delayed attempt of the same write may still arrive with 120. The retry
 * adds a placeholder at 120, so the next write gets at least 121, and the delayed attempt cannot overwrite it.
 */
export function placeholderEntry(timestamp: HlcTimestamp): RecentWrites {
  return recentOf(timestamp, { idHash: NO_ID_HASH, contentHash: 0 });
}

export function newestListed(recent: RecentWrites): HlcTimestamp {
  return recent.length === 0 ? NO_TIMESTAMP : timestampAt(recent, 0);
}

/** Whether the next write evicts an entry, however young. */
export function isFull(recent: RecentWrites): boolean {
  return recent.length >= FULL_BYTES;
}

/** Whether the list can take this many writes without evicting an entry for them. */
export function hasRoomFor(recent: RecentWrites, writes: number): boolean {
  return recent.length / RECENT_ENTRY_BYTES + writes <= RECENT_MAX;
}

/** No write above this timestamp has been evicted from the list, which must not be empty. */
export function completeAbove(recent: RecentWrites): HlcTimestamp {
  const last = recent.length - RECENT_ENTRY_BYTES;
  return (isFull(recent) ? timestampAt(recent, last) : oldestKept(recent)) as HlcTimestamp;
}

/**
 * The entries of `before` that are older than all of `after` are evicted.
 * @returns the offset in `before.bytes` of the newest of them; `before.recentEnd` if there are none
 */
export function firstEvicted(before: RecentRange, after: RecentRange): number {
  let at = before.recentEnd;
  if (after.recentEnd === after.recentStart) return at;
  while (at > before.recentStart && compareToOldest(before, at - RECENT_ENTRY_BYTES, after) < 0)
    at -= RECENT_ENTRY_BYTES;
  return at;
}

/**
 * For a register: whether the evicted writes are known to be decided. That is so if the later list continues the
 * earlier one: its oldest entry is in the earlier list, at position `PROPOSAL_WRITES_MAX` or beyond. A shorter overlap
 * could be just the writes of one proposal, made twice on different ancestors, one of which was abandoned.
 *
 * @param evictedAt the result of {@link firstEvicted}
 */
export function areConsecutive(
  before: RecentRange,
  after: RecentRange,
  evictedAt: number,
): boolean {
  return (
    evictedAt - before.recentStart >= PROPOSAL_WRITES_MAX * RECENT_ENTRY_BYTES &&
    compareToOldest(before, evictedAt - RECENT_ENTRY_BYTES, after) === 0
  );
}

function compareToOldest({ bytes }: RecentRange, at: number, other: RecentRange): number {
  return compareEntries(bytes, at, other.bytes, other.recentEnd - RECENT_ENTRY_BYTES);
}

export function timestampAt(bytes: Uint8Array, at: number): HlcTimestamp {
  return u64At(bytes, at) as HlcTimestamp;
}

export function contentHashAt(bytes: Uint8Array, at: number): number {
  return u32At(bytes, at + ID_HASH_AT + ID_HASH_BYTES);
}

/** The timestamp of each entry, by the hex text of that timestamp and its write id's hash. */
export function listedWrites(recent: RecentWrites): ReadonlyMap<string, HlcTimestamp> {
  const writes = new Map<string, HlcTimestamp>();
  for (let at = 0; at < recent.length; at += RECENT_ENTRY_BYTES) {
    const id = hex(recent.subarray(at, at + TIMESTAMP_BYTES + ID_HASH_BYTES));
    writes.set(id, timestampAt(recent, at));
  }
  return writes;
}

/** The newest entry of this write id. */
export function findRecent(recent: RecentWrites, id: WriteIdHash): KnownWrite | undefined {
  // `id` is hex text. These are the first four bytes that it encodes.
  const high = hexWordAt(id, 0);
  for (let at = 0; at < recent.length; at += RECENT_ENTRY_BYTES) {
    const idAt = at + ID_HASH_AT;
    // The first byte rules out nearly every entry.
    if (recent[idAt] !== high >>> 24 || u32At(recent, idAt) !== high >>> 0) continue;
    if (u32At(recent, idAt + 4) !== hexWordAt(id, 8) >>> 0) continue;
    return { timestamp: timestampAt(recent, at), contentHash: contentHashAt(recent, at) };
  }
  return undefined;
}

/**
 * Whether the write with exactly this timestamp, such as the one that an `If-Match` names, is listed. All later writes
 * then are too, because the oldest entries are evicted first.
 */
export function listsWriteAt(recent: RecentWrites, timestamp: HlcTimestamp): boolean {
  for (let at = 0; at < recent.length; at += RECENT_ENTRY_BYTES) {
    if (timestampAt(recent, at) === timestamp) return true;
  }
  return false;
}

/**
 * Whether a write with this timestamp that is not listed may have been merged and then evicted, by many newer writes or
 * by a single one whose clock was far ahead.
 */
export function hasEvicted(recent: RecentWrites, timestamp: HlcTimestamp): boolean {
  return recent.length > 0 && timestamp <= completeAbove(recent);
}

/**
 * Whether `a` is `b` plus one newer write, and so is the result of their merge. This is so for nearly every record that
 * arrives, compared with the stored one, and one comparison of bytes shows it.
 */
export function isOneWriteAfter(a: RecentRange, b: RecentRange): boolean {
  const aBytes = a.recentEnd - a.recentStart;
  const bBytes = b.recentEnd - b.recentStart;
  // `withEntry` can make a list too long, and it must then be trimmed.
  if (aBytes === 0 || aBytes > FULL_BYTES) return false;
  const olderBytes = aBytes - RECENT_ENTRY_BYTES;
  // `b` must be as long as the older part of `a`. It may be longer if `a` is full, and so has evicted `b`'s oldest.
  const lengthFits = aBytes === FULL_BYTES ? bBytes >= olderBytes : bBytes === olderBytes;
  const olderAt = a.recentStart + RECENT_ENTRY_BYTES;
  return lengthFits && equalParts(a.bytes, olderAt, b.bytes, b.recentStart, olderBytes);
}

/** Lists that differ usually do so in their newest entry, which can be compared without a native call. */
function isSame(a: RecentWrites, b: RecentWrites): boolean {
  return a.length === b.length && compareEntries(a, 0, b, 0) === 0 && equalBytes(a, b);
}

/** Merges two lists in descending order into one. */
function union(a: RecentWrites, b: RecentWrites): RecentWrites {
  if (a.length === 0) return b;
  if (b.length === 0) return a;
  const out = allocateBytes(a.length + b.length);
  let length = 0;
  let i = 0;
  let j = 0;
  while (i < a.length && j < b.length) {
    const order = compareEntries(a, i, b, j);
    const from = order >= 0 ? a : b;
    const at = order >= 0 ? i : j;
    for (let k = 0; k < RECENT_ENTRY_BYTES; k++) out[length + k] = from[at + k] ?? 0;
    length += RECENT_ENTRY_BYTES;
    if (order >= 0) i += RECENT_ENTRY_BYTES;
    if (order <= 0) j += RECENT_ENTRY_BYTES;
  }
  const rest = i < a.length ? part(a, i, a.length) : part(b, j, b.length);
  out.set(rest, length);
  return part(out, 0, length + rest.length);
}

/** Compares the entries in place: a view of each would cost more than the comparison. */
function compareEntries(a: RecentWrites, i: number, b: RecentWrites, j: number): number {
  for (let k = 0; k < RECENT_ENTRY_BYTES; k++) {
    const order = (a[i + k] ?? 0) - (b[j + k] ?? 0);
    if (order !== 0) return order;
  }
  return 0;
}

/** Keeps the newest RECENT_MAX entries of those within RECENT_MS of the newest. */
function trimmed(sorted: RecentWrites): RecentWrites {
  if (sorted.length === 0) return EMPTY_BYTES;
  return part(sorted, 0, keptBytesOf(sorted, FULL_BYTES, oldestKept(sorted)));
}

/** The length of the list when it is cut to `bytesMax`, and has lost its entries below the timestamp `oldest`. */
function keptBytesOf(sorted: RecentWrites, bytesMax: number, oldest: number): number {
  let end = Math.min(sorted.length, bytesMax);
  while (end > 0 && timestampAt(sorted, end - RECENT_ENTRY_BYTES) < oldest)
    end -= RECENT_ENTRY_BYTES;
  return end;
}

/** Avoids creating a view if the range covers the entire list. */
function part(recent: RecentWrites, start: number, end: number): RecentWrites {
  return end - start === recent.length ? recent : recent.subarray(start, end);
}

/** The oldest timestamp that is kept, relative to the newest entry. */
function oldestKept(recent: RecentWrites): number {
  return timestampAt(recent, 0) - RECENT_MS * TIMESTAMPS_PER_MS;
}
