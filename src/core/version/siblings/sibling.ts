import { ByteReader, ByteWriter, NewerFormatError } from "../../encoding/codec.ts";
import type { HlcTimestamp } from "../../hlc.ts";
import type { ActorId } from "../../ids.ts";
import {
  fieldsBytes,
  FLAG_EXPIRY,
  FLAG_ORIGIN,
  FLAG_TOMBSTONE,
  FLAGS_KNOWN,
  flagsOf,
  readFields,
  skipFields,
  writeFields,
} from "../version-fields.ts";
import { isExpired, type Version } from "../version.ts";

const TIMESTAMP_BYTES = 8;
/** The offset of the expiry, after flags and timestamp. */
const EXPIRY_AT = 1 + TIMESTAMP_BYTES;
/** Flags, timestamp and value length. */
const FIXED_BYTES = 1 + TIMESTAMP_BYTES + 4;

/**
 * One of the versions of a siblings record. Its bytes are merged and passed on as they are; the other fields
 * are decoded only on demand:
 *
 *     flags | timestamp, 8 | expiry, 8? | origin? | write id | content type? | content encoding?
 *     | value: length 4, bytes?
 *
 * Numbers are sizes in bytes, and the flags say which fields with `?` are present. The actor is not repeated here,
 * because the record groups its siblings by actor.
 */
export class Sibling {
  readonly actor: ActorId;
  readonly timestamp: HlcTimestamp;
  readonly bytes: Uint8Array;
  #version: Version | undefined;

  private constructor(actor: ActorId, timestamp: HlcTimestamp, bytes: Uint8Array) {
    this.actor = actor;
    this.timestamp = timestamp;
    this.bytes = bytes;
  }

  static of(version: Version): Sibling {
    return new Sibling(version.actor, version.timestamp, encode(version));
  }

  /** The reader must be at the sibling's first byte within `bytes`. @throws DecodeError */
  static decode(actor: ActorId, bytes: Uint8Array, reader: ByteReader): Sibling {
    const start = reader.at;
    const flags = reader.u8();
    if ((flags & ~FLAGS_KNOWN) !== 0) throw new NewerFormatError("unknown flags of a sibling");
    const timestamp = reader.u64() as HlcTimestamp;
    skipFields(reader, flags);
    if (!(flags & FLAG_TOMBSTONE)) reader.skip(reader.u32());
    return new Sibling(actor, timestamp, bytes.subarray(start, reader.at));
  }

  get version(): Version {
    return (this.#version ??= decode(this.actor, this.bytes));
  }

  get hasOrigin(): boolean {
    return ((this.bytes[0] ?? 0) & FLAG_ORIGIN) !== 0;
  }

  /** Whether it is deleted or expired at this clock reading, determined without decoding the version. */
  isDeadAt(clock: HlcTimestamp): boolean {
    const flags = this.bytes[0] ?? 0;
    if (flags & FLAG_TOMBSTONE) return true;
    if (!(flags & FLAG_EXPIRY)) return false;
    return isExpired({ expiresAt: new ByteReader(this.bytes, EXPIRY_AT).u64() }, clock);
  }

  /**
   * The same version without its value, for use once it is no longer visible. The tombstone flag makes these bytes
   * compare greater than the original's, so every replica that merges the two keeps these.
   */
  get asTombstone(): Sibling {
    const reader = new ByteReader(this.bytes);
    const flags = reader.u8();
    if (flags & FLAG_TOMBSTONE) return this;
    reader.skip(TIMESTAMP_BYTES);
    skipFields(reader, flags);
    const bytes = Uint8Array.from(this.bytes.subarray(0, reader.at));
    bytes[0] = flags | FLAG_TOMBSTONE;
    return new Sibling(this.actor, this.timestamp, bytes);
  }
}

function encode(version: Version): Uint8Array {
  const { timestamp, content } = version;
  const writer = new ByteWriter(FIXED_BYTES + fieldsBytes(version) + (content?.value.length ?? 0));
  writer.u8(flagsOf(version));
  writer.u64(timestamp);
  writeFields(writer, version);
  if (content === undefined) return writer.written();
  writer.u32(content.value.length);
  writer.bytes(content.value);
  return writer.written();
}

/** Decodes bytes that were checked before. */
function decode(actor: ActorId, bytes: Uint8Array): Version {
  const reader = new ByteReader(bytes);
  const flags = reader.u8();
  const timestamp = reader.u64() as HlcTimestamp;
  const { expiresAt, origin, writeId, contentType, contentEncoding } = readFields(reader, flags);
  const content =
    flags & FLAG_TOMBSTONE
      ? undefined
      : { value: reader.bytes(reader.u32()), contentType, contentEncoding };
  if (origin !== undefined) return { timestamp, actor, writeId, content, expiresAt, origin };
  return { timestamp, actor, writeId, content, expiresAt };
}
