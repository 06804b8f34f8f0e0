import { mkdir, readdir, readFile, rename, rm, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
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
import { StorageError } from "../../src/ports/storage.ts";
import type { Storage } from "../../src/ports/storage.ts";
import { markForSalvage, openDatabase } from "../../src/node/io/level/database.ts";
import { diesCompacting } from "../../src/node/io/level/level-child.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { systemClock } from "../../src/node/io/system-clock.ts";
import {
  SEPARATED_BYTES_MIN,
  ValueSeparatingStorage,
} from "../../src/node/store/value-separation.ts";
import { Directory } from "../../src/node/store/directory.ts";
import { salvageDatabase } from "../../src/node/resync/salvage.ts";
import { MemoryDisk } from "../../src/testing/memory-storage.ts";
import { RecordingTelemetry } from "../../src/testing/recording-telemetry.ts";
import { SeededRng } from "../../src/testing/seeded-rng.ts";
import { putKeysOutOfOrder } from "../jepsen-like/nemesis/bit-rot.ts";
import { addressOf, textOf, writeOf } from "../unit/node/support.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const LAYOUT = firstClusterConfig(parsePeers("n1=h:1,n2=h:2,n3=h:3")).layout;
const OWNER = { clusterId: parseClusterId("c1"), nodeId: parseNodeId("n1") };
/** Divisible by the number of runs that write them. */
const COUNT = 1_998;
const LEASE = timestampOfMs(1_234);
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

function opened(options: { salvage?: boolean; nodeId?: string } = {}): Promise<LevelStorage> {
  const nodeId = parseNodeId(options.nodeId ?? "n1");
  return openDatabase(
    { data, salvage: options.salvage ?? false },
    {
      telemetry,
      rescue: salvageDatabase,
      ownership: (storage) => Directory.ownership({ ...OWNER, nodeId }, storage),
    },
  );
}

/** A database of records, written in `parts` runs so that it has tables and a log. */
async function fill(parts = 3): Promise<void> {
  for (let part = 0; part < parts; part++) {
    const storage = await opened();
    if (part === 0)
      await Directory.open(OWNER, {
        clock: systemClock,
        storage,
        layout: LAYOUT,
        rng: new SeededRng(1),
      });
    const writes = Array.from({ length: COUNT / parts }, (_, i) => {
      const { key, record } = writeOf(`key-${part}-${i}`, VALUE);
      return { key, value: record.bytes };
    });
    await storage.batch(writes, { sync: true });
    await storage.batch([Directory.leaseWrite(LEASE)], { sync: true });
    await storage.close();
  }
}

/** Every record that is there; a damaged one fails. */
async function records(storage: Storage): Promise<number> {
  const { entries, damaged } = await storage.scan(ALL, PAGE);
  expect(damaged).toBe(false);
  for (const { key, value } of entries) {
    const address = parseRecordKey(key);
    expect(address && decodeRecord(address, value).kind).toBe("record");
  }
  return entries.length;
}

async function filesOf(ending: RegExp): Promise<readonly string[]> {
  const names = await readdir(join(data, "db"));
  return names.filter((name) => ending.test(name)).map((name) => join(data, "db", name));
}

async function flip(file: string, at: (size: number) => number, bytes = 1): Promise<void> {
  const content = await readFile(file);
  const from = Math.max(0, Math.min(content.length - bytes, Math.floor(at(content.length))));
  for (let i = from; i < from + bytes; i++) content[i] = (content[i] ?? 0) ^ 0x10;
  await writeFile(file, content);
}

function salvaged(): Record<string, unknown> | undefined {
  return telemetry.lines.find(({ message }) => message === "the database was salvaged")?.fields;
}

describe("a data directory that the system gives to nobody", () => {
  test.each(["a file", "below a file"])(
    "%s is refused with its name and the reason",
    async (kind) => {
      const file = join(data, "file");
      await writeFile(file, "");
      const path = kind === "a file" ? file : join(file, "deeper");
      const modules = {
        telemetry,
        rescue: salvageDatabase,
        ownership: () => Promise.resolve("own" as const),
      };
      await expect(openDatabase({ data: path, salvage: false }, modules)).rejects.toMatchObject({
        code: "directory-unusable",
        message: expect.stringContaining(path),
      });
    },
  );
});

describe("a database that is sound", () => {
  test("is opened as it is", async () => {
    await fill();
    const storage = await opened();
    expect(await records(storage)).toBe(COUNT);
    await storage.close();
    expect(salvaged()).toBeUndefined();
    expect(await readdir(data)).toEqual(["db"]);
  });

  test("is salvaged on demand, once: everything is kept, the identity is not", async () => {
    await fill();
    await markForSalvage(data);
    const storage = await opened();
    expect(await records(storage)).toBe(COUNT);
    expect(salvaged()).toEqual({ kept: COUNT, damaged: 0, gaps: 0, setAside: "db.damaged-1" });
    expect(await Directory.ownership(OWNER, storage)).toBe("unknown");
    const directory = await Directory.open(OWNER, {
      clock: systemClock,
      storage,
      layout: LAYOUT,
      rng: new SeededRng(2),
    });
    expect(directory.isNew).toBe(true);
    expect(directory.lease).toBe(LEASE);
    expect(directory.state.position).toBe(0);
    await storage.close();
    await (await opened()).close();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });
});

describe("a database that LevelDB does not open is salvaged", () => {
  test.each(["CURRENT", "MANIFEST"])("%s is no more what it was", async (name) => {
    await fill();
    for (const file of await filesOf(new RegExp(`^${name}`))) await writeFile(file, "no more");
    const storage = await opened();
    expect(await records(storage)).toBe(COUNT);
    await storage.close();
    expect(salvaged()).toMatchObject({ kept: COUNT, setAside: "db.damaged-1" });
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });

  test.each(["CURRENT", "MANIFEST"])("%s is gone: no new one takes its place", async (name) => {
    await fill();
    for (const file of await filesOf(new RegExp(`^${name}`))) await rm(file);
    const storage = await opened();
    expect(await records(storage)).toBe(COUNT);
    await storage.close();
    expect(salvaged()).toMatchObject({ kept: COUNT, setAside: "db.damaged-1" });
  });

  test("also twice, and the damaged ones are all kept until there are too many", async () => {
    await fill(1);
    for (let time = 1; time <= 8; time++) {
      await writeFile(join(data, "db", "CURRENT"), "no more");
      const storage = await opened();
      await Directory.open(OWNER, {
        clock: systemClock,
        storage,
        layout: LAYOUT,
        rng: new SeededRng(time),
      });
      await storage.close();
    }
    expect(await readdir(data)).toHaveLength(9);
    await writeFile(join(data, "db", "CURRENT"), "no more");
    await expect(opened()).rejects.toMatchObject({ code: "directory-damaged" });
    expect(await readdir(data)).toHaveLength(9);
  });
});

describe("what is rotten is left behind, what is sound is kept", () => {
  test("a flipped bit among the records of each table, 20 times", async () => {
    await fill();
    // Into tables.
    await (await opened()).close();
    let lost = 0;
    for (let round = 1; round <= 20; round++) {
      const copy = temporaryFolder();
      const before = data;
      data = join(copy, "data");
      await mkdir(data);
      await copyFolder(join(before, "db"), join(data, "db"));
      for (const file of await filesOf(/\.ldb$/)) {
        await flip(file, (size) => (size * ((round * 37) % 80)) / 100);
      }
      await markForSalvage(data);
      const storage = await opened({ salvage: true });
      const kept = await records(storage);
      lost += COUNT - kept;
      expect(kept).toBeGreaterThan(0.9 * COUNT);
      await storage.close();
      data = before;
    }
    expect(lost).toBeGreaterThan(0);
  });

  test("a table without its index: the other tables are there", async () => {
    await fill();
    await (await opened()).close();
    const tables = await filesOf(/\.ldb$/);
    expect(tables.length).toBeGreaterThan(1);
    await flip(tables.at(-1) ?? "", (size) => size - 48, 48);
    const storage = await opened({ salvage: true });
    const kept = await records(storage);
    expect(kept).toBeGreaterThan(0);
    expect(kept).toBeLessThan(COUNT);
    await storage.close();
  });

  test("a table that is empty is damage, not a broken disk: the other tables are there", async () => {
    await fill();
    await (await opened()).close();
    const [table = ""] = await filesOf(/\.ldb$/);
    await writeFile(table, "");
    const damaged = await opened();
    const keys = Array.from({ length: 3 }, (_, part) => writeOf(`key-${part}-0`, VALUE).key);
    await expect(damaged.getMany(keys)).rejects.toMatchObject({ kind: "corruption" });
    await damaged.close();
    const storage = await opened({ salvage: true });
    const kept = await records(storage);
    expect(kept).toBeGreaterThan(0);
    expect(kept).toBeLessThan(COUNT);
    await storage.close();
  });

  test("a block of which nothing can be read: the others are there, and the gap is counted", async () => {
    await fill(1);
    await (await opened()).close();
    const [table = ""] = await filesOf(/\.ldb$/);
    await flip(table, (size) => size / 2, 60);
    await markForSalvage(data);
    const storage = await opened();
    const kept = await records(storage);
    expect(kept).toBeGreaterThan(1_900);
    expect(kept).toBeLessThan(COUNT);
    expect(salvaged()).toMatchObject({ kept, gaps: 1 });
    await storage.close();
  });

  test("a record with a flipped bit is not kept, one that waits to be confirmed is, like any other", async () => {
    await fill();
    const { key, record } = writeOf("doubtful", "v");
    const rotten = writeOf("rotten", "v");
    const storage = await opened();
    const doubtful = { key, value: unconfirmedBytes(record) };
    const flipped = Uint8Array.from(rotten.record.bytes);
    flipped[20] = (flipped[20] ?? 0) ^ 1;
    await storage.batch([doubtful, { key: rotten.key, value: flipped }], { sync: true });
    await storage.close();
    await markForSalvage(data);
    const salvage = await opened();
    expect(salvaged()).toMatchObject({ kept: COUNT + 1, damaged: 1, gaps: 0 });
    const found = await salvage.getMany([key, rotten.key]);
    expect(found.map((bytes) => bytes && hex(bytes))).toEqual([hex(record.bytes), undefined]);
    await salvage.close();
  });

  test("a log cut short or rotten: what came before is there", async () => {
    await fill(1);
    const [log = ""] = await filesOf(/\.log$/);
    const content = await readFile(log);
    await writeFile(log, content.subarray(0, content.length - 20));
    const storage = await opened({ salvage: true });
    expect(await records(storage)).toBe(COUNT);
    await storage.close();
  });
});

describe("an interrupted salvage is taken up again", () => {
  test.each([
    ["before anything was copied", async () => rename(join(data, "db"), join(data, "db.damaged"))],
    [
      "while it copied",
      async () => {
        await rename(join(data, "db"), join(data, "db.damaged"));
        const half = await LevelStorage.open(join(data, "db.salvaging"));
        const { key, record } = writeOf("key-0-0", "half");
        await half.batch([{ key, value: record.bytes }], { sync: true });
        await half.close();
        await markForSalvage(data);
      },
    ],
  ])("%s", async (_name, interrupt) => {
    await fill();
    await interrupt();
    const storage = await opened();
    expect(await records(storage)).toBe(COUNT);
    const at = recordKey(DEFAULT_BUCKET, parseKey(utf8("key-0-0")));
    const [bytes] = await storage.getMany([at]);
    expect(bytes).toEqual(Buffer.from(writeOf("key-0-0", VALUE).record.bytes));
    await storage.close();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });

  test("when only the damaged database had not been put away yet", async () => {
    await fill();
    await copyFolder(join(data, "db"), join(data, "db.damaged"));
    const storage = await opened();
    await storage.close();
    expect(salvaged()).toBeUndefined();
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
  });
});

describe("a salvage that fails", () => {
  test.each([
    ["no-space", "disk-full"],
    ["io", "directory-unusable"],
  ] as const)("(%s) says why, and leaves all as it was", async (kind, code) => {
    await fill();
    await markForSalvage(data);
    const modules = {
      telemetry,
      ownership: () => Promise.resolve("own" as const),
      async rescue({ to }: { to: Storage }) {
        await to.batch([Directory.leaseWrite(LEASE)], { sync: true });
        throw new StorageError(kind, "it went wrong");
      },
    };
    const opening = openDatabase({ data, salvage: false }, modules);
    await expect(opening).rejects.toMatchObject({ name: "KvError", code });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
    const storage = await opened();
    expect(await records(storage)).toBe(COUNT);
    await storage.close();
  });
});

test("a database that was repaired for a salvage that failed is salvaged by the next start", async () => {
  await fill();
  for (const file of await filesOf(/^CURRENT/)) await writeFile(file, "no more");
  const modules = {
    telemetry,
    ownership: () => Promise.resolve("own" as const),
    rescue: () => Promise.reject(new StorageError("no-space", "the disk is full")),
  };
  const opening = openDatabase({ data, salvage: false }, modules);
  await expect(opening).rejects.toMatchObject({ code: "disk-full" });
  await (await opened()).close();
  expect(salvaged()).toMatchObject({ kept: COUNT });
});

describe("whose it is", () => {
  test("another node's is not salvaged and keeps its name", async () => {
    await fill();
    await markForSalvage(data);
    const refusal = opened({ nodeId: "n2", salvage: true });
    await expect(refusal).rejects.toMatchObject({ code: "directory-refused" });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
  });

  test("one that does not say is salvaged only on demand", async () => {
    const storage = await opened();
    const { key, record } = writeOf("k", "v");
    await storage.batch([{ key, value: record.bytes }], { sync: true });
    await storage.close();
    await markForSalvage(data);
    await expect(opened()).rejects.toMatchObject({ code: "directory-damaged" });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
    const kept = await opened({ salvage: true });
    expect(await records(kept)).toBe(1);
    await kept.close();
  });

  test("one that another process uses is left alone", async () => {
    await fill();
    const user = await opened();
    await expect(opened({ salvage: true })).rejects.toMatchObject({ code: "directory-in-use" });
    expect(await readdir(data)).toEqual(["db"]);
    expect(await records(user)).toBe(COUNT);
    await user.close();
  });

  test("one that another process is salvaging is left to it", async () => {
    await fill();
    await markForSalvage(data);
    const storage = await openDatabase(
      { data, salvage: false },
      {
        telemetry,
        ownership: (from) => Directory.ownership(OWNER, from),
        async rescue(parts) {
          await expect(opened()).rejects.toMatchObject({ code: "directory-in-use" });
          return salvageDatabase(parts);
        },
      },
    );
    expect(await records(storage)).toBe(COUNT);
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

describe("a database whose keys have rotted out of order, at which LevelDB aborts its process", () => {
  /** As the run before left it: dead in the middle of a compaction. */
  async function fillAndAbort(): Promise<readonly object[]> {
    await fill();
    await (await opened()).close();
    const flips = putKeysOutOfOrder(join(data, "db"), "key-");
    expect(await diesCompacting(join(data, "db"))).toBe(true);
    return flips;
  }

  /** A table spells out one key in so many; the others of a run share its beginning, and its damage. */
  const KEYS_SPELLED = 16;

  test("is salvaged in parts by the next start: all but the rotten keys is there", async () => {
    const { length: rotten } = await fillAndAbort();
    expect(rotten).toBeGreaterThan(0);
    const storage = await opened();
    const kept = await records(storage);
    expect(kept).toBeLessThan(COUNT);
    expect(kept).toBeGreaterThanOrEqual(COUNT - rotten * KEYS_SPELLED);
    const directory = await Directory.open(OWNER, {
      clock: systemClock,
      storage,
      layout: LAYOUT,
      rng: new SeededRng(2),
    });
    expect([directory.isNew, directory.lease]).toEqual([true, LEASE]);
    await storage.close();
    expect(await diesCompacting(join(data, "db"))).toBe(false);
    expect((await readdir(data)).toSorted()).toEqual(["db", "db.damaged-1"]);
    await (await opened()).close();
  });

  test("is salvaged so also when the start that began it was interrupted", async () => {
    const { length: rotten } = await fillAndAbort();
    await markForSalvage(data, "in parts");
    await rename(join(data, "db"), join(data, "db.damaged"));
    await mkdir(join(data, "db.parts", "000005.ldb"), { recursive: true });
    const storage = await opened();
    expect(await records(storage)).toBeGreaterThanOrEqual(COUNT - rotten * KEYS_SPELLED);
    await storage.close();
  });

  test("is salvaged so also when a salvage of it as a whole was begun, at which LevelDB aborts", async () => {
    await fillAndAbort();
    await markForSalvage(data);
    await rename(join(data, "db"), join(data, "db.damaged"));
    await (await opened()).close();
    const told = telemetry.lines.map(({ message }) => message);
    expect(told).toContain("LevelDB aborts on this database; it is being salvaged in parts");
  });

  test("of another node is refused, and stays as it is", async () => {
    await fillAndAbort();
    await expect(opened({ nodeId: "n2" })).rejects.toMatchObject({ code: "directory-refused" });
    expect((await readdir(data)).toSorted()).toEqual(["db", "salvage"]);
  });
});

test("a database whose process was killed while it compacted, and that is sound, is opened as it is", async () => {
  await fill();
  const log = join(data, "db", "LOG");
  await writeFile(log, "2026/11/25-03:00:00.000000 7f00 Compacting 4@0 + 0@1 files\n");
  const storage = await opened();
  expect(await records(storage)).toBe(COUNT);
  await storage.close();
  expect(salvaged()).toBeUndefined();
  expect(telemetry.lines.map(({ message }) => message)).toEqual([
    "the last run ended during a compaction; testing the compaction in a child process first",
  ]);
});

test.each([
  [["LOG"], 0],
  [["LOG", "LOG.old"], 1],
])(
  "a large database with an unfinished compaction in %j gets %i trial compactions",
  async (logs, trials) => {
    await fill();
    const padding = join(data, "db", "padding");
    await writeFile(padding, "");
    await truncate(padding, 65 * 1024 * 1024);
    for (const log of logs) await writeFile(join(data, "db", log), "Compacting 4@0 + 0@1 files\n");
    await (await opened()).close();
    expect(telemetry.lines).toHaveLength(trials);
  },
);

test("an older version of a key, from another part of the database, gives way to the newer one", async () => {
  const [older, newer] = [writeOf("k", "older", 1, "a"), writeOf("k", "newer", 2, "b")];
  for (const order of [
    [older, newer],
    [newer, older],
  ]) {
    const to = await new MemoryDisk().open();
    for (const { key, record } of order) {
      const from = await new MemoryDisk().open();
      await from.batch([{ key, value: record.bytes }], { sync: true });
      await salvageDatabase({ from, to });
    }
    const [bytes] = await to.getMany([older.key]);
    const record = decodeRecord(older.key, bytes ?? utf8(""));
    expect(record).toMatchObject({ kind: "record", stamp: newer.record.stamp });
  }
});

describe("records that stand apart from their outlines", () => {
  const LARGE = "x".repeat(SEPARATED_BYTES_MIN);
  const KEYS = Array.from({ length: 40 }, (_, i) => `large-${i}`);

  /** Each key has a newer value than at first. A few are small by now, and one is gone. */
  async function fillApart(): Promise<void> {
    await fill();
    for (const at of [1, 2]) {
      const storage = new ValueSeparatingStorage(await opened(), { isFinal: () => true });
      const writes = KEYS.map((name, i) => {
        const { key, record } = writeOf(name, at === 2 && i < 5 ? "small" : `${LARGE}${at}`, at);
        return { key, value: record.bytes };
      });
      await storage.batch(writes, { sync: true });
      const gone = { key: addressOf("large-9"), value: undefined };
      if (at === 2) await storage.batch([gone], { sync: true });
      await storage.close();
    }
  }

  async function found(storage: Storage): Promise<readonly (string | undefined)[]> {
    const values = await storage.getMany(KEYS.map(addressOf));
    return KEYS.map((name, i) => {
      const record = values[i] && decodeRecord(addressOf(name), values[i]);
      return record?.kind === "record" ? textOf(record) : record?.kind;
    });
  }

  const expected = KEYS.map((_, i) => (i < 5 ? "small" : i === 9 ? undefined : `${LARGE}2`));

  test("are kept, and none that was removed comes back", async () => {
    await fillApart();
    await markForSalvage(data);
    const storage = await opened();
    expect(await found(storage)).toEqual(expected);
    expect(salvaged()).toMatchObject({ kept: COUNT + KEYS.length - 1, damaged: 0, gaps: 0 });
    await storage.close();
  });

  /** The entries of one large record: its outline and itself. */
  async function entriesOf(text: string, at: number): Promise<readonly [Entry, Entry]> {
    const disk = new MemoryDisk();
    const storage = new ValueSeparatingStorage(await disk.open(), { isFinal: () => true });
    const { key, record } = writeOf("k", text, at);
    await storage.batch([{ key, value: record.bytes }], { sync: true });
    const [metadata, value] = disk.entries();
    if (metadata === undefined || value === undefined) throw new Error("it does not stand apart");
    return [metadata, value];
  }

  /** What is there after a salvage of these parts, one after the other. */
  async function rescued(
    parts: readonly (readonly Entry[])[],
    isPart: boolean,
    damage = (_disk: MemoryDisk): void => {},
  ) {
    const to = await new MemoryDisk().open();
    for (const entries of parts) {
      const disk = new MemoryDisk();
      for (const [key, value] of entries) disk.overwrite(key, value);
      damage(disk);
      await salvageDatabase({ from: await disk.open(), to, isPart });
    }
    const [bytes] = await to.getMany([addressOf("k")]);
    const record = bytes && decodeRecord(addressOf("k"), bytes);
    return record?.kind === "record" ? textOf(record) : record?.kind;
  }

  test("are found in another part of the database than their outlines", async () => {
    const [older, olderValue] = await entriesOf(`${LARGE}1`, 1);
    const [metadata, value] = await entriesOf(`${LARGE}2`, 2);
    const orders = [
      [[value], [metadata]],
      [[older, olderValue], [value], [metadata]],
      [[metadata], [value], [older], [olderValue]],
    ];
    for (const parts of orders) expect(await rescued(parts, true)).toBe(`${LARGE}2`);
  });

  test("are restored from themselves alone when the outline is damaged, never from the outline", async () => {
    const [metadata, value] = await entriesOf(LARGE, 1);
    const rotten = Uint8Array.from(metadata[1]).fill(0, 20, 24);
    expect(await rescued([[[metadata[0], rotten], value]], false)).toBe(LARGE);
    expect(await rescued([[metadata]], false)).toBeUndefined();
  });

  test("are restored when the key of the outline has rotted, or cannot be looked up", async () => {
    const [metadata, value] = await entriesOf(LARGE, 1);
    const rotten = Uint8Array.from(metadata[0]);
    rotten[rotten.length - 1] = 0;
    expect(await rescued([[[rotten, metadata[1]], value]], false)).toBe(LARGE);
    expect(await rescued([[value]], false, (disk) => disk.breakBlock(metadata[0]))).toBe(LARGE);
  });

  test("are restored when the table of their outlines is gone, and LevelDB repairs what is left", async () => {
    await fill(1);
    const [metadata, value] = await entriesOf(LARGE, 1);
    for (const [key, bytes] of [value, metadata]) {
      const storage = await opened();
      await storage.batch([{ key, value: bytes }], { sync: true });
      await storage.close();
    }
    // Each opening makes a table of what the run before has written.
    await (await opened()).close();
    await rm((await filesOf(/\.ldb$/)).toSorted().at(-1) ?? "");
    const storage = await opened();
    expect(salvaged()).toMatchObject({ kept: COUNT + 1 });
    expect(await storage.getMany([addressOf("k")])).toEqual([Buffer.from(value[1])]);
    await storage.close();
  });

  test("but that were removed do not come back from a database that lacks nothing else", async () => {
    const [, value] = await entriesOf(LARGE, 1);
    expect(await rescued([[value]], false)).toBeUndefined();
  });
});
