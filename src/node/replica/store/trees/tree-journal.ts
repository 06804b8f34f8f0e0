import { allocateBytes, EMPTY_BYTES } from "../../../../core/encoding/bytes.ts";
import {
  CHECKSUM_BYTES,
  hasValidChecksum,
  writeChecksum,
} from "../../../../core/encoding/checksum.ts";
import { ByteReader, ByteWriter } from "../../../../core/encoding/codec.ts";
import type { BucketName } from "../../../../core/ids.ts";
import { MerkleTree } from "../../../../core/merkle/merkle-tree.ts";
import { PARTITION_COUNT } from "../../../../core/partition.ts";
import type { Storage, StoragePage, StorageWrite } from "../../../../ports/storage.ts";
import { Forest, type TreeUpdate } from "./partition-trees.ts";

/*
 * The Merkle trees of `TreeStore` on disk. Writing a tree with every batch would be too expensive. So each batch adds
 * its updates to a journal, which is a ring of entries, and every 16th batch has a checkpoint of one partition. A start
 * replays the journal over the checkpoints.
 *
 * There is one tree per bucket and partition, and a `Forest` holds them all. An update describes one changed record:
 * its slot (the key's position in the tree), the XOR of its old and new hash (the delta), and the change in the number
 * of keys (-1, 0 or 1). A partition is stale if its trees may not match its records, and must be rebuilt from them.
 *
 * The keys are below. Checkpoints and journal entries start with a batch's sequence number and end with a CRC-32.
 *
 *     'h' 'c' | partition, 2              a checkpoint: the partition's trees after that journal entry
 *     'h' 'j' | sequence % ring size, 2   a journal entry: the updates of one batch
 *     'h' 's' | 0, 2                      `STALE_TREES`, whose value is empty
 *
 * Between the sequence number (8 bytes) and the CRC, with sizes in bytes:
 *
 *     checkpoint      is stale, 1 | for each tree: bucket name | the encoded tree
 *     journal entry   for each update: bucket name | partition, 1 | slot, 2 | hash delta, 4 | added keys + 1, 1
 *
 * A name starts with its length. In a journal entry, an empty name repeats the previous one.
 */
const TREES_PREFIX = 0x68;
const CHECKPOINT = 0x63;
const JOURNAL = 0x6a;
const STALE = 0x73;
const BATCHES_PER_CHECKPOINT = 16;
/** Partitions take turns, so each changed one has a checkpoint before the ring overwrites an entry that it needs. */
const RING_ENTRIES = BATCHES_PER_CHECKPOINT * PARTITION_COUNT;
const PAGE = { entriesMax: 1_000, bytesMax: 4 * 1024 * 1024 };
/** The size of an update with an empty bucket name. Only for a buffer's initial size. */
const UPDATE_BYTES = 9;

type Entries = StoragePage["entries"];

/**
 * Marks all stored trees as stale, after a salvage or a release that did not maintain them. Its value has no valid
 * checksum, so the next `loadForest` discards them all.
 */
export const STALE_TREES: StorageWrite = { key: keyOf(STALE, 0), value: EMPTY_BYTES };

export function journalWrite(sequence: number, updates: readonly TreeUpdate[]): StorageWrite {
  const key = keyOf(JOURNAL, sequence % RING_ENTRIES);
  const writer = new ByteWriter(32 + UPDATE_BYTES * updates.length);
  writer.u64(sequence);
  let previous: BucketName | undefined;
  for (const { partition, bucket, slot, delta, addedKeys } of updates) {
    if (bucket === previous) writer.u8(0);
    else writer.shortText(bucket);
    previous = bucket;
    writer.u8(partition);
    writer.u16(slot);
    writer.u32(delta >>> 0);
    writer.u8(addedKeys + 1);
  }
  writeChecksum(writer, key);
  return { key, value: writer.written() };
}

/** The partition whose turn it is for a checkpoint, if any. */
export function checkpointDueAt(sequence: number): number | undefined {
  if (sequence % BATCHES_PER_CHECKPOINT !== 0) return undefined;
  return (sequence / BATCHES_PER_CHECKPOINT) % PARTITION_COUNT;
}

