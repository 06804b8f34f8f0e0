import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ANYBODY } from "../../../../src/core/access/users.ts";
import { watchCredentials } from "../../../../src/node/io/credential-watch.ts";
import { AppliedFiles } from "../../../../src/node/io/files/watched-files.ts";
import { statusVisibleTo } from "../../../../src/node/http/response/cluster-json.ts";
import { openSecret } from "../../../../src/node/io/files/open-secret.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { folderPrefix } from "../../../support/processes/leftovers.ts";

test("the status reports a missing or changed secret file, and only operators see the reason", async () => {
  const folder = await mkdtemp(folderPrefix("test"));
  onTestFinished(() => rm(folder, { recursive: true }));
  const secretFile = join(folder, "secret");
  await writeFile(secretFile, "first");
  const options = {
    secretFile,
    secret: undefined,
    secretFormer: undefined,
    secretFormerFile: undefined,
  };
  const { close, status, watch } = watchCredentials(options, {
    appliedFiles: new AppliedFiles(),
    certificates: undefined,
    clock: systemClock,
    secret: await openSecret(options),
    telemetry: new RecordingTelemetry(),
  });
  watch();
  onTestFinished(close);
  const until = async (fields: object) => {
    await expect.poll(status, { timeout: 20_000 }).toMatchObject(fields);
  };

  await rm(secretFile);
  await until({ unusable: [{ files: "secrets", reason: expect.stringContaining(secretFile) }] });
  const shown = statusVisibleTo({ ...ANYBODY, role: "reader" }, { credentials: status() });
  expect(shown.credentials?.unusable).toEqual([{ files: "secrets" }]);
  expect(shown.credentials?.loaded).toBeUndefined();

  await writeFile(secretFile, "second");
  await until({ unusable: [], secretChanged: true });
});
