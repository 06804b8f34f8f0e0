import { equalBytes } from "../encoding/bytes.ts";
import type { KvRecord } from "../version/record.ts";

// A listing with values saves a read per key where it can: replicas send small records in full, and the coordinator
// returns the value if all R are identical.

/** A listing with values includes records up to this size in full, which saves reading them again. */
export const LISTED_RECORD_BYTES_MAX = 1_024;

/** Only `lww` records, because a read in the other modes needs more than R equal records. */
export function isListedInFull(record: KvRecord): boolean {
  return record.mode === "lww" && record.bytes.length <= LISTED_RECORD_BYTES_MAX;
}

/**
 * The record that a quorum read would return, if all replicas of the quorum have listed the same one in full. A record
 * with an empty value does not count, because a large record is listed with its value removed and looks the same.
 *
 * @param records one from each replica of the quorum
 */
export function agreedRecord(records: readonly KvRecord[]): KvRecord | undefined {
  const [first] = records;
  if (first?.mode !== "lww" || first.valueBytes === 0) return undefined;
  return records.every(({ bytes }) => equalBytes(bytes, first.bytes)) ? first : undefined;
}
