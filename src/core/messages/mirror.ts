import { copyBytes, utf8 } from "../encoding/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import { crc32 } from "../encoding/hash.ts";
import { fieldsOf, jsonOf } from "../encoding/json-fields.ts";
import { KvError } from "../errors.ts";
import { NO_TIMESTAMP } from "../hlc.ts";
import { parseJson } from "./error.ts";
import { decodeKey, encodeKey } from "./key-group.ts";
import { recordOf } from "../version/record.ts";
import type {
  KeyedRecord,
  PeerBucket,
  SiteRequest,
  SiteResponse,
} from "../mirror/site-messages.ts";
import type { RecordKey } from "../record-key.ts";
import { encodeSiblings } from "../version/siblings/siblings-record.ts";
import { withoutOrigins } from "../key-history/replacement.ts";

// The messages with which one site pulls a mirrored bucket from another, over HTTP. See docs/design/015-mirrors.md. A
// request is JSON, and so is a list of buckets. Any other response is:
//
//     format, 1 | header length, 4 | the header's CRC-32, 4 | header: JSON | number of records, 4 | records
//     each record: key length, 2 | key | record length, 4 | record
//
// The numbers are sizes in bytes. The header has all fields of the `SiteResponse` except its records.

const FORMAT = 1;
/** The format, the header's length and CRC, and the number of records. */
const FIXED_BYTES = 13;
/** The two length fields before a record's key and its bytes. */
const LENGTHS_BYTES = 6;
const KINDS: readonly SiteRequest["kind"][] = ["state", "changes", "drain", "scan", "buckets"];

export function encodeSiteRequest(request: SiteRequest): Uint8Array {
  return utf8(JSON.stringify({ format: FORMAT, ...request }));
}

/** @throws KvError `request-invalid` */
export function decodeSiteRequest(bytes: Uint8Array): SiteRequest {
  const fields = fieldsOf(jsonOf(bytes));
  const [format, kind, after] = ["format", "kind", "after"].map((name) => fields?.get(name));
  const known = KINDS.find((each) => each === kind);
  if (
    format === FORMAT &&
    known !== undefined &&
    (after === undefined || typeof after === "string")
  )
    return { kind: known, after, ...(fields?.get("prunes") === true && { prunes: true }) };
  throw new KvError("request-invalid", `the body is not a mirror request of format ${FORMAT}`);
}

export function encodePeerBuckets(buckets: readonly PeerBucket[]): Uint8Array {
  return utf8(JSON.stringify(buckets));
}

/** @throws DecodeError */
export function decodePeerBuckets(bytes: Uint8Array): readonly PeerBucket[] {
  const json = parseJson(bytes);
  if (Array.isArray(json)) return json as readonly PeerBucket[];
  throw new DecodeError("not a list of buckets");
}

export function encodeSiteResponse({ records, ...rest }: SiteResponse): Uint8Array {
  const header = utf8(JSON.stringify(rest));
  const size = records.reduce(
    (sum, { key, record }) => sum + LENGTHS_BYTES + key.length + record.bytes.length,
    0,
  );
  const writer = new ByteWriter(FIXED_BYTES + header.length + size);
  writer.u8(FORMAT);
  writer.u32(header.length);
  writer.u32(crc32(header));
  writer.bytes(header);
  writer.u32(records.length);
  for (const { key, record } of records) {
    encodeKey(writer, key);
    const bytes = portableBytes({ key, record: withoutOrigins(key, record) });
    writer.u32(bytes.length);
    writer.bytes(bytes);
  }
  return writer.written();
}

/**
 * The record as the other site can store it. A version vector leaves out the entries that were superseded up to
 * `prunedUpTo`, because every replica of this site has seen them. A replica of the other site may not have, so that
 * field is reset.
 */
function portableBytes({ key, record }: KeyedRecord): Uint8Array {
  if (record.mode !== "siblings" || record.prunedUpTo === undefined) return record.bytes;
  return encodeSiblings(key, record.entries, record.recent, record.retried, NO_TIMESTAMP).bytes;
}

/** Copies each record, so that a cached one does not pin the entire response. @throws DecodeError */
export function decodeSiteResponse(bytes: Uint8Array): SiteResponse {
  const reader = new ByteReader(bytes);
  if (reader.u8() !== FORMAT) throw new DecodeError("unknown format");
  const [length, checksum] = [reader.u32(), reader.u32()];
  const header = reader.bytes(length);
  if (crc32(header) !== checksum) throw new DecodeError("corrupted in transit");
  const records: KeyedRecord[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    const key = copyBytes(decodeKey(reader)) as RecordKey;
    records.push({ key, record: recordOf(key, copyBytes(reader.bytes(reader.u32()))) });
  }
  reader.finish();
  return { ...(parseJson(header) as SiteResponse), records };
}
