import { randomBytes } from "node:crypto";
import { statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { FreeSpace } from "../../src/core/limits/free-space.ts";
import { recordKeyPrefix } from "../../src/core/record-key.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { needsSmallDisks, SmallDisk } from "../jepsen-like/nemesis/small-disk.ts";

const VALUE = new Uint8Array(1024 * 1024).fill(1);

/** LevelDB itself reports no error in either case. */
describe.skipIf(!needsSmallDisks())("flush() on a full disk", () => {
  let disk: SmallDisk;
  beforeEach(() => {
    disk = new SmallDisk({ mebibytes: 8, files: 40 });
  });
  afterEach(() => disk[Symbol.dispose]());

  test.for([
    ["space for a table", (): void => disk.fill()],
    ["an inode for the next log", exhaustInodes],
  ] as const)("fails with a StorageError when the disk lacks %s", async ([, exhaust]) => {
    const storage = await LevelStorage.open(disk.data);
    await storage.batch([{ key: utf8("k"), value: VALUE }], { sync: false });
    await storage.flush();
    await storage.batch([{ key: utf8("k"), value: VALUE }], { sync: false });
    exhaust();
    await expect(storage.flush()).rejects.toMatchObject({ name: "StorageError" });
    await storage.close();
  });

  function exhaustInodes(): void {
    for (let nth = 0; statfsSync(disk.data).ffree > 0; nth += 1) {
      writeFileSync(join(disk.data, `junk-${nth}`), "");
    }
  }
});

/**
 * Without the reopen, LevelDB appends after the torn end of its log and silently loses these
 * writes.
 */
test.skipIf(!needsSmallDisks())(
  "after a full disk is freed and the database reopened, new writes survive a restart",
  async () => {
    using disk = new SmallDisk({ mebibytes: 64 });
    const storage = await LevelStorage.open(disk.data);
    disk.fill({ leaveBytes: 44 * 1024 });
    const partialWrite = storage.batch([{ key: utf8("k"), value: VALUE }], { sync: true });
    await expect(partialWrite).rejects.toMatchObject({ kind: "no-space" });
    disk.free();
    await storage.reopen();
    const keys = Array.from({ length: 100 }, (_, nth) => utf8(`later ${nth}`));
    for (const key of keys) {
      await storage.batch([{ key, value: VALUE.subarray(0, 1_000) }], { sync: true });
    }
    await storage.close();
    const restarted = await LevelStorage.open(disk.data);
    const found = await restarted.getMany(keys);
    await restarted.close();
    expect(found.filter((value) => value === undefined)).toEqual([]);
  },
);

test.skipIf(!needsSmallDisks())(
  "if the disk is too full to flush LevelDB's log, reopen() fails and reads still work",
  async () => {
    using disk = new SmallDisk({ mebibytes: 64 });
    const storage = await LevelStorage.open(disk.data);
    const value = randomBytes(16 * 1024 * 1024);
    await storage.batch([{ key: utf8("k"), value }], { sync: true });
    disk.fill({ leaveBytes: 12 * 1024 * 1024 });
    await expect(storage.reopen()).rejects.toMatchObject({ kind: "no-space" });
    const [found] = await storage.getMany([utf8("k")]);
    expect(found?.length).toBe(value.length);
    await storage.close();
  },
);

test.skipIf(!needsSmallDisks())(
  "a disk below its watermark gets its space back when a fifth of each partition is deleted",
  { timeout: 120_000 },
  async () => {
    using disk = new SmallDisk({ mebibytes: 320 });
    const value = randomBytes(VALUE.length);
    const keys = Array.from({ length: 200 }, (_, nth) =>
      Uint8Array.of(...recordKeyPrefix(Math.floor(nth / 50)), ...utf8(`b\0${100 + nth}`)),
    );
    const loading = await LevelStorage.open(disk.data);
    for (const key of keys) await loading.batch([{ key, value }], { sync: false });
    // Closing frees the files that are only held open.
    await loading.flush();
    await loading.close();
    const storage = await LevelStorage.open(disk.data);
    const space = new FreeSpace({ diskFreeBytesMin: undefined });
    const isReadOnly = async (): Promise<boolean> => {
      space.measured(await storage.space());
      return space.readOnly;
    };
    disk.fill({ leaveBytes: 88 * VALUE.length });
    expect(await isReadOnly()).toBe(true);
    const deleted = keys.filter((_, nth) => nth % 5 === 0);
    await storage.batch(
      deleted.map((key) => ({ key, value: undefined, replacedBytes: value.length })),
      { sync: true },
    );
    await expect.poll(isReadOnly, { interval: 250, timeout: 90_000 }).toBe(false);
    await storage.close();
  },
);
