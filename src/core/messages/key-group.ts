import type { Durability } from "../buckets/bucket.ts";
import { ByteReader, DecodeError, type ByteWriter } from "../encoding/codec.ts";
import { BATCH_ITEMS_MAX } from "../limits/batch-limits.ts";
import { parseRecordKey, type RecordKey } from "../record-key.ts";
import type { GroupResponse, ReplicaResponse } from "../response.ts";
import { recordOf, type KvRecord } from "../version/record.ts";
import type { WriteIdHash } from "../version/write-identity.ts";
import {
  decodeDigestResponse,
  decodeFailure,
  decodeReadResponse,
  encodeDigestResponse,
  encodeFailure,
  encodeReadResponse,
  RESPONSE_OK,
  type DigestResponse,
  type ReadResponse,
} from "./response.ts";
import type { QueryingAttempt } from "../attempts/attempt.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { copyBytes } from "../encoding/bytes.ts";
import { PACKED_BYTES_MAX } from "../limits/packed-cache.ts";

export interface TimestampQuery {
  readonly key: RecordKey;
  readonly idHash: WriteIdHash;
  /** Needs the feature `attempts`. The queries of a group have it either all or none. */
  readonly attempt?: QueryingAttempt | undefined;
}

/** Client writes of several keys. */
export interface GroupWrite {
  readonly writes: readonly { readonly key: RecordKey; readonly record: KvRecord }[];
  readonly durability: Durability;
  /** As in `ReplicaWrite`. Requires the feature `mirrors`. */
  readonly isMirrored?: boolean | undefined;
}

/** One request for several keys: their number, then the fields of each. */
export type GroupRequest =
  | { readonly kind: "read-many" | "digest-many"; readonly keys: readonly RecordKey[] }
  | { readonly kind: "timestamp-many"; readonly queries: readonly TimestampQuery[] }
  | ({ readonly kind: "write-many" } & GroupWrite);

export const ID_HASH_BYTES = 8;
const LENGTH_BYTES = 4;
/** Starts a digest that is returned in place of a record. No other response starts with it. */
const DIGEST_INSTEAD = 0;

export function encodeKey(writer: ByteWriter, key: RecordKey): void {
  writer.u16(key.length);
  writer.bytes(key);
}

/** @throws DecodeError */
export function decodeKey(reader: ByteReader): RecordKey {
  const key = parseRecordKey(reader.bytes(reader.u16()));
  if (key === undefined) throw new DecodeError("invalid record key");
  return key;
}

export function encodeQuery(writer: ByteWriter, { key, idHash, attempt }: TimestampQuery): void {
  encodeKey(writer, key);
  writer.hex(idHash);
  if (attempt === undefined) return;
  writer.u32(attempt.tag);
  writer.u64(attempt.timestamp);
}

/** @throws DecodeError */
export function decodeQuery(reader: ByteReader, hasAttempt: boolean): TimestampQuery {
  const key = decodeKey(reader);
  const idHash = reader.hex(ID_HASH_BYTES) as WriteIdHash;
  if (!hasAttempt) return { key, idHash };
  return { key, idHash, attempt: { tag: reader.u32(), timestamp: reader.u64() as HlcTimestamp } };
}

export function encodeGroupRequest(writer: ByteWriter, request: GroupRequest): void {
  switch (request.kind) {
    case "read-many":
    case "digest-many":
      writer.u16(request.keys.length);
      for (const key of request.keys) encodeKey(writer, key);
      return;
    case "timestamp-many":
      writer.u16(request.queries.length);
      for (const query of request.queries) encodeQuery(writer, query);
      return;
    case "write-many":
      writer.u16(request.writes.length);
      for (const { key, record } of request.writes) {
        encodeKey(writer, key);
        writer.u32(record.bytes.length);
        writer.bytes(record.bytes);
      }
  }
}

/** @throws DecodeError */
export function decodeGroupKeys(reader: ByteReader): readonly RecordKey[] {
  return decodeEach(reader, () => decodeKey(reader));
}

/** @throws DecodeError */
export function decodeGroupWrites(reader: ByteReader): GroupWrite["writes"] {
  return decodeEach(reader, () => {
    const key = decodeKey(reader);
    return { key, record: receivedRecord(key, reader.bytes(reader.u32())) };
  });
}

/**
 * The record cache copies a small record, but keeps a large one as it is. That must not pin the entire message.
 *
 * @throws DecodeError
 */
export function receivedRecord(key: RecordKey, bytes: Uint8Array): KvRecord {
  return recordOf(key, bytes.length > PACKED_BYTES_MAX / 2 ? copyBytes(bytes) : bytes);
}

/** A failure of the whole request, or each key's response as for a single key, after its length. */
export function encodeGroupResponse<T>(
  writer: ByteWriter,
  response: GroupResponse<T>,
  encode: (writer: ByteWriter, response: ReplicaResponse<T>) => void,
): void {
  if (response.kind !== "ok") return encodeFailure(writer, response);
  writer.u8(RESPONSE_OK);
  for (const each of response.value) encodeSized(writer, each, encode);
}

/** Writes the item after its length. */
export function encodeSized<T>(
  writer: ByteWriter,
  item: T,
  encode: (writer: ByteWriter, item: T) => void,
): void {
  const lengthAt = writer.length;
  writer.u32(0);
  encode(writer, item);
  writer.patchU32(lengthAt, writer.length - lengthAt - LENGTH_BYTES);
}

/** @throws DecodeError, also unless there is exactly one response for each of the request's items */
export function decodeGroupResponse<I, T>(
  payload: Uint8Array,
  items: readonly I[],
  decode: (payload: Uint8Array, item: I) => ReplicaResponse<T>,
): GroupResponse<T> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind !== RESPONSE_OK) return decodeFailure(reader, kind);
  const value = items.map((item) => decode(reader.bytes(reader.u32()), item));
  reader.finish();
  return { kind: "ok", value };
}

export function encodeRecordOrDigest(
  writer: ByteWriter,
  response: ReplicaResponse<ReadResponse | DigestResponse>,
): void {
  if (response.kind !== "ok") return encodeFailure(writer, response);
  const { value } = response;
  if (!("digest" in value)) return encodeReadResponse(writer, { kind: "ok", value });
  writer.u8(DIGEST_INSTEAD);
  encodeDigestResponse(writer, { kind: "ok", value });
}

/** @throws DecodeError */
export function decodeRecordOrDigest(
  payload: Uint8Array,
  key: RecordKey,
): ReplicaResponse<ReadResponse | DigestResponse> {
  return payload[0] === DIGEST_INSTEAD
    ? decodeDigestResponse(payload.subarray(1))
    : decodeReadResponse(payload, key);
}

/** @throws DecodeError */
export function decodeEach<T>(reader: ByteReader, decode: () => T): readonly T[] {
  const count = reader.u16();
  if (count < 1 || count > BATCH_ITEMS_MAX) throw new DecodeError(`a group of ${count} keys`);
  const items: T[] = [];
  while (items.length < count) items.push(decode());
  reader.finish();
  return items;
}
