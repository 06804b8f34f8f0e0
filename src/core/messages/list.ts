import { PARTITION_SEGMENTS_MAX } from "../partition-key.ts";
import { copyBytes, EMPTY_BYTES } from "../encoding/bytes.ts";
import { ByteReader, DecodeError, type ByteWriter } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { isBucketName, KEY_BYTES_MAX, type Key } from "../ids.ts";
import { DELIMITER_BYTES_MAX } from "../listing/folders.ts";
import { isWithin, orderOf, type KeyRange } from "../listing/key-range.ts";
import { LIVE_MARKER } from "../listing/live-marker.ts";
import { LIST_ENTRIES_MAX, type OrderedPage, type PageEntry } from "../listing/merge-pages.ts";
import type { PartitionCounts } from "../listing/partition-counts.ts";
import { PARTITION_COUNT } from "../partition.ts";
import {
  HISTORY_SEGMENTS,
  partitionOfRecordKey,
  recordKey,
  type RecordKey,
} from "../record-key.ts";
import { recordOf, type KvRecord } from "../version/record.ts";
import {
  BITMAP_BYTES,
  partitionsInBitmap,
  writePartitionBitmap,
} from "../layout/partition-bitmap.ts";
import {
  decodeCountRequest,
  decodeCounts,
  encodeCountRequest,
  encodeCounts,
  type CountRequest,
} from "./count.ts";

// The `list` request, with which the coordinator of a listing reads a range of keys from one replica, and the page that
// the replica returns. Keys are placed by hash, so a range spans many partitions. The request names those to search.
//
// The layouts, with sizes in bytes. Variable fields follow their length, and an empty `after` or `delimiter`
// means none.
//
//     request   bucket | prefix | after | entriesMax, 2 | flags, 1 | [before] | [partitionSegments, 1] |
//               bitmap of partitions | [aliveAt, 8] | [namesOnly, 1 | delimiter] | [count] | [keys], by `ListSelection`
//     response  clock, 8 | [scanned, 4] | page kind, 1 | [through] | each entry: key, record, [valueBytes, 4]
//
// The response to a count has the counts instead of entries (`count.ts`).
//
// The response does not mark `scanned` and `valueBytes`. The decoder knows from the request whether to expect them.
//
// If a bucket has `partitionSegments`, only that many leading `/`-separated segments of a key decide its partition.

/** Requests a replica's records for a key range in some of its partitions. */
export interface ListRequest {
  readonly range: KeyRange;
  /** Ascending, each once. */
  readonly partitions: readonly number[];
  /** At most {@link LIST_ENTRIES_MAX}. */
  readonly entriesMax: number;
  /** Includes each record's recent write ids, which detect retries. The scrub checks that replicas agree on them. */
  readonly withRecent: boolean;
  /** Adds `valueBytes` to each entry: the size of the client's values, which a listed record usually omits. */
  readonly withSizes?: boolean | undefined;
  /** With `aliveAt`: `lww` records of up to 1 KiB keep their values, which saves the coordinator a read per key. */
  readonly withValues?: boolean | undefined;
  /** Asks for `scanned` in the response. */
  readonly withWork?: boolean | undefined;
  /** Omits keys that are deleted or expired at this timestamp, so the page may extend far beyond its last entry. */
  readonly aliveAt?: HlcTimestamp | undefined;
  /**
   * With `aliveAt`: once the replica has listed a key of a folder (`listing/folders.ts`), it skips the rest of that
   * folder. The range may begin inside a folder, whose next live key is then listed.
   */
  readonly delimiter?: Uint8Array | undefined;
  /** With `aliveAt`, and neither sizes nor values: entries may have {@link LIVE_MARKER}. */
  readonly namesOnly?: boolean | undefined;
  /** With `aliveAt`: the response has `counts` instead of entries, and `entriesMax` does not apply. */
  readonly count?: CountRequest | undefined;
  /**
   * Instead of `aliveAt`: requests only these keys, even if deleted or expired. If only some replicas have listed a
   * key, this shows whether the others missed it or deleted it. In the range's order; `entriesMax` is their number.
   */
  readonly keys?: readonly Key[] | undefined;
}

