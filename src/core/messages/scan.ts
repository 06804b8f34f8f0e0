import { copyBytes, EMPTY_BYTES } from "../encoding/bytes.ts";
import { DecodeError } from "../encoding/codec.ts";
import type { ByteReader, ByteWriter } from "../encoding/codec.ts";
import { isBucketName } from "../ids.ts";
import type { BucketName } from "../ids.ts";
import { parseRecordKey } from "../record-key.ts";
import type { RecordKey } from "../record-key.ts";
import { recordOf } from "../version/record.ts";
import type { KvRecord } from "../version/record.ts";

/** Requests the records of one partition in key order, starting after the key `after`. */
export interface ScanRequest {
  readonly partition: number;
  readonly after: RecordKey | undefined;
  /** Restricts the scan to one bucket (not supported by release 0.2.0); undefined: all buckets. */
  readonly bucket?: BucketName | undefined;
}

export interface ScanPage {
  /** The next page begins after the last one. */
  readonly entries: readonly { readonly key: RecordKey; readonly record: KvRecord }[];
  /** The partition ends here. If it does not, the page has at least one entry. */
  readonly ended: boolean;
}

/** Set in the partition field if a bucket name follows at the end. */
const FLAG_BUCKET = 0x8000;
const PAGE_CONTINUES = 0x33;
const PAGE_ENDS = 0x55;
/** The two length fields before an entry's key and record. */
const LENGTHS_BYTES = 8;

export function encodeScan(writer: ByteWriter, { partition, after, bucket }: ScanRequest): void {
  writer.u16(partition | (bucket === undefined ? 0 : FLAG_BUCKET));
  encodeBytes(writer, after ?? EMPTY_BYTES);
  if (bucket !== undefined) writer.shortText(bucket);
}

/** @throws DecodeError */
export function decodeScan(reader: ByteReader): ScanRequest {
  const field = reader.u16();
  const partition = field & ~FLAG_BUCKET;
  const bytes = decodeBytes(reader);
  const after = bytes.length === 0 ? undefined : keyOf(copyBytes(bytes));
  const bucket = field === partition ? undefined : reader.shortText();
  reader.finish();
  if (bucket === undefined) return { partition, after };
  if (!isBucketName(bucket)) throw new DecodeError("invalid bucket name");
  return { partition, after, bucket };
}

/** Bytes that an entry takes in a page. */
export function scanEntryBytes(key: Uint8Array, value: Uint8Array): number {
  return LENGTHS_BYTES + key.length + value.length;
}

export function encodeScanPage(writer: ByteWriter, { entries, ended }: ScanPage): void {
  writer.u8(ended ? PAGE_ENDS : PAGE_CONTINUES);
  for (const { key, record } of entries) {
    encodeBytes(writer, key);
    encodeBytes(writer, record.bytes);
  }
}

/** Keys and records are views of the input. @throws DecodeError; the request's outcome then counts as unknown */
export function decodeScanPage(reader: ByteReader): ScanPage {
  const kind = reader.u8();
  if (kind !== PAGE_ENDS && kind !== PAGE_CONTINUES) throw new DecodeError("invalid page");
  const entries: { key: RecordKey; record: KvRecord }[] = [];
  while (!reader.ended) {
    const key = keyOf(decodeBytes(reader));
    entries.push({ key, record: recordOf(key, decodeBytes(reader)) });
  }
  const ended = kind === PAGE_ENDS;
  if (!ended && entries.length === 0) throw new DecodeError("empty page that is not the last");
  return { entries, ended };
}

function encodeBytes(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u32(bytes.length);
  writer.bytes(bytes);
}

function decodeBytes(reader: ByteReader): Uint8Array {
  return reader.bytes(reader.u32());
}

function keyOf(bytes: Uint8Array): RecordKey {
  const key = parseRecordKey(bytes);
  if (key === undefined) throw new DecodeError("invalid record key");
  return key;
}
