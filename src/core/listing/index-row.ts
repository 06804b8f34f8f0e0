import { allocateBytes, concatBytes } from "../encoding/bytes.ts";
import { crc32 } from "../encoding/hash.ts";
import { timestampOfMs, type HlcTimestamp } from "../hlc.ts";
import type { BucketName, Key } from "../ids.ts";
import {
  bucketNameEnd,
  bucketOfRecordKey,
  keyOfRecordKey,
  parseRecordKey,
  partitionOfRecordKey,
  recordKey,
  recordKeyPrefix,
  type RecordKey,
} from "../record-key.ts";
import type { KvRecord } from "../version/record.ts";
import { kindOfLease } from "../version/strong/lease.ts";
import { boundsIn, type KeyRange } from "./key-range.ts";

// The rows of the listing index (docs/design/022-listing-index.md). A row's key is its record's key without the
// partition, so a bucket's keys are in order across all partitions. With sizes in bytes:
//
//     key     'k' | bucket | partitionSegments, or 0x00 | key
//     value   partition, 2 | [expiry, 8] | CRC-32 of the row's key and everything before, 5
//
// The value's numbers have seven bits in each byte, because a scan of ASCII values costs less (`hasAsciiValues`).
// A row has no version, so an overwrite leaves it as it is unless the expiry changes.

const KIND_ROW = 0x6b;
/** A record key's kind and partition. */
const RECORD_HEAD_BYTES = 3;
const PARTITION_BYTES = 2;
const EXPIRY_BYTES = 8;
const CHECKSUM_BYTES = 5;
const PLAIN_BYTES = PARTITION_BYTES + CHECKSUM_BYTES;
const RADIX = 128;

/** The key range of all rows. */
export const ROW_RANGE = { after: Uint8Array.of(KIND_ROW), before: Uint8Array.of(KIND_ROW + 1) };

/**
 * What a row says of its key:
 *
 * - `plain`: it has an `lww` or `strong` value without expiry. The merge of two such records is one of them, so a
 *   listing of names needs no record. Two live `siblings` records can merge to a deleted one, and are never plain.
 * - A number: it is not live from this Unix millisecond on. Until then, a listing reads its record.
 * - undefined: it is not live at any time, and has no row.
 */
export type Liveness = "plain" | number | undefined;

/** The liveness of a key that no clock ends, and of one whose record is unreadable or unconfirmed. */
export const NO_EXPIRY = Number.MAX_SAFE_INTEGER;

/** Agrees with `isLive` at every timestamp. The record's values are not needed. */
export function livenessOf(record: KvRecord | undefined): Liveness {
  if (record === undefined) return undefined;
  if (record.mode !== "siblings" && !record.expires) return record.isDeleted ? undefined : "plain";
  const single = record.mode === "strong" ? record.registerValue : record;
  let liveness: number | undefined;
  for (const { content, expiresAt = NO_EXPIRY, lease } of single?.versions ?? []) {
    if (content === undefined) continue;
    // A lock is live until its tombstone is written.
    liveness = Math.max(liveness ?? 0, kindOfLease(lease) === "requested" ? NO_EXPIRY : expiresAt);
  }
  return liveness;
}

export function hasExpired(liveness: Liveness, clock: HlcTimestamp): liveness is number {
  return typeof liveness === "number" && timestampOfMs(liveness) <= clock;
}

export function isRowKey(key: Uint8Array): boolean {
  return key[0] === KIND_ROW;
}

/** Also converts a bound on record keys into one on rows. */
export function rowKeyOf(address: Uint8Array): Uint8Array {
  const key = allocateBytes(address.length - RECORD_HEAD_BYTES + 1);
  key[0] = KIND_ROW;
  for (let at = 1; at < key.length; at++) key[at] = address[at + RECORD_HEAD_BYTES - 1] ?? 0;
  return key;
}

/** The entry to store for a record. Its value is undefined if the record needs no row. */
export function rowOf(
  address: RecordKey,
  liveness: Liveness,
): { readonly key: Uint8Array; readonly value: Uint8Array | undefined } {
  const key = rowKeyOf(address);
  if (liveness === undefined) return { key, value: undefined };
  const value = allocateBytes(PLAIN_BYTES + (liveness === "plain" ? 0 : EXPIRY_BYTES));
  const end = value.length - CHECKSUM_BYTES;
  writeNumber(value, 0, PARTITION_BYTES, partitionOfRecordKey(address));
  if (liveness !== "plain") writeNumber(value, PARTITION_BYTES, end, liveness);
  writeNumber(value, end, value.length, crc32(value, crc32(key), 0, end));
  return { key, value };
}

/** @returns undefined if the row is corrupt */
export function livenessInRow(key: Uint8Array, value: Uint8Array): Liveness {
  const isPlain = value.length === PLAIN_BYTES;
  if (!isPlain && value.length !== PLAIN_BYTES + EXPIRY_BYTES) return undefined;
  const end = value.length - CHECKSUM_BYTES;
  if (crc32(value, crc32(key), 0, end) !== numberIn(value, end, value.length)) return undefined;
  return isPlain ? "plain" : numberIn(value, PARTITION_BYTES, end);
}

export function partitionInRow(value: Uint8Array): number {
  return numberIn(value, 0, PARTITION_BYTES);
}

function writeNumber(bytes: Uint8Array, start: number, end: number, number: number): void {
  for (let at = end - 1, rest = number; at >= start; at--, rest = Math.floor(rest / RADIX))
    bytes[at] = rest % RADIX;
}

function numberIn(bytes: Uint8Array, start: number, end: number): number {
  let number = 0;
  for (let at = start; at < end; at++) number = number * RADIX + (bytes[at] ?? 0);
  return number;
}

/** The client's key, as a view. */
export function keyInRow(key: Uint8Array, bucket: BucketName): Key {
  return key.subarray(1 + bucket.length + 1) as Key;
}

/** @returns undefined if no record has a row with this key */
export function recordKeyOfRow(key: Uint8Array): RecordKey | undefined {
  const unplaced = concatBytes([recordKeyPrefix(0), key.subarray(1)]) as RecordKey;
  const nameEnd = bucketNameEnd(unplaced);
  if (nameEnd <= RECORD_HEAD_BYTES) return undefined;
  return parseRecordKey(
    recordKey(bucketOfRecordKey(unplaced), keyOfRecordKey(unplaced), unplaced[nameEnd]),
  );
}

/** The exclusive bounds of the range's rows. `after` is the lower one, whatever the direction. */
export function rowBoundsOf(range: KeyRange): ReturnType<typeof boundsIn> {
  const { after, before, reverse } = boundsIn(range, 0);
  return { after: rowKeyOf(after), before: rowKeyOf(before), reverse };
}
