import { assert } from "./assert.ts";
import { segmentsEnd } from "./partition-key.ts";
import { allocateBytes, EMPTY_BYTES, latin1Text } from "./encoding/bytes.ts";
import { hash32 } from "./encoding/hash.ts";
import {
  BUCKET_NAME_LENGTH_MAX,
  isBucketName,
  KEY_BYTES_MAX,
  type BucketName,
  type Key,
} from "./ids.ts";
import { partitionOf } from "./partition.ts";

/**
 * The address of a record, in the bytes under which LevelDB and the peer protocol know it:
 *
 *     'r' | partition, 2 bytes big-endian | bucket | partitionSegments, or 0x00 | key
 *
 * Each partition is therefore one contiguous range, each bucket is one within it, and listing is in key order.
 * The byte after the bucket is at most 9, and no name contains such a low byte. So it ends
 * the name, and no address is a prefix of another bucket's. It also says how the key was placed (see {@link
 * PlacedBucket}), so the partition can be verified without the cluster configuration.
 *
 * The records of the bucket's history follow its keys, with the byte {@link HISTORY_SEGMENTS}.
 */
export type RecordKey = Uint8Array & { readonly __brand: "RecordKey" };

const KIND_RECORD = 0x72;
const PARTITION_OFFSET = 1;
const BUCKET_OFFSET = 3;
/** In place of `partitionSegments`: the "key" is a name in the bucket's history, whose first byte is its partition. */
export const HISTORY_SEGMENTS = 9;
// Lookup tables, indexed by byte: may it be the first character of a bucket name, and may it be a later one?
const BEGINS_NAME = mayFollow("");
const CONTINUES_NAME = mayFollow("a");

export interface PlacedBucket {
  readonly bucket: BucketName;
  /**
   * If set, only this many leading `/`-separated segments of a key, its partition key, decide its partition. Otherwise
   * the whole key does.
   */
  readonly partitionSegments?: number | undefined;
}

/**
 * The address of a client's key. Its partition is a hash of the bucket and the key, or of the key's first segments.
 *
 * @param partitionSegments the bucket property, which must be passed if the bucket has it
 */
export function recordKey(bucket: BucketName, key: Key, partitionSegments?: number): RecordKey {
  const bytes = addressOf(bucket, key, partitionSegments);
  return setPartition(bytes, hashedPartition(bytes, BUCKET_OFFSET + bucket.length)) as RecordKey;
}

export function partitionOfPartitionKey(
  { bucket, partitionSegments }: PlacedBucket,
  partitionKey: Uint8Array,
): number {
  return hashedPartition(
    addressOf(bucket, partitionKey, partitionSegments),
    BUCKET_OFFSET + bucket.length,
  );
}

/** The address of a key in this partition. For a key prefix, it returns the prefix of the matching addresses. */
export function recordKeyIn(
  partition: number,
  { bucket, partitionSegments }: PlacedBucket,
  key: Uint8Array,
): Uint8Array {
  return setPartition(addressOf(bucket, key, partitionSegments), partition);
}

/** Leaves the partition unset. */
function addressOf(bucket: BucketName, key: Uint8Array, partitionSegments = 0): Uint8Array {
  const bytes = allocateBytes(BUCKET_OFFSET + bucket.length + 1 + key.length);
  bytes[0] = KIND_RECORD;
  for (let i = 0; i < bucket.length; i++) bytes[BUCKET_OFFSET + i] = bucket.charCodeAt(i);
  bytes[BUCKET_OFFSET + bucket.length] = partitionSegments;
  bytes.set(key, BUCKET_OFFSET + bucket.length + 1);
  return bytes;
}

/** @returns `bytes` */
function setPartition(bytes: Uint8Array, partition: number): Uint8Array {
  bytes[PARTITION_OFFSET] = partition >> 8;
  bytes[PARTITION_OFFSET + 1] = partition & 0xff;
  return bytes;
}

/** Hashes the address from its bucket to the end of its partition key, or to its own end if it has none. */
function hashedPartition(bytes: Uint8Array, nameEnd: number): number {
  const partitionSegments = bytes[nameEnd] ?? 0;
  if (partitionSegments === HISTORY_SEGMENTS) return bytes[nameEnd + 1] ?? 0;
  // undefined if the bucket has no partition keys, or the key has too few segments. `hash32` then reads to the end.
  const end = segmentsEnd(bytes, nameEnd + 1, partitionSegments);
  return partitionOf(hash32(bytes, 0, BUCKET_OFFSET, end));
}

/** The offset of the byte that ends the bucket name, or -1. */
export function bucketNameEnd(bytes: Uint8Array): number {
  for (let at = BUCKET_OFFSET; at < bytes.length; at++) if (endsName(bytes[at])) return at;
  return -1;
}

