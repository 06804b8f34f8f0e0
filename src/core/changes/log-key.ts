import { allocateBytes, latin1Text, concatBytes } from "../encoding/bytes.ts";
import { CHECKSUM_BYTES, hasValidChecksum, writeChecksum } from "../encoding/checksum.ts";
import { ByteWriter } from "../encoding/codec.ts";
import { isBucketName, type BucketName, type Key } from "../ids.ts";
import { parseRecordKey, type RecordKey } from "../record-key.ts";

/**
 * The storage keys of a replica's change log and expiry index. The log numbers a bucket's changes in the order in which
 * this replica stored them, for change feeds. The index lists the records that have a TTL by their time of expiry.
 *
 *     'c' | bucket | 0x00 | number, 6 bytes big-endian      the value is the key that changed, and a CRC-32
 *     'e' | milliseconds since 1970, 6 bytes | record key   the value is ignored
 */
const KIND_CHANGE = 0x63;
const KIND_EXPIRY = 0x65;
/** See {@link mirroredName}. */
const MIRRORED = Uint8Array.of(1);
const NUMBER_BYTES = 6;
/** No entry has a greater number. */
const NUMBER_MAX = 2 ** (8 * NUMBER_BYTES) - 1;

export const CHANGES_RANGE = {
  after: Uint8Array.of(KIND_CHANGE),
  before: Uint8Array.of(KIND_CHANGE + 1),
};

export function changeKey(bucket: BucketName, number: number): Uint8Array {
  const bytes = allocateBytes(1 + bucket.length + 1 + NUMBER_BYTES);
  bytes[0] = KIND_CHANGE;
  for (let i = 0; i < bucket.length; i++) bytes[1 + i] = bucket.charCodeAt(i);
  bytes[1 + bucket.length] = 0;
  writeNumber(bytes, 2 + bucket.length, number);
  return bytes;
}

/** An upper bound for the bucket's log keys. */
export function changesEnd(bucket: BucketName): Uint8Array {
  return changeKey(bucket, NUMBER_MAX);
}

/** @returns undefined if it is not the key of a change */
export function parseChangeKey(
  bytes: Uint8Array,
): { readonly bucket: BucketName; readonly number: number } | undefined {
  const end = bytes.indexOf(0, 1);
  if (bytes[0] !== KIND_CHANGE || end < 0 || bytes.length !== end + 1 + NUMBER_BYTES)
    return undefined;
  const bucket = latin1Text(bytes.subarray(1, end));
  return isBucketName(bucket) ? { bucket, number: numberAt(bytes, end + 1) } : undefined;
}

/**
 * The stored value of a log entry: the client's key that changed, with a checksum.
 * @param name the entry's storage key, from {@link changeKey}. The checksum covers it too.
 */
export function changeValue(name: Uint8Array, key: Key): Uint8Array {
  const writer = new ByteWriter(key.length + CHECKSUM_BYTES);
  writer.bytes(key);
  writeChecksum(writer, name);
  return writer.written();
}

/** @returns undefined if the entry is corrupt */
export function parseChangeValue(name: Uint8Array, value: Uint8Array): Key | undefined {
  if (value.length <= CHECKSUM_BYTES || !hasValidChecksum(name, value)) return undefined;
  return value.subarray(0, value.length - CHECKSUM_BYTES) as Key;
}

/**
 * Marks a log entry as one that a mirror must not send, such as that of a record which came from its peer. The mark
 * takes no space: the entry is stored under `name`, but its checksum is computed over this variant. A reader calls
 * {@link parseChangeValue} with both names, and sees which one matches.
 */
export function mirroredName(name: Uint8Array): Uint8Array {
  return concatBytes([name, MIRRORED]);
}

export function expiryKey(expiresAt: number, key: RecordKey): Uint8Array {
  const bytes = allocateBytes(1 + NUMBER_BYTES + key.length);
  bytes[0] = KIND_EXPIRY;
  writeNumber(bytes, 1, expiresAt);
  bytes.set(key, 1 + NUMBER_BYTES);
  return bytes;
}

export const EXPIRIES_RANGE = {
  after: Uint8Array.of(KIND_EXPIRY),
  before: Uint8Array.of(KIND_EXPIRY + 1),
};

/** Sorts after the index entries that expire before this time, and before all others. */
export function expiryBound(ms: number): Uint8Array {
  const bytes = allocateBytes(1 + NUMBER_BYTES);
  bytes[0] = KIND_EXPIRY;
  writeNumber(bytes, 1, ms);
  return bytes;
}

/** @returns undefined if it is not the key of an expiry */
export function parseExpiryKey(
  bytes: Uint8Array,
): { readonly key: RecordKey; readonly expiresAt: number } | undefined {
  const key =
    bytes[0] === KIND_EXPIRY ? parseRecordKey(bytes.subarray(1 + NUMBER_BYTES)) : undefined;
  return key && { key, expiresAt: numberAt(bytes, 1) };
}

/** Divides instead of shifting, because JavaScript's shifts keep only 32 bits. */
function writeNumber(bytes: Uint8Array, at: number, number: number): void {
  let rest = number;
  for (let i = NUMBER_BYTES - 1; i >= 0; i--) {
    bytes[at + i] = rest % 256;
    rest = Math.floor(rest / 256);
  }
}

function numberAt(bytes: Uint8Array, at: number): number {
  let number = 0;
  for (let i = 0; i < NUMBER_BYTES; i++) number = number * 256 + (bytes[at + i] ?? 0);
  return number;
}