export function checkpointWrite(forest: Forest, partition: number): StorageWrite {
  const key = keyOf(CHECKPOINT, partition);
  const { isStale, trees } = forest.of(partition);
  const writer = new ByteWriter(2_048);
  writer.u64(forest.sequence);
  writer.u8(Number(isStale));
  for (const [bucket, tree] of trees) {
    writer.shortText(bucket);
    tree.encode(writer);
  }
  writeChecksum(writer, key);
  return { key, value: writer.written() };
}

/**
 * Reads the stored trees. If they cannot be trusted, it replaces them with stale ones. Nothing else may write meanwhile.
 * @throws StorageError
 */
export async function loadForest(storage: Pick<Storage, "batch" | "scan">): Promise<Forest> {
  const entries: Entries[number][] = [];
  let isIntact = true;
  for (let ended = false; !ended;) {
    const after = entries.at(-1)?.key ?? Uint8Array.of(TREES_PREFIX);
    const page = await storage.scan({ after, before: Uint8Array.of(TREES_PREFIX + 1) }, PAGE);
    entries.push(...page.entries);
    isIntact &&= !page.damaged;
    ended = page.ended || page.entries.length === 0;
  }
  const recovered = isIntact ? recoverForest(entries) : undefined;
  if (recovered !== undefined) return recovered;
  // Delete all entries, and store every partition as stale.
  const forest = new Forest();
  const writes = entries.map(({ key }): StorageWrite => ({ key, value: undefined }));
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    forest.of(partition).isStale = true;
    writes.push(checkpointWrite(forest, partition));
  }
  await storage.batch(writes, { sync: true });
  return forest;
}

/** Replays the journal over the checkpoints. @returns undefined if an entry is corrupt or missing. */
function recoverForest(entries: Entries): Forest | undefined {
  if (!entries.every(({ key, value }) => hasValidChecksum(key, value))) return undefined;
  const opened = entries.map(({ key, value }) => {
    const reader = new ByteReader(value, 0, value.length - CHECKSUM_BYTES);
    return { kind: key[1], number: new ByteReader(key, 2).u16(), sequence: reader.u64(), reader };
  });
  const forest = new Forest();
  forest.sequence = Math.max(0, ...opened.map(({ sequence }) => sequence));
  const journal = opened
    .filter(({ kind, sequence }) => kind === JOURNAL && sequence > forest.sequence - RING_ENTRIES)
    .toSorted((a, b) => a.sequence - b.sequence);
  // The ring must have no gap. A power loss can undo a batch that was written without fsync, but keep later ones, whose
  // updates build on it.
  if (journal.length !== Math.min(forest.sequence, RING_ENTRIES)) return undefined;
  // The sequence number of each partition's checkpoint, which already includes the updates up to it.
  const checkpointed = new Map<number, number>();
  for (const { kind, number: partition, sequence, reader } of opened) {
    if (kind !== CHECKPOINT) continue;
    checkpointed.set(partition, sequence);
    const state = forest.of(partition);
    state.isStale = reader.u8() !== 0;
    while (!reader.ended)
      state.trees.set(reader.shortText() as BucketName, MerkleTree.decode(reader));
  }
  for (const { sequence, reader } of journal) {
    for (const update of updatesIn(reader)) {
      const isNewer = sequence > (checkpointed.get(update.partition) ?? 0);
      if (isNewer) forest.of(update.partition).update(update);
    }
  }
  return forest;
}

function updatesIn(reader: ByteReader): readonly TreeUpdate[] {
  const updates: TreeUpdate[] = [];
  let bucket = "";
  while (!reader.ended) {
    bucket = reader.shortText() || bucket;
    updates.push({
      bucket: bucket as BucketName,
      partition: reader.u8(),
      slot: reader.u16(),
      // In memory, the result of an XOR is a signed integer.
      delta: reader.u32() | 0,
      addedKeys: reader.u8() - 1,
    });
  }
  return updates;
}

function keyOf(kind: number, number: number): Uint8Array {
  const key = allocateBytes(4);
  key[0] = TREES_PREFIX;
  key[1] = kind;
  key[2] = number >> 8;
  key[3] = number & 0xff;
  return key;
}
