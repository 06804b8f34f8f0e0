import { equalBytes, latin1Text, EMPTY_BYTES } from "../encoding/bytes.ts";
import {
  CHECKSUM_BYTES,
  checksumOf,
  hasValidChecksum,
  writeChecksum,
} from "../encoding/checksum.ts";
import { ByteReader, ByteWriter } from "../encoding/codec.ts";
import type { RecordKey } from "../record-key.ts";
import {
  decodeRecord,
  digestOf,
  type DamagedRecord,
  type Digest,
  type KvRecord,
  type NewerRecord,
} from "./record.ts";
import { decodeStored, type UnconfirmedRecord } from "./unconfirmed.ts";
import { encodeRecord, lwwMetadataOf, type LwwRecord } from "./lww/lww-record.ts";
import { encodeStrong, type StrongRecord } from "./strong/strong-record.ts";
import { Sibling } from "./siblings/sibling.ts";
import { encodeSiblings, type SiblingsRecord } from "./siblings/siblings-record.ts";
import type { Version } from "./version.ts";
import { withoutStaged } from "./strong/intent.ts";

/**
 * The first byte of a metadata entry. Records start with 1 or 2. Unconfirmed records, which were written over a corrupt
 * one and are not served yet, start with 0xff.
 */
const MARK = 0xfe;
/** Mark, size, checksum. */
const HEAD_BYTES = 1 + 4 + CHECKSUM_BYTES;

/**
 * A stored record without its values, for listings and other scans. A large record is stored apart from its key
 * (key-value separation), so that scans need not read it. This entry is then stored under the key:
 *
 *     mark 0xfe | size of the record, 4 | its checksum, 4 | its metadata, with recent writes
 *     | CRC-32 of record key and everything before, 4
 *
 * The recent writes are the key's latest write ids, by which a replica recognises a retry.
 *
 * Like a record, the entry starts with a byte that says how to read it, and ends with a checksum. A small record has no
 * such entry, and this class wraps the record itself.
 */
export class MetadataRecord {
  readonly kind = "metadata";
  /** The record, without its values if they are stored separately. */
  readonly record: KvRecord;
  /** Size of the record with its values. */
  readonly recordBytes: number;
  /** The checksum of the full record; undefined if its values are not stored separately. */
  readonly #checksum: Uint8Array | undefined;
  #digest: Digest | undefined;

  constructor(record: KvRecord, separated?: { recordBytes: number; checksum: Uint8Array }) {
    this.record = record;
    this.recordBytes = separated?.recordBytes ?? record.bytes.length;
    this.#checksum = separated?.checksum;
  }

  get hasValues(): boolean {
    return this.#checksum === undefined;
  }

  /** The checksum of the full record. */
  get checksum(): Uint8Array {
    return this.#checksum ?? checksumOf(this.record.bytes);
  }

