// Databases as releases up to 0.7.0 could leave them: plain LevelDB compacts under a snapshot, and splits the versions of
// a key over two tables. Compacting only the first of those then moves the newer version below the older.
import { readdir, readFile, rename, rm, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { expect, test } from "vitest";
import { readManifest } from "../../../src/node/io/level/format/manifest.ts";
import { LevelStorage } from "../../../src/node/io/level/level-storage.ts";
import { findMisorderedKeys } from "../../../src/node/io/level/misordered-keys.ts";
import { seededBytes, splitKeys, tablesByLevel } from "../../support/leveldb.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

type Plain = Level<string, Buffer>;

const TABLE_BYTES = 1024 * 1024;
const KEY = "m";
const OLD = Buffer.from("old");
const random = seededBytes(1);

async function withPlain<T>(path: string, use: (db: Plain) => Promise<T>): Promise<T> {
  const db: Plain = new Level(path, { valueEncoding: "buffer", maxFileSize: TABLE_BYTES });
  await db.open();
  try {
    return await use(db);
  } finally {
    await db.close();
  }
}

function flush(db: Plain): Promise<void> {
  return db.compactRange("!", "!");
}

/** Leaves level 1 with the tables [a … newer versions of KEY] and [OLD … z], and level 2 with [a] and [y]. */
async function split(db: Plain, newest: Buffer | undefined): Promise<void> {
  // A flush goes to the deepest of levels 0 to 2 that has no overlap.
  // The table [y] keeps LevelDB from adding the second table to a compaction of the first.
  for (const key of ["a", "y", "a"]) {
    await db.put(key, OLD);
    await flush(db);
  }
  const snapshot = db.snapshot();
  await db.put(KEY, OLD);
  // This version fills the first table.
  await db.put(KEY, random(TABLE_BYTES));
  await (newest === undefined ? db.del(KEY) : db.put(KEY, newest));
  await db.batch(["a", "z"].map((key) => ({ type: "put", key, value: OLD })));
  await db.compactRange("z", "z");
  expect(splitKeys(db)).toEqual([KEY]);
  await snapshot.close();
}

/** Moves the first table to level 2. The snapshot keeps a deletion marker from being dropped. */
async function shadow(db: Plain, newest: Buffer | undefined): Promise<void> {
  const snapshot = db.snapshot();
  await split(db, newest);
  await db.compactRange("a", "a");
  await snapshot.close();
  expect(await db.get(KEY)).toEqual(OLD);
}

/** Also rewrites the second table, so that no table begins or ends with the old version any longer. */
async function bury(db: Plain, newest: Buffer | undefined): Promise<void> {
  await shadow(db, newest);
  await db.batch(["b", "z"].map((key) => ({ type: "put", key, value: OLD })));
  await db.compactRange("z", "z");
  expect(tablesByLevel(db)[1]).toEqual([{ first: "b", last: "z" }]);
  expect(await db.get(KEY)).toEqual(OLD);
}

async function openAndGet(path: string): Promise<Uint8Array | undefined> {
  const storage = await LevelStorage.open(path);
  const [value] = await storage.getMany([Buffer.from(KEY)]);
  await storage.close();
  return value;
}

test.each(
  Object.entries({ split, shadow, bury }).flatMap(([name, damage]) => [
    { name, damage, write: "overwritten", newest: Buffer.from("new") },
    { name, damage, write: "deleted", newest: undefined },
  ]),
)("a key that was $write is repaired for good after $name", async ({ damage, newest }) => {
  const path = temporaryFolder();
  // The database is marked first, as it is when a node is rolled back.
  await openAndGet(path);
  await withPlain(path, (db) => damage(db, newest));
  expect(await openAndGet(path)).toEqual(newest);
  await withPlain(path, async (db) => {
    for (const key of ["a", "z", KEY]) {
      await db.compactRange(key, key);
      expect(await db.get(KEY)).toEqual(newest);
    }
  });
  expect(await findMisorderedKeys(path, undefined)).toEqual([]);
});

test("the repair keeps a newer version that is only in the write-ahead log", async () => {
  const path = temporaryFolder();
  await withPlain(path, async (db) => {
    await shadow(db, undefined);
    await db.put(KEY, Buffer.from("logged"));
  });
  expect(await openAndGet(path)).toEqual(Buffer.from("logged"));
});

test("an interrupted search resumes, with the keys that it had found", async () => {
  const path = temporaryFolder();
  await withPlain(path, async (db) => {
    await shadow(db, undefined);
    for (const key of ["z1", "z2", "z3"]) {
      await db.put(key, OLD);
      await flush(db);
    }
  });
  const { places } = await readManifest(path);
  const tableFrom = (key: string): string => {
    const [number] = [...places].find(([, { first }]) => first === key) ?? [];
    return join(path, `${String(number).padStart(6, "0")}.ldb`);
  };
  const last = tableFrom("z3");
  await rename(last, `${last}.aside`);
  await symlink(last, last);
  await expect(findMisorderedKeys(path, undefined)).rejects.toMatchObject({ code: "ELOOP" });
  await rename(`${last}.aside`, last);
  // A search from the beginning would miss this table.
  await rm(tableFrom("a"));
  expect(
    (await findMisorderedKeys(path, undefined))?.map((key) => Buffer.from(key).toString()),
  ).toEqual([KEY]);
});

test("the tables are searched once, also across a reopen, and again after another release has opened them", async () => {
  const path = temporaryFolder();
  await withPlain(path, (db) => shadow(db, undefined));
  const storage = await LevelStorage.open(path);
  await storage.reopen();
  await storage.close();
  // A search would now report damage.
  const table = join(path, (await readdir(path)).findLast((name) => name.endsWith(".ldb")) ?? "");
  await writeFile(table, (await readFile(table)).fill(0xff, 0, 4));
  expect(await findMisorderedKeys(path, undefined)).toEqual([]);
  await withPlain(path, () => Promise.resolve());
  expect(await findMisorderedKeys(path, undefined)).toBeUndefined();
  await (await LevelStorage.open(path)).close();
  expect(await findMisorderedKeys(path, undefined)).toBeUndefined();
});
