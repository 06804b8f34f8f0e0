import { EMPTY_BYTES } from "../../../src/core/encoding/bytes.ts";
import type { RecordKey } from "../../../src/core/record-key.ts";
import { valueKey } from "../../../src/core/value-key.ts";
import { decodeMetadataRecord } from "../../../src/core/version/metadata-record.ts";

/**
 * The full record that a disk stores for the key, even if its value is stored separately. Has no
 * bytes if the value is lost.
 */
export function fullRecordBytes(
  disk: { get(key: Uint8Array): Uint8Array | undefined },
  address: RecordKey,
): Uint8Array | undefined {
  const bytes = disk.get(address);
  const metadataRecord = bytes && decodeMetadataRecord(address, bytes);
  if (metadataRecord?.kind !== "metadata" || metadataRecord.hasValues) return bytes;
  const value = disk.get(valueKey(address));
  return value !== undefined && metadataRecord.describes(value) ? value : EMPTY_BYTES;
}
