import { EMPTY_BYTES } from "../../encoding/bytes.ts";
import { ACTOR_BYTES, readActor } from "../../causal/causal-context.ts";
import { CHECKSUM_BYTES, writeChecksum } from "../../encoding/checksum.ts";
import { ByteReader, ByteWriter, NewerFormatError } from "../../encoding/codec.ts";
import type { HlcTimestamp } from "../../hlc.ts";
import type { RecordKey } from "../../record-key.ts";
import { RECENT_ENTRY_BYTES, RECENT_MAX, type RecentWrites } from "../recent-writes.ts";
import {
  FIELDS_BYTES_MAX,
  fieldsBytes,
  FLAG_EXPIRY,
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
 *     format 2 | mode 1 | flags | timestamp, 8 | actor, 12 | expiry, 8? | lease, 17? | write id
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
export class LwwRecord {
  readonly kind = "record";
  readonly mode = "lww";
  readonly timestamp: HlcTimestamp;
  readonly bytes: Uint8Array;
  /** The offset in `bytes` of the count of recent writes; 0 in format 1, which has none. */
  readonly recentAt: number;
  #version: Version | undefined;
  #recent: RecentWrites | undefined;

  /** Only for the codec below, which has validated `bytes`. */
  constructor(bytes: Uint8Array, timestamp: HlcTimestamp, recentAt: number) {
    this.bytes = bytes;
    this.timestamp = timestamp;
    this.recentAt = recentAt;
  }

  get recent(): RecentWrites {
    if (this.#recent !== undefined) return this.#recent;
    if (this.recentAt === 0) return EMPTY_BYTES;
    const start = this.recentAt + 1;
    const count = this.bytes[this.recentAt] ?? 0;
    return (this.#recent = this.bytes.subarray(start, start + count * RECENT_ENTRY_BYTES));
  }

  /** The size of the value, without decoding it. */
  get valueBytes(): number {
    const { bytes, recentAt } = this;
    if (recentAt === 0) return this.version.content?.value.length ?? 0;
    const valueAt = recentAt + 1 + (bytes[recentAt] ?? 0) * RECENT_ENTRY_BYTES;
    return bytes.length - CHECKSUM_BYTES - valueAt;
  }

  get version(): Version {
    return (this.#version ??= decodeVersion(this.bytes));
  }

  get versions(): readonly Version[] {
    return [this.version];
  }

  /** Whether the version has an expiry, read from the flags without decoding it. */
  get expires(): boolean {
    return ((this.bytes[FLAGS_OFFSET] ?? 0) & FLAG_EXPIRY) !== 0;
  }

  /** Whether the version is a tombstone, also read from the flags. */
  get isDeleted(): boolean {
    return ((this.bytes[FLAGS_OFFSET] ?? 0) & FLAG_TOMBSTONE) !== 0;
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
  return new LwwRecord(writer.written(), version.timestamp, recentAt);
}

/** The same version with other recent writes. The result does not keep the old bytes in memory. */
export function withRecent(key: RecordKey, record: LwwRecord, recent: RecentWrites): LwwRecord {
  const { bytes, timestamp, recentAt } = record;
  if (recentAt === 0) return encodeRecord(key, record.version, recent);
  const valueAt = recentAt + 1 + record.recent.length;
  const writer = new ByteWriter(bytes.length - record.recent.length + recent.length);
  writer.bytes(bytes.subarray(0, recentAt));
  writer.u8(recent.length / RECENT_ENTRY_BYTES);
  writer.bytes(recent);
  writer.bytes(bytes.subarray(valueAt, bytes.length - CHECKSUM_BYTES));
  writeChecksum(writer, key);
  return new LwwRecord(writer.written(), timestamp, recentAt);
}

/** For a metadata entry: the same version, with an empty value and no recent writes. Not for format 1. */
export function lwwMetadataOf(
  key: RecordKey,
  { bytes, timestamp, recentAt }: LwwRecord,
): LwwRecord {
  const writer = new ByteWriter(recentAt + 1 + CHECKSUM_BYTES);
  writer.bytes(bytes.subarray(0, recentAt));
  writer.u8(0);
  writeChecksum(writer, key);
  return new LwwRecord(writer.written(), timestamp, recentAt);
}

/**
 * Decodes bytes whose checksum has been verified.
 *
 * @param reader positioned after the mode, and ending before the checksum
 * @throws DecodeError
 */
export function decodeLww(bytes: Uint8Array, reader: ByteReader): LwwRecord {
  const hasRecent = bytes[0] !== FORMAT_WITHOUT_RECENT;
  const flags = reader.u8();
  if ((flags & ~(hasRecent ? FLAGS_KNOWN : FLAGS_WITHOUT_EXPIRY)) !== 0) {
    throw new NewerFormatError("unknown flags of a record");
  }
  const timestamp = reader.u64() as HlcTimestamp;
  reader.skip(ACTOR_BYTES);
  skipFields(reader, flags);
  const recentAt = hasRecent ? reader.at : 0;
  if (hasRecent) reader.skip(reader.u8() * RECENT_ENTRY_BYTES);
  // The remaining bytes are the value, so a tombstone must have none.
  if (flags & FLAG_TOMBSTONE) reader.finish();
  return new LwwRecord(bytes, timestamp, recentAt);
}

/** A fast path for listings. Stricter than `isDeleted`: only the current format, with no other flag set. */
export function isTombstone(bytes: Uint8Array): boolean {
  return bytes[0] === FORMAT && bytes[1] === MODE_LWW && bytes[FLAGS_OFFSET] === FLAG_TOMBSTONE;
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
  const { expiresAt, lease, writeId, contentType, contentEncoding } = readFields(reader, flags);
  if (bytes[0] !== FORMAT_WITHOUT_RECENT) reader.skip(reader.u8() * RECENT_ENTRY_BYTES);
  const content =
    flags & FLAG_TOMBSTONE ? undefined : { value: reader.rest(), contentType, contentEncoding };
  // A version without a lease has no `lease` property at all.
  if (lease !== undefined) return { timestamp, actor, writeId, content, expiresAt, lease };
  return { timestamp, actor, writeId, content, expiresAt };
}