/** Each entry's `value` is a record, usually without the client's value. Dead means deleted or expired. */
export interface ListPage extends OrderedPage<KvRecord> {
  /** The number of records that were read for the page, including dead ones. A response has it only `withWork`. */
  readonly scanned?: number | undefined;
  /** Only in the response to a count. */
  readonly counts?: PartitionCounts | undefined;
}

export interface ListResponse extends ListPage {
  /** The replica's clock, for checking expiry. */
  readonly clock: HlcTimestamp;
}

// The page kinds. Any two differ in four bits, so a flipped bit gives an invalid kind.
/** The listing resumes after the page's last entry. */
const PAGE_CONTINUES = 0x33;
/** The range has no more keys. */
const PAGE_ENDS = 0x55;
/** Followed by `through`: the last key that the replica examined, after which the listing resumes. */
const PAGE_HAS_THROUGH = 0x66;
// The request's flags.
const WITH_RECENT = 1;
const WITH_SIZES = 2;
const WITH_VALUES = 4;
const REVERSE = 8;
const HAS_BEFORE = 16;
const HAS_SEGMENTS = 32;
const WITH_WORK = 64;
/** The length fields before an entry's key (2 bytes) and record (4). */
const LENGTHS_BYTES = 6;

export function encodeList(writer: ByteWriter, request: ListRequest): void {
  const { range, partitions, entriesMax, aliveAt, delimiter, keys } = request;
  const { withRecent, withSizes, withValues, withWork } = request;
  const { bucket, prefix, after = EMPTY_BYTES, before, reverse, partitionSegments } = range;
  writer.shortText(bucket);
  for (const bytes of [prefix, after]) {
    writer.shortBytes(bytes);
  }
  writer.u16(entriesMax);
  writer.u8(
    (withRecent ? WITH_RECENT : 0) |
      (withSizes === true ? WITH_SIZES : 0) |
      (withValues === true ? WITH_VALUES : 0) |
      (withWork === true ? WITH_WORK : 0) |
      (reverse === true ? REVERSE : 0) |
      (before === undefined ? 0 : HAS_BEFORE) |
      (partitionSegments === undefined ? 0 : HAS_SEGMENTS),
  );
  if (before !== undefined) writer.shortBytes(before);
  if (partitionSegments !== undefined) writer.u8(partitionSegments);
  writePartitionBitmap(writer, partitions);
  if (aliveAt !== undefined) writer.u64(aliveAt);
  if (selectionOf(request) === "extended") {
    writer.u8(request.namesOnly === true ? 1 : 0);
    writer.shortBytes(delimiter ?? EMPTY_BYTES);
  }
  if (request.count !== undefined) encodeCountRequest(writer, request.count);
  for (const key of keys ?? []) writer.shortBytes(key);
}

/**
 * Which records a listing includes. The message's tag, which precedes the bytes encoded here, says which. `extended` is
 * `alive` with a delimiter or `namesOnly`.
 */
export type ListSelection = "all" | "alive" | "extended" | "count" | "keys";

export function selectionOf(request: ListRequest): ListSelection {
  const { aliveAt, count, delimiter, keys, namesOnly } = request;
  if (count !== undefined) return "count";
  if (aliveAt !== undefined)
    return delimiter !== undefined || namesOnly === true ? "extended" : "alive";
  return keys === undefined ? "all" : "keys";
}

