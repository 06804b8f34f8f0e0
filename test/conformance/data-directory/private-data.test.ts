// File permissions of the data directory: other accounts of the machine must not be able to read the database.
import { chmod, mkdir, stat } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { beforeEach, expect, test } from "vitest";
import { openDatabase } from "../../../src/node/io/level/database.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const NOBODY_UID = 65_534;

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

/** @returns what was logged */
async function openAndClose(data: string): Promise<readonly string[]> {
  const telemetry = new RecordingTelemetry();
  const ownership = () => Promise.resolve("own" as const);
  const copyRecords = () => Promise.resolve({});
  const storage = await openDatabase(
    { data, salvage: false },
    { ownership, copyRecords, telemetry },
  );
  await storage.close();
  return telemetry.lines.map(({ message }) => message);
}

const modeOf = async (path: string) => ((await stat(path)).mode & 0o7777).toString(8);

test("a new data directory has mode 700, and its parent has the default mode", async () => {
  const defaultModeFolder = join(folder, "usual");
  await mkdir(defaultModeFolder);
  const data = join(folder, "parent", "data");
  expect(await openAndClose(data)).toEqual([]);
  expect(await modeOf(data)).toBe("700");
  expect(await modeOf(join(data, "db"))).toBe("700");
  expect(await modeOf(join(folder, "parent"))).toBe(await modeOf(defaultModeFolder));
});

test.each([
  ["with mode 755 makes it private", 0o755, "700"],
  ["with mode 750 keeps its group access", 0o750, "750"],
  ["on a setgid volume removes only world access", 0o2775, "2770"],
])(
  "opening a database %s, and leaves its parent directory unchanged",
  async (_what, mode, expectedMode) => {
    const data = join(folder, "data");
    await mkdir(join(data, "db"), { recursive: true });
    await chmod(join(data, "db"), mode);
    await chmod(data, 0o755);
    expect(await openAndClose(data)).toEqual([]);
    expect(await modeOf(join(data, "db"))).toBe(expectedMode);
    expect(await modeOf(data)).toBe("755");
  },
);

test.skipIf(process.getuid?.() !== 0)(
  "a world-readable database of another user still opens, and the node logs that others can read it",
  async () => {
    const data = join(folder, "data");
    await mkdir(join(data, "db"), { recursive: true });
    for (const path of [folder, data, join(data, "db")]) await chmod(path, 0o777);
    process.seteuid?.(NOBODY_UID);
    try {
      expect(await openAndClose(data)).toEqual([
        "other accounts of this machine can read the data",
      ]);
    } finally {
      process.seteuid?.(0);
    }
  },
);
