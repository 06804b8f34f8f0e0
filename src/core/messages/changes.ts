import { copyBytes } from "../encoding/bytes.ts";
import { DecodeError, type ByteReader, type ByteWriter } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { isBucketName, KEY_BYTES_MAX, type Key } from "../ids.ts";
import { recordKey, type PlacedBucket } from "../record-key.ts";
import { recordOf, type KvRecord } from "../version/record.ts";
import { readPartitionSegments } from "./list.ts";
import {
  BITMAP_BYTES,
  partitionsInBitmap,
  writePartitionBitmap,
} from "../layout/partition-bitmap.ts";

// The `log` request, with which the coordinator of a change feed reads one member's change log, and its response. Each
// member numbers its log entries by itself, so a position is valid only for one data directory. See
// docs/design/009-changes.md.
//
// A mirror reads the log too.
//
// The layouts, with sizes in bytes. Texts (bucket, directory) and other variable fields follow their length.
//
//     request   bucket | prefix | since, 8 | deliveredUpTo, 8 | entriesMax, 2 | flags, 1 | [partitionSegments, 1] |
//               position kind, 1 | [directory | number, 8]
//     response  clock, 8 | clusterWatermark, 8 | directory | page kind, 1 | [through, 8] | bitmap of `counts` | entries
//     entry     number, 8 | [last, 8] | key | metadata kind, 1 | [metadata]

/** A position in the change log of one data directory. */
export interface LogPosition {
  /** The id of the data directory. */
  readonly directory: string;
  /** The number of the last entry before this position. */
  readonly number: number;
}

/** Requests a page of a member's change log for a bucket. */
export interface LogRequest extends PlacedBucket {
  /** Only keys that begin with this are returned. */
  readonly prefix: Uint8Array;
  /** Identifies the feed: the configuration version that enabled it. A member whose log has another one refuses. */
  readonly since: number;
  /** The requester has all changes up to this timestamp. Unlike a position, it is valid on every member. */
  readonly deliveredUpTo: HlcTimestamp;
  /**
   * `end`: only report where the log ends. If undefined or no longer valid, the member derives it from `deliveredUpTo`.
   */
  readonly position: LogPosition | "end" | undefined;
  /** At most {@link LOG_ENTRIES_MAX} with metadata, and {@link LOG_NAMES_MAX} without. */
  readonly entriesMax: number;
  /** Whether to include each key's metadata: its record without the values. */
  readonly withMetadata: boolean;
  /** Whether to include each entry's `last`. */
  readonly withLast?: boolean | undefined;
  /** Skips the entries that the log flags as not to be sent to the other site. */
  readonly withoutMirrored?: boolean | undefined;
}

export const LOG_ENTRIES_MAX = 1_000;
/** The limit for a page without metadata, which only names the keys. */
export const LOG_NAMES_MAX = 4_000;

export interface LogEntry {
  /** The number of the key's first entry after the requested position. */
  readonly number: number;
  /** With `withLast`: the number of its last entry, at least up to the response's `through`. */
  readonly last?: number | undefined;
  readonly key: Key;
  /** The member's current record metadata; undefined if it has no record; `unknown` if unreadable or not requested. */
  readonly metadata: KvRecord | "unknown" | undefined;
  /** The same record with its value, if that is small. It is not encoded, so only the local replica provides it. */
  readonly record?: KvRecord | undefined;
}

export interface LogResponse {
  /** The member's clock, for checking expiry. */
  readonly clock: HlcTimestamp;
  /** All replicas have the same writes up to this timestamp. A new subscriber takes its `deliveredUpTo` from it. */
  readonly clusterWatermark: HlcTimestamp;
  readonly directory: string;
  /** The position after these entries; undefined if the log does not reach back to the requested position. */
  readonly through: number | undefined;
  /** The log currently has no further entries. */
  readonly ended: boolean;
  /**
   * The partitions for which this response counts towards a quorum: the member is in sync, and its log lacks no change
   * after `deliveredUpTo`. It can lack some if a resync or a rebalance has copied the partition there.
   */
  readonly counts: ReadonlySet<number>;
  /** In the order of their numbers, each key once. */
  readonly entries: readonly LogEntry[];
}

/** By their codes on the wire. */
const POSITION_KINDS = ["known", "end", "none"] as const;
// The request's flags.
const WITH_METADATA = 1;
const HAS_SEGMENTS = 2;
const WITHOUT_MIRRORED = 4;
const WITH_LAST = 8;
// The kinds of an entry's metadata. Here and below, any two codes differ in four bits, so a flipped bit gives an
// invalid code.
const RECORD = 0x33;
const ABSENT = 0x55;
const UNKNOWN = 0x66;
// The kinds of page. `LOST`: the log does not reach back to the requested position, so `through` is omitted.
const LOST = 0x0f;
const CONTINUES = 0x33;
const ENDED = 0x55;

