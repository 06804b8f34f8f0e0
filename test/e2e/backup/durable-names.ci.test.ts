// A new or renamed file survives a power loss only if its directory is fsynced too. strace shows whether kv does that.
import { execFileSync } from "node:child_process";
import { readFile, realpath } from "node:fs/promises";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { needs, needsFeature } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { KV_PATH, kv } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const canTrace =
  needs("strace") &&
  needsFeature("permission to trace processes", () =>
    execFileSync("strace", ["-o/dev/null", "true"]),
  );

/** Runs `kv` and returns its successful mkdir, rename and fsync calls in order, such as `fsync DIR/file`. */
async function fileCalls(directory: string, argv: readonly string[]): Promise<readonly string[]> {
  const log = join(directory, "calls");
  // -f follows threads, -y prints the paths of file descriptors, and -z omits failed calls.
  const strace = ["-fyz", "-o", log, "-e", "trace=/^(fsync|rename|mkdir)"];
  const env = { XDG_CONFIG_HOME: directory };
  const result = await kv([...strace, KV_PATH, ...argv], { command: "strace", env });
  expect(result).toMatchObject({ exitCode: 0 });
  const calls = (await readFile(log, "utf8")).replaceAll(directory, "DIR");
  return [...calls.matchAll(/(fsync|rename|mkdir).*["<](DIR[^">]*)/g)].map(
    ([, call, path]) => `${call} ${path}`,
  );
}

describe.skipIf(!canTrace)("a finished file survives a power cut", () => {
  test("kv backup create fsyncs the directory after the rename", async () => {
    const directory = await realpath(temporaryFolder());
    await using cluster = await startCluster({ nodes: 1 });
    const argv = ["backup", "create", join(directory, "b"), "-e", cluster.urls.join()];
    expect(await fileCalls(directory, argv)).toEqual([
      "fsync DIR/b.part",
      "rename DIR/b",
      "fsync DIR",
    ]);
  });

  test("kv profile save also fsyncs the parent of a directory that it creates", async () => {
    const directory = await realpath(temporaryFolder());
    const calls = await fileCalls(directory, ["profile", "save", "p", "-e", "127.0.0.1:1"]);
    // NEW is the directory that kv creates in DIR, and FILE any file in it.
    expect(calls.map((call) => call.replace(/DIR\/[^/]+/, "NEW").replace(/\/.*/, "/FILE"))).toEqual(
      ["mkdir NEW", "fsync DIR", "fsync NEW/FILE", "rename NEW/FILE", "fsync NEW"],
    );
  });
});
