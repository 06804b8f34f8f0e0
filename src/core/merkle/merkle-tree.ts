import { DecodeError, type ByteReader, type ByteWriter } from "../encoding/codec.ts";
import { hash32 } from "../encoding/hash.ts";
import type { RecordKey } from "../record-key.ts";

/** Each key hashes to a slot. A leaf covers a range of slots, so trees of different sizes can be compared. */
export const SLOT_COUNT = 4_096;
/**
 * The sizes that a tree can have, in leaves. Each size must divide the next, so that a leaf of a smaller tree is made
 * of entire leaves of a larger one.
 */
const LEAF_COUNTS = [1, 256, SLOT_COUNT];
/** A tree grows to the next size when its leaves average more keys than this. */
const LEAF_KEYS_MAX = 256;

/** The slots from `first` up to, but not including, `end`. */
export interface SlotRange {
  readonly first: number;
  readonly end: number;
}

export function slotOf(key: RecordKey): number {
  // `SLOT_COUNT` is a power of two. Unlike `%`, `&` gives an integer that objects hold without allocating.
  return hash32(key) & (SLOT_COUNT - 1);
}

/**
 * The hashes of one bucket's records in one partition. A leaf is the XOR of the record hashes in its slots, and the
 * root is the XOR of the leaves, so a write updates both without reading other records.
 */
export class MerkleTree {
  root = 0;
  keys = 0;
  readonly #leaves: number[];

  constructor(leafCount = 1) {
    this.#leaves = Array.from({ length: leafCount }, () => 0);
  }

  /** @throws DecodeError */
  static decode(reader: ByteReader): MerkleTree {
    const leafCount = reader.u16();
    if (!LEAF_COUNTS.includes(leafCount)) throw new DecodeError("invalid tree size");
    const tree = new MerkleTree(leafCount);
    tree.keys = reader.u32();
    for (let slot = 0; slot < SLOT_COUNT; slot += SLOT_COUNT / leafCount) {
      tree.update(slot, reader.u32(), 0);
    }
    return tree;
  }

  /** Layout, with sizes in bytes: number of leaves, 2 | number of keys, 4 | each leaf, 4 */
  encode(writer: ByteWriter): void {
    writer.u16(this.leafCount);
    writer.u32(this.keys);
    for (const leaf of this.#leaves) writer.u32(leaf >>> 0);
  }

  get leafCount(): number {
    return this.#leaves.length;
  }

  /**
   * Whether its keys are in the slot index, which lists keys by slot on disk (`slot-index.ts`). The keys of a
   * tree with one leaf are found by a range scan.
   */
  get isIndexed(): boolean {
    return this.leafCount > 1;
  }

  /** Whether to rebuild it from the records with {@link fittingLeafCount} leaves. A leaf's hash cannot be split. */
  get isOverfull(): boolean {
    return this.keys > this.leafCount * LEAF_KEYS_MAX && this.leafCount < SLOT_COUNT;
  }

  get fittingLeafCount(): number {
    return LEAF_COUNTS.find((count) => this.keys <= count * LEAF_KEYS_MAX) ?? SLOT_COUNT;
  }

  /** @param delta the XOR of a record's old and new hash */
  update(slot: number, delta: number, addedKeys: number): void {
    const at = this.#leafOf(slot);
    this.#leaves[at] = (this.#leaves[at] ?? 0) ^ delta;
    this.root ^= delta;
    // A tree that is out of step with its records may see the removal of a key that it never counted.
    this.keys = Math.max(0, this.keys + addedKeys);
  }

  /** @returns undefined if the slot range is not made of entire leaves. */
  hashOf({ first, end }: SlotRange): number | undefined {
    const width = SLOT_COUNT / this.leafCount;
    if (first % width !== 0 || end % width !== 0) return undefined;
    let hash = 0;
    for (let at = first / width; at < end / width; at++) hash ^= this.#leaves[at] ?? 0;
    return hash;
  }

  /** The slot ranges in which the trees differ, at the resolution of the smaller tree. */
  differences(other: MerkleTree): readonly SlotRange[] {
    const width = SLOT_COUNT / Math.min(this.leafCount, other.leafCount);
    const slotRanges: SlotRange[] = [];
    for (let first = 0; first < SLOT_COUNT; first += width) {
      const slotRange = { first, end: first + width };
      if (this.hashOf(slotRange) !== other.hashOf(slotRange)) slotRanges.push(slotRange);
    }
    return slotRanges;
  }

  #leafOf(slot: number): number {
    return Math.floor((slot * this.leafCount) / SLOT_COUNT);
  }
}