  /** The digest of the full record. */
  get digest(): Digest {
    return (this.#digest ??= this.#computeDigest());
  }

  /** Whether these bytes are the separately stored record, by size and checksum. Always false for a small record. */
  describes(bytes: Uint8Array): boolean {
    if (this.#checksum === undefined || bytes.length !== this.recordBytes) return false;
    return equalBytes(checksumOf(bytes), this.#checksum);
  }

  #computeDigest(): Digest {
    const digest = digestOf(this.record);
    // The digest of an `lww` or `siblings` record ends in its checksum. Here that is the checksum of the metadata, so
    // swap in that of the full record. The digest of a `strong` record has none.
    if (this.#checksum === undefined || this.record.mode === "strong") return digest;
    return (digest.slice(0, -CHECKSUM_BYTES) + latin1Text(this.#checksum)) as Digest;
  }
}

/** Encodes the entry stored under the key of a record whose values are stored separately. */
export function metadataBytes(key: RecordKey, record: KvRecord): Uint8Array {
  const withRecent = true;
  const metadata = metadataOf(key, record, withRecent);
  const writer = new ByteWriter(HEAD_BYTES + metadata.bytes.length + CHECKSUM_BYTES);
  writer.u8(MARK);
  writer.u32(record.bytes.length);
  writer.bytes(checksumOf(record.bytes));
  writer.bytes(metadata.bytes);
  writeChecksum(writer, key);
  return writer.written();
}

export function isMetadataEntry(bytes: Uint8Array): boolean {
  return bytes[0] === MARK;
}

/** Decodes what is stored under a key, with or without key-value separation. */
export function decodeMetadataRecord(
  key: RecordKey,
  bytes: Uint8Array,
): MetadataRecord | UnconfirmedRecord | DamagedRecord | NewerRecord {
  if (!isMetadataEntry(bytes)) {
    const stored = decodeStored(key, bytes);
    return stored.kind === "record" ? new MetadataRecord(stored) : stored;
  }
  const end = bytes.length - CHECKSUM_BYTES;
  if (end < HEAD_BYTES || !hasValidChecksum(key, bytes)) {
    return { kind: "damaged", reason: "checksum" };
  }
  const reader = new ByteReader(bytes, 1, end);
  const recordBytes = reader.u32();
  const checksum = reader.bytes(CHECKSUM_BYTES);
  const metadata = decodeRecord(key, reader.rest());
  return metadata.kind === "record"
    ? new MetadataRecord(metadata, { recordBytes, checksum })
    : metadata;
}

/**
 * The record without its values. Merging metadata yields the same versions as merging the full records, because values
 * break a tie between two versions only if everything else is equal.
 *
 * @param withRecent keeps the recent writes and increments; two such results are equal exactly when the records are
 */
export function metadataOf(key: RecordKey, record: KvRecord, withRecent = false): KvRecord {
  if (record.mode === "lww") return lwwWithoutValue(key, record, withRecent);
  if (record.mode === "strong") return strongWithoutValue(key, record, withRecent);
  return siblingsWithoutValues(key, record, withRecent);
}

function lwwWithoutValue(key: RecordKey, record: LwwRecord, withRecent: boolean): LwwRecord {
  // A listing does this for every key, so copy the bytes without decoding them. That cannot handle record format 1.
  const isFormat1 = record.recentAt === 0;
  if (!withRecent && !isFormat1) return lwwMetadataOf(key, record);
  return encodeRecord(key, withoutValue(record.version), withRecent ? record.recent : EMPTY_BYTES);
}

function strongWithoutValue(
  key: RecordKey,
  record: StrongRecord,
  withRecent: boolean,
): StrongRecord {
  const { promised, accepted, registerValue } = record;
  const recent = withRecent ? record.recent : EMPTY_BYTES;
  return encodeStrong(key, {
    promised,
    accepted,
    registerValue: registerValue && encodeRecord(key, withoutValue(registerValue.version), recent),
    // `window` holds a counter's recent increments.
    window: withRecent ? record.window : undefined,
    // A transaction's lock stays, but without the value that it has staged.
    intents: record.intents.map(withoutStaged),
  });
}

function siblingsWithoutValues(
  key: RecordKey,
  record: SiblingsRecord,
  withRecent: boolean,
): SiblingsRecord {
  const entries = record.entries.map((entry) => ({
    ...entry,
    siblings: entry.siblings.map(({ version }) => Sibling.of(withoutValue(version))),
  }));
  const recent = withRecent ? record.recent : EMPTY_BYTES;
  return encodeSiblings(key, entries, recent, record.retried, record.prunedUpTo);
}

export function withoutValue(version: Version): Version {
  const { content } = version;
  if (content === undefined) return version;
  return { ...version, content: { ...content, value: EMPTY_BYTES } };
}

/** The total size of a record's values, including expired siblings. The values themselves are not needed. */
export function valueBytesOf({ hasValues, record, recordBytes }: MetadataRecord): number {
  // The stored metadata differs from the full record only in its empty values.
  if (!hasValues) return recordBytes - record.bytes.length;
  if (record.mode === "lww") return record.valueBytes;
  return record.versions.reduce((sum, { content }) => sum + (content?.value.length ?? 0), 0);
}
