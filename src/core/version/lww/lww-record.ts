import { ACTOR_BYTES, readActor } from "../../encoding/actor.ts";
import { CHECKSUM_BYTES, writeChecksum } from "../../encoding/checksum.ts";
import { ByteReader, ByteWriter, NewerFormatError, u64At } from "../../encoding/codec.ts";
import type { HlcTimestamp } from "../../hlc.ts";
import type { RecordKey } from "../../record-key.ts";
import {
  RECENT_ENTRY_BYTES,
  RECENT_MAX,
  type RecentRange,
  type RecentWrites,
} from "../recent-writes.ts";
import {
  FIELDS_BYTES_MAX,
  fieldsBytes,
  FLAG_EXPIRY,
  FLAG_ORIGIN,
  FLAG_REPLACED,
  FLAG_TOMBSTONE,
  FLAGS_KNOWN,
  FLAGS_WITHOUT_EXPIRY,
  flagsOf,
  readFields,
  skipFields,
  writeFields,
} from "../version-fields.ts";
import type { Version } from "../version.ts";
import { FORMAT, FORMAT_WITHOUT_RECENT, MODE_LWW } from "../record-format.ts";

/**
 * The record of a key in an `lww` bucket: one version, and the key's recent writes. `bytes` is its encoding,
 * the same on disk and on the wire. The coordinator that creates a record encodes it once, and its checksum is
 * checked wherever it arrives:
 *
 *     format 2 | mode 1 | flags | timestamp, 8 | actor, 12 | expiry, 8? | lease, 17? | origin? | write id
 *     | content type? | content encoding? | recent: count, entries of 20 | value
 *     | CRC-32 of record key and everything before, 4
 *
 * Sizes in bytes follow a comma; `format` and `mode` are one byte each, shown with their values. A field
 * with `?` is present only if its flag is set. The actor identifies the writer, and breaks ties between timestamps. The
 * recent writes are the key's latest write ids, by which a retry is recognised.
 *
 * Format 1 had neither expiry nor recent writes; it is still read.
 *
 * The checksum covers the record key, so a record found under another key counts as corrupt too. The record has
 * a checksum of its own because LevelDB, through its Node binding, returns wrong bytes silently after a bit flip.
 *
 * Replicas compare timestamps and pass bytes on, so the other fields of a version are decoded only on demand.
 */
export class LwwRecord implements RecentRange {
  readonly kind = "record";
  readonly mode = "lww";
  readonly bytes: Uint8Array;
  /** The offset in `bytes` of the count of recent writes; 0 in format 1, which has none. */
  readonly recentAt: number;
  #version: Version | undefined;
  #recent: RecentWrites | undefined;

  /** Only for the codec below, which has validated `bytes`. */
  constructor(bytes: Uint8Array, recentAt: number) {
    this.bytes = bytes;
    this.recentAt = recentAt;
  }

  get timestamp(): HlcTimestamp {
    return lwwTimestampAt(this.bytes, 0);
  }

  get recentStart(): number {
    return this.recentAt + 1;
  }

  get recentEnd(): number {
    return recentEndOf(this.bytes, this.recentAt);
  }