function endsName(byte: number | undefined): boolean {
  return byte !== undefined && byte <= HISTORY_SEGMENTS;
}

/** The exclusive bounds of a bucket's addresses within a partition, however they were placed. No key is empty. */
export function recordKeysOf(
  partition: number,
  bucket: BucketName,
): { readonly after: Uint8Array; readonly before: Uint8Array } {
  const after = recordKeyIn(partition, { bucket }, EMPTY_BYTES);
  const before = Uint8Array.from(after);
  before[before.length - 1] = HISTORY_SEGMENTS + 1;
  return { after, before };
}

/** Sorts below every address of this partition and above those of all earlier ones; not an address itself. */
export function recordKeyPrefix(partition: number): Uint8Array {
  return Uint8Array.of(KIND_RECORD, partition >> 8, partition & 0xff);
}

/** Stands for a key in logs, because keys themselves are never logged. `kv key locate` shows it. */
export function keyHash(address: RecordKey): string {
  // Rebuilt without `partitionSegments`, because the audit log hashes keys before it has looked up their bucket.
  const plain = recordKey(bucketOfRecordKey(address), keyOfRecordKey(address));
  return hash32(plain).toString(16).padStart(8, "0");
}

/** Checks only the kind byte. {@link parseRecordKey} detects corruption in the rest. */
export function isRecordKey(bytes: Uint8Array): bytes is RecordKey {
  return bytes[0] === KIND_RECORD;
}

/** @returns undefined unless `bytes` is exactly what {@link recordKey} makes of its bucket and key. */
export function parseRecordKey(bytes: Uint8Array): RecordKey | undefined {
  if (bytes[0] !== KIND_RECORD) return undefined;
  const end = bucketNameEnd(bytes);
  if (end <= BUCKET_OFFSET) return undefined;
  const keyBytes = bytes.length - 1 - end;
  if (keyBytes < 1 || keyBytes > KEY_BYTES_MAX) return undefined;
  if (!hasValidBucketName(bytes, end)) return undefined;
  const partition = hashedPartition(bytes, end);
  const stated = partitionOfRecordKey(bytes as RecordKey);
  return stated === partition ? (bytes as RecordKey) : undefined;
}

/** Validates the bytes in place, because decoding them to a string would cost more than all other checks together. */
function hasValidBucketName(bytes: Uint8Array, end: number): boolean {
  if (end - BUCKET_OFFSET > BUCKET_NAME_LENGTH_MAX) return false;
  for (let at = BUCKET_OFFSET; at < end; at++) {
    const allowed = at === BUCKET_OFFSET ? BEGINS_NAME : CONTINUES_NAME;
    if (allowed[bytes[at] ?? 0] !== true) return false;
  }
  return true;
}

/** For each byte, whether it may follow this text in the name of a bucket. */
function mayFollow(text: string): readonly boolean[] {
  return Array.from({ length: 256 }, (_, byte) => isBucketName(text + String.fromCharCode(byte)));
}

export function partitionOfRecordKey(address: RecordKey): number {
  return ((address[PARTITION_OFFSET] ?? 0) << 8) | (address[PARTITION_OFFSET + 1] ?? 0);
}

/** Each operation asks for its bucket several times. Reusing the string saves decoding it, and hashing it for a Map. */
let lastBucket: BucketName | undefined;

export function bucketOfRecordKey(address: RecordKey): BucketName {
  if (lastBucket !== undefined && isInBucket(address, lastBucket)) return lastBucket;
  const end = bucketNameEnd(address);
  assert(end > BUCKET_OFFSET, "a record key names its bucket");
  lastBucket = latin1Text(address.subarray(BUCKET_OFFSET, end)) as BucketName;
  return lastBucket;
}

/** Compares the bucket name without decoding it to a string. */
export function isInBucket(address: RecordKey, bucket: BucketName): boolean {
  if (!endsName(address[BUCKET_OFFSET + bucket.length])) return false;
  for (let i = 0; i < bucket.length; i++) {
    if (address[BUCKET_OFFSET + i] !== bucket.charCodeAt(i)) return false;
  }
  return true;
}

/** A view, not a copy. */
export function keyOfRecordKey(address: RecordKey): Key {
  const end = bucketNameEnd(address);
  assert(end > BUCKET_OFFSET, "a record key has a key");
  return address.subarray(end + 1) as Key;
}

export function isHistoryKey(address: RecordKey): boolean {
  return address[bucketNameEnd(address)] === HISTORY_SEGMENTS;
}

/** False for a record of the history, or of an earlier bucket of the same name that placed its keys differently. */
export function isPlacedBy(
  address: RecordKey,
  { partitionSegments = 0 }: Pick<PlacedBucket, "partitionSegments">,
): boolean {
  return address[bucketNameEnd(address)] === partitionSegments;
}
