// LevelDB compactions. The storage records the bytes to reclaim in garbage.json. A trial compaction runs in a child
// process, because a corrupt table can make LevelDB abort.
import { randomBytes } from "node:crypto";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { expect, test } from "vitest";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { readGarbage } from "../../src/node/io/level/garbage-file.ts";
import { diesCompacting } from "../../src/node/io/level/level-child.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { VirtualTime } from "../../src/testing/virtual-clock.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { drain } from "../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../unit/node/support.ts";

const MiB = 1024 * 1024;

test("LevelStorage reclaims the disk space of a key that was deleted just before a restart", async () => {
  const path = temporaryFolder();
  const time = new VirtualTime({ drain });
  const open = (): Promise<LevelStorage> => LevelStorage.open(path, {}, { clock: time.clock() });
  const key = storageKeyOf("k");
  const beforeRestart = await open();
  await beforeRestart.batch([{ key, value: randomBytes(8 * MiB) }], { sync: false });
  await beforeRestart.flush();
  await beforeRestart.batch([{ key, value: undefined, replacedBytes: 8 * MiB }], { sync: false });
  await beforeRestart.close();

  const afterRestart = await open();
  // An unrelated write of node metadata.
  await afterRestart.batch([{ key: utf8("midentity"), value: utf8("{}") }], { sync: false });
  expect(afterRestart.stats().tableBytes).toBeGreaterThan(7 * MiB);
  // Long enough for the background compaction to start.
  await time.advance(6_000);
  await expect.poll(() => afterRestart.stats().tableBytes, { timeout: 20_000 }).toBeLessThan(MiB);
  await afterRestart.close();
  expect(await readGarbage(path)).toEqual([]);
});

test.each(["[[1,", "{}", '[null,[1],[1,"2"],[-1,2]]'])(
  "garbage.json (the record of reclaimable bytes) is ignored if it has the corrupt content %s",
  async (text) => {
    const path = temporaryFolder();
    await writeFile(join(path, "garbage.json"), text);
    expect(await readGarbage(path)).toEqual([]);
  },
);

test("trial compactions in a child process make progress with a 0 ms time limit, and reach a corrupt table", async () => {
  const path = temporaryFolder();
  const ranges = 6;
  const db = new Level<string, Uint8Array>(path, { valueEncoding: "buffer" });
  // Each range gets a table in level 2 and one in level 1, and so needs a compaction of its own.
  for (let table = 0; table < 2 * ranges; table++) {
    const keys = Array.from({ length: 150 }, (_, i) => `${table % ranges}/key-${i}`);
    await db.batch(keys.map((key) => ({ type: "put", key, value: randomBytes(8_192) })));
    // The range is empty, so this only flushes the memtable into a table.
    await db.compactRange("!", "!");
  }
  await db.close();
  const tables = (await readdir(path)).filter((name) => name.endsWith(".ldb")).toSorted();
  const lastTable = join(path, tables.at(-1) ?? "");
  const bytes = await readFile(lastTable);
  // Corrupt one key of the last table, so that its keys are out of order.
  bytes.write("/z", bytes.indexOf("/key-", bytes.length / 2));
  await writeFile(lastTable, bytes);

  // Each trial must compact at least one range despite its limit of 0 ms, so one of them crashes on the corrupt table.
  let trials = 1;
  while (trials <= ranges && !(await diesCompacting(path, { maxFileSize: MiB }, 0))) trials += 1;
  expect(trials).toBeLessThanOrEqual(ranges);
});
