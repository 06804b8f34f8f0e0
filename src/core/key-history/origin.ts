import type { BucketProperties } from "../buckets/bucket.ts";
import type { ByteReader, ByteWriter } from "../encoding/codec.ts";
import { crc32OfText } from "../encoding/hash.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { Origin, Version, VersionRef } from "../version/version.ts";

// The origin of a version, and its encoding, with sizes in bytes:
//
//     length of the rest, 2 | flags, 1 | user | for each replaced version: (timestamp, 8 | tag, 4)

const FLAG_FOLLOWS_EXPIRY = 1;
const FLAG_VALUE_DROPPED = 2;
const FLAG_PLACEHOLDER = 4;
const REF_BYTES = 12;
/** The length, the flags and the length of the user's name. */
const FIXED_BYTES = 4;
const USER_BYTES_MAX = 64;
/** Of a version in an `lww` record or a register, which names at most one other. */
export const ORIGIN_BYTES_MAX = FIXED_BYTES + USER_BYTES_MAX + REF_BYTES;
/** A `siblings` write names no more versions. The others end at the time that their entries give. */
export const REPLACED_MAX = 64;

const NONE: readonly VersionRef[] = [];

/** The `ClientWrite.author` of a user's write to this bucket. */
export function authorIn(
  { historySeconds }: BucketProperties,
  user: string | undefined,
): string | undefined {
  return historySeconds === undefined ? undefined : (user ?? "");
}

/** The origin of the version that a write creates. Whatever orders the key's writes adds what it replaces. */
export function originOf({ author }: { readonly author?: string | undefined }): Origin | undefined {
  return author === undefined ? undefined : { user: author || undefined, replaces: NONE };
}

/** The tag is stored, so it must never change. */
export function refOf({ actor, timestamp, writeId }: Version): VersionRef {
  return { timestamp, tag: crc32OfText(writeId, crc32OfText(actor)) };
}

export function isSameRef(a: VersionRef, b: VersionRef | undefined): boolean {
  return a.timestamp === b?.timestamp && a.tag === b.tag;
}

/** For use in Maps. */
export function refText({ timestamp, tag }: VersionRef): string {
  return `${timestamp} ${tag}`;
}

export function originBytes({ user = "", replaces }: Origin): number {
  return FIXED_BYTES + user.length + replaces.length * REF_BYTES;
}

export function writeOrigin(writer: ByteWriter, origin: Origin): void {
  writer.u16(originBytes(origin) - 2);
  writer.u8(
    (origin.followsExpiry === true ? FLAG_FOLLOWS_EXPIRY : 0) |
      (origin.isValueDropped === true ? FLAG_VALUE_DROPPED : 0) |
      (origin.isPlaceholder === true ? FLAG_PLACEHOLDER : 0),
  );
  writer.shortText(origin.user ?? "");
  for (const { timestamp, tag } of origin.replaces) {
    writer.u64(timestamp);
    writer.u32(tag);
  }
}

/** @throws DecodeError */
export function readOrigin(source: ByteReader): Origin {
  const reader = source.part(source.u16());
  const flags = reader.u8();
  const user = reader.shortText() || undefined;
  const replaces: VersionRef[] = [];
  while (!reader.ended)
    replaces.push({ timestamp: reader.u64() as HlcTimestamp, tag: reader.u32() });
  return {
    user,
    replaces,
    followsExpiry: (flags & FLAG_FOLLOWS_EXPIRY) !== 0,
    isValueDropped: (flags & FLAG_VALUE_DROPPED) !== 0,
    isPlaceholder: (flags & FLAG_PLACEHOLDER) !== 0,
  };
}
