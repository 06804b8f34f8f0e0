// A salvage copies the intact records of a corrupt database into a new one, and archives the old one as db.damaged-N.
// `markForSalvage` requests a salvage at the next open. `Directory` is the node's own metadata in the database. In the
// report, `damaged` counts corrupt records and `gaps` unreadable ranges.
import { link, mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../src/core/buckets/bucket.ts";
import { hex, utf8 } from "../../src/core/encoding/bytes.ts";
import { parsePeers } from "../../src/core/config/config.ts";
import { timestampOfMs } from "../../src/core/hlc.ts";
import { parseClusterId, parseKey, parseNodeId } from "../../src/core/ids.ts";
import { firstClusterConfig } from "../../src/core/layout/cluster-config.ts";
import { parseRecordKey, recordKey, recordKeyPrefix } from "../../src/core/record-key.ts";
import { decodeRecord } from "../../src/core/version/record.ts";
import { unconfirmedBytes } from "../../src/core/version/unconfirmed.ts";
import { StorageError, type Storage } from "../../src/ports/storage.ts";
import { markForSalvage } from "../../src/node/io/level/salvage/salvage.ts";
import { openDatabase } from "../../src/node/io/level/database.ts";
import { recordOwner } from "../../src/node/io/level/data-directory.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { systemClock } from "../../src/node/io/system-clock.ts";
import {
  SEPARATED_BYTES_MIN,
  ValueSeparatingStorage,
} from "../../src/node/replica/store/values/value-separation.ts";
import { Directory } from "../../src/node/replica/store/directory.ts";
import { salvageDatabase } from "../../src/node/cluster/resync/salvage.ts";
import { LOSS_KEY } from "../../src/node/cluster/resync/sole-copies.ts";
import { SimulatedDisk } from "../../src/simulation/adapters/simulated-disk.ts";
import { RecordingTelemetry } from "../../src/simulation/adapters/recording-telemetry.ts";
import { SeededRng } from "../../src/simulation/adapters/seeded-rng.ts";
import { putKeysOutOfOrder } from "../support/keys-out-of-order.ts";
import { storageKeyOf, textOf, writeOf } from "../unit/node/support.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const LAYOUT = firstClusterConfig(parsePeers("n1=h:1,n2=h:2,n3=h:3")).layout;
const OWNER = { clusterId: parseClusterId("c1"), nodeId: parseNodeId("n1") };
/** Divisible by the number of runs that write them. */
const RECORD_COUNT = 1_998;
/** The persisted upper limit of the node's timestamps, which must survive a salvage. */
const CEILING = timestampOfMs(1_234);
const VALUE = "v".repeat(300);
const ALL = { after: recordKeyPrefix(0), before: recordKeyPrefix(256) };
const PAGE = { entriesMax: 100_000, bytesMax: 64 * 1024 * 1024 };

type Entry = readonly [key: Uint8Array, value: Uint8Array];

let data = "";
let telemetry = new RecordingTelemetry();

beforeEach(() => {
  data = temporaryFolder();
  telemetry = new RecordingTelemetry();
});

function openStorage(options: { salvage?: boolean; nodeId?: string } = {}): Promise<Storage> {
  const nodeId = parseNodeId(options.nodeId ?? "n1");
  return openDatabase(
    { data, owner: `c1/${nodeId}`, salvage: options.salvage ?? false },
    {
      telemetry,
      copyRecords: salvageDatabase,
      ownership: (storage) => Directory.ownership({ ...OWNER, nodeId }, storage),
    },
  );
}

/** A database of records, written in `parts` runs so that it has tables and a log. */
async function fillDatabase(parts = 3): Promise<void> {
  for (let part = 0; part < parts; part++) {
    const storage = await openStorage();
    if (part === 0)
      await Directory.open(OWNER, {
        clock: systemClock,
        storage,
        layout: LAYOUT,
        rng: new SeededRng(1),
      });
    const writes = Array.from({ length: RECORD_COUNT / parts }, (_, i) => {
      const { key, record } = writeOf(`key-${part}-${i}`, VALUE);
      return { key, value: record.bytes };
    });
    await storage.batch(writes, { sync: true });
    await storage.batch([Directory.ceilingWrite(CEILING)], { sync: true });
    await storage.close();
  }
}

/** Counts the records, and fails if any is corrupt. */
async function countRecords(storage: Storage): Promise<number> {
  const { entries, damaged } = await storage.scan(ALL, PAGE);
  expect(damaged).toBe(false);
  for (const { key, value } of entries) {
    const address = parseRecordKey(key);
    expect(address && decodeRecord(address, value).kind).toBe("record");
  }
  return entries.length;
}

async function filesMatching(pattern: RegExp): Promise<readonly string[]> {
  const names = await readdir(join(data, "db"));
  return names.filter((name) => pattern.test(name)).map((name) => join(data, "db", name));
}

async function flipBits(file: string, at: (size: number) => number, bytes = 1): Promise<void> {
  const content = await readFile(file);
  const from = Math.max(0, Math.min(content.length - bytes, Math.floor(at(content.length))));
  for (let i = from; i < from + bytes; i++) content[i] = (content[i] ?? 0) ^ 0x10;
  await writeFile(file, content);
}

function salvageReport(): Record<string, unknown> | undefined {
  return telemetry.lines.find(({ message }) => message === "the database was salvaged")?.fields;
}

describe("an unusable data directory", () => {
  test.each(["a file", "below a file"])(
    "a path that is %s is rejected with an error that names it",
    async (kind) => {
      const file = join(data, "file");
      await writeFile(file, "");
      const path = kind === "a file" ? file : join(file, "deeper");
      const modules = {
        telemetry,
        copyRecords: salvageDatabase,
        ownership: () => Promise.resolve("own" as const),
      };
      await expect(openDatabase({ data: path, salvage: false }, modules)).rejects.toMatchObject({
        code: "directory-unusable",
        message: expect.stringContaining(path),
      });
    },
  );
});

describe("an intact database", () => {
  test("is opened without a salvage", async () => {
    await fillDatabase();
    const storage = await openStorage();
    expect(await countRecords(storage)).toBe(RECORD_COUNT);
    await storage.close();
    expect(salvageReport()).toBeUndefined();
    expect(await readdir(data)).toEqual(["db"]);
  });

  test("is salvaged once if marked for salvage, keeps every record, and then counts as a new data directory", async () => {
    await fillDatabase();
    // Creates the marker file `salvage`, which the next open acts on.
    await markForSalvage(data);
    const storage = await openStorage();
    expect(await countRecords(storage)).toBe(RECORD_COUNT);
    expect(salvageReport()).toEqual({
      kept: RECORD_COUNT,
      damaged: 0,
      gaps: 0,
      setAside: "db.damaged-1",
    });
    // Of the node's metadata, only the timestamp ceiling is carried over.
    expect(await Directory.ownership(OWNER, storage)).toBe("unknown");
    const directory = await Directory.open(OWNER, {
      clock: systemClock,
      storage,
      layout: LAYOUT,
      rng: new SeededRng(2),
    });
    expect(directory.isNew).toBe(true);
    expect(directory.ceiling).toBe(CEILING);
    expect(directory.state.position).toBe(0);
    await storage.close();
    await (await openStorage()).close();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });
});

describe("a database that LevelDB cannot open", () => {
  test.each(["CURRENT", "MANIFEST"])(
    "is salvaged with all its records when the %s file is corrupt",
    async (name) => {
      await fillDatabase();
      for (const file of await filesMatching(new RegExp(`^${name}`)))
        await writeFile(file, "no more");
      const storage = await openStorage();
      expect(await countRecords(storage)).toBe(RECORD_COUNT);
      await storage.close();
      expect(salvageReport()).toMatchObject({ kept: RECORD_COUNT, setAside: "db.damaged-1" });
      expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
    },
  );

  test.each(["CURRENT", "MANIFEST"])(
    "is salvaged, not replaced by an empty one, when the %s file is missing",
    async (name) => {
      await fillDatabase();
      for (const file of await filesMatching(new RegExp(`^${name}`))) await rm(file);
      const storage = await openStorage();
      expect(await countRecords(storage)).toBe(RECORD_COUNT);
      await storage.close();
      expect(salvageReport()).toMatchObject({ kept: RECORD_COUNT, setAside: "db.damaged-1" });
    },
  );

  test("is salvaged and archived up to 8 times, and then fails with directory-damaged", async () => {
    await fillDatabase(1);
    for (let time = 1; time <= 8; time++) {
      await writeFile(join(data, "db", "CURRENT"), "no more");
      const storage = await openStorage();
      await Directory.open(OWNER, {
        clock: systemClock,
        storage,
        layout: LAYOUT,
        rng: new SeededRng(time),
      });
      await storage.close();
    }
    // The database and its 8 archives.
    expect(await readdir(data)).toHaveLength(9);
    await writeFile(join(data, "db", "CURRENT"), "no more");
    await expect(openStorage()).rejects.toMatchObject({ code: "directory-damaged" });
    // Only the marker is new.
    expect(await readdir(data)).toHaveLength(10);
  });
});

describe("salvage of corrupt data", () => {
  test("keeps over 90% of the records after a bit flip in each table (20 rounds)", async () => {
    await fillDatabase();
    // Reopening moves the log into tables.
    await (await openStorage()).close();
    let lost = 0;
    for (let round = 1; round <= 20; round++) {
      const copy = temporaryFolder();
      const original = data;
      data = join(copy, "data");
      await mkdir(data);
      await copyFolder(join(original, "db"), join(data, "db"));
      for (const file of await filesMatching(/\.ldb$/)) {
        // A different position in each round, within the first 80% of the file.
        await flipBits(file, (size) => (size * ((round * 37) % 80)) / 100);
      }
      await markForSalvage(data);
      const storage = await openStorage({ salvage: true });
      const kept = await countRecords(storage);
      lost += RECORD_COUNT - kept;
      expect(kept).toBeGreaterThan(0.9 * RECORD_COUNT);
      await storage.close();
      data = original;
    }
    expect(lost).toBeGreaterThan(0);
  });

  test("keeps the other tables when one has lost its index", async () => {
    await fillDatabase();
    await (await openStorage()).close();
    const tables = await filesMatching(/\.ldb$/);
    expect(tables.length).toBeGreaterThan(1);
    // The last 48 bytes of a table are its footer, which locates the index.
    await flipBits(tables.at(-1) ?? "", (size) => size - 48, 48);
    const storage = await openStorage({ salvage: true });
    const kept = await countRecords(storage);
    expect(kept).toBeGreaterThan(0);
    expect(kept).toBeLessThan(RECORD_COUNT);
    await storage.close();
  });

  test("treats an empty table as corruption, not an I/O error, and keeps the other tables", async () => {
    await fillDatabase();
    await (await openStorage()).close();
    const [table = ""] = await filesMatching(/\.ldb$/);
    await writeFile(table, "");
    await recordOwner(data, "c1/n1");
    const storage = await openStorage();
    const kept = await countRecords(storage);
    expect(kept).toBeGreaterThan(0);
    expect(kept).toBeLessThan(RECORD_COUNT);
    await storage.close();
  });

  test("skips an unreadable block, counts the gap and keeps the other blocks", async () => {
    await fillDatabase(1);
    await (await openStorage()).close();
    const [table = ""] = await filesMatching(/\.ldb$/);
    await flipBits(table, (size) => size / 2, 60);
    await markForSalvage(data);
    const storage = await openStorage();
    const kept = await countRecords(storage);
    expect(kept).toBeGreaterThan(1_900);
    expect(kept).toBeLessThan(RECORD_COUNT);
    expect(salvageReport()).toMatchObject({ kept, gaps: 1 });
    await storage.close();
  });

  test("drops a record with a flipped bit, and keeps an intact record that was awaiting repair", async () => {
    await fillDatabase();
    const { key, record } = writeOf("doubtful", "v");
    const corrupt = writeOf("rotten", "v");
    const storage = await openStorage();
    // An unconfirmed record has overwritten a corrupt one, and is not served until it is merged with other replicas.
    const unconfirmed = { key, value: unconfirmedBytes(record) };
    const flipped = Uint8Array.from(corrupt.record.bytes);
    flipped[20] = (flipped[20] ?? 0) ^ 1;
    await storage.batch([unconfirmed, { key: corrupt.key, value: flipped }], { sync: true });
    await storage.close();
    await markForSalvage(data);
    const salvage = await openStorage();
    expect(salvageReport()).toMatchObject({ kept: RECORD_COUNT + 1, damaged: 1, gaps: 0 });
    const found = await salvage.getMany([key, corrupt.key]);
    expect(found.map((bytes) => bytes && hex(bytes))).toEqual([hex(record.bytes), undefined]);
    await salvage.close();
  });

  test("keeps the records before the end of a truncated log", async () => {
    await fillDatabase(1);
    const [log = ""] = await filesMatching(/\.log$/);
    const content = await readFile(log);
    // This damages only the last write, which is the timestamp ceiling and not a record.
    await writeFile(log, content.subarray(0, content.length - 20));
    const storage = await openStorage({ salvage: true });
    expect(await countRecords(storage)).toBe(RECORD_COUNT);
    await storage.close();
  });
});

// A salvage renames db to db.damaged, copies it into db.salvaging, renames that to db, and archives db.damaged.
describe("an interrupted salvage", () => {
  test.each([
    ["before anything was copied", async () => rename(join(data, "db"), join(data, "db.damaged"))],
    [
      "during the copy",
      async () => {
        await rename(join(data, "db"), join(data, "db.damaged"));
        const half = await LevelStorage.open(join(data, "db.salvaging"));
        const { key, record } = writeOf("key-0-0", "half");
        await half.batch([{ key, value: record.bytes }], { sync: true });
        await half.close();
        await markForSalvage(data);
      },
    ],
  ])("recovers every record if it was interrupted %s", async (_name, interrupt) => {
    await fillDatabase();
    await interrupt();
    const storage = await openStorage();
    expect(await countRecords(storage)).toBe(RECORD_COUNT);
    const at = recordKey(DEFAULT_BUCKET, parseKey(utf8("key-0-0")));
    const [bytes] = await storage.getMany([at]);
    expect(bytes).toEqual(Buffer.from(writeOf("key-0-0", VALUE).record.bytes));
    await storage.close();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });

  test("is not repeated if its copy was complete, and the damaged database is archived", async () => {
    await fillDatabase();
    await copyFolder(join(data, "db"), join(data, "db.damaged"));
    const storage = await openStorage();
    await storage.close();
    expect(salvageReport()).toBeUndefined();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });
});

describe("a salvage that fails", () => {
  test.each([
    ["no-space", "disk-full"],
    ["io", "directory-unusable"],
  ] as const)("reports the storage error '%s' as %s, and loses no data", async (kind, code) => {
    await fillDatabase();
    await markForSalvage(data);
    const modules = {
      telemetry,
      ownership: () => Promise.resolve("own" as const),
      async copyRecords({ to }: { to: Storage }) {
        await to.batch([Directory.ceilingWrite(CEILING)], { sync: true });
        throw new StorageError(kind, "it went wrong");
      },
    };
    const opening = openDatabase({ data, salvage: false }, modules);
    await expect(opening).rejects.toMatchObject({ name: "KvError", code });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
    const storage = await openStorage();
    expect(await countRecords(storage)).toBe(RECORD_COUNT);
    await storage.close();
  });
});

test("a failed salvage is retried at the next start", async () => {
  await fillDatabase();
  for (const file of await filesMatching(/^CURRENT/)) await writeFile(file, "no more");
  const modules = {
    telemetry,
    ownership: () => Promise.resolve("own" as const),
    copyRecords: () => Promise.reject(new StorageError("no-space", "the disk is full")),
  };
  const opening = openDatabase({ data, salvage: false }, modules);
  await expect(opening).rejects.toMatchObject({ code: "disk-full" });
  await (await openStorage()).close();
  expect(salvageReport()).toMatchObject({ kept: RECORD_COUNT });
});

describe("database ownership", () => {
  test("another node's database is neither salvaged nor renamed", async () => {
    await fillDatabase();
    await markForSalvage(data);
    const refusal = openStorage({ nodeId: "n2", salvage: true });
    await expect(refusal).rejects.toMatchObject({ code: "directory-refused" });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
  });

  test("a database with no recorded owner is salvaged only with --salvage", async () => {
    const storage = await openStorage();
    const { key, record } = writeOf("k", "v");
    await storage.batch([{ key, value: record.bytes }], { sync: true });
    await storage.close();
    await markForSalvage(data);
    await expect(openStorage()).rejects.toMatchObject({ code: "directory-damaged" });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
    const kept = await openStorage({ salvage: true });
    expect(await countRecords(kept)).toBe(1);
    await kept.close();
  });

  test("a database whose identity entry is lost is salvaged if its owner file names this node", async () => {
    await fillDatabase(1);
    await recordOwner(data, "c1/n1");
    const [log = ""] = await filesMatching(/\.log$/);
    // The identity is in the first record.
    await flipBits(log, () => 50);
    await expect(openStorage({ nodeId: "n2" })).rejects.toMatchObject({
      code: "directory-damaged",
    });
    const storage = await openStorage();
    expect(await countRecords(storage)).toBe(RECORD_COUNT);
    await storage.close();
  });

  test("a database that is in use is left untouched", async () => {
    await fillDatabase();
    const inUse = await openStorage();
    await expect(openStorage({ salvage: true })).rejects.toMatchObject({
      code: "directory-in-use",
    });
    expect(await readdir(data)).toEqual(["db"]);
    expect(await countRecords(inUse)).toBe(RECORD_COUNT);
    await inUse.close();
  });

  test("a database cannot be opened while it is being salvaged", async () => {
    await fillDatabase();
    await markForSalvage(data);
    const storage = await openDatabase(
      { data, salvage: false },
      {
        telemetry,
        ownership: (from) => Directory.ownership(OWNER, from),
        async copyRecords(parts) {
          await expect(openStorage()).rejects.toMatchObject({ code: "directory-in-use" });
          return salvageDatabase(parts);
        },
      },
    );
    expect(await countRecords(storage)).toBe(RECORD_COUNT);
    await storage.close();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });
});

async function copyFolder(from: string, to: string): Promise<void> {
  await mkdir(to);
  for (const name of await readdir(from)) {
    await writeFile(join(to, name), await readFile(join(from, name)));
  }
}

describe("a database with out-of-order keys, which LevelDB would abort on", () => {
  async function fillAndDisorder(): Promise<readonly object[]> {
    await fillDatabase();
    await (await openStorage()).close();
    return putKeysOutOfOrder(join(data, "db"), "key-");
  }

  /**
   * LevelDB stores every 16th key in full. The keys after it share its prefix, and its corruption.
   */
  const RESTART_INTERVAL = 16;

  test("is salvaged at the next start, losing only the corrupt keys", async () => {
    const { length: corrupt } = await fillAndDisorder();
    expect(corrupt).toBeGreaterThan(0);
    const storage = await openStorage();
    const kept = await countRecords(storage);
    expect(kept).toBeLessThan(RECORD_COUNT);
    expect(kept).toBeGreaterThanOrEqual(RECORD_COUNT - corrupt * RESTART_INTERVAL);
    const directory = await Directory.open(OWNER, {
      clock: systemClock,
      storage,
      layout: LAYOUT,
      rng: new SeededRng(2),
    });
    expect([directory.isNew, directory.ceiling]).toEqual([true, CEILING]);
    await storage.close();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
    await (await openStorage()).close();
  });

  test("is salvaged after an interrupted attempt of release 0.7.0", async () => {
    const { length: corrupt } = await fillAndDisorder();
    await writeFile(join(data, "salvage"), "in parts");
    await rename(join(data, "db"), join(data, "db.damaged"));
    await mkdir(join(data, "db.parts", "000005.ldb"), { recursive: true });
    const storage = await openStorage();
    expect(await countRecords(storage)).toBeGreaterThanOrEqual(
      RECORD_COUNT - corrupt * RESTART_INTERVAL,
    );
    await storage.close();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });

  test("is refused and left in place if it belongs to another node", async () => {
    await fillAndDisorder();
    await expect(openStorage({ nodeId: "n2" })).rejects.toMatchObject({
      code: "directory-refused",
    });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
  });
});

describe("a salvage records that writes may be lost", () => {
  const first = async (pattern: RegExp): Promise<string> =>
    (await filesMatching(pattern)).toSorted()[0] ?? "";
  const loseCurrent = (): Promise<void> => writeFile(join(data, "db", "CURRENT"), "garbage");
  const loseManifest = async (): Promise<void> => writeFile(await first(/^MANIFEST/), "");
  const loseTable = async (): Promise<void> =>
    rm((await filesMatching(/\.ldb$/)).toSorted().at(-1) ?? "");
  const loseLog = async (): Promise<void> => rm(await first(/\.log$/));
  const cutLog = async (): Promise<void> => writeFile(await first(/\.log$/), "");
  const rotTable = async (): Promise<void> => flipBits(await first(/\.ldb$/), (size) => size / 2);
  const rotCompactedTable = async (): Promise<void> => {
    const path = join(data, "db", "000001.ldb");
    await writeFile(path, await readFile(await first(/\.ldb$/)));
    await flipBits(path, (size) => size / 2);
    await mkdir(join(data, "db", "held"), { recursive: true });
    await link(path, join(data, "db", "held", "000001.ldb"));
  };

  test.each([
    ["not on request, if nothing is damaged", [], false],
    ["not if only CURRENT is damaged", [loseCurrent], false],
    ["if the log is truncated", [cutLog], true],
    ["if a table is missing", [loseTable], true],
    ["if CURRENT is damaged and a table is missing", [loseCurrent, loseTable], true],
    ["if CURRENT and a table are damaged", [loseCurrent, rotTable], true],
    ["if CURRENT is damaged and the log is missing", [loseCurrent, loseLog], true],
    ["if the manifest is damaged and a table is missing", [loseManifest, loseTable], true],
    ["if a compaction's input is damaged, and not deleted yet", [rotCompactedTable], true],
    ["if a running node found the damage", [() => markForSalvage(data)], true],
  ])("%s", async (_, faults, isLossy) => {
    await fillDatabase();
    for (const fault of faults) await fault();
    const storage = await openStorage({ salvage: faults.length === 0 });
    const [entry] = await storage.getMany([LOSS_KEY]);
    const records = await countRecords(storage);
    await storage.close();
    expect(salvageReport()).toBeDefined();
    expect(entry !== undefined).toBe(isLossy);
    expect(isLossy || records === RECORD_COUNT).toBe(true);
  });

  async function isLossRecorded(opening: Promise<Storage>): Promise<boolean> {
    const storage = await opening;
    const [entry] = await storage.getMany([LOSS_KEY]);
    await storage.close();
    return entry !== undefined;
  }

  test("if a table is unreadable at first, and intact when it is verified", async () => {
    await fillDatabase();
    const table = await first(/\.ldb$/);
    const flipFooter = (path: string): Promise<void> => flipBits(path, (size) => size);
    await flipFooter(table);
    const ownership = async (): Promise<"own"> => {
      await flipFooter(join(data, "db.damaged", basename(table)));
      return "own";
    };
    const modules = { telemetry, copyRecords: salvageDatabase, ownership };
    expect(await isLossRecorded(openDatabase({ data, salvage: true }, modules))).toBe(true);
  });

  test("if a running node found the damage, and the salvage fails at its last rename", async () => {
    await fillDatabase();
    await markForSalvage(data);
    const copyRecords: typeof salvageDatabase = async (parts) => {
      await writeFile(join(data, "db"), "");
      return salvageDatabase(parts);
    };
    const modules = { telemetry, copyRecords, ownership: () => Promise.resolve("own" as const) };
    await expect(openDatabase({ data, salvage: false }, modules)).rejects.toThrow(/rename/);
    await rm(join(data, "db"));
    expect(await isLossRecorded(openStorage())).toBe(true);
  });
});

test("salvage keeps the newer version of a key found in two files, in either order", async () => {
  // The arguments are key, value, timestamp and write id.
  const [older, newer] = [writeOf("k", "older", 1, "a"), writeOf("k", "newer", 2, "b")];
  for (const order of [
    [older, newer],
    [newer, older],
  ]) {
    const to = await new SimulatedDisk().open();
    for (const { key, record } of order) {
      const from = await new SimulatedDisk().open();
      await from.batch([{ key, value: record.bytes }], { sync: true });
      await salvageDatabase({ from, to });
    }
    const [bytes] = await to.getMany([older.key]);
    const record = decodeRecord(older.key, bytes ?? utf8(""));
    expect(record).toMatchObject({ kind: "record", timestamp: newer.record.timestamp });
  }
});

describe("salvage with key-value separation", () => {
  const FILE_BY_FILE = true;
  const WHOLE_DATABASE = false;
  const LARGE = "x".repeat(SEPARATED_BYTES_MIN);
  const KEYS = Array.from({ length: 40 }, (_, i) => `large-${i}`);

  /**
   * Writes each key twice. The second write makes five values small, and one key is then deleted.
   */
  async function fillSeparated(): Promise<void> {
    await fillDatabase();
    for (const at of [1, 2]) {
      const storage = new ValueSeparatingStorage(await openStorage(), { isEnabled: () => true });
      const writes = KEYS.map((name, i) => {
        const { key, record } = writeOf(name, at === 2 && i < 5 ? "small" : `${LARGE}${at}`, at);
        return { key, value: record.bytes };
      });
      await storage.batch(writes, { sync: true });
      const gone = { key: storageKeyOf("large-9"), value: undefined };
      if (at === 2) await storage.batch([gone], { sync: true });
      await storage.close();
    }
  }

  async function found(storage: Storage): Promise<readonly (string | undefined)[]> {
    const values = await storage.getMany(KEYS.map(storageKeyOf));
    return KEYS.map((name, i) => {
      const record = values[i] && decodeRecord(storageKeyOf(name), values[i]);
      return record?.kind === "record" ? textOf(record) : record?.kind;
    });
  }

  const expected = KEYS.map((_, i) => (i < 5 ? "small" : i === 9 ? undefined : `${LARGE}2`));

  test("keeps separated values and does not resurrect a deleted key", async () => {
    await fillSeparated();
    await markForSalvage(data);
    const storage = await openStorage();
    expect(await found(storage)).toEqual(expected);
    expect(salvageReport()).toMatchObject({
      kept: RECORD_COUNT + KEYS.length - 1,
      damaged: 0,
      gaps: 0,
    });
    await storage.close();
  });

  /** The two storage entries of a large record: its metadata and its value. */
  async function entriesOf(text: string, at: number): Promise<readonly [Entry, Entry]> {
    const disk = new SimulatedDisk();
    const storage = new ValueSeparatingStorage(await disk.open(), { isEnabled: () => true });
    const { key, record } = writeOf("k", text, at);
    await storage.batch([{ key, value: record.bytes }], { sync: true });
    const [metadata, value] = disk.entries();
    if (metadata === undefined || value === undefined)
      throw new Error("the value is not separated");
    return [metadata, value];
  }

  /** The key's value after salvaging these parts in order. `isIncomplete`: each is one file, not a whole database. */
  async function valueAfterSalvage(
    parts: readonly (readonly Entry[])[],
    isIncomplete: boolean,
    damage = (_disk: SimulatedDisk): void => {},
  ) {
    const to = await new SimulatedDisk().open();
    for (const entries of parts) {
      const disk = new SimulatedDisk();
      for (const [key, value] of entries) disk.overwrite(key, value);
      damage(disk);
      await salvageDatabase({ from: await disk.open(), to, isIncomplete });
    }
    const [bytes] = await to.getMany([storageKeyOf("k")]);
    const record = bytes && decodeRecord(storageKeyOf("k"), bytes);
    return record?.kind === "record" ? textOf(record) : record?.kind;
  }

  test("restores a value that is in a different file than its metadata", async () => {
    const [older, olderValue] = await entriesOf(`${LARGE}1`, 1);
    const [metadata, value] = await entriesOf(`${LARGE}2`, 2);
    const orders = [
      [[value], [metadata]],
      [[older, olderValue], [value], [metadata]],
      [[metadata], [value], [older], [olderValue]],
    ];
    for (const parts of orders)
      expect(await valueAfterSalvage(parts, FILE_BY_FILE)).toBe(`${LARGE}2`);
  });

  test("restores a value whose metadata is corrupt, but nothing from metadata alone", async () => {
    const [metadata, value] = await entriesOf(LARGE, 1);
    const corrupt = Uint8Array.from(metadata[1]).fill(0, 20, 24);
    expect(await valueAfterSalvage([[[metadata[0], corrupt], value]], WHOLE_DATABASE)).toBe(LARGE);
    expect(await valueAfterSalvage([[metadata]], WHOLE_DATABASE)).toBeUndefined();
  });

  test("restores a value whose metadata key is corrupt or unreadable", async () => {
    const [metadata, value] = await entriesOf(LARGE, 1);
    const corrupt = Uint8Array.from(metadata[0]);
    corrupt[corrupt.length - 1] = 0;
    expect(await valueAfterSalvage([[[corrupt, metadata[1]], value]], WHOLE_DATABASE)).toBe(LARGE);
    expect(
      await valueAfterSalvage([[value]], WHOLE_DATABASE, (disk) => disk.breakBlock(metadata[0])),
    ).toBe(LARGE);
  });

  test("restores a value when the table with its metadata is missing", async () => {
    await fillDatabase(1);
    const [metadata, value] = await entriesOf(LARGE, 1);
    for (const [key, bytes] of [value, metadata]) {
      const storage = await openStorage();
      await storage.batch([{ key, value: bytes }], { sync: true });
      await storage.close();
    }
    // Each open turns the previous run's writes into a table.
    await (await openStorage()).close();
    await rm((await filesMatching(/\.ldb$/)).toSorted().at(-1) ?? "");
    const storage = await openStorage();
    expect(salvageReport()).toMatchObject({ kept: RECORD_COUNT + 1 });
    expect(await storage.getMany([storageKeyOf("k")])).toEqual([Buffer.from(value[1])]);
    await storage.close();
  });

  test("does not resurrect a value that has no metadata if the database is otherwise intact", async () => {
    const [, value] = await entriesOf(LARGE, 1);
    expect(await valueAfterSalvage([[value]], WHOLE_DATABASE)).toBeUndefined();
  });
});
