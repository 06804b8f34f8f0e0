import { copyBytes, copyUnpooled, EMPTY_BYTES } from "../encoding/bytes.ts";
import { ByteReader, DecodeError, NewerFormatError, type ByteWriter } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { isBucketName, isNodeId, type BucketName, type NodeId } from "../ids.ts";
import { MerkleTree, SLOT_COUNT, type SlotRange } from "../merkle/merkle-tree.ts";
import type { RecordKey } from "../record-key.ts";
import type { ReplicaResponse } from "../response.ts";
import { decodeKey, encodeKey } from "./key-group.ts";
import { decodeFailure, encodeFailure, RESPONSE_OK } from "./response.ts";

// The messages of a tree exchange, in which a member compares its Merkle trees with a peer's to find the writes that it
// has missed (`node/maintenance/repair/tree-exchange.ts`). Each bucket has one tree in each partition. The member descends only
// where hashes differ: from the partitions, to the buckets of one partition, to the leaves of one tree, to their keys.
//
// The layouts, with sizes in bytes. A request starts with a byte for its kind, and a response with a status byte.
// Texts, keys and cursors are prefixed with their length. A part in braces repeats until the message ends.
//
//     kind        request                                             response
//     partitions  from                                                {partition, 1 | hash, 4}
//     buckets     partition, 1                                        {bucket | root, 4}
//     leaves      partition, 1 | bucket                               see `MerkleTree.encode`
//     keys        partition, 1 | bucket | first, 2 | end, 2 | after   next | {entry}
//     behind      nothing                                             nothing
//
//     entry       key | hash, 4 | changedAt, 8 | recordBytes, 4 | isCollectable, 1

export interface TreeId {
  readonly partition: number;
  readonly bucket: BucketName;
}

export interface TreeKeysRequest extends TreeId {
  readonly kind: "keys";
  readonly slotRange: SlotRange;
  /** The `next` of the previous page. */
  readonly after: Uint8Array | undefined;
}

/** The steps of a tree exchange, from the top down. */
export type TreeRequest =
  /** `from` is the sender. The response covers only the trees that both nodes replicate. */
  | { readonly kind: "partitions"; readonly from: NodeId }
  | { readonly kind: "buckets"; readonly partition: number }
  | ({ readonly kind: "leaves" } & TreeId)
  | TreeKeysRequest
  /** The receiver may have missed writes that no hint will bring, and should start an exchange itself. */
  | { readonly kind: "behind" };

export interface TreeEntry {
  readonly key: RecordKey;
  readonly hash: number;
  /** When the record last changed. If the hashes differ, it shows which side is behind. */
  readonly changedAt: HlcTimestamp;
  readonly recordBytes: number;
  /** The record is a tombstone or expired, and so old that a replica without it has garbage-collected it. */
  readonly isCollectable: boolean;
}

export type TreeResponse =
  /** For each partition, the XOR of the roots that both nodes replicate: omitted if 0, undefined if unavailable. */
  | { readonly kind: "partitions"; readonly hashes: ReadonlyMap<number, number | undefined> }
  | { readonly kind: "buckets"; readonly roots: ReadonlyMap<BucketName, number> }
  | { readonly kind: "leaves"; readonly tree: MerkleTree }
  | {
      readonly kind: "keys";
      readonly entries: readonly TreeEntry[];
      /** undefined on the last page. */
      readonly next: Uint8Array | undefined;
    }
  | { readonly kind: "behind" };

export type TreeResponseTo<R extends TreeRequest> = Extract<TreeResponse, { kind: R["kind"] }>;

/** By their codes on the wire. A response has no such code: it has the kind of its request. */
const KINDS = ["partitions", "buckets", "leaves", "keys", "behind"] as const;

export function encodeTreeRequest(writer: ByteWriter, request: TreeRequest): void {
  writer.u8(KINDS.indexOf(request.kind));
  if (request.kind === "behind") return;
  if (request.kind === "partitions") return writer.shortText(request.from);
  writer.u8(request.partition);
  if (request.kind === "buckets") return;
  writer.shortText(request.bucket);
  if (request.kind === "leaves") return;
  writer.u16(request.slotRange.first);
  writer.u16(request.slotRange.end);
  writer.shortBytes(request.after ?? EMPTY_BYTES);
}

