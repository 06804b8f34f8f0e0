import type { BucketName } from "../../../../core/ids.ts";
import { slotOf, type MerkleTree } from "../../../../core/merkle/merkle-tree.ts";
import { NO_HASH, recordHash } from "../../../../core/merkle/record-hash.ts";
import { indexKey } from "../../../../core/merkle/slot-index.ts";
import {
  bucketOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../../core/record-key.ts";
import type { KvRecord } from "../../../../core/version/record.ts";
import { PLACEHOLDER_VALUE, type Storage, type StorageWrite } from "../../../../ports/storage.ts";
import { Forest, type TreeUpdate } from "./partition-trees.ts";
import { checkpointDueAt, checkpointWrite, journalWrite, loadForest } from "./tree-journal.ts";

export type Trees = ReadonlyMap<BucketName, MerkleTree>;

/** A record that a batch stores or removes. */
export interface RecordChange {
  readonly key: RecordKey;
  /** The new record; undefined if it is removed. */
  readonly merged: KvRecord | undefined;
  /** The hash of the record that it replaces; undefined if that is corrupt. */
  readonly replacedHash: number | undefined;
}

export interface KeyUpdate extends TreeUpdate {
  readonly key: RecordKey;
  /** The record's new hash. */
  readonly hash: number;
}

/** Lets a task that scans a partition, such as a rebuild of its trees, account for commits during the scan. */
export interface Observer {
  readonly partition: number;
  /** The observer is building this bucket's slot index (see {@link TreeStore}), so commits must maintain it. */
  readonly indexes?: BucketName | undefined;
  readonly onUpdate: (update: KeyUpdate) => void;
  /** Records have changed in an unknown way. */
  readonly onInvalidated: () => void;
}

const NO_TREES: Trees = new Map();

/**
 * This node's Merkle trees, one per partition and bucket, which the tree exchange compares with those of other
 * replicas. They are kept in memory. The commit queue calls `stage` for each batch, which updates them and adds a
 * journal entry to the batch (`tree-journal.ts`), so that trees and records agree after a crash. Memory is ahead of the
 * disk by the batch in progress.
 *
 * A tree with several leaves has a slot index on disk, which lists the keys of each leaf.
 *
 * If a change is unknown, as when a corrupt record is replaced, the partition's trees become stale, and are withheld
 * until `TreeBuilder` has rebuilt them. See docs/design/003-anti-entropy.md.
 */
export class TreeStore {
  #forest = new Forest();
  /** A batch has failed, so it is unknown what the disk holds. */
  #isSuspended = false;
  /** The updates of the batch in progress. */
  #staged: readonly KeyUpdate[] = [];
  /** The partitions whose checkpoint goes into the next batch. */
  readonly #toCheckpoint = new Set<number>();
  readonly #observers = new Set<Observer>();
  #onBuildNeeded: () => void = () => {};

  /** Call this after the storage was opened or reopened, before the first commit. @throws StorageError */
  async load(storage: Pick<Storage, "batch" | "scan">): Promise<void> {
    this.#forest = await loadForest(storage);
    for (const observer of this.#observers) observer.onInvalidated();
    this.#staged = [];
    this.#toCheckpoint.clear();
    this.#isSuspended = false;
    this.#onBuildNeeded();
  }

  /** Withholds all trees until the next `load`. */
  suspend(): void {
    this.#isSuspended = true;
  }

  /** @returns undefined if the partition's trees cannot be trusted. */
  of(partition: number): Trees | undefined {
    const state = this.#forest.partitions.get(partition);
    return this.#isSuspended || state?.isStale === true ? undefined : (state?.trees ?? NO_TREES);
  }

  get hasStale(): boolean {
    return [...this.#forest.partitions.values()].some(({ isStale }) => isStale);
  }

  /** The partitions whose trees must be rebuilt, because one is stale or has too many keys for its leaves. */
  get partitionsToRebuild(): readonly number[] {
    return [...this.#forest.partitions]
      .filter(([, it]) => it.isStale || [...it.trees.values()].some((tree) => tree.isOverfull))
      .map(([partition]) => partition);
  }

  /** Calls the listener when `partitionsToRebuild` may have grown. */
  watch(onBuildNeeded: () => void): void {
    this.#onBuildNeeded = onBuildNeeded;
  }

  /** The partition's updates in the batch in progress, which a read that starts now may or may not see. */
  inFlight(partition: number): KeyUpdate[] {
    return this.#staged.filter((update) => update.partition === partition);
  }

  /** Reports to the observer while `read` runs. */
  async observe<T>(observer: Observer, read: () => Promise<T>): Promise<T> {
    this.#observers.add(observer);
    try {
      return await read();
    } finally {
      this.#observers.delete(observer);
    }
  }

  /** Makes the partition's trees stale. The next batch stores that. */
  invalidate(partition: number): void {
    const state = this.#forest.of(partition);
    state.isStale = true;
    state.trees.clear();
    this.#toCheckpoint.add(partition);
    for (const it of this.#observers) if (it.partition === partition) it.onInvalidated();
    this.#onBuildNeeded();
  }

  /** Replaces all trees of the partition. The next batch stores them. */
  install(partition: number, trees: Trees): void {
    const state = this.#forest.of(partition);
    state.isStale = false;
    state.trees.clear();
    for (const [bucket, tree] of trees) if (tree.keys > 0) state.trees.set(bucket, tree);
    this.#toCheckpoint.add(partition);
  }

  get hasUnsaved(): boolean {
    return this.#toCheckpoint.size > 0;
  }

  /** Applies the changes of a batch that is about to be written, and appends the trees' own writes to it. */
  stage(changes: readonly RecordChange[], writes: StorageWrite[]): void {
    const forest = this.#forest;
    const updates: KeyUpdate[] = [];
    for (const { key, merged, replacedHash } of changes) {
      const hash = recordHash(key, merged);
      if (hash === replacedHash) continue;
      const update = updateOf(key, hash, replacedHash ?? NO_HASH);
      if (replacedHash === undefined) this.invalidate(update.partition);
      updates.push(update);
      this.#apply(update, writes);
    }
    this.#staged = updates;
    forest.sequence += 1;
    writes.push(journalWrite(forest.sequence, updates));
    const due = checkpointDueAt(forest.sequence);
    // A partition is dirty if it has changed since its last checkpoint.
    if (due !== undefined && forest.partitions.get(due)?.isDirty === true)
      this.#toCheckpoint.add(due);
    if (!this.hasUnsaved) return;
    for (const partition of this.#toCheckpoint) {
      writes.push(checkpointWrite(forest, partition));
      forest.of(partition).isDirty = false;
    }
    this.#toCheckpoint.clear();
  }

  /** Call this when the staged batch has been written. */
  stored(): void {
    this.#staged = [];
  }

  /** Updates the tree, notifies the observers, and appends any change of the slot index to `writes`. */
  #apply(update: KeyUpdate, writes: StorageWrite[]): void {
    const { key, partition, bucket, slot, addedKeys } = update;
    const tree = this.#forest.of(partition).update(update);
    let { isIndexed } = tree;
    for (const observer of this.#observers) {
      if (observer.partition !== partition) continue;
      observer.onUpdate(update);
      isIndexed ||= observer.indexes === bucket;
    }
    // Only a key that is created or removed changes the index.
    if (isIndexed && addedKeys !== 0) {
      writes.push({
        key: indexKey(key, slot),
        value: addedKeys > 0 ? PLACEHOLDER_VALUE : undefined,
      });
    }
    if (tree.isOverfull) this.#onBuildNeeded();
  }
}

/** Trees combine hashes by XOR, so one delta removes the old hash and adds the new. `NO_HASH` stands for no record. */
function updateOf(key: RecordKey, hash: number, replacedHash: number): KeyUpdate {
  return {
    key,
    hash,
    partition: partitionOfRecordKey(key),
    bucket: bucketOfRecordKey(key),
    slot: slotOf(key),
    delta: hash ^ replacedHash,
    addedKeys: Number(hash !== NO_HASH) - Number(replacedHash !== NO_HASH),
  };
}
