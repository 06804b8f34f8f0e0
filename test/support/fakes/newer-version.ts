import { ByteWriter } from "../../../src/core/encoding/codec.ts";
import { crc32 } from "../../../src/core/encoding/hash.ts";
import type { RecordKey } from "../../../src/core/record-key.ts";
import type { KvRecord } from "../../../src/core/version/record.ts";

/** A format that no release has yet. */
const FORMAT = 200;
const CHECKSUM_BYTES = 4;

/** The bytes as a later release might store them: an unknown format with a valid checksum. */
export function newerBytes(key: RecordKey, bytes: Uint8Array): Uint8Array {
  const writer = new ByteWriter(bytes.length);
  writer.u8(FORMAT);
  writer.bytes(bytes.subarray(1, bytes.length - CHECKSUM_BYTES));
  writer.u32(writer.crc32(crc32(key)));
  return writer.written();
}

/** What a later release would send as a record. */
export function newerFormatRecord(key: RecordKey, record: KvRecord): KvRecord {
  const { kind, mode, timestamp } = record;
  return { kind, mode, timestamp, bytes: newerBytes(key, record.bytes) } as KvRecord;
}