/** @throws DecodeError */
export function decodeList(reader: ByteReader, selection: ListSelection): ListRequest {
  const bucket = reader.shortText();
  const prefix = copyBytes(reader.bytes(reader.u16()));
  const after = copyBytes(reader.bytes(reader.u16()));
  const entriesMax = reader.u16();
  const flags = reader.u8();
  const extensions = decodeRangeExtensions(reader, flags);
  const bitmap = reader.bytes(BITMAP_BYTES);
  const live = decodeLiveSelection(reader, selection);
  const keys = selection === "keys" ? restOfKeys(reader) : undefined;
  reader.finish();
  if (!isBucketName(bucket)) throw new DecodeError("invalid bucket name");
  if (prefix.length > KEY_BYTES_MAX || after.length > KEY_BYTES_MAX) {
    throw new DecodeError("key too long");
  }
  if (entriesMax < 1 || entriesMax > LIST_ENTRIES_MAX) throw new DecodeError("invalid page size");
  const range = {
    bucket,
    prefix,
    after: after.length === 0 ? undefined : (after as Key),
    ...extensions,
  };
  const partitions = partitionsInBitmap(bitmap);
  if (partitions.length === 0) throw new DecodeError("no partitions requested");
  const request = {
    range,
    partitions,
    entriesMax,
    withRecent: (flags & WITH_RECENT) !== 0,
    ...((flags & WITH_SIZES) !== 0 && { withSizes: true }),
    ...((flags & WITH_VALUES) !== 0 && { withValues: true }),
    ...((flags & WITH_WORK) !== 0 && { withWork: true }),
  };
  if (live !== undefined) return Object.assign(request, live);
  if (keys === undefined) return request;
  if (keys.length !== entriesMax) throw new DecodeError("wrong number of keys");
  for (const key of keys) checkedRecordKey({ range, partitions: new Set(partitions) }, key);
  return { ...request, keys };
}

/** @throws DecodeError */
function decodeLiveSelection(
  reader: ByteReader,
  selection: ListSelection,
): Pick<ListRequest, "aliveAt" | "delimiter" | "namesOnly" | "count"> | undefined {
  if (selection === "all" || selection === "keys") return undefined;
  const aliveAt = reader.u64() as HlcTimestamp;
  if (selection === "alive") return { aliveAt };
  if (selection === "count") return { aliveAt, count: decodeCountRequest(reader) };
  const namesOnly = reader.u8();
  const delimiter = copyBytes(reader.bytes(reader.u16()));
  if (namesOnly > 1) throw new DecodeError("invalid flag");
  if (delimiter.length > DELIMITER_BYTES_MAX) throw new DecodeError("delimiter too long");
  return {
    aliveAt,
    ...(namesOnly === 1 && { namesOnly: true }),
    ...(delimiter.length > 0 && { delimiter }),
  };
}

/** @throws DecodeError */
function decodeRangeExtensions(
  reader: ByteReader,
  flags: number,
): Pick<KeyRange, "reverse" | "before" | "partitionSegments"> {
  return {
    ...((flags & REVERSE) !== 0 && { reverse: true }),
    ...((flags & HAS_BEFORE) !== 0 && { before: readKey(reader) }),
    ...((flags & HAS_SEGMENTS) !== 0 && { partitionSegments: readPartitionSegments(reader) }),
  };
}

/** @throws DecodeError */
export function readPartitionSegments(reader: ByteReader): number {
  const segments = reader.u8();
  if (segments >= 1 && segments <= PARTITION_SEGMENTS_MAX) return segments;
  if (segments === HISTORY_SEGMENTS) return segments;
  throw new DecodeError("invalid number of partition segments");
}

export function listEntryBytes({ key, value }: PageEntry<KvRecord>): number {
  return LENGTHS_BYTES + key.length + value.bytes.length;
}

export function encodeListPage(
  writer: ByteWriter,
  { clock, entries, ended, through, scanned, counts }: ListResponse,
): void {
  writer.u64(clock);
  if (scanned !== undefined) writer.u32(scanned);
  if (ended) writer.u8(PAGE_ENDS);
  else if (through === undefined) writer.u8(PAGE_CONTINUES);
  else {
    writer.u8(PAGE_HAS_THROUGH);
    writer.shortBytes(through);
  }
  if (counts !== undefined) encodeCounts(writer, counts);
  for (const { key, value, valueBytes } of entries) {
    writer.shortBytes(key);
    writer.u32(value.bytes.length);
    writer.bytes(value.bytes);
    if (valueBytes !== undefined) writer.u32(valueBytes);
  }
}