export function encodeLogRequest(writer: ByteWriter, request: LogRequest): void {
  const { bucket, prefix, since, deliveredUpTo, position, entriesMax, withMetadata } = request;
  writer.shortText(bucket);
  writer.shortBytes(prefix);
  writer.u64(since);
  writer.u64(deliveredUpTo);
  writer.u16(entriesMax);
  const { partitionSegments } = request;
  writer.u8(
    (withMetadata ? WITH_METADATA : 0) |
      (request.withLast === true ? WITH_LAST : 0) |
      (request.withoutMirrored === true ? WITHOUT_MIRRORED : 0) |
      (partitionSegments === undefined ? 0 : HAS_SEGMENTS),
  );
  if (partitionSegments !== undefined) writer.u8(partitionSegments);
  if (typeof position !== "object") return writer.u8(POSITION_KINDS.indexOf(position ?? "none"));
  writer.u8(POSITION_KINDS.indexOf("known"));
  writer.shortText(position.directory);
  writer.u64(position.number);
}

/** @throws DecodeError */
export function decodeLogRequest(reader: ByteReader): LogRequest {
  const bucket = reader.shortText();
  const prefix = copyBytes(reader.bytes(reader.u16()));
  const since = reader.u64();
  const deliveredUpTo = reader.u64() as HlcTimestamp;
  const entriesMax = reader.u16();
  const flags = reader.u8();
  const withMetadata = (flags & WITH_METADATA) !== 0;
  const partitionSegments =
    (flags & HAS_SEGMENTS) === 0 ? undefined : readPartitionSegments(reader);
  const kind = POSITION_KINDS[reader.u8()];
  let position: LogRequest["position"];
  if (kind === "known") position = { directory: reader.shortText(), number: reader.u64() };
  if (kind === "end") position = "end";
  reader.finish();
  if (!isBucketName(bucket) || kind === undefined)
    throw new DecodeError("invalid change log request");
  const entriesLimit = withMetadata ? LOG_ENTRIES_MAX : LOG_NAMES_MAX;
  if (prefix.length > KEY_BYTES_MAX || entriesMax > entriesLimit) {
    throw new DecodeError("invalid page of changes");
  }
  return {
    bucket,
    partitionSegments,
    prefix,
    since,
    deliveredUpTo,
    position,
    entriesMax,
    withMetadata,
    ...((flags & WITH_LAST) !== 0 && { withLast: true }),
    ...((flags & WITHOUT_MIRRORED) !== 0 && { withoutMirrored: true }),
  };
}

export function encodeLogPage(writer: ByteWriter, response: LogResponse): void {
  const { clock, clusterWatermark, directory, through, ended, counts, entries } = response;
  writer.u64(clock);
  writer.u64(clusterWatermark);
  writer.shortText(directory);
  if (through === undefined) writer.u8(LOST);
  else {
    writer.u8(ended ? ENDED : CONTINUES);
    writer.u64(through);
  }
  writePartitionBitmap(writer, counts);
  for (const { number, last, key, metadata } of entries) {
    writer.u64(number);
    if (last !== undefined) writer.u64(last);
    writer.shortBytes(key);
    if (metadata === undefined || metadata === "unknown") {
      writer.u8(metadata === undefined ? ABSENT : UNKNOWN);
      continue;
    }
    writer.u8(RECORD);
    writer.u32(metadata.bytes.length);
    writer.bytes(metadata.bytes);
  }
}

/** @throws DecodeError; the request's outcome then counts as unknown */
export function decodeLogPage(reader: ByteReader, request: LogRequest): LogResponse {
  const clock = reader.u64() as HlcTimestamp;
  const clusterWatermark = reader.u64() as HlcTimestamp;
  const directory = reader.shortText();
  const kind = reader.u8();
  if (kind !== LOST && kind !== ENDED && kind !== CONTINUES) throw new DecodeError("invalid page");
  const through = kind === LOST ? undefined : reader.u64();
  const counts = new Set(partitionsInBitmap(reader.bytes(BITMAP_BYTES)));
  const entries: LogEntry[] = [];
  while (!reader.ended) {
    const number = reader.u64();
    const last = request.withLast === true ? reader.u64() : undefined;
    const key = copyBytes(reader.bytes(reader.u16())) as Key;
    if (key.length === 0 || key.length > KEY_BYTES_MAX) throw new DecodeError("invalid key");
    entries.push({ number, last, key, metadata: decodeMetadata(reader, request, key) });
  }
  return { clock, clusterWatermark, directory, through, ended: kind === ENDED, counts, entries };
}

/** @throws DecodeError */
function decodeMetadata(
  reader: ByteReader,
  { bucket, partitionSegments }: PlacedBucket,
  key: Key,
): LogEntry["metadata"] {
  const kind = reader.u8();
  if (kind === ABSENT) return undefined;
  if (kind === UNKNOWN) return "unknown";
  if (kind !== RECORD) throw new DecodeError("invalid record");
  return recordOf(recordKey(bucket, key, partitionSegments), copyBytes(reader.bytes(reader.u32())));
}
