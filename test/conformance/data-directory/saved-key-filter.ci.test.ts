// The key filter survives restarts and crashes, and is discarded whenever it might lack a stored key.
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { open, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { crc32 } from "../../../src/core/encoding/hash.ts";
import { KeyBits } from "../../../src/node/io/level/key-filter.ts";
import { loadKeyFilter } from "../../../src/node/io/level/key-filter-file.ts";
import { LevelStorage } from "../../../src/node/io/level/level-storage.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { storageKeyOf } from "../../unit/node/support.ts";

const FILTER_BYTES = 4_096;
const LIMITS = { storageMemoryBytes: 16 * FILTER_BYTES };
const ABSENT = storageKeyOf("absent");
const rng = new SeededRng(1);

let path = "";
let storage: LevelStorage;

/** A database that is large enough for its filter to be saved, with the key "old" in a table. */
beforeEach(async () => {
  path = temporaryFolder();
  storage = await LevelStorage.open(path, LIMITS);
  onTestFinished(() => storage.close());
  await put("old", 2 ** 21);
  await storage.flush();
});

function put(name: string, bytes = 10): Promise<void> {
  return storage.batch([{ key: storageKeyOf(name), value: rng.bytes(bytes) }], { sync: true });
}

/** The files as a crash would leave them. */
function copy(): string {
  const folder = temporaryFolder();
  cpSync(path, folder, { recursive: true });
  return folder;
}

async function isUsed(folder: string, bytes = FILTER_BYTES): Promise<boolean> {
  return !(await loadKeyFilter(folder, bytes)).mayHave(ABSENT);
}

function untilSaved(): Promise<void> {
  return expect.poll(() => isUsed(path), { timeout: 30_000 }).toBe(true);
}

async function expectFound(folder: string, ...names: readonly string[]): Promise<void> {
  const reopened = await LevelStorage.open(folder, LIMITS);
  const values = await reopened.getMany(names.map((name) => storageKeyOf(name)));
  await reopened.close();
  expect(names.filter((_, at) => values[at] === undefined)).toEqual([]);
}

test("after each restart, the first read of an absent key skips LevelDB", async () => {
  const lookups = vi.spyOn(Level.prototype, "getMany");
  onTestFinished(() => lookups.mockRestore());
  for (const name of ["a", "b"]) {
    await put(name);
    await storage.close();
    storage = await LevelStorage.open(path, LIMITS);
    await storage.getMany([ABSENT]);
    expect(lookups.mock.lastCall?.[0]).toEqual([]);
  }
  await expectFound(copy(), "old", "a", "b");
});

test("after a crash, the filter also has the keys that were written since it was saved", async () => {
  await untilSaved();
  await put("new");
  const crashed = copy();
  expect(await isUsed(crashed)).toBe(true);
  await expectFound(crashed, "old", "new");
});

test("a filter becomes valid only after the logs are fsynced, so a power cut undoes no deletion that it relies on", async () => {
  await untilSaved();
  const file = await open(join(path, "CURRENT"));
  await file.close();
  const wasValid: boolean[] = [];
  const syncs = vi
    .spyOn(Object.getPrototypeOf(file) as FileHandle, "datasync")
    .mockImplementation(async () => void wasValid.push(await isUsed(path)));
  onTestFinished(() => syncs.mockRestore());
  await storage.close();
  expect([...new Set(wasValid), await isUsed(path)]).toEqual([false, true]);
});

test("a filter is discarded if a later key has reached a table", async () => {
  await untilSaved();
  const files = readdirSync(path).filter((name) => name === "KEYS" || name.endsWith(".log"));
  const before = copy();
  await put("new");
  await storage.flush();
  const crashed = copy();
  // A crash can leave an obsolete log behind.
  for (const name of files) cpSync(join(before, name), join(crashed, name));
  await expectFound(crashed, "old", "new");
});

test("a filter is discarded after an earlier release has written to the database", async () => {
  await storage.close();
  const db = new Level<Uint8Array, string>(path, { keyEncoding: "buffer" });
  await db.put(storageKeyOf("new"), "value");
  await db.close();
  await expectFound(path, "old", "new");
});

test("a filter is discarded if it comes from a later state of the database", async () => {
  const backup = copy();
  await put("new");
  await storage.close();
  cpSync(join(path, "KEYS"), join(backup, "KEYS"));
  expect([await isUsed(path), await isUsed(backup)]).toEqual([true, false]);
});

test("a filter is discarded if it is corrupt, truncated or of another size", async () => {
  await storage.close();
  for (const bytes of [FILTER_BYTES - 16, FILTER_BYTES + 16, 2 * FILTER_BYTES])
    expect(await isUsed(path, bytes)).toBe(false);
  const file = readFileSync(join(path, "KEYS"));
  for (const content of [file.subarray(0, -1), Buffer.from(file).fill(0, 256, FILTER_BYTES), ""]) {
    writeFileSync(join(path, "KEYS"), content);
    expect(await isUsed(path)).toBe(false);
  }
});

test("an overfull filter is discarded, so that a scan can drop its deleted keys", async () => {
  const keys = Array.from({ length: 3 * FILTER_BYTES }, (_, at) => storageKeyOf(`key${at}`));
  await storage.batch(
    keys.map((key) => ({ key, value: key })),
    { sync: false },
  );
  await storage.close();
  expect((await loadKeyFilter(path, FILTER_BYTES)).isComplete).not.toContain(1);
});

test("a key sets the same bits as in stored filters; otherwise their format number must change", () => {
  const bits = new KeyBits(FILTER_BYTES);
  for (const name of ["a", "user/42", "x".repeat(100)]) bits.add(storageKeyOf(name));
  expect(crc32(bits.bytes)).toMatchInlineSnapshot(`1042285692`);
});
