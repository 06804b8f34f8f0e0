// LevelDB 1.20 does not fsync the first manifest of a new database before CURRENT names it.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { checkAtStartup } from "../../../src/node/io/level/integrity/startup-check.ts";
import { LevelStorage } from "../../../src/node/io/level/level-storage.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

async function checked(files: Record<string, string>): Promise<{ path: string; kind: string }> {
  const path = join(temporaryFolder(), "db");
  mkdirSync(path);
  const all = { CURRENT: "MANIFEST-000001\n", "MANIFEST-000001": "", ...files };
  for (const [name, content] of Object.entries(all)) writeFileSync(join(path, name), content);
  return { path, kind: (await checkAtStartup(path, {}, new RecordingTelemetry())).kind };
}

test.each([{}, { "000003.log": "" }])(
  "a database whose creation a power cut interrupted is created again (other files: %j)",
  async (files) => {
    const { path, kind } = await checked(files);
    expect(kind).toBe("passed");
    await (await LevelStorage.open(path)).close();
  },
);

test.each([{ "000003.log": "x" }, { "000005.ldb": "" }, { CURRENT: "MANIFEST-000002\n" }])(
  "a database that may have had content is damaged, not new (%j)",
  async (files) => {
    expect((await checked(files)).kind).toBe("damaged");
  },
);
