import { concatBytes, EMPTY_BYTES } from "../encoding/bytes.ts";
import { ByteReader, ByteWriter } from "../encoding/codec.ts";
import { digestOfBytes } from "../encoding/hash.ts";
import { END_OF_TIME, type HlcTimestamp } from "../hlc.ts";
import type { BucketName, Key } from "../ids.ts";
import type { KeyRange } from "../listing/key-range.ts";
import {
  bucketOfRecordKey,
  HISTORY_SEGMENTS,
  keyOfRecordKey,
  partitionOfRecordKey,
  recordKey,
  type RecordKey,
} from "../record-key.ts";
import { encodeRecord, type LwwRecord } from "../version/lww/lww-record.ts";
import { withoutValue } from "../version/metadata-record.ts";
import type { Version, VersionRef } from "../version/version.ts";
import { refOf } from "./origin.ts";

// An entry is the `lww` record of a version that was replaced. The record's timestamp says when, and its other fields
// are the version's own. The version's timestamp is in the entry's name. With sizes in bytes:
//
//     partition, 1 | SHA-256 of the key, 16 | END_OF_TIME − timestamp, 8 | tag, 4
//
// So a key's entries are adjacent, newest first, and on the key's replicas. The first two fields alone name its purge
// marker. A hash stands for the key, so that a name is never too long for a listing. It must be cryptographic, or a
// user could make up a key that shares the history of one to which they have no access.

const KEY_HASH_BYTES = 16;
const KEY_PART_BYTES = 1 + KEY_HASH_BYTES;
const NAME_BYTES = KEY_PART_BYTES + 8 + 4;

export interface ReplacedVersion {
  readonly version: Version;
  /** No earlier than the write that replaced it, and later if the replica has missed that write. */
  readonly replacedAt: HlcTimestamp;
}

/** The addresses of one key's history. */
export class EntryAddresses {
  readonly #bucket: BucketName;
  readonly #keyPart: Key;

  constructor(key: RecordKey) {
    const writer = new ByteWriter(KEY_PART_BYTES);
    writer.u8(partitionOfRecordKey(key));
    writer.text(digestOfBytes(keyOfRecordKey(key)).slice(0, KEY_HASH_BYTES));
    this.#bucket = bucketOfRecordKey(key);
    this.#keyPart = writer.written() as Key;
  }

  get marker(): RecordKey {
    return recordKey(this.#bucket, this.#keyPart, HISTORY_SEGMENTS);
  }

  of(ref: VersionRef): RecordKey {
    return recordKey(this.#bucket, this.#nameOf(ref), HISTORY_SEGMENTS);
  }

  /** The entries up to this timestamp, newest first. With `END_OF_TIME`, the purge marker precedes them. */
  upTo(timestamp: HlcTimestamp): KeyRange {
    return this.#rangeAfter(timestamp === END_OF_TIME ? undefined : this.#boundAbove(timestamp));
  }

  /** The entries above this timestamp, oldest first. */
  above(timestamp: HlcTimestamp): KeyRange {
    const range = this.#rangeAfter(this.#boundAbove(timestamp));
    return { ...range, before: this.#keyPart, reverse: true };
  }

  #rangeAfter(after: Key | undefined): KeyRange {
    const prefix = this.#keyPart;
    return { bucket: this.#bucket, partitionSegments: HISTORY_SEGMENTS, prefix, after };
  }

  /** Lies between the entries above the timestamp and the others, and is itself no entry's name. */
  #boundAbove(timestamp: HlcTimestamp): Key {
    const name = this.#nameOf({ timestamp: (timestamp + 1) as HlcTimestamp, tag: 0xffff_ffff });
    return concatBytes([name, Uint8Array.of(0)]) as Key;
  }

  #nameOf({ timestamp, tag }: VersionRef): Key {
    const writer = new ByteWriter(NAME_BYTES);
    writer.bytes(this.#keyPart);
    writer.u64(END_OF_TIME - timestamp);
    writer.u32(tag);
    return writer.written() as Key;
  }
}

/** @returns undefined for the name of a purge marker */
export function refInName(name: Key): VersionRef | undefined {
  if (name.length !== NAME_BYTES) return undefined;
  const reader = new ByteReader(name, KEY_PART_BYTES);
  return { timestamp: (END_OF_TIME - reader.u64()) as HlcTimestamp, tag: reader.u32() };
}

export function entryOf(
  addresses: EntryAddresses,
  { version, replacedAt }: ReplacedVersion,
): { readonly key: RecordKey; readonly record: LwwRecord } {
  const key = addresses.of(refOf(version));
  const replaced = { ...version, timestamp: replacedAt, isReplaced: true };
  return { key, record: encodeRecord(key, replaced, EMPTY_BYTES) };
}

/** The inverse of {@link entryOf}. */
export function versionIn({ timestamp }: VersionRef, entry: LwwRecord): ReplacedVersion {
  const version = { ...entry.version, timestamp, isReplaced: undefined };
  return { version, replacedAt: entry.timestamp };
}

/** What is recorded of a version if the disk has no room for its value. */
export function withValueDropped(version: Version): Version {
  const origin = { user: undefined, replaces: [], ...version.origin, isValueDropped: true };
  return { ...withoutValue(version), origin };
}
