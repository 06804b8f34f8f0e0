// A salvage without room for a second copy frees the old tables as it goes. These tests use real LevelDB.
import {
  cpSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { hex, latin1Text } from "../../../src/core/encoding/bytes.ts";
import { markForSalvage } from "../../../src/node/io/level/salvage/salvage.ts";
import { openDatabase } from "../../../src/node/io/level/database.ts";
import { LOSS_KEY } from "../../../src/node/cluster/resync/sole-copies.ts";
import { KvError } from "../../../src/core/errors.ts";
import { LevelStorage } from "../../../src/node/io/level/level-storage.ts";
import { neededBytes } from "../../../src/node/io/level/salvage-space.ts";
import { salvageDatabase } from "../../../src/node/cluster/resync/salvage.ts";
import {
  ValueSeparatingStorage,
  SEPARATED_BYTES_MIN,
} from "../../../src/node/replica/store/values/value-separation.ts";
import { StorageError, type Storage, type StorageReader } from "../../../src/ports/storage.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { writeOf } from "../../unit/node/support.ts";

const TABLES = 8;
const PER_TABLE = 10;
const NO_ROOM = Number.MAX_SAFE_INTEGER;

let data = "";
let db = "";

beforeEach(() => {
  data = temporaryFolder();
  db = join(data, "db");
});

/** In key order, and incompressible. */
function records(valueBytes = 100): { key: Uint8Array; value: Uint8Array }[] {
  const rng = new SeededRng(1);
  return Array.from({ length: TABLES * PER_TABLE }, (_, i) => {
    const { key, record } = writeOf(`key-${i}`, hex(rng.bytes(valueBytes / 2)));
    return { key, value: Buffer.from(record.bytes) };
  }).toSorted((a, b) => Buffer.compare(a.key, b.key));
}

type Writes = Parameters<Storage["batch"]>[0];

/** Writes one table for each batch. */
async function fill(batches: readonly Writes[], wrap = (it: Storage) => it): Promise<void> {
  const storage = await LevelStorage.open(db);
  for (const writes of batches) {
    await wrap(storage).batch(writes, { sync: false });
    await storage.flush();
  }
  await storage.close();
  await markForSalvage(data);
}

function slices(writes: Writes): Writes[] {
  return Array.from({ length: TABLES }, (_, i) => writes.slice(i * PER_TABLE, (i + 1) * PER_TABLE));
}

/** Salvages in pages of 5 records, and returns the records of the new database. */
async function salvage({ diskFreeBytesMin = NO_ROOM, onPage = (_page: number): void => {} } = {}) {
  let page = 0;
  const paged = (from: StorageReader): StorageReader => ({
    getMany: (keys) => from.getMany(keys),
    scan(range, bounds) {
      onPage(page++);
      return from.scan(range, { ...bounds, entriesMax: 5 });
    },
  });
  const storage = await openDatabase(
    { data, salvage: false, diskFreeBytesMin },
    {
      telemetry: new RecordingTelemetry(),
      ownership: () => Promise.resolve("own"),
      copyRecords: (parts) => salvageDatabase({ ...parts, from: paged(parts.from) }),
    },
  );
  const all = { after: Buffer.from("r"), before: Buffer.from("w") };
  const { entries } = await storage.scan(all, { entriesMax: 1e3, bytesMax: 1e8 });
  await storage.close();
  return textOf(entries);
}

function textOf(writes: Writes): string[] {
  return writes.map(({ key, value }) => `${hex(key)} ${value && latin1Text(value)}`);
}

function failAt(failing: number): { onPage: (page: number) => void } {
  return {
    onPage(page) {
      if (page === failing) throw new StorageError("no-space", "the disk is full");
    },
  };
}

/** The names of the tables that take up space. */
function tablesIn(folder: string): string[] {
  const path = join(data, folder);
  return readdirSync(path).filter((it) => it.endsWith(".ldb") && statSync(join(path, it)).size > 0);
}

test("with room for a copy, every old table is kept", async () => {
  await fill(slices(records()));
  expect(await salvage({ diskFreeBytesMin: 0 })).toEqual(textOf(records()));
  expect(tablesIn("db.damaged-1")).toHaveLength(TABLES);
});

test("without room, each table and its held link are freed as soon as the copy has passed them", async () => {
  await fill(slices(records()));
  mkdirSync(join(db, "held"));
  for (const name of tablesIn("db")) linkSync(join(db, name), join(db, "held", name));
  const left: number[] = [];
  const onPage = (): void => void left.push(tablesIn("db.damaged").length);
  expect(await salvage({ onPage })).toEqual(textOf(records()));
  expect([...new Set(left)]).toEqual([8, 7, 6, 5, 4, 3, 2, 1, 0]);
  expect(tablesIn("db.damaged-1/held")).toEqual([]);
  expect(readdirSync(data).toSorted()).toEqual(["db", "db.damaged-1"]);
});

test("separately stored values survive the release of their metadata", async () => {
  const large = records(SEPARATED_BYTES_MIN).slice(0, 12);
  await fill(
    [large.slice(0, 6), large.slice(6)],
    (it) => new ValueSeparatingStorage(it, { isEnabled: () => true }),
  );
  await expect(salvage(failAt(5))).rejects.toMatchObject({ code: "disk-full" });
  expect(await salvage()).toEqual(textOf(large));
  expect(tablesIn("db.damaged-1")).toEqual([]);
});

test("a damaged table is kept, and so is an intact one whose record it hides", async () => {
  const all = records();
  const hidden = all.slice(34, 35);
  await fill([...slices(all), hidden]);
  const names = tablesIn("db");
  const path = join(db, names.at(-1) ?? "");
  const content = readFileSync(path);
  // The type of the entry, which makes it a deletion marker.
  const key = Buffer.from(hidden[0]?.key ?? []);
  content.writeUInt8(0, content.indexOf(key) + key.length);
  writeFileSync(path, content);
  expect(await salvage()).toEqual(textOf(all.toSpliced(34, 1)));
  expect(tablesIn("db.damaged-1")).toEqual([names[3], names.at(-1)]);
});

test("a table with a corrupt record is kept, also if its blocks are intact", async () => {
  const all = records();
  await fill(slices(all.map((it, i) => (i === 32 ? { ...it, value: Buffer.from("bad") } : it))));
  const names = tablesIn("db");
  expect(await salvage()).toEqual(textOf(all.toSpliced(32, 1)));
  expect(tablesIn("db.damaged-1")).toEqual([names[3]]);
});

test.each([1, 2, 9, 16])(
  "a salvage that stops at page %i is resumed, and revives no removed record",
  async (page) => {
    const all = records();
    const removal = all.slice(2, 3).map(({ key }) => ({ key, value: undefined }));
    // The first table spans all keys, so it outlives the one with the deletion marker.
    await fill([[...all.slice(2, 3), ...all.slice(-1)], removal, ...slices(all.toSpliced(2, 1))]);
    await expect(salvage(failAt(page))).rejects.toMatchObject({ code: "disk-full" });
    // Room that appears meanwhile must not make the salvage start afresh.
    expect(await salvage({ diskFreeBytesMin: 0 })).toEqual(textOf(all.toSpliced(2, 1)));
    expect(readdirSync(data).toSorted()).toEqual(["db", "db.damaged-1"]);
  },
);

test("a resumed salvage loses nothing if its progress is lost, or if it fails again", async () => {
  await fill(slices(records()));
  await expect(salvage(failAt(9))).rejects.toMatchObject({ code: "disk-full" });
  writeFileSync(join(data, "db.damaged", "COPIED"), "garbage");
  await expect(salvage(failAt(0))).rejects.toMatchObject({ code: "disk-full" });
  expect(await salvage()).toEqual(textOf(records()));
});

test("a failed salvage keeps the records of freed tables, also if its progress file has vanished", async () => {
  await fill(slices(records()));
  const onPage = (page: number): void => {
    if (page === 9) rmSync(join(data, "db.damaged", "COPIED"));
    failAt(9).onPage(page);
  };
  await expect(salvage({ onPage })).rejects.toMatchObject({ code: "disk-full" });
  expect(await salvage()).toEqual(textOf(records()));
});

test("before it frees a table, a salvage removes the request for 0.7.0's salvage in parts, which ignores the seal", async () => {
  await fill(slices(records()));
  writeFileSync(join(data, "salvage"), "in parts");
  await expect(salvage(failAt(9))).rejects.toMatchObject({ code: "disk-full" });
  expect(readFileSync(join(data, "salvage"), "utf8")).toBe("");
});

test("the new database of a salvage that an earlier release took over is set aside", async () => {
  await fill(slices(records()));
  await expect(salvage(failAt(9))).rejects.toMatchObject({ code: "disk-full" });
  cpSync(join(data, "db.moved"), db, { recursive: true });
  rmSync(join(data, "salvage"));
  await salvage();
  expect(readdirSync(data).toSorted()).toEqual(["db", "db.damaged-1", "db.damaged-2"]);
});

/** What releases up to 0.7.0 do with an interrupted salvage: they open its source, and rename it if that fails. */
async function rollBack(): Promise<void> {
  await expect(LevelStorage.open(join(data, "db.damaged"))).rejects.toMatchObject({
    code: "directory-unusable",
  });
  renameSync(join(data, "db.damaged"), db);
}

test("an earlier release cannot open a database with freed tables, and the salvage resumes after it has tried", async () => {
  await fill(slices(records()));
  await expect(salvage(failAt(9))).rejects.toMatchObject({ code: "disk-full" });
  await rollBack();
  expect(await salvage()).toEqual(textOf(records()));
  expect(readdirSync(data).toSorted()).toEqual(["db", "db.damaged-1"]);
});

test("a write to the copied range is salvaged, if the seal was removed to make it", async () => {
  const all = records();
  await fill(slices(all).map((writes, i) => (i === 0 ? writes.slice(1) : writes)));
  await expect(salvage(failAt(9))).rejects.toMatchObject({ code: "disk-full" });
  await rollBack();
  rmSync(join(db, "LOCK"), { recursive: true });
  const storage = await LevelStorage.open(db);
  await storage.batch(all.slice(0, 1), { sync: true });
  await storage.close();
  expect(await salvage()).toEqual(textOf(all));
});

test("if the source of an interrupted salvage is removed, the copied records stay, and the loss is recorded", async () => {
  await fill(slices(records()));
  await expect(salvage(failAt(9))).rejects.toMatchObject({ code: "disk-full" });
  rmSync(join(data, "db.damaged"), { recursive: true });
  expect(await salvage()).toEqual(textOf(records().slice(0, 40)));
  const storage = await LevelStorage.open(db);
  expect(await storage.getMany([LOSS_KEY])).not.toEqual([undefined]);
  await storage.close();
});

test("a start that loses the race for the new database leaves both databases alone", async () => {
  await fill(slices(records()));
  const onPage = (): never => {
    throw new KvError("directory-in-use", "another process has the lock");
  };
  await expect(salvage({ onPage })).rejects.toMatchObject({ code: "directory-in-use" });
  expect(readdirSync(data).toSorted()).toEqual(["db.damaged", "db.moved", "salvage"]);
});

test("a salvage that fails before it frees a table leaves the database as it was", async () => {
  await fill(slices(records()));
  await expect(salvage(failAt(1))).rejects.toMatchObject({ code: "disk-full" });
  expect(readdirSync(data).toSorted()).toEqual(["db", "salvage"]);
  await (await LevelStorage.open(db)).close();
});

test.each([1, 9])(
  "a full disk at page %i is reported with the space that is needed",
  async (page) => {
    await fill(slices(records()));
    await expect(salvage(failAt(page))).rejects.toThrow(/needs \d+ MiB of free space/);
  },
);

test("the needed space covers level 0 and a compaction, and a full copy if that was not enough", () => {
  const [level0, others] = [Array<number>(12).fill(64e6), Array<number>(1_000).fill(8e6)];
  const usual = neededBytes([...others, ...level0], 0);
  expect(usual).toBeGreaterThan(12 * 64e6 + 13 * 4e6);
  expect(usual).toBeLessThan(25 * 64e6);
  expect(neededBytes([...others, ...level0], usual)).toBeGreaterThan(12 * 64e6 + 1_000 * 8e6);
});