/**
 * Decodes the response to this request. A key that is out of order or was not requested is rejected, because it would
 * make the listing skip other keys.
 *
 * @throws DecodeError
 */
export function decodeListPage(reader: ByteReader, request: ListRequest): ListResponse {
  const clock = reader.u64() as HlcTimestamp;
  const work = request.withWork === true && { scanned: reader.u32() };
  const kind = reader.u8();
  // Only a listing that omits dead keys can have examined keys beyond its last entry.
  const hasThrough = kind === PAGE_HAS_THROUGH && request.aliveAt !== undefined;
  if (kind !== PAGE_ENDS && kind !== PAGE_CONTINUES && !hasThrough)
    throw new DecodeError("invalid page");
  const requested = { range: request.range, partitions: new Set(request.partitions) };
  const through = hasThrough ? readKey(reader) : undefined;
  if (through !== undefined && !isWithin(requested.range, through))
    throw new DecodeError("page end outside the range");
  const counted = request.count !== undefined && { counts: decodeCounts(reader) };
  const order = orderOf(request.range);
  const entries: PageEntry<KvRecord>[] = [];
  // The entries are views of one copy, because the frame's buffer is reused.
  const rest = new ByteReader(copyBytes(reader.rest()));
  while (!rest.ended) {
    const entry = decodeEntry(rest, requested, request);
    const previous = entries.at(-1)?.key;
    if (previous !== undefined && order(previous, entry.key) >= 0) {
      throw new DecodeError("keys out of order");
    }
    entries.push(request.withSizes === true ? { ...entry, valueBytes: rest.u32() } : entry);
  }
  const ended = kind === PAGE_ENDS;
  const last = entries.at(-1)?.key;
  if (through !== undefined && last !== undefined && order(last, through) > 0) {
    throw new DecodeError("key beyond the end of its page");
  }
  if (!ended && (through ?? last) === undefined) {
    throw new DecodeError("empty page that is not the last");
  }
  return { clock, entries, ended, through, ...work, ...counted };
}

/** The range and partitions to which a page's keys must belong. */
interface RequestedKeys {
  readonly range: KeyRange;
  readonly partitions: ReadonlySet<number>;
}

function decodeEntry(
  reader: ByteReader,
  requested: RequestedKeys,
  { namesOnly }: ListRequest,
): PageEntry<KvRecord> {
  const key = checkedKey(reader.bytes(reader.u16()));
  const recordBytes = reader.u32();
  if (recordBytes > 0 || namesOnly !== true)
    return { key, value: recordOf(checkedRecordKey(requested, key), reader.bytes(recordBytes)) };
  // If all partitions were requested, the key need not be hashed.
  if (requested.partitions.size < PARTITION_COUNT || !isWithin(requested.range, key))
    checkedRecordKey(requested, key);
  return { key, value: LIVE_MARKER };
}

/** @throws DecodeError if the key is outside the range or the partitions */
function checkedRecordKey({ range, partitions }: RequestedKeys, key: Key): RecordKey {
  const storageKey = recordKey(range.bucket, key, range.partitionSegments);
  if (partitions.has(partitionOfRecordKey(storageKey)) && isWithin(range, key)) return storageKey;
  throw new DecodeError("key that was not requested");
}

/** @throws DecodeError */
function readKey(reader: ByteReader): Key {
  return checkedKey(copyBytes(reader.bytes(reader.u16())));
}

/** @throws DecodeError */
function checkedKey(key: Uint8Array): Key {
  if (key.length === 0 || key.length > KEY_BYTES_MAX) throw new DecodeError("invalid key");
  return key as Key;
}

/** @throws DecodeError */
function restOfKeys(reader: ByteReader): readonly Key[] {
  const keys: Key[] = [];
  while (!reader.ended) keys.push(readKey(reader));
  return keys;
}
