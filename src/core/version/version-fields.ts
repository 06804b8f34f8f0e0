import type { ByteReader, ByteWriter } from "../encoding/codec.ts";
import type { WriteId } from "../ids.ts";
import { ORIGIN_BYTES_MAX, originBytes, readOrigin, writeOrigin } from "../key-history/origin.ts";
import type { Lease, Origin, Version } from "./version.ts";

// The part of a version's encoding that all bucket modes share: a byte of flags and, somewhere after it, these fields.
// Numbers are sizes in bytes, and a field with `?` is there only if its flag is set.
//
//     expiry, 8? | lease, 17? | origin? | write id | content type? | content encoding?
//
// The last three are texts, each after a byte with its length. The flag 128 is unassigned.

export const FLAG_TOMBSTONE = 1;
const FLAG_CONTENT_TYPE = 2;
const FLAG_CONTENT_ENCODING = 4;
export const FLAG_EXPIRY = 8;
export const FLAG_ORIGIN = 16;
const FLAG_LEASE = 32;
export const FLAG_REPLACED = 64;
/** The flags of record format 1. */
export const FLAGS_WITHOUT_EXPIRY = FLAG_TOMBSTONE | FLAG_CONTENT_TYPE | FLAG_CONTENT_ENCODING;
export const FLAGS_KNOWN =
  FLAGS_WITHOUT_EXPIRY | FLAG_EXPIRY | FLAG_ORIGIN | FLAG_LEASE | FLAG_REPLACED;
const LEASE_ID_BYTES = 8;
/** Id, length in milliseconds, whether it is exclusive. */
const LEASE_BYTES = LEASE_ID_BYTES + 8 + 1;
export const FIELDS_BYTES_MAX = 8 + LEASE_BYTES + ORIGIN_BYTES_MAX + 3 * 256;

interface VersionFields {
  readonly expiresAt: number | undefined;
  readonly lease: Lease | undefined;
  readonly origin: Origin | undefined;
  readonly writeId: WriteId;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
}

export function flagsOf({ content, expiresAt, isReplaced, lease, origin }: Version): number {
  return (
    (content === undefined ? FLAG_TOMBSTONE : 0) |
    (content?.contentType === undefined ? 0 : FLAG_CONTENT_TYPE) |
    (content?.contentEncoding === undefined ? 0 : FLAG_CONTENT_ENCODING) |
    (expiresAt === undefined ? 0 : FLAG_EXPIRY) |
    (origin === undefined ? 0 : FLAG_ORIGIN) |
    (lease === undefined ? 0 : FLAG_LEASE) |
    (isReplaced === true ? FLAG_REPLACED : 0)
  );
}

/** How many bytes {@link writeFields} will write. */
export function fieldsBytes({ content, expiresAt, lease, origin, writeId }: Version): number {
  return (
    (expiresAt === undefined ? 0 : 8) +
    (lease === undefined ? 0 : LEASE_BYTES) +
    (origin === undefined ? 0 : originBytes(origin)) +
    textBytes(writeId) +
    textBytes(content?.contentType) +
    textBytes(content?.contentEncoding)
  );
}

/** A length byte and the characters, or nothing for an absent text. */
function textBytes(text: string | undefined): number {
  return typeof text === "string" ? 1 + text.length : 0;
}

export function writeFields(
  writer: ByteWriter,
  { content, expiresAt, lease, origin, writeId }: Version,
): void {
  if (expiresAt !== undefined) writer.u64(expiresAt);
  if (lease !== undefined) writeLease(writer, lease);
  if (origin !== undefined) writeOrigin(writer, origin);
  writer.shortText(writeId);
  if (content?.contentType !== undefined) writer.shortText(content.contentType);
  if (content?.contentEncoding !== undefined) writer.shortText(content.contentEncoding);
}

/** @throws DecodeError */
export function skipFields(reader: ByteReader, flags: number): void {
  if (flags & FLAG_EXPIRY) reader.u64();
  if (flags & FLAG_LEASE) reader.skip(LEASE_BYTES);
  if (flags & FLAG_ORIGIN) reader.skip(reader.u16());
  reader.skip(reader.u8());
  if (flags & FLAG_CONTENT_TYPE) reader.skip(reader.u8());
  if (flags & FLAG_CONTENT_ENCODING) reader.skip(reader.u8());
}

/** @throws DecodeError */
export function readFields(reader: ByteReader, flags: number): VersionFields {
  return {
    expiresAt: flags & FLAG_EXPIRY ? reader.u64() : undefined,
    lease: flags & FLAG_LEASE ? readLease(reader) : undefined,
    origin: flags & FLAG_ORIGIN ? readOrigin(reader) : undefined,
    writeId: reader.shortText() as WriteId,
    contentType: flags & FLAG_CONTENT_TYPE ? reader.shortText() : undefined,
    contentEncoding: flags & FLAG_CONTENT_ENCODING ? reader.shortText() : undefined,
  };
}

function writeLease(writer: ByteWriter, { id, ms, isExclusive }: Lease): void {
  writer.hex(id);
  writer.u64(ms);
  writer.u8(isExclusive ? 1 : 0);
}

/** @throws DecodeError */
function readLease(reader: ByteReader): Lease {
  return { id: reader.hex(LEASE_ID_BYTES), ms: reader.u64(), isExclusive: reader.u8() === 1 };
}
