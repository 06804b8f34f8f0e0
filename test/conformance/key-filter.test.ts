import { randomBytes } from "node:crypto";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { expect, onTestFinished, test, vi } from "vitest";
import { compareBytes } from "../../src/core/encoding/bytes.ts";
import { KeyFilter } from "../../src/node/io/level/key-filter.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { addressOf, keysOfPartitionZero, writeOf } from "../unit/node/support.ts";

const NAMES = keysOfPartitionZero(400);
const ABSENT = NAMES.slice(300).map((name) => addressOf(name));
/** More than one page. Random values keep LevelDB from compressing the blocks. */
const STORED = NAMES.slice(0, 300)
  .map((name) => writeOf(name, randomBytes(900).toString("base64")))
  .map(({ key, record }) => ({ key, value: record.bytes }))
  .toSorted((a, b) => compareBytes(a.key, b.key));

async function restarted(corrupt?: (table: Buffer) => void): Promise<LevelStorage> {
  const path = temporaryFolder();
  const first = await LevelStorage.open(path);
  await first.batch(STORED, { sync: false });
  await first.flush();
  await first.close();
  const file = join(path, (await readdir(path)).find((name) => name.endsWith(".ldb")) ?? "");
  const table = await readFile(file);
  corrupt?.(table);
  await writeFile(file, table);
  const storage = await LevelStorage.open(path);
  onTestFinished(() => storage.close());
  return storage;
}

async function filterAfterMisses(storage: LevelStorage, partitionBytes = 0): Promise<KeyFilter> {
  const filter = new KeyFilter(1024 * 1024, {
    storage,
    sizeOf: () => Promise.resolve(partitionBytes),
  });
  for (const key of ABSENT) filter.missed(key);
  await filter.idle();
  return filter;
}

test("after many misses, absent keys skip LevelDB, and old and new keys are still found", async () => {
  const storage = await restarted();
  const lookups = vi.spyOn(Level.prototype, "getMany");
  onTestFinished(() => lookups.mockRestore());
  await expect
    .poll(() => storage.getMany(ABSENT).then(() => lookups.mock.lastCall?.[0]), { timeout: 30_000 })
    .toEqual([]);
  const { key, record } = writeOf(NAMES[301] ?? "", "new");
  await storage.batch([{ key, value: record.bytes }], { sync: false });

  const found = await storage.getMany([...ABSENT.slice(0, 3), ...STORED.map((it) => it.key)]);
  expect(found.map((value) => value?.length)).toEqual([
    undefined,
    record.bytes.length,
    undefined,
    ...STORED.map(({ value }) => value.length),
  ]);
});

test("a few misses do not cause a scan of a large partition", async () => {
  const filter = await filterAfterMisses(await restarted(), 100e6);
  expect(ABSENT.every((key) => filter.mayHave(key))).toBe(true);
});

test.each([
  ["after its partition", 1],
  ["at the end of its partition", 3],
])("a corrupt key that sorts %s hides no intact key", async (_, offset) => {
  const storage = await restarted((table) => {
    // Only the first key of a block is stored in full.
    const positions = STORED.slice(100).map(({ key }) => table.indexOf(key));
    table[Math.min(...positions.filter((at) => at > 0)) + offset] = 0x7f;
  });
  const filter = await filterAfterMisses(storage);
  expect([...STORED.map(({ key }) => key), ...ABSENT].every((key) => filter.mayHave(key))).toBe(
    true,
  );
});
