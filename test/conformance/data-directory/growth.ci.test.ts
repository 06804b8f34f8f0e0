// A database that has grown is reopened with larger tables while it is in use.
import { open, stat, truncate, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import {
  CheckedStorage,
  GROWTH_CHECK_MS,
  GROWTH_JITTER_MS,
} from "../../../src/node/io/level/checked-storage.ts";
import { checkAtStartup } from "../../../src/node/io/level/integrity/startup-check.ts";
import { LevelStorage } from "../../../src/node/io/level/level-storage.ts";
import { systemClock } from "../../../src/node/io/system-clock.ts";
import type { Clock } from "../../../src/ports/clock.ts";
import type { StorageError } from "../../../src/ports/storage.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const MiB = 1024 * 1024;
const ALL = { after: utf8("k"), before: utf8("l") };
const CHECK_MS = GROWTH_CHECK_MS + GROWTH_JITTER_MS / 2;
const rng = { fraction: () => 0.5 };
const clock: Clock = {
  ...systemClock,
  after: (ms, action) =>
    systemClock.after(ms > CHECK_MS - 1_000 && ms <= CHECK_MS ? 20 : ms, action),
};

let path = "";
let storage: CheckedStorage;
let failures: StorageError[] = [];

beforeEach(async () => {
  [path, failures] = [temporaryFolder(), []];
  storage = await CheckedStorage.open(
    path,
    { writeBufferBytes: 64 * MiB, tables: { live: new Map(), unverified: [] } },
    {
      clock,
      rng,
      telemetry: new RecordingTelemetry(),
      onDamage: (error) => void failures.push(error),
    },
  );
  const stats = { level0Tables: 0, backlogBytes: 0, tableBytes: 8_000 * MiB };
  vi.spyOn(LevelStorage.prototype, "stats").mockReturnValue(stats);
  const disk = { freeBytes: 2 ** 40, totalBytes: 2 ** 41, freeFiles: 1e6, totalFiles: 1e6 };
  vi.spyOn(LevelStorage.prototype, "space").mockResolvedValue(disk);
  onTestFinished(() => void vi.restoreAllMocks());
});

test("a database that has grown to 8 GB switches to tables of 16 MiB once, and no call fails", async () => {
  const opens = vi.spyOn(Level.prototype, "open");
  let [written, writesLeft] = [0, 50];
  const write = async (): Promise<void> => {
    for (; writesLeft > 0; written += 1) {
      await storage.batch([{ key: utf8(`k${written}`), value: utf8("v") }], {
        sync: written % 2 === 0,
      });
      if (opens.mock.calls.length > 0) writesLeft -= 1;
    }
  };
  const repeat = async (call: () => Promise<unknown>): Promise<void> => {
    while (writesLeft > 0) await call();
  };
  await Promise.all([
    write(),
    repeat(() => storage.getMany([utf8("k0")])),
    repeat(() => storage.scan(ALL, { entriesMax: 1_000, bytesMax: 100 })),
    repeat(() => storage.scanKeys(ALL, 1_000)),
  ]);
  const keys = Array.from({ length: written }, (_, at) => utf8(`k${at}`));
  expect(await storage.getMany(keys)).not.toContain(undefined);
  await storage.close();
  expect(opens.mock.calls).toEqual([[{ maxFileSize: 16 * MiB }]]);
  expect(failures).toEqual([]);
  expect((await checkAtStartup(path, {}, new RecordingTelemetry())).kind).toBe("passed");
});

test("LevelDB's LOG is replaced once it has grown by 32 MiB", async () => {
  const stats = { level0Tables: 0, backlogBytes: 0, tableBytes: 0 };
  vi.spyOn(LevelStorage.prototype, "stats").mockReturnValue(stats);
  const checks = vi.spyOn(LevelStorage.prototype, "reopenIfGrown");
  const opens = vi.spyOn(Level.prototype, "open");
  const writeAndCheck = async (): Promise<void> => {
    checks.mockClear();
    await storage.batch([{ key: utf8("k"), value: utf8("v") }], { sync: true });
    await expect
      .poll(() => checks.mock.settledResults[0]?.type, { timeout: 30_000 })
      .toBe("fulfilled");
  };
  await writeAndCheck();
  expect(opens).not.toHaveBeenCalled();
  await truncate(join(path, "LOG"), 33 * MiB);
  await writeAndCheck();
  await writeAndCheck();
  expect(opens).toHaveBeenCalledOnce();
  expect((await stat(join(path, "LOG"))).size).toBeLessThan(MiB);
  await storage.close();
});

test("the node is told if the database does not open again", async () => {
  vi.spyOn(Level.prototype, "open").mockRejectedValue(new Error("Input/output error"));
  await storage.batch([{ key: utf8("k"), value: utf8("v") }], { sync: true });
  await expect.poll(() => failures.map(({ kind }) => kind), { timeout: 30_000 }).toEqual(["io"]);
  await storage.close();
});

test("no write is acknowledged if the directory cannot be fsynced after the reopen", async () => {
  const write = (): Promise<void> =>
    storage.batch([{ key: utf8("k"), value: utf8("v") }], { sync: true });
  const handle = await open(path);
  await handle.close();
  const opens = vi.spyOn(Level.prototype, "open");
  const queued = await new Promise((resolve) => {
    vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, "sync").mockImplementation(() => {
      if (opens.mock.calls.length === 0) return Promise.resolve();
      resolve(write().catch((error: unknown) => error));
      return Promise.reject(new Error("Input/output error"));
    });
    void write();
  });
  expect(queued).toMatchObject({ kind: "io" });
  expect(failures).toEqual([queued]);
  await storage.close();
});

test("a reopen serves reads while it checks for space, and delays a compaction instead of refusing it", async () => {
  await storage.close();
  const level = await LevelStorage.open(path);
  const closes = vi.spyOn(Level.prototype, "close");
  const lookups = vi.spyOn(Level.prototype, "getMany");
  const reopened = level.reopen();
  const request = { afterFlush: () => Promise.resolve(), isCancelled: () => false };
  const [, obstacle] = await Promise.all([
    level.getMany([utf8("k")]),
    level.compact(request),
    reopened,
  ]);
  expect(obstacle).toBeUndefined();
  expect(lookups).toHaveBeenCalledBefore(closes);
  await level.close();
});
