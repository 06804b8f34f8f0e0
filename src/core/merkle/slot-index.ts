import { allocateBytes, concatBytes } from "../encoding/bytes.ts";
import {
  parseRecordKey,
  recordKeyIn,
  recordKeyPrefix,
  bucketNameEnd,
  type RecordKey,
  type PlacedBucket,
} from "../record-key.ts";
import type { SlotRange } from "./merkle-tree.ts";

// The storage keys of the slot index. Records are stored in key order, so finding the keys under a leaf that differs
// would need a full scan. The index lists the same keys in slot order.

const KIND_INDEX = 0x69;
const SLOT_BYTES = 2;
const RECORD_KIND = recordKeyPrefix(0).subarray(0, 1);

interface Range {
  readonly after: Uint8Array;
  readonly before: Uint8Array;
}

/**
 * A key's entry in the slot index. Its value is ignored, so only creating or removing a key changes the index:
 *
 *     'i' | partition, 2 | bucket | partitionSegments, or 0x00 | slot, 2 | key
 */
export function indexKey(key: RecordKey, slot: number): Uint8Array {
  const slotAt = bucketNameEnd(key) + 1;
  const bytes = allocateBytes(key.length + SLOT_BYTES);
  // A record key has the same layout without the slot. Copy it shifted, which puts the client's key in place, and then
  // write the part before the slot again.
  bytes.set(key, SLOT_BYTES);
  bytes[0] = KIND_INDEX;
  for (let at = 1; at < slotAt; at++) bytes[at] = key[at] ?? 0;
  bytes[slotAt] = slot >> 8;
  bytes[slotAt + 1] = slot & 0xff;
  return bytes;
}

/** @returns undefined if the entry is corrupt. */
export function recordKeyOfIndex(entry: Uint8Array): RecordKey | undefined {
  const slotAt = bucketNameEnd(entry) + 1;
  return parseRecordKey(
    concatBytes([RECORD_KIND, entry.subarray(1, slotAt), entry.subarray(slotAt + SLOT_BYTES)]),
  );
}

/** The index entries for the record key range of a partition, or of one bucket in it. */
export function indexRange({ after, before }: Range): Range {
  return { after: inIndex(after), before: inIndex(before) };
}

export function indexRangeOfSlots(
  partition: number,
  bucket: PlacedBucket,
  slotRange: SlotRange,
): Range {
  const bound = (slot: number): Uint8Array =>
    inIndex(recordKeyIn(partition, bucket, Uint8Array.of(slot >> 8, slot & 0xff)));
  return { after: bound(slotRange.first), before: bound(slotRange.end) };
}

function inIndex(bound: Uint8Array): Uint8Array {
  return concatBytes([Uint8Array.of(KIND_INDEX), bound.subarray(1)]);
}
