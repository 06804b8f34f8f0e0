import { allocateBytes, EMPTY_BYTES, equalBytes, hex } from "../encoding/bytes.ts";
import { ByteReader, ByteWriter } from "../encoding/codec.ts";
import { TIMESTAMPS_PER_MS, type HlcTimestamp } from "../hlc.ts";
import type { WriteIdentity, WriteIdHash } from "./write-identity.ts";

/**
 * The writes of a key that a record has merged recently, live or superseded. They make writes idempotent: a retry is
 * recognised, even after other writes came in between. Entries as stored, newest first:
 *
 *     timestamp, 8 | hash of the write id, 8 | hash of the content, 4
 *
 * Entries are ordered as their bytes are. What is kept depends only on the set of writes (the newest RECENT_MAX
 * of those within RECENT_MS of the newest), so merging stays commutative, associative and idempotent.
 */
export type RecentWrites = Uint8Array;

/** An entry among a record's recent writes. */
export interface KnownWrite {
  readonly timestamp: HlcTimestamp;
  readonly contentHash: number;
}

export const RECENT_MAX = 16;
export const RECENT_MS = 10 * 60 * 1000;
export const RECENT_ENTRY_BYTES = 20;
const TIMESTAMP_BYTES = 8;
const ID_HASH_BYTES = 8;

/** The single entry for a newly created version. */
export function recentOf(
  timestamp: HlcTimestamp,
  { idHash, contentHash }: WriteIdentity,
): RecentWrites {
  const writer = new ByteWriter(RECENT_ENTRY_BYTES);
  writer.u64(timestamp);
  writer.hex(idHash);
  writer.u32(contentHash);
  return writer.written();
}

/** Returns one of its arguments, by identity, when the result equals it. */
export function mergeRecent(a: RecentWrites, b: RecentWrites): RecentWrites {
  if (follows(a, b)) return a;
  const merged = trimmed(union(a, b));
  if (isSame(merged, a)) return a;
  return isSame(merged, b) ? b : merged;
}

/** The newest entry of this write id. */
export function findRecent(recent: RecentWrites, id: WriteIdHash): KnownWrite | undefined {
  const firstByte = Number.parseInt(id.slice(0, 2), 16);
  for (let at = 0; at < recent.length; at += RECENT_ENTRY_BYTES) {
    const idAt = at + TIMESTAMP_BYTES;
    // This byte rules out nearly every entry, without making a text of its hash.
    if (recent[idAt] !== firstByte) continue;
    if (hex(recent.subarray(idAt, idAt + ID_HASH_BYTES)) !== id) continue;
    const reader = new ByteReader(recent, at);
    const timestamp = reader.u64() as HlcTimestamp;
    reader.skip(ID_HASH_BYTES);
    return { timestamp, contentHash: reader.u32() };
  }
  return undefined;
}

/**
 * Whether all writes since the one with this timestamp are listed. They are if that write is, because the oldest
 * entries are evicted first.
 */
export function remembersSince(recent: RecentWrites, timestamp: HlcTimestamp): boolean {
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
  if (recent.length === 0) return false;
  const isFull = recent.length === RECENT_MAX * RECENT_ENTRY_BYTES;
  const oldest = isFull
    ? timestampAt(recent, recent.length - RECENT_ENTRY_BYTES)
    : oldestKept(recent);
  return timestamp <= oldest;
}

/**
 * Whether `a` is `b` plus one newer write. This is so for nearly every record that arrives, compared with the
 * stored one, and one comparison of bytes shows it.
 */
function follows(a: RecentWrites, b: RecentWrites): boolean {
  const older = a.length - RECENT_ENTRY_BYTES;
  if (older < 0 || (b.length !== older && a.length !== RECENT_MAX * RECENT_ENTRY_BYTES))
    return false;
  return b.length >= older && equalBytes(a.subarray(RECENT_ENTRY_BYTES), b.subarray(0, older));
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
    const [from, at] = order >= 0 ? [a, i] : [b, j];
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

function trimmed(sorted: RecentWrites): RecentWrites {
  if (sorted.length === 0) return EMPTY_BYTES;
  const oldest = oldestKept(sorted);
  let end = Math.min(sorted.length, RECENT_MAX * RECENT_ENTRY_BYTES);
  while (timestampAt(sorted, end - RECENT_ENTRY_BYTES) < oldest) end -= RECENT_ENTRY_BYTES;
  return part(sorted, 0, end);
}

/** Avoids creating a view if the range covers the entire list. */
function part(recent: RecentWrites, start: number, end: number): RecentWrites {
  return end - start === recent.length ? recent : recent.subarray(start, end);
}

/** The oldest timestamp that is kept, relative to the newest entry. */
function oldestKept(recent: RecentWrites): number {
  return timestampAt(recent, 0) - RECENT_MS * TIMESTAMPS_PER_MS;
}

function timestampAt(recent: RecentWrites, at: number): number {
  return new ByteReader(recent, at).u64();
}
