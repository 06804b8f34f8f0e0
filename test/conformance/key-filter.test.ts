// The key filter lets reads of absent keys skip LevelDB. It is built by scanning a partition, once that partition has
// had one miss per 512 KiB of its size. It must never report a stored key as absent.
import { randomBytes } from "node:crypto";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { expect, onTestFinished, test, vi } from "vitest";
import { compareBytes } from "../../src/core/encoding/bytes.ts";
import { KeyBits, KeyFilter } from "../../src/node/io/level/key-filter.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { systemClock } from "../../src/node/io/system-clock.ts";
import type { StorageWrite } from "../../src/ports/storage.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { storageKeyOf, keysOfPartitionZero, writeOf } from "../unit/node/support.ts";

const NAMES = keysOfPartitionZero(400);
const ABSENT_KEYS = NAMES.slice(300).map((name) => storageKeyOf(name));
/** Random values keep LevelDB from compressing the blocks. */
const STORED_ENTRIES = NAMES.slice(0, 300)
  .map((name) => writeOf(name, randomBytes(900).toString("base64")))
  .map(({ key, record }) => ({ key, value: record.bytes }))
  .toSorted((a, b) => compareBytes(a.key, b.key));

/** Writes one LevelDB table, which `corrupt` may edit. @returns the path of the database */
async function createDatabase(
  writes: readonly StorageWrite[],
  corrupt?: (table: Buffer) => void,
): Promise<string> {
  const path = temporaryFolder();
  const first = await LevelStorage.open(path);
  await first.batch(writes, { sync: false });
  await first.flush();
  await first.close();
  const file = join(path, (await readdir(path)).find((name) => name.endsWith(".ldb")) ?? "");
  const table = await readFile(file);
  corrupt?.(table);
  await writeFile(file, table);
  return path;
}

function filterOf(db: Level<Uint8Array, Uint8Array>, bytes: number): KeyFilter {
  return new KeyFilter(new KeyBits(bytes), {
    clock: systemClock,
    db,
    settleWrites: () => Promise.resolve(true),
    isReopening: () => false,
    onRebuilt: () => {},
  });
}

/** Reports a miss for each of the 100 absent keys, and waits for any scan that this starts. */
async function filterAfterMisses(path: string, partitionBytes = 0): Promise<KeyFilter> {
  const db = new Level<Uint8Array, Uint8Array>(path, { keyEncoding: "buffer" });
  await db.open();
  onTestFinished(() => db.close());
  db.approximateSize = () => Promise.resolve(partitionBytes);
  const filter = filterOf(db, 1024 * 1024);
  for (const key of ABSENT_KEYS) filter.recordMiss(key);
  await filter.idle();
  return filter;
}

test("after many reads of absent keys, such reads skip LevelDB, and stored keys are still found", async () => {
  const storage = await LevelStorage.open(await createDatabase(STORED_ENTRIES));
  onTestFinished(() => storage.close());
  const lookups = vi.spyOn(Level.prototype, "getMany");
  onTestFinished(() => lookups.mockRestore());
  // Repeat the read until none of its keys is passed to LevelDB.
  await expect
    .poll(() => storage.getMany(ABSENT_KEYS).then(() => lookups.mock.lastCall?.[0]), {
      timeout: 30_000,
    })
    .toEqual([]);
  // Now write the second of the absent keys.
  const { key, record } = writeOf(NAMES[301] ?? "", "new");
  await storage.batch([{ key, value: record.bytes }], { sync: false });

  const found = await storage.getMany([
    ...ABSENT_KEYS.slice(0, 3),
    ...STORED_ENTRIES.map((it) => it.key),
  ]);
  expect(found.map((value) => value?.length)).toEqual([
    undefined,
    record.bytes.length,
    undefined,
    ...STORED_ENTRIES.map(({ value }) => value.length),
  ]);
});

test("100 reads of absent keys are too few to build the key filter of a 100 MB partition", async () => {
  const filter = await filterAfterMisses(await createDatabase(STORED_ENTRIES), 100e6);
  expect(ABSENT_KEYS.every((key) => filter.mayHave(key))).toBe(true);
});

test("100 reads of absent keys are enough to build the key filter of a 12 MB partition", async () => {
  const filter = await filterAfterMisses(await createDatabase(STORED_ENTRIES), 12e6);
  expect(ABSENT_KEYS.some((key) => filter.mayHave(key))).toBe(false);
});

// A storage key is 'r', the partition (2 bytes), the bucket and the key. Each case overwrites one byte of it on disk,
// so that the scan which builds the filter meets a key that is out of order.
const PARTITION_OFFSET = 1;
const BUCKET_OFFSET = 3;
const HIGH_BYTE = 0x7f;
const LOW_BYTE = 0x01;

test.each([
  ["record", "after its partition", PARTITION_OFFSET, HIGH_BYTE],
  ["record", "at the end of its partition", BUCKET_OFFSET, HIGH_BYTE],
  ["record", "at the start of its partition", BUCKET_OFFSET, LOW_BYTE],
  ["deletion marker", "after its partition", PARTITION_OFFSET, HIGH_BYTE],
  ["deletion marker", "at the end of its partition", BUCKET_OFFSET, HIGH_BYTE],
])(
  "the key filter reports no intact key as absent if a %s has a corrupt key that sorts %s",
  async (kind, _, offset, byte) => {
    // The corruption falls within entries 100 to 149, which are records or LevelDB deletion markers.
    const writes = STORED_ENTRIES.map(({ key, value }, at) => ({
      key,
      value: kind !== "record" && at >= 100 && at < 150 ? undefined : value,
    }));
    const path = await createDatabase(writes, (table) => {
      // Only every 16th key of a block is stored in full, and the keys after it share its prefix.
      const positions = STORED_ENTRIES.slice(100).map(({ key }) => table.indexOf(key));
      table[Math.min(...positions.filter((at) => at > 0)) + offset] = byte;
    });
    const filter = await filterAfterMisses(path);
    const intact = [...STORED_ENTRIES.slice(0, 100), ...STORED_ENTRIES.slice(150)];
    expect(intact.filter(({ key }) => !filter.mayHave(key))).toHaveLength(0);
  },
);

test.for(["nextv", "close"] as const)(
  "the key filter rules out no key if the scan that builds it fails in iterator.%s()",
  async (method) => {
    const db = new Level<Uint8Array, Uint8Array>(temporaryFolder(), { keyEncoding: "buffer" });
    await db.open();
    onTestFinished(() => db.close());
    const iterator = db.keys();
    vi.spyOn(iterator, method).mockRejectedValueOnce(new Error("read failed"));
    vi.spyOn(db, "keys").mockReturnValueOnce(iterator);
    const filter = filterOf(db, 1024);
    for (const key of ABSENT_KEYS) filter.recordMiss(key);
    await filter.idle();
    expect(ABSENT_KEYS.every((key) => filter.mayHave(key))).toBe(true);
  },
);
