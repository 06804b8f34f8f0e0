import type { BucketName } from "../../../../core/ids.ts";
import { MerkleTree } from "../../../../core/merkle/merkle-tree.ts";

// The Merkle trees in memory: one for each bucket in each partition. `TreeStore` updates them, and `tree-journal.ts`
// stores them.

export interface TreeUpdate {
  readonly partition: number;
  readonly bucket: BucketName;
  /** The key's position in the tree, from a hash of the key. */
  readonly slot: number;
  /** The XOR of the record's old and new hash. */
  readonly delta: number;
  /** -1, 0 or 1. */
  readonly addedKeys: number;
}

export class PartitionTrees {
  readonly trees = new Map<BucketName, MerkleTree>();
  /** The trees may not match the records, and must be rebuilt before they are used. */
  isStale = false;
  /** The journal has updates that the partition's checkpoint lacks. */
  isDirty = false;

  /** @returns the updated tree, which is dropped if it is now empty. */
  update({ bucket, slot, delta, addedKeys }: TreeUpdate): MerkleTree {
    let tree = this.trees.get(bucket);
    if (tree === undefined) this.trees.set(bucket, (tree = new MerkleTree()));
    tree.update(slot, delta, addedKeys);
    if (tree.keys === 0 && tree.root === 0) this.trees.delete(bucket);
    this.isDirty = true;
    return tree;
  }
}

/** The trees of a data directory. */
export class Forest {
  /** A partition that is missing has no records. */
  readonly partitions = new Map<number, PartitionTrees>();
  /** The number of the last journal entry. */
  sequence = 0;

  of(partition: number): PartitionTrees {
    let trees = this.partitions.get(partition);
    if (trees === undefined) this.partitions.set(partition, (trees = new PartitionTrees()));
    return trees;
  }
}
