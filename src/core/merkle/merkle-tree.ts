import { DecodeError, type ByteReader, type ByteWriter } from "../encoding/codec.ts";
import { hash32 } from "../encoding/hash.ts";
import type { RecordKey } from "../record-key.ts";

/** Each key hashes to a slot. A segment is a range of slots, so trees of different sizes can be compared. */
export const SLOT_COUNT = 4_096;
/**
 * The sizes that a tree can have, in leaves. Each leaf covers one segment. Each size must divide the next, so that a
 * leaf of a smaller tree is made of entire leaves of a larger one.
 */
const SEGMENT_COUNTS = [1, 256, SLOT_COUNT];
/** A tree grows to the next size when its segments average more keys than this. */
const SEGMENT_KEYS_MAX = 256;

/** The slots from `first` up to, but not including, `end`. */
export interface Segment {
  readonly first: number;
  readonly end: number;
}

export function slotOf(key: RecordKey): number {
  return hash32(key) % SLOT_COUNT;
}

/**
 * The hashes of one bucket's records in one partition. A leaf is the XOR of the record hashes in its segment, and the
 * root is the XOR of the leaves, so a write updates both without reading other records.
 */
export class MerkleTree {
  root = 0;
  keys = 0;
  readonly #leaves: number[];

  constructor(segmentCount = 1) {
    this.#leaves = Array.from({ length: segmentCount }, () => 0);
  }

  /** @throws DecodeError */
  static decode(reader: ByteReader): MerkleTree {
    const segmentCount = reader.u16();
    if (!SEGMENT_COUNTS.includes(segmentCount)) throw new DecodeError("invalid tree size");
    const tree = new MerkleTree(segmentCount);
    tree.keys = reader.u32();
    for (let slot = 0; slot < SLOT_COUNT; slot += SLOT_COUNT / segmentCount) {
      tree.update(slot, reader.u32(), 0);
    }
    return tree;
  }

  /** Layout, with sizes in bytes: number of leaves, 2 | number of keys, 4 | each leaf, 4 */
  encode(writer: ByteWriter): void {
    writer.u16(this.segmentCount);
    writer.u32(this.keys);
    for (const leaf of this.#leaves) writer.u32(leaf >>> 0);
  }

  get segmentCount(): number {
    return this.#leaves.length;
  }

  /**
   * Whether its keys are in the segment index, which lists keys by slot on disk (`segment-index.ts`). The keys of a
   * tree with one segment are found by a range scan.
   */
  get isIndexed(): boolean {
    return this.segmentCount > 1;
  }

  /** Whether to rebuild it from the records with {@link fittingSegmentCount} leaves. A leaf's hash cannot be split. */
  get isOverfull(): boolean {
    return this.keys > this.segmentCount * SEGMENT_KEYS_MAX && this.segmentCount < SLOT_COUNT;
  }

  get fittingSegmentCount(): number {
    return SEGMENT_COUNTS.find((count) => this.keys <= count * SEGMENT_KEYS_MAX) ?? SLOT_COUNT;
  }

  /** @param delta the XOR of a record's old and new hash */
  update(slot: number, delta: number, addedKeys: number): void {
    const at = this.#leafOf(slot);
    this.#leaves[at] = (this.#leaves[at] ?? 0) ^ delta;
    this.root ^= delta;
    // A tree that is out of step with its records may see the removal of a key that it never counted.
    this.keys = Math.max(0, this.keys + addedKeys);
  }

  /** @returns undefined if the segment is not made of entire leaves. */
  hashOf({ first, end }: Segment): number | undefined {
    const width = SLOT_COUNT / this.segmentCount;
    if (first % width !== 0 || end % width !== 0) return undefined;
    let hash = 0;
    for (let at = first / width; at < end / width; at++) hash ^= this.#leaves[at] ?? 0;
    return hash;
  }

  /** The segments in which the trees differ, at the resolution of the smaller tree. */
  differences(other: MerkleTree): readonly Segment[] {
    const width = SLOT_COUNT / Math.min(this.segmentCount, other.segmentCount);
    const segments: Segment[] = [];
    for (let first = 0; first < SLOT_COUNT; first += width) {
      const segment = { first, end: first + width };
      if (this.hashOf(segment) !== other.hashOf(segment)) segments.push(segment);
    }
    return segments;
  }

  #leafOf(slot: number): number {
    return Math.floor((slot * this.segmentCount) / SLOT_COUNT);
  }
}