  get recent(): RecentWrites {
    return (this.#recent ??= this.bytes.subarray(this.recentStart, this.recentEnd));
  }

  /** The size of the value, without decoding it. */
  get valueBytes(): number {
    if (this.recentAt === 0) return this.version.content?.value.length ?? 0;
    return this.bytes.length - CHECKSUM_BYTES - this.recentEnd;
  }

  get version(): Version {
    return (this.#version ??= decodeVersion(this.bytes));
  }

  get versions(): readonly Version[] {
    return this.isEntry ? [] : [this.version];
  }

  /**
   * Whether it is a history entry. That counts as a tombstone: it is deleted, and has no `versions`. So listings, quotas
   * and garbage collection need not know of entries. Only `version` shows what it holds.
   */
  get isEntry(): boolean {
    return ((this.bytes[FLAGS_OFFSET] ?? 0) & FLAG_REPLACED) !== 0;
  }

  get hasOrigin(): boolean {
    return ((this.bytes[FLAGS_OFFSET] ?? 0) & FLAG_ORIGIN) !== 0;
  }

  /** Whether the version has an expiry, read from the flags without decoding it. */
  get expires(): boolean {
    return hasExpiryAt(this.bytes, 0);
  }

  /** Whether the version is a tombstone, also read from the flags. */
  get isDeleted(): boolean {
    return isTombstoneAt(this.bytes, 0);
  }

  get digest(): string {
    return lwwDigest(this);
  }
}

const FLAGS_OFFSET = 2;
/** The end of the flags (1 byte), the timestamp (8) and the actor. */
const IDENTITY_END = FLAGS_OFFSET + 1 + 8 + ACTOR_BYTES;
/** What every record has: those fields, the count of recent writes (1 byte) and the checksum. */
const FIXED_BYTES = IDENTITY_END + 1 + CHECKSUM_BYTES;

/**
 * The most bytes that a record adds to its value: the fixed fields, expiry, lease, write id, content type and encoding,
 * a full list of recent writes, and one more entry that a retry adds.
 */
export const LWW_OVERHEAD_BYTES_MAX =
  FIXED_BYTES + FIELDS_BYTES_MAX + (RECENT_MAX + 1) * RECENT_ENTRY_BYTES;

/** The timestamp of the record that begins at this offset. A register reads the record in it this way. */
export function lwwTimestampAt(bytes: Uint8Array, start: number): HlcTimestamp {
  return u64At(bytes, start + FLAGS_OFFSET + 1) as HlcTimestamp;
}

export function isTombstoneAt(bytes: Uint8Array, start: number): boolean {
  return ((bytes[start + FLAGS_OFFSET] ?? 0) & (FLAG_TOMBSTONE | FLAG_REPLACED)) !== 0;
}

export function hasExpiryAt(bytes: Uint8Array, start: number): boolean {
  return ((bytes[start + FLAGS_OFFSET] ?? 0) & (FLAG_EXPIRY | FLAG_REPLACED)) === FLAG_EXPIRY;
}

/** The end of the recent writes, which follow their count. @param recentAt the count's offset; 0 if there is no list */
export function recentEndOf(bytes: Uint8Array, recentAt: number): number {
  const count = recentAt === 0 ? 0 : (bytes[recentAt] ?? 0);
  return recentAt + 1 + count * RECENT_ENTRY_BYTES;
}

export function encodeRecord(key: RecordKey, version: Version, recent: RecentWrites): LwwRecord {
  const { content } = version;
  const writer = new ByteWriter(
    FIXED_BYTES + fieldsBytes(version) + recent.length + (content?.value.length ?? 0),
  );
  writer.u8(FORMAT);
  writer.u8(MODE_LWW);
  writer.u8(flagsOf(version));
  writer.u64(version.timestamp);
  writer.hex(version.actor);
  writeFields(writer, version);
  const recentAt = writer.length;
  writer.u8(recent.length / RECENT_ENTRY_BYTES);
  writer.bytes(recent);
  if (content !== undefined) writer.bytes(content.value);
  writeChecksum(writer, key);
  return new LwwRecord(writer.written(), recentAt);
}

/** The same version with other recent writes. The result does not keep the old bytes in memory. */
export function withRecent(key: RecordKey, record: LwwRecord, recent: RecentWrites): LwwRecord {
  const { bytes, recentAt, recentStart, recentEnd } = record;
  if (recentAt === 0) return encodeRecord(key, record.version, recent);
  const writer = new ByteWriter(bytes.length - (recentEnd - recentStart) + recent.length);
  writer.bytes(bytes.subarray(0, recentAt));
  writer.u8(recent.length / RECENT_ENTRY_BYTES);
  writer.bytes(recent);
  writer.bytes(bytes.subarray(recentEnd, bytes.length - CHECKSUM_BYTES));
  writeChecksum(writer, key);
  return new LwwRecord(writer.written(), recentAt);
}

/** For a metadata entry: the same version, with an empty value and no recent writes. Not for format 1. */
export function lwwMetadataOf(key: RecordKey, { bytes, recentAt }: LwwRecord): LwwRecord {
  const writer = new ByteWriter(recentAt + 1 + CHECKSUM_BYTES);
  writer.bytes(bytes.subarray(0, recentAt));
  writer.u8(0);
  writeChecksum(writer, key);
  return new LwwRecord(writer.written(), recentAt);
}

/**
 * Checks the fields of a record whose checksum has been verified, and decodes none of them.
 *
 * @param reader positioned after the mode, and ending before the checksum
 * @returns the offset in the reader's source of the count of recent writes; 0 in format 1
 * @throws DecodeError
 */
export function checkLww(reader: ByteReader, format: number): number {
  const hasRecent = format !== FORMAT_WITHOUT_RECENT;
  const flags = reader.u8();
  if ((flags & ~(hasRecent ? FLAGS_KNOWN : FLAGS_WITHOUT_EXPIRY)) !== 0) {
    throw new NewerFormatError("unknown flags of a record");
  }
  // The timestamp, which must be a safe integer.
  reader.u64();
  reader.skip(ACTOR_BYTES);
  skipFields(reader, flags);
  const recentAt = hasRecent ? reader.at : 0;
  if (hasRecent) reader.skip(reader.u8() * RECENT_ENTRY_BYTES);
  // The remaining bytes are the value, so a tombstone must have none.
  if (flags & FLAG_TOMBSTONE) reader.finish();
  return recentAt;
}

/** Flags, timestamp and actor, which identify the version, and then the checksum, which stands for the rest. */
function lwwDigest(record: LwwRecord): string {
  const { bytes } = record;
  const reader = new ByteReader(bytes, FLAGS_OFFSET);
  const end = bytes.length;
  return (
    reader.text(IDENTITY_END - FLAGS_OFFSET) +
    new ByteReader(bytes, end - CHECKSUM_BYTES).text(CHECKSUM_BYTES)
  );
}

/** Decodes bytes that were checked before. */
function decodeVersion(bytes: Uint8Array): Version {
  const reader = new ByteReader(bytes, FLAGS_OFFSET, bytes.length - CHECKSUM_BYTES);
  const flags = reader.u8();
  const timestamp = reader.u64() as HlcTimestamp;
  const actor = readActor(reader);
  const { expiresAt, lease, origin, writeId, contentType, contentEncoding } = readFields(
    reader,
    flags,
  );
  if (bytes[0] !== FORMAT_WITHOUT_RECENT) reader.skip(reader.u8() * RECENT_ENTRY_BYTES);
  const content =
    flags & FLAG_TOMBSTONE ? undefined : { value: reader.rest(), contentType, contentEncoding };
  const isReplaced = (flags & FLAG_REPLACED) !== 0;
  if (origin !== undefined || isReplaced)
    return { timestamp, actor, writeId, content, expiresAt, lease, origin, isReplaced };
  // A version without a lease has no `lease` property at all.
  if (lease !== undefined) return { timestamp, actor, writeId, content, expiresAt, lease };
  return { timestamp, actor, writeId, content, expiresAt };
}
