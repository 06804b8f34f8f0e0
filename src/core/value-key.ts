import { concatBytes } from "./encoding/bytes.ts";
import type { RecordKey } from "./record-key.ts";

const KIND_VALUE = 0x76;

/** The key range of all records that are stored separately from their metadata. */
export const VALUE_RANGE = {
  after: Uint8Array.of(KIND_VALUE),
  before: Uint8Array.of(KIND_VALUE + 1),
};

/** The storage key of a full record under key-value separation: 'v', then the record key. */
export function valueKey(address: RecordKey): Uint8Array {
  return concatBytes([VALUE_RANGE.after, address]);
}