/** @throws DecodeError */
export function decodeTreeRequest(reader: ByteReader): TreeRequest {
  const kind = KINDS[reader.u8()];
  if (kind === undefined) throw new NewerFormatError("unknown kind of tree request");
  if (kind === "behind") return { kind };
  if (kind === "partitions") {
    const from = reader.shortText();
    if (!isNodeId(from)) throw new DecodeError("invalid node id");
    return { kind, from };
  }
  const partition = reader.u8();
  if (kind === "buckets") return { kind, partition };
  const bucket = decodeBucket(reader);
  if (kind === "leaves") return { kind, partition, bucket };
  const slotRange = { first: reader.u16(), end: reader.u16() };
  if (slotRange.first >= slotRange.end || slotRange.end > SLOT_COUNT)
    throw new DecodeError("invalid slot range");
  return { kind, partition, bucket, slotRange, after: decodeCursor(reader) };
}

export function encodeTreeResponse(
  writer: ByteWriter,
  response: ReplicaResponse<TreeResponse>,
): void {
  if (response.kind !== "ok") return encodeFailure(writer, response);
  writer.u8(RESPONSE_OK);
  const { value } = response;
  switch (value.kind) {
    case "behind":
      return;
    case "partitions":
      // A partition whose hash is 0 is not in the map, so 0 on the wire is free to mean unavailable.
      for (const [partition, hash = 0] of value.hashes) {
        writer.u8(partition);
        writer.u32(hash >>> 0);
      }
      return;
    case "buckets":
      for (const [bucket, root] of value.roots) {
        writer.shortText(bucket);
        writer.u32(root >>> 0);
      }
      return;
    case "leaves":
      return value.tree.encode(writer);
    case "keys":
      writer.shortBytes(value.next ?? EMPTY_BYTES);
      for (const entry of value.entries) encodeEntry(writer, entry);
  }
}

/** @throws DecodeError */
export function decodeTreeResponse<R extends TreeRequest>(
  payload: Uint8Array,
  request: R,
): ReplicaResponse<TreeResponseTo<R>> {
  const reader = new ByteReader(copyUnpooled(payload));
  const status = reader.u8();
  if (status !== RESPONSE_OK) return decodeFailure(reader, status);
  const value = decodeBody(reader, request.kind) as TreeResponseTo<R>;
  reader.finish();
  return { kind: "ok", value };
}

/** Hashes are signed in memory and unsigned on the wire, hence `| 0` here and `>>> 0` in the encoder. */
function decodeBody(reader: ByteReader, kind: TreeRequest["kind"]): TreeResponse {
  const all = <const T>(decode: () => T): readonly T[] => {
    const items: T[] = [];
    while (!reader.ended) items.push(decode());
    return items;
  };
  switch (kind) {
    case "behind":
      return { kind };
    case "partitions":
      return { kind, hashes: new Map(all(() => [reader.u8(), decodePartitionHash(reader)])) };
    case "buckets":
      return { kind, roots: new Map(all(() => [decodeBucket(reader), reader.u32() | 0])) };
    case "leaves":
      return { kind, tree: MerkleTree.decode(reader) };
    case "keys":
      return { kind, next: decodeCursor(reader), entries: all(() => decodeEntry(reader)) };
  }
}

/** @returns undefined for 0, which means that the partition is unavailable */
function decodePartitionHash(reader: ByteReader): number | undefined {
  const hash = reader.u32() | 0;
  return hash === 0 ? undefined : hash;
}

function encodeEntry(writer: ByteWriter, entry: TreeEntry): void {
  encodeKey(writer, entry.key);
  writer.u32(entry.hash >>> 0);
  writer.u64(entry.changedAt);
  writer.u32(entry.recordBytes);
  writer.u8(Number(entry.isCollectable));
}

function decodeEntry(reader: ByteReader): TreeEntry {
  return {
    key: decodeKey(reader),
    hash: reader.u32() | 0,
    changedAt: reader.u64() as HlcTimestamp,
    recordBytes: reader.u32(),
    isCollectable: reader.u8() !== 0,
  };
}

function decodeCursor(reader: ByteReader): Uint8Array | undefined {
  const cursor = reader.bytes(reader.u16());
  return cursor.length === 0 ? undefined : copyBytes(cursor);
}

function decodeBucket(reader: ByteReader): BucketName {
  const bucket = reader.shortText();
  if (!isBucketName(bucket)) throw new DecodeError("invalid bucket name");
  return bucket;
}
