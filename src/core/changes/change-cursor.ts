import { assert } from "../assert.ts";
import { hex, base64url, concatBytes, fromBase64url, utf8 } from "../encoding/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import { crc32, hash64 } from "../encoding/hash.ts";
import { KvError } from "../errors.ts";
import { isTimestamp, type HlcTimestamp } from "../hlc.ts";
import { IDENTITY_BYTES, isNodeId, type BucketName, type Key, type NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import {
  BITMAP_BYTES,
  partitionsInBitmap,
  writePartitionBitmap,
} from "../layout/partition-bitmap.ts";
import { beginsWith } from "../listing/key-range.ts";
import type { LogPosition } from "../messages/changes.ts";

// The cursor of a change feed, and its encoding for clients. Nodes keep no state for a subscriber, so the cursor holds
// all of its progress: a position in each member's change log, and a timestamp for the logs in which it has no
// position. `coordinator/changes/change-feed.ts` explains why that misses no change.
//
// A snapshot delivers the bucket's current keys in order, for a subscriber that the logs cannot bring up to date.

export interface ChangeCursor {
  /** The version of the cluster configuration that enabled the bucket's change feed. */
  readonly since: number;
  /** All changes up to this timestamp have been delivered. A member that is not in `members` starts from here. */
  readonly deliveredUpTo: HlcTimestamp;
  /** A position in each member's change log. Every change up to it, or a newer one of its key, has been delivered. */
  readonly members: ReadonlyMap<NodeId, LogPosition>;
  /** Set while a snapshot is in progress. Changes made meanwhile are delivered after it. */
  readonly snapshot?: SnapshotProgress | undefined;
  /** Set after a partial page. Dropping it is always safe, and only repeats changes. */
  readonly partial?: PartialProgress | undefined;
}

/** How far partial pages have read beyond the positions in `members` (`partial-progress.ts`). */
export interface PartialProgress {
  readonly ahead: ReadonlyMap<NodeId, LogPosition>;
  /** The partitions whose entries they have skipped on the way. */
  readonly skipped: ReadonlySet<number>;
}

export interface SnapshotProgress {
  /** The cursor's `deliveredUpTo` once the snapshot is complete. */
  readonly deliveredUpTo: HlcTimestamp;
  /** All keys up to this one have been delivered. */
  readonly after: Key | undefined;
  /**
   * In the snapshot for a mirror, the partition to which `after` refers. `cursorText` does not encode it: the mirror
   * appends it to the text.
   */
  readonly partition?: number;
  /** The subscriber already has data from the bucket, so the snapshot must include tombstones. */
  readonly hasCopy: boolean;
}

interface FeedScope {
  readonly bucket: BucketName;
  readonly prefix: Uint8Array;
}

export interface CursorScope {
  readonly feed: FeedScope;
  readonly clusterConfig: Pick<ClusterConfig, "finalisation" | "removedDirectories" | "voters">;
  /** The members that store a part of the bucket. Positions of other nodes are dropped, so cursors do not grow. */
  readonly members: readonly NodeId[];
}

/** Has no cluster identity, and spells out member ids and the prefix. Releases before 0.6.0 wrote it. */
const FORMAT_WITHOUT_IDENTITY = 1;
const FORMAT_WITH_IDENTITY = 2;
/** The format byte and the flags byte. */
const HEADER_BYTES = 2;
const CHECKSUM_BYTES = 4;
const DIRECTORY_BYTES = 8;
/** Two of 128 members share a hash in one of 3 × 10^10 clusters. */
const MEMBER_HASH_BYTES = 6;
/** The bits of the flags byte. */
const IN_SNAPSHOT = 1;
const HAS_COPY = 2;
const IS_PARTIAL = 4;
/** The names under which the bitmap of skipped partitions is stored. No member's id has a space. */
const SKIPPED_NAMES = Array.from(
  { length: BITMAP_BYTES / DIRECTORY_BYTES },
  (_, at) => `skipped ${at}`,
);

/**
 * Encodes a cursor for clients. It is bound to bucket and prefix by a checksum, not signed with the cluster secret:
 * subscribers may return days later, after a secret rotation, and a cursor grants no access.
 *
 *     format, 1 | flags, 1 | cluster identity, 8 | since, 8 | deliveredUpTo, 8
 *     during a snapshot: its deliveredUpTo, 8 | bytes that the last key shares with the prefix, 2 |
 *       length, 2 | rest of the key
 *     of each member: hash of its id, 6 | directory, 8 | log position, 8
 *     CRC-32, 4
 *
 * `directory` is the id of the member's data directory, in whose log the position counts. The format without identity,
 * which releases before 0.6.0 wrote, omits the identity and the shared length, and has each member's id as text.
 *
 * `partial` is written as the positions of members that do not exist. Releases up to 0.12.0 drop those, and ignore its
 * flag, so they resume such a cursor from `members`.
 */
export function cursorText({ feed, clusterConfig }: CursorScope, cursor: ChangeCursor): string {
  const { since, deliveredUpTo, members, snapshot, partial } = cursor;
  const identity = clusterConfig.finalisation?.identity;
  assert(identity !== undefined, "a cluster that serves clients has an identity");
  const writer = new ByteWriter(256);
  writer.u8(FORMAT_WITH_IDENTITY);
  writer.u8(flagsOf(snapshot) | (partial === undefined ? 0 : IS_PARTIAL));
  writer.hex(identity);
  writer.u64(since);
  writer.u64(deliveredUpTo);
  if (snapshot !== undefined) {
    const after = snapshot.after ?? new Uint8Array();
    const shared = sharedLength(feed.prefix, after);
    writer.u64(snapshot.deliveredUpTo);
    writer.u16(shared);
    writer.u16(after.length - shared);
    writer.bytes(after.subarray(shared));
  }
  for (const [id, { directory, number }] of [
    ...members,
    ...(partial ? positionsOf(partial) : []),
  ]) {
    writer.hex(hashOf(id));
    writer.hex(directory);
    writer.u64(number);
  }
  writer.u32(writer.crc32(seedOf(feed)));
  return base64url(writer.written());
}

function flagsOf(snapshot: SnapshotProgress | undefined): number {
  if (snapshot === undefined) return 0;
  return snapshot.hasCopy ? IN_SNAPSHOT | HAS_COPY : IN_SNAPSHOT;
}

function positionsOf({ ahead, skipped }: PartialProgress): (readonly [string, LogPosition])[] {
  const writer = new ByteWriter(BITMAP_BYTES);
  writePartitionBitmap(writer, skipped);
  const bitmap = new ByteReader(writer.written());
  return [
    ...[...ahead].map(([id, position]) => [aheadName(id), position] as const),
    ...SKIPPED_NAMES.map(
      (name) => [name, { directory: bitmap.hex(DIRECTORY_BYTES), number: 0 }] as const,
    ),
  ];
}

/** @throws DecodeError */
function partialIn(
  positions: ReadonlyMap<string, LogPosition>,
  members: readonly NodeId[],
): PartialProgress {
  const bitmap = new ByteWriter(BITMAP_BYTES);
  for (const name of SKIPPED_NAMES) {
    const part = positions.get(hashOf(name));
    if (part === undefined) throw new DecodeError("the skipped partitions are missing");
    bitmap.hex(part.directory);
  }
  return {
    ahead: positionsBy(members, (id) => positions.get(hashOf(aheadName(id)))),
    skipped: new Set(partitionsInBitmap(bitmap.written())),
  };
}

function positionsBy(
  members: readonly NodeId[],
  positionOf: (id: NodeId) => LogPosition | undefined,
): ReadonlyMap<NodeId, LogPosition> {
  const positions = new Map<NodeId, LogPosition>();
  for (const id of members) {
    const position = positionOf(id);
    if (position !== undefined) positions.set(id, position);
  }
  return positions;
}

function aheadName(id: NodeId): string {
  return `${id} ahead`;
}

/** @throws KvError `cursor-invalid`; `cursor-too-old` if another cluster issued it */
export function parseCursor(scope: CursorScope, text: string): ChangeCursor {
  const bytes = fromBase64url(text);
  try {
    if (bytes !== undefined) return decode(scope, bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
  }
  throw new KvError(
    "cursor-invalid",
    "the cursor was not issued for the change feed of this bucket and prefix",
  );
}

/** The error on which subscribers and backups discard what they have and read the whole bucket again. */
export function cursorTooOld(why: string): KvError {
  return new KvError("cursor-too-old", `${why}: discard your copy and start without a cursor`);
}

/** Whether the cursor is in the middle of a snapshot. It does not validate the cursor. */
export function isSnapshotCursor(text: string): boolean {
  const flags = fromBase64url(text)?.[1] ?? 0;
  return (flags & IN_SNAPSHOT) !== 0;
}

/** Whether the cursor comes from a partial page. It does not validate the cursor. */
export function isPartialCursor(text: string): boolean {
  const flags = fromBase64url(text)?.[1] ?? 0;
  return (flags & IS_PARTIAL) !== 0;
}

/** The identity of the cluster that issued a cursor; undefined if the cursor does not carry one. */
export function identityOfCursor(text: string): string | undefined {
  const bytes = fromBase64url(text);
  const end = HEADER_BYTES + IDENTITY_BYTES;
  return bytes?.[0] === FORMAT_WITH_IDENTITY && bytes.length > end
    ? hex(bytes.subarray(HEADER_BYTES, end))
    : undefined;
}

/** The configuration version that enabled the feed (`since`); undefined if the cursor has no cluster identity. */
export function feedVersionOfCursor(text: string): number | undefined {
  const bytes = fromBase64url(text);
  const at = HEADER_BYTES + IDENTITY_BYTES;
  return bytes?.[0] === FORMAT_WITH_IDENTITY && bytes.length > at + 8
    ? new ByteReader(bytes, at).u64()
    : undefined;
}

/**
 * The ids of the data directories that a cursor names, which tell whether two backups are of the same cluster. It finds
 * none in a cursor that is malformed, partial or in the middle of a snapshot.
 */
export function directoriesOfCursor(text: string): readonly string[] {
  const bytes = fromBase64url(text);
  if (bytes === undefined) return [];
  const [format, flags] = bytes;
  if (!isKnownFormat(format) || flags !== 0) return [];
  const hasIdentity = format === FORMAT_WITH_IDENTITY;
  try {
    const reader = new ByteReader(bytes, 0, bytes.length - CHECKSUM_BYTES);
    // The format, the flags, the identity, `since` and `deliveredUpTo`.
    reader.bytes(HEADER_BYTES + (hasIdentity ? IDENTITY_BYTES : 0) + 8 + 8);
    return [...positionsIn(reader, { hasIdentity }).values()].map(({ directory }) => directory);
  } catch (error) {
    if (error instanceof DecodeError) return [];
    throw error;
  }
}

/** @throws DecodeError, KvError `cursor-too-old` */
function decode({ feed, clusterConfig, members }: CursorScope, bytes: Uint8Array): ChangeCursor {
  const end = bytes.length - CHECKSUM_BYTES;
  if (end < 0 || new ByteReader(bytes, end).u32() !== crc32(bytes, seedOf(feed), 0, end)) {
    throw new DecodeError("the checksum is wrong");
  }
  const reader = new ByteReader(bytes, 0, end);
  const format = reader.u8();
  if (!isKnownFormat(format)) throw new DecodeError("unknown format");
  const hasIdentity = format === FORMAT_WITH_IDENTITY;
  const flags = reader.u8();
  if (hasIdentity) checkIdentity(clusterConfig, reader.hex(IDENTITY_BYTES));
  const since = reader.u64();
  const deliveredUpTo = timestampIn(reader);
  let snapshot: SnapshotProgress | undefined;
  if ((flags & IN_SNAPSHOT) !== 0) {
    const snapshotUpTo = timestampIn(reader);
    const sharedBytes = hasIdentity ? reader.u16() : 0;
    const after = keyIn(reader, feed.prefix.subarray(0, sharedBytes));
    // Anyone can write a cursor. A snapshot that resumed below its prefix would list keys that the user may not read.
    if (after !== undefined && !beginsWith(after, feed.prefix))
      throw new DecodeError("the position is outside the prefix");
    snapshot = { deliveredUpTo: snapshotUpTo, after, hasCopy: (flags & HAS_COPY) !== 0 };
  }
  const positions = positionsIn(reader, { hasIdentity });
  if (!hasIdentity) checkDirectories(clusterConfig, [...positions.values()]);
  return {
    since,
    deliveredUpTo,
    members: positionsBy(members, (id) => positions.get(hasIdentity ? hashOf(id) : id)),
    snapshot,
    partial: (flags & IS_PARTIAL) === 0 ? undefined : partialIn(positions, members),
  };
}

function isKnownFormat(format: number | undefined): boolean {
  return format === FORMAT_WITH_IDENTITY || format === FORMAT_WITHOUT_IDENTITY;
}

/** By member id, or by its hash in a cursor with a cluster identity. */
function positionsIn(
  reader: ByteReader,
  { hasIdentity }: { readonly hasIdentity: boolean },
): ReadonlyMap<string, LogPosition> {
  const positions = new Map<string, LogPosition>();
  while (!reader.ended) {
    const name = hasIdentity ? reader.hex(MEMBER_HASH_BYTES) : reader.shortText();
    if (!hasIdentity && !isNodeId(name)) throw new DecodeError("invalid member");
    positions.set(name, { directory: reader.hex(DIRECTORY_BYTES), number: reader.u64() });
  }
  return positions;
}

function checkIdentity({ finalisation }: CursorScope["clusterConfig"], identity: string): void {
  // A cluster gets its identity with its first finalisation of a release. Until then there is nothing to compare.
  if (finalisation === undefined || finalisation.identity === identity) return;
  throw cursorTooOld(
    `another cluster issued the cursor (identity ${identity}; this cluster is ${finalisation.identity})`,
  );
}

/**
 * Checks that a cursor without a cluster identity comes from this cluster. The ids of data directories are random, so
 * it is enough that the cursor names one that this cluster has or had.
 */
function checkDirectories(
  { removedDirectories, voters }: CursorScope["clusterConfig"],
  positions: readonly LogPosition[],
): void {
  // `voters` maps each member to its data directory. A configuration without it records no directories to compare.
  if (voters === undefined) return;
  const current = new Set(voters.values());
  const isOurs = ({ directory }: LogPosition): boolean =>
    current.has(directory) || removedDirectories?.has(directory) === true;
  if (positions.some(isOurs)) return;
  throw cursorTooOld(
    "another cluster issued the cursor, or every data directory has been replaced since",
  );
}

function timestampIn(reader: ByteReader): HlcTimestamp {
  const timestamp = reader.u64();
  if (!isTimestamp(timestamp)) throw new DecodeError("invalid timestamp");
  return timestamp;
}

/** Reads the rest of a key. `shared` is its start, which it has in common with the feed's prefix. */
function keyIn(reader: ByteReader, shared: Uint8Array): Key | undefined {
  const bytes = concatBytes([shared, reader.bytes(reader.u16())]);
  return bytes.length === 0 ? undefined : (bytes as Key);
}

function sharedLength(prefix: Uint8Array, key: Uint8Array): number {
  const differsAt = prefix.findIndex((byte, at) => key[at] !== byte);
  return differsAt < 0 ? prefix.length : differsAt;
}

function hashOf(id: string): string {
  return hash64(id).slice(0, 2 * MEMBER_HASH_BYTES);
}

/** Seeds the checksum, so that the cursor of another bucket or prefix fails it. */
function seedOf({ bucket, prefix }: FeedScope): number {
  return crc32(prefix, crc32(utf8(`${bucket}\0`)));
}
