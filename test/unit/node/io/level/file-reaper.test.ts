// FileReaper keeps LevelDB's files open, so that deleting one is instant, and later frees their space in the background
// by closing them.
import { randomBytes } from "node:crypto";
import { readdir, readlink, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { FileReaper, HELD_FILES_MAX } from "../../../../../src/node/io/level/file-reaper.ts";
import { LevelStorage } from "../../../../../src/node/io/level/level-storage.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { needsLinuxFile } from "../../../../support/needs.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../support.ts";

/** The reaper opens files only after this much was written. */
const ACTIVATION_BYTES = 4 * 1024 * 1024;
const REAPER_INTERVAL_MS = 500;
const POLL = { timeout: 60_000, interval: 5 };

async function openFiles(directory: string, suffix = ""): Promise<string[]> {
  const descriptors = await readdir("/proc/self/fd");
  const paths = await Promise.all(
    descriptors.map((fd) => readlink(`/proc/self/fd/${fd}`).catch(() => "")),
  );
  const matching = paths.filter((path) => path.startsWith(directory) && path.endsWith(suffix));
  return matching.map((path) => basename(path)).toSorted();
}

describe.skipIf(!needsLinuxFile("/proc/self/fd"))("FileReaper", () => {
  test("frees the space of a deleted LevelDB file in the background, and closes all files on shutdown", async () => {
    const path = temporaryFolder();
    const time = new VirtualTime({ drain });
    const storage = await LevelStorage.open(path, {}, { clock: time.clock() });
    onTestFinished(() => storage.close());
    await storage.batch([{ key: storageKeyOf("k"), value: randomBytes(ACTIVATION_BYTES) }], {
      sync: false,
    });
    // LevelDB and the reaper each have the log open.
    await expect.poll(() => openFiles(path, ".log"), POLL).toHaveLength(2);
    // The flush deletes the log. Linux appends "(deleted)" to the path of a deleted file that is still open.
    await storage.flush();
    expect(await openFiles(path, "(deleted)")).toHaveLength(1);
    await time.advance(REAPER_INTERVAL_MS);
    await expect.poll(() => openFiles(path, "(deleted)"), POLL).toEqual([]);
    await storage.close();
    expect(await openFiles(path)).toEqual([]);
  });

  test("keeps only the newest data files open, and closes them once writes have stopped", async () => {
    const path = temporaryFolder();
    const time = new VirtualTime({ drain });
    // Nine files too many. The numbers grow from six to seven digits, so sorting by name would pick the wrong
    // ones.
    const tables = Array.from({ length: HELD_FILES_MAX + 9 }, (_, at) => `${999_990 + at}.ldb`);
    // Closing any descriptor of LOCK would release LevelDB's lock.
    for (const name of ["LOCK", ...tables]) await writeFile(join(path, name), "");
    const reaper = new FileReaper(path, { clock: time.clock() });
    onTestFinished(() => reaper.stop());
    reaper.written(ACTIVATION_BYTES);
    await expect.poll(() => openFiles(path), POLL).toEqual(tables.slice(9).toSorted());
    await expect
      .poll(() => time.advance(REAPER_INTERVAL_MS).then(() => openFiles(path)), POLL)
      .toEqual([]);
  });
});
