// The checks that LevelDB lacks, on real LevelDB: which damage they find and when, and what they must not take for damage.
import {
  cpSync,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  appendFileSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { open as openFile, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { latin1Text, utf8 } from "../../../src/core/encoding/bytes.ts";
import type { CheckedStorage } from "../../../src/node/io/level/checked-storage.ts";
import { openDatabase } from "../../../src/node/io/level/database.ts";
import { readLog } from "../../../src/node/io/level/format/log-file.ts";
import { checkAtStartup } from "../../../src/node/io/level/integrity/startup-check.ts";
import {
  HOLD_AFTER_MS,
  PASS_EVERY_MS,
} from "../../../src/node/io/level/integrity/table-verifier.ts";
import { SalvageReader } from "../../../src/node/io/level/salvage/salvage-reader.ts";
import type { Storage, StorageError } from "../../../src/ports/storage.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { drain } from "../../support/virtual/virtual-cluster.ts";

const PAGE_BYTES = 4_096;
/** As on a large node, whose start cannot verify all tables. */
const LARGE = { startupCheckBytesMax: 0 };

let data = "";
let db = "";
let time = new VirtualTime({ drain });
let rng = new SeededRng(1);
let reported: StorageError[] = [];

beforeEach(() => {
  data = temporaryFolder();
  db = join(data, "db");
  time = new VirtualTime({ drain });
  rng = new SeededRng(1);
  reported = [];
});

function open(options = {}, modules = {}): Promise<CheckedStorage> {
  return openDatabase(
    { data, salvage: false, ...options },
    {
      clock: time.clock(),
      telemetry: new RecordingTelemetry(),
      onDamage: (error) => void reported.push(error),
      ownership: () => Promise.resolve("own"),
      copyRecords: () => Promise.resolve({}),
      ...modules,
    },
  );
}

/** Like the node's batches, those with fsync write the commit position. */
async function write(storage: Storage, batches: number, { sync = true, bytes = 500 } = {}) {
  for (let i = 0; i < batches; i++) {
    const position = sync ? [{ key: utf8("mposition"), value: utf8(String(i)) }] : [];
    await storage.batch([{ key: utf8(`k${i}`), value: rng.bytes(bytes) }, ...position], { sync });
  }
}

/** Closing writes nothing to the log, so this leaves it as a crash would. */
async function run(use: (storage: CheckedStorage) => Promise<unknown>): Promise<void> {
  const storage = await open();
  await use(storage);
  await storage.close();
}

function fillTable(): Promise<void> {
  return run(async (storage) => {
    await write(storage, 40);
    await storage.flush();
  });
}

function newest(pattern: RegExp): string {
  const names = readdirSync(db).filter((name) => pattern.test(name));
  return join(db, names.toSorted().at(-1) ?? "");
}

const log = () => newest(/\.log$/);
const table = () => newest(/\.ldb$/);
const manifest = () => newest(/^MANIFEST/);
const sizeOf = (path: string) => statSync(path).size;

/** In place, because LevelDB may have the file mapped. A negative offset counts from the end. */
function flip(path: string, offset: number): void {
  const content = readFileSync(path);
  const at = offset < 0 ? content.length + offset : offset;
  content.writeUInt8(content.readUInt8(at) ^ 1, at);
  writeFileSync(path, content, { flag: "r+" });
}

function zeroPage(path: string, page: number): void {
  const content = readFileSync(path).fill(0, page * PAGE_BYTES, (page + 1) * PAGE_BYTES);
  writeFileSync(path, content, { flag: "r+" });
}

async function verdict(options = {}, path = db): Promise<string> {
  return (await checkAtStartup(path, options, new RecordingTelemetry())).kind;
}

async function opensWithoutSalvage(): Promise<boolean> {
  await (await open()).close();
  return !existsSync(join(data, "db.damaged-1"));
}

async function advanceUntil(isDone: () => boolean, stepMs = 1_000): Promise<void> {
  const step = async (): Promise<boolean> => {
    await time.advance(stepMs);
    return isDone();
  };
  await expect.poll(step, { interval: 1, timeout: 60_000 }).toBe(true);
}

describe("the write-ahead log", () => {
  test.each([
    ["a flipped bit in the first record", () => flip(log(), 30)],
    ["a flipped bit in the length of the first record", () => flip(log(), 5)],
    ["a flipped bit in the last record", () => flip(log(), -1)],
    ["a zeroed page", () => zeroPage(log(), 2)],
    ["the loss of its last byte", () => truncateSync(log(), sizeOf(log()) - 1)],
    ["the loss of all its bytes", () => truncateSync(log(), 0)],
    ["the loss of the file", () => rmSync(log())],
  ])("is damaged by %s, also after a crash that follows the check", async (_what, damage) => {
    await run((storage) => write(storage, 100));
    damage();
    expect(await verdict()).toBe("damaged");
    expect(await opensWithoutSalvage()).toBe(false);
  });

  test.each([
    ["payload", 1_000],
    ["length", 5],
    ["type", 6],
  ])(
    "is damaged by a flipped bit in a %s even if a power cut has taken the witness",
    async (_field, at) => {
      await run((storage) => write(storage, 10));
      rmSync(join(db, "SYNCED"));
      flip(log(), at);
      expect(await verdict()).toBe("damaged");
    },
  );

  test.each(["flush", "reopen"] as const)("is still witnessed after a %s", async (replaceLog) => {
    await run(async (storage) => {
      await write(storage, 5);
      await storage[replaceLog]();
      await write(storage, 1);
    });
    expect(await verdict()).toBe("passed");
    truncateSync(log(), 0);
    expect(await verdict()).toBe("damaged");
  });

  test("does not yield a record from inside a value to which a damaged length points", async () => {
    await run((storage) => write(storage, 1));
    const record = readFileSync(log());
    await run(async (storage) => {
      await storage.batch([{ key: utf8("stored log"), value: record }], { sync: true });
      await storage.batch([{ key: utf8("next"), value: utf8("v") }], { sync: true });
    });
    const content = readFileSync(log());
    content.writeUInt16LE(content.indexOf(record) - 7, 4);
    writeFileSync(log(), content);
    const payloads: string[] = [];
    await readLog(log(), ({ payload }) => void payloads.push(latin1Text(payload)));
    expect(payloads).toEqual([expect.stringContaining("next")]);
  });

  test("has its name fsynced, once, before its first fsynced write is acknowledged", async () => {
    const handle = await openFile(data);
    await handle.close();
    await run(async (storage) => {
      await write(storage, 1);
      await storage.flush();
      const sync = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, "sync");
      onTestFinished(() => sync.mockRestore());
      await write(storage, 1, { sync: false });
      for (const batches of [1, 3]) {
        await write(storage, batches);
        expect(sync).toHaveBeenCalledTimes(1);
      }
      expect((await (sync.mock.contexts[0] as FileHandle).stat()).ino).toBe(statSync(db).ino);
    });
  });

  test("is checked before a reopen replays it", async () => {
    await run(async (storage) => {
      await write(storage, 5);
      flip(log(), 30);
      await expect(storage.reopen()).rejects.toMatchObject({ kind: "corruption" });
      await expect(storage.getMany([utf8("k1")])).rejects.toMatchObject({ kind: "corruption" });
    });
    expect(reported).toHaveLength(1);
  });

  test.each([
    ["truncated", () => truncateSync(log(), 3 * PAGE_BYTES)],
    ["zeroed before intact records", () => zeroPage(log(), 3)],
    ["garbled before intact records", () => flip(log(), 3 * PAGE_BYTES)],
    ["extended by zeros", () => appendFileSync(log(), Buffer.alloc(PAGE_BYTES))],
  ])("is not damaged if what follows the last completed fsync is %s", async (_what, tear) => {
    let witness = Buffer.of();
    await run(async (storage) => {
      await write(storage, 10);
      await write(storage, 100, { sync: false });
      witness = readFileSync(join(db, "SYNCED"));
      // The power fails during the fsync of this batch.
      await write(storage, 1);
    });
    writeFileSync(join(db, "SYNCED"), witness);
    tear();
    expect(await opensWithoutSalvage()).toBe(true);
  });

  test("an fsync of a new log claims nothing of the previous one", async () => {
    let previous = { path: "", content: Buffer.of(), manifest: Buffer.of() };
    await run(async (storage) => {
      await write(storage, 1);
      const synced = readFileSync(log());
      await write(storage, 5, { sync: false });
      previous = { path: log(), content: synced, manifest: readFileSync(manifest()) };
      await storage.flush();
      await write(storage, 1);
    });
    // The power fails before the flush is complete, so both logs are live.
    writeFileSync(manifest(), previous.manifest);
    writeFileSync(previous.path, previous.content);
    expect(await verdict()).toBe("passed");
    truncateSync(previous.path, 0);
    expect(await verdict()).toBe("damaged");
  });

  test("is not damaged after a release without the witness has used the database", async () => {
    await run((storage) => write(storage, 5));
    const earlierRelease = new Level(db);
    await earlierRelease.put("k", "v");
    await earlierRelease.close();
    expect(await opensWithoutSalvage()).toBe(true);
  });
});

describe.each([
  ["open", (path: string) => symlinkSync("nowhere", path)],
  [
    "read to its end",
    (path: string, content: Buffer) => writeFileSync(path, content.subarray(0, 600)),
  ],
])("a log that LevelDB cannot %s", (_what, replace) => {
  type Native = Record<
    "_open" | "_getMany",
    (options: { errorIfExists?: boolean }) => Promise<void>
  >;
  const native = Level.prototype as unknown as Native;
  const keys = ["k0", "k1", "k4"].map((key) => utf8(key));

  /** The file is intact for every check that precedes LevelDB's next open. */
  function failAtNextOpen(path: string): void {
    const original = native["_open"];
    const spy = vi.spyOn(native, "_open").mockImplementation(function (this: Native, options) {
      const isLockProbe = options.errorIfExists === true;
      if (!isLockProbe) {
        spy.mockRestore();
        const content = readFileSync(path);
        rmSync(path);
        replace(path, content);
      }
      return original.call(this, options);
    });
  }

  /** Overwrites and deletes keys of a table. */
  async function change(storage: Storage): Promise<unknown> {
    await write(storage, 5);
    await storage.batch([{ key: utf8("k1"), value: undefined }], { sync: true });
    return storage.getMany(keys);
  }

  beforeEach(fillTable);

  test("loses nothing at a start", async () => {
    let expected: unknown;
    await run(async (storage) => (expected = await change(storage)));
    failAtNextOpen(log());
    await run(async (storage) => expect(await storage.getMany(keys)).toEqual(expected));
  });

  test("loses nothing at a reopen", () =>
    run(async (storage) => {
      const expected = await change(storage);
      failAtNextOpen(log());
      await storage.reopen();
      expect(await storage.getMany(keys)).toEqual(expected);
    }));

  test("loses nothing, and undoes nothing, if a later log is replayed", async () => {
    const storage = await open();
    await change(storage);
    const older = log();
    const beforeFlush = [older, manifest()].map((path) => [path, readFileSync(path)] as const);
    await storage.flush();
    await write(storage, 1);
    const expected = await storage.getMany(keys);
    await storage.close();
    for (const [path, content] of beforeFlush) writeFileSync(path, content);
    failAtNextOpen(older);
    await run(async (reopened) => expect(await reopened.getMany(keys)).toEqual(expected));
  });

  test("counts as lost data if its entries cannot be restored", async () => {
    await run(change);
    failAtNextOpen(log());
    const lookup = vi.spyOn(native, "_getMany").mockRejectedValueOnce(new Error("I/O error"));
    onTestFinished(() => lookup.mockRestore());
    const copyRecords = vi.fn<() => Promise<object>>().mockResolvedValue({});
    await (await open({}, { copyRecords })).close();
    expect(copyRecords).toHaveBeenCalledWith(expect.objectContaining({ hasAllWrites: false }));
  });
});

describe("the manifest", () => {
  test("is damaged by a truncation to any length, and by a flipped bit in any byte", async () => {
    await fillTable();
    const intact = readFileSync(manifest());
    for (let at = 0; at < intact.length; at++) {
      writeFileSync(manifest(), intact.subarray(0, at));
      expect(await verdict(), `truncated to ${at}`).toBe("damaged");
      writeFileSync(manifest(), intact);
      flip(manifest(), at);
      expect(await verdict(), `flipped at ${at}`).toBe("damaged");
    }
  });

  test("is not damaged by a torn last record, which LevelDB alone rejects", async () => {
    await fillTable();
    // A header for 20 bytes that never reached the disk.
    const torn = Buffer.concat([Buffer.of(1, 2, 3, 4, 20, 0, 1), Buffer.alloc(20)]);
    appendFileSync(manifest(), torn);
    expect(await opensWithoutSalvage()).toBe(true);
  });
});

describe("a table", () => {
  test("is damaged by a flipped bit anywhere but in the padding of its footer", async () => {
    await fillTable();
    const size = sizeOf(table());
    // Every 97th byte of the data, then every byte of the filter, the indexes and the footer.
    for (let at = 0; at < size; at += at < size - 400 ? 97 : 1) {
      if (at >= size - 40 && at < size - 8) continue;
      flip(table(), at);
      expect(await verdict(), `flipped at ${at} of ${size}`).toBe("damaged");
      flip(table(), at);
    }
    expect(await verdict()).toBe("passed");
  });

  test("that a crash left incomplete is not damage, even if its number is used again", async () => {
    await fillTable();
    const last = Number.parseInt(table().slice(-10), 10);
    for (let number = last + 1; number < last + 9; number++)
      writeFileSync(join(db, `${String(number).padStart(6, "0")}.ldb`), "incomplete");
    for (let round = 0; round < 6; round++) await fillTable();
    expect(reported).toEqual([]);
    expect(await opensWithoutSalvage()).toBe(true);
  });

  test("that is incomplete while the node runs is not damage", async () => {
    await fillTable();
    const storage = await open();
    const incomplete = join(db, "999999.ldb");
    writeFileSync(incomplete, "incomplete");
    await advanceUntil(() => time.now() > 2 * PASS_EVERY_MS, HOLD_AFTER_MS);
    rmSync(incomplete);
    await storage.close();
    expect(reported).toEqual([]);
  });

  test("that is damaged while the node runs is found by the next pass", async () => {
    await fillTable();
    const storage = await open();
    flip(table(), 100);
    await advanceUntil(() => reported.length > 0, PASS_EVERY_MS / 4);
    await expect(storage.getMany([utf8("k0")])).rejects.toMatchObject({ kind: "corruption" });
    await storage.close();
  });

  test("that fails a read is verified at once", async () => {
    await fillTable();
    const storage = await open();
    // The first entry then claims to share a prefix with an earlier one.
    flip(table(), 0);
    const all = { after: utf8("k"), before: utf8("l") };
    expect(await storage.scan(all, { entriesMax: 99, bytesMax: 1e6 })).toMatchObject({
      damaged: true,
    });
    await advanceUntil(() => reported.length > 0, 50);
    expect(time.now()).toBeLessThan(PASS_EVERY_MS);
    await storage.close();
  });

  test("that is damaged and then compacted is still found, also after a crash", async () => {
    const storage = await open();
    await write(storage, 40);
    await storage.flush();
    const damaged = table();
    await advanceUntil(() => existsSync(join(db, "held", damaged.slice(-10))), HOLD_AFTER_MS / 2);
    flip(damaged, 100);
    // Virtual time stands still, so the scrubber does not run until LevelDB has deleted the table.
    while (existsSync(damaged)) {
      await write(storage, 4, { sync: false, bytes: 256 * 1024 });
      await storage.flush();
      await storage.getMany(Array.from({ length: 200 }, (_, i) => utf8(`k1-${i}`)));
    }
    await storage.close();
    expect(reported).toMatchObject([{ message: expect.stringContaining("since been compacted") }]);
    expect(await checkAtStartup(db, {}, new RecordingTelemetry())).toMatchObject({
      damage: expect.stringContaining("since been compacted"),
    });
  });

  test("that a failed compaction left is not damage if recovery overwrites it in part", async () => {
    await fillTable();
    const [output, link] = [join(db, "999999.ldb"), join(db, "held", "999999.ldb")];
    cpSync(table(), output);
    mkdirSync(join(db, "held"));
    linkSync(output, link);
    expect(await verdict()).toBe("passed");
    // LevelDB's recovery reuses the number, runs out of space, and deletes the file.
    truncateSync(output, 100);
    rmSync(output);
    expect(await verdict()).toBe("passed");
  });

  test("that a failed compaction left is no longer held when LevelDB reopens", async () => {
    await fillTable();
    const storage = await open();
    const link = join(db, "held", "999999.ldb");
    cpSync(table(), join(db, "999999.ldb"));
    await advanceUntil(() => existsSync(link), HOLD_AFTER_MS / 2);
    await storage.reopen();
    expect(existsSync(link)).toBe(false);
    await storage.close();
    expect(reported).toEqual([]);
  });

  test("is no longer held after a clean stop", async () => {
    await fillTable();
    const storage = await open();
    expect(readdirSync(join(db, "held"))).toHaveLength(1);
    await storage.close();
    expect(existsSync(join(db, "held"))).toBe(false);
  });
});

describe("a database that is too large to verify at the start", () => {
  test("opens, and the damage is found in the background", async () => {
    await fillTable();
    flip(table(), 100);
    const storage = await open(LARGE);
    expect(existsSync(join(data, "db.damaged-1"))).toBe(false);
    await advanceUntil(() => reported.length > 0, 1);
    await storage.close();
  });

  test("is verified in full after two runs in a row that crashed early", async () => {
    await fillTable();
    flip(table(), 100);
    const verdicts = [await verdict(LARGE), await verdict(LARGE), await verdict(LARGE)];
    expect(verdicts).toEqual(["passed", "passed", "damaged"]);
  });

  test("counts no early crash once the background verification is complete", async () => {
    await fillTable();
    const storage = await open(LARGE);
    expect(existsSync(join(db, "UNVERIFIED"))).toBe(true);
    await advanceUntil(() => !existsSync(join(db, "UNVERIFIED")), 1);
    await storage.close();
  });

  test("has its last modified tables verified at the start, and the sizes of all", async () => {
    await fillTable();
    const oldest = table();
    await fillTable();
    const copy = temporaryFolder();
    cpSync(db, copy, { recursive: true });
    flip(oldest, 100);
    utimesSync(table(), 1, 1);
    expect(await verdict({ startupCheckBytesMax: sizeOf(oldest) })).toBe("damaged");
    truncateSync(join(copy, oldest.slice(-10)), 100);
    expect(await verdict(LARGE, copy)).toBe("damaged");
  });
});

test.each([1, 2, 3])(
  "a salvage reads what was last written, across levels, logs and deletions (seed %i)",
  async (seed) => {
    rng = new SeededRng(seed);
    const level = new Level<string, Uint8Array>(db, {
      valueEncoding: "buffer",
      writeBufferSize: 64 * 1024,
    });
    const model = new Map<string, string>();
    const keys = Array.from({ length: 500 }, (_, i) => `k${i}`);
    for (let i = 0; i < 3_000; i++) {
      const key = `k${rng.below(keys.length)}`;
      // Compressible, and now and then longer than a block of the log.
      const value = Buffer.alloc(rng.below(i % 200 === 0 ? 70_000 : 500), rng.bytes(1 + (i % 90)));
      const isDeletion = rng.below(5) === 0;
      await (isDeletion ? level.del(key) : level.put(key, value));
      if (isDeletion) model.delete(key);
      else model.set(key, latin1Text(value));
    }
    await level.close();
    expect(await verdict()).toBe("passed");

    const reader = await SalvageReader.open(db);
    const scanned: (readonly [string, string])[] = [];
    for (let after = utf8("k"), ended = false; !ended;) {
      const page = await reader.scan(
        { after, before: utf8("l") },
        { entriesMax: 37, bytesMax: 9_000 },
      );
      for (const { key, value } of page.entries) scanned.push([latin1Text(key), latin1Text(value)]);
      [after, ended] = [page.entries.at(-1)?.key ?? after, page.ended];
    }
    expect(scanned).toEqual([...model].toSorted(([a], [b]) => (a < b ? -1 : 1)));
    const values = await reader.getMany(keys.map((key) => utf8(key)));
    expect(values.map((value) => value && latin1Text(value))).toEqual(
      keys.map((key) => model.get(key)),
    );
    await reader.close();
  },
);
