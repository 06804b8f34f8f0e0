import { rm } from "node:fs/promises";
import { join } from "node:path";
import { DEFAULT_BUCKET } from "../src/core/buckets/bucket.ts";
import { compareBytes, EMPTY_BYTES, utf8 } from "../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../src/core/hlc.ts";
import { parseActorId, parseKey, parseWriteId } from "../src/core/ids.ts";
import { MerkleTree, slotOf } from "../src/core/merkle/merkle-tree.ts";
import { recordHash } from "../src/core/merkle/record-hash.ts";
import { indexKey } from "../src/core/merkle/slot-index.ts";
import { PARTITION_COUNT } from "../src/core/partition.ts";
import { partitionOfRecordKey, recordKey, type RecordKey } from "../src/core/record-key.ts";
import { recentOf } from "../src/core/version/recent-writes.ts";
import { encodeRecord } from "../src/core/version/lww/lww-record.ts";
import type { KvRecord } from "../src/core/version/record.ts";
import { writeIdentity } from "../src/core/version/write-identity.ts";
import type { StorageLimits } from "../src/node/io/level/level-options.ts";
import { LevelStorage } from "../src/node/io/level/level-storage.ts";
import { Forest } from "../src/node/replica/store/trees/partition-trees.ts";
import { checkpointWrite } from "../src/node/replica/store/trees/tree-journal.ts";
import type { CompactRequest, StorageWrite } from "../src/ports/storage.ts";
import { copyData } from "./folders.ts";
import { keyName, type KeySet } from "./load/keys.ts";
import { seededText } from "./load/values.ts";

const KEYS_PER_BATCH = 1_000;
/** A write buffer becomes one table, so this gives tables of the size that compactions produce. */
const LOAD_LIMITS: StorageLimits = { writeBufferBytes: 8 * 2 ** 20 };
/** A node's own metadata, which must not be copied to other nodes. */
const OWN_ENTRIES = { after: utf8("m"), before: utf8("n") };
const OWN_ENTRIES_BOUNDS = { entriesMax: 1_000, bytesMax: 2 ** 20 };

export interface StoredKeys extends KeySet {
  readonly valueBytes: number;
  /** Default: the name itself. */
  readonly keyOf?: (name: string) => string;
}

/**
 * Replaces the records of stopped nodes with those of the set, and their Merkle trees, as they would be after the writes
 * and a compaction. Ten million writes over HTTP would take an hour. Every node is a replica of every key.
 */
export async function storeKeys(dataFolders: readonly string[], keys: StoredKeys): Promise<void> {
  const databases = dataFolders.map((folder) => join(folder, "db"));
  const template = `${databases[0]}.template`;
  await withStorage(template, (storage) => writeRecords(storage, keys), LOAD_LIMITS);
  const all: CompactRequest = { afterFlush: () => Promise.resolve(), isCancelled: () => false };
  await withStorage(template, (storage) => storage.compact(all));
  for (const database of databases) {
    const own = await withStorage(database, ownEntries);
    await rm(database, { recursive: true });
    await copyData(template, database);
    await withStorage(database, (storage) => storage.batch(own, { sync: true }));
  }
  await rm(template, { recursive: true });
}

/** Writes in key order, because any other order would make LevelDB compact repeatedly. */
async function writeRecords(storage: LevelStorage, keys: StoredKeys): Promise<void> {
  const { keyOf = (name: string): string => name, valueBytes } = keys;
  const addressOf = (name: string): RecordKey =>
    recordKey(DEFAULT_BUCKET, parseKey(utf8(keyOf(name))));
  const write = async (writes: readonly StorageWrite[]): Promise<void> => {
    for (let from = 0; from < writes.length; from += KEYS_PER_BATCH)
      await storage.batch(writes.slice(from, from + KEYS_PER_BATCH), { sync: false });
  };
  const partitions = Array.from({ length: PARTITION_COUNT }, (): number[] => []);
  for (let index = 0; index < keys.count; index++)
    partitions[partitionOfRecordKey(addressOf(keyName(keys, index)))]?.push(index);
  const recordOf = recordMaker(valueBytes);
  const forest = new Forest();
  for (const [partition, indices] of partitions.entries()) {
    if (indices.length === 0) continue;
    const tree = new MerkleTree(sizedFor(indices.length));
    const writes = indices.map((index): StorageWrite => {
      const name = keyName(keys, index);
      const key = addressOf(name);
      const record = recordOf(key, name);
      tree.update(slotOf(key), recordHash(key, record), 1);
      return { key, value: record.bytes };
    });
    await write(writes.toSorted((a, b) => compareBytes(a.key, b.key)));
    forest.of(partition).trees.set(DEFAULT_BUCKET, tree);
  }
  for (const indices of partitions.filter(({ length }) => sizedFor(length) > 1)) {
    const addresses = indices.map((index) => addressOf(keyName(keys, index)));
    await write(addresses.map((key) => ({ key: indexKey(key, slotOf(key)), value: EMPTY_BYTES })));
  }
  await write(partitions.map((_, partition) => checkpointWrite(forest, partition)));
}

/** @returns the leaves of a Merkle tree with this many keys */
function sizedFor(keys: number): number {
  return Object.assign(new MerkleTree(), { keys }).fittingLeafCount;
}

async function withStorage<T>(
  folder: string,
  use: (storage: LevelStorage) => Promise<T>,
  limits: StorageLimits = {},
): Promise<T> {
  const storage = await LevelStorage.open(folder, limits);
  try {
    return await use(storage);
  } finally {
    await storage.close();
  }
}

async function ownEntries(storage: LevelStorage): Promise<readonly StorageWrite[]> {
  const { entries, ended } = await storage.scan(OWN_ENTRIES, OWN_ENTRIES_BOUNDS);
  if (!ended) throw new Error("a node keeps few entries about itself");
  return entries;
}

function recordMaker(valueBytes: number): (key: RecordKey, name: string) => KvRecord {
  const writeId = parseWriteId("growth");
  const actor = parseActorId("b".repeat(24));
  const timestamp = timestampOfMs(Date.now());
  return (key, name) => {
    const value = utf8(seededText(name, valueBytes));
    const content = { value, contentType: undefined, contentEncoding: undefined };
    const version = { timestamp, actor, writeId, content, expiresAt: undefined };
    const recent = recentOf(timestamp, writeIdentity({ writeId, content, ttlSeconds: undefined }));
    return encodeRecord(key, version, recent);
  };
}
