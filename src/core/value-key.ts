import { concatBytes } from "./encoding/bytes.ts";
import type { RecordKey } from "./record-key.ts";

const KIND_VALUE = 0x76;

/** The key range of all records that are stored separately from their metadata. */
export const VALUE_RANGE = {
  after: Uint8Array.of(KIND_VALUE),
  before: Uint8Array.of(KIND_VALUE + 1),
};

/**
 * A large record is stored in two entries, so that scans need not read its value: the metadata under the record key,
 * and the full record under this key, which is 'v' and the record key. See docs/design/008-value-separation.md.
 */
export function valueKey(address: RecordKey): Uint8Array {
  return concatBytes([VALUE_RANGE.after, address]);
}
