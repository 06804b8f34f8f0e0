import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import { DEFAULT_BUCKET } from "../src/core/buckets/bucket.ts";
import { utf8 } from "../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../src/core/hlc.ts";
import { parseActorId, parseKey, parseWriteId } from "../src/core/ids.ts";
import { partitionOfRecordKey, recordKey, type RecordKey } from "../src/core/record-key.ts";
import { recentOf } from "../src/core/version/recent-writes.ts";
import { encodeRecord } from "../src/core/version/lww/lww-record.ts";
import { writeIdentity } from "../src/core/version/write-identity.ts";
import { LevelStorage } from "../src/node/io/level/level-storage.ts";
import type { StorageWrite } from "../src/ports/storage.ts";
import { keyName, type KeySet } from "./load/keys.ts";
import { seededText } from "./load/values.ts";

const KEYS_PER_BATCH = 5_000;
/** A node's own metadata, which must not be copied to other nodes. */
const OWN_ENTRIES = { after: utf8("m"), before: utf8("n") };
const OWN_ENTRIES_BOUNDS = { entriesMax: 1_000, bytesMax: 2 ** 20 };

/**
 * Writes every key of the set directly into the databases of stopped nodes, as they would be after
 * the writes and a compaction. Ten million writes over HTTP would take an hour. Every node is a
 * replica of every key.
 */
export async function storeKeys(
  dataFolders: readonly string[],
  keySet: KeySet,
  valueBytes: number,
): Promise<void> {
  const [first, ...others] = dataFolders.map((folder) => join(folder, "db"));
  if (first === undefined) throw new Error("there are nodes");
  await withStorage(first, async (storage) => {
    const recordOf = recordMaker(valueBytes);
    const order = indicesInKeyOrder(keySet);
    for (let from = 0; from < keySet.count; from += KEYS_PER_BATCH) {
      const indices = order.subarray(from, from + KEYS_PER_BATCH);
      const writes = Array.from(indices, (index) => recordOf(keyName(keySet, index)));
      await storage.batch(writes, { sync: false });
    }
  });
  for (const folder of others) {
    const own = await withStorage(folder, ownEntries);
    await rm(folder, { recursive: true });
    await cp(first, folder, { recursive: true });
    await withStorage(folder, async (storage) => {
      const copied = await ownEntries(storage);
      const removals = copied.map(({ key }) => ({ key, value: undefined }));
      await storage.batch([...removals, ...own], { sync: true });
    });
  }
}

async function withStorage<T>(
  folder: string,
  use: (storage: LevelStorage) => Promise<T>,
): Promise<T> {
  const storage = await LevelStorage.open(folder);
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

/** Indices in database key order. Any other order would make LevelDB compact repeatedly. */
function indicesInKeyOrder(keySet: KeySet): Uint32Array {
  const inPartitions: number[][] = [];
  for (let index = 0; index < keySet.count; index++) {
    // Names of one set ascend with their index.
    (inPartitions[partitionOfRecordKey(addressOf(keyName(keySet, index)))] ??= []).push(index);
  }
  return Uint32Array.from(inPartitions.flat());
}

function addressOf(name: string): RecordKey {
  return recordKey(DEFAULT_BUCKET, parseKey(utf8(name)));
}

function recordMaker(valueBytes: number): (name: string) => StorageWrite {
  const writeId = parseWriteId("growth");
  const actor = parseActorId("b".repeat(24));
  const timestamp = timestampOfMs(Date.now());
  return (name) => {
    const value = utf8(seededText(name, valueBytes));
    const content = { value, contentType: undefined, contentEncoding: undefined };
    const version = { timestamp, actor, writeId, content, expiresAt: undefined };
    const recent = recentOf(timestamp, writeIdentity({ writeId, content, ttlSeconds: undefined }));
    const key = addressOf(name);
    return { key, value: encodeRecord(key, version, recent).bytes };
  };
}
