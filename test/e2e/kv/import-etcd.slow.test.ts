// `kv import` cannot read an etcd snapshot, and prints a conversion script instead. These tests run it with a real
// etcd.
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { needsConda } from "../../support/conda-tools.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const SAVE_SNAPSHOT = `
export ETCDCTL_ENDPOINTS=unix://client:0 ETCDCTL_COMMAND_TIMEOUT=20s
etcd --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 \
  --listen-peer-urls unix://peer:0 --enable-grpc-gateway=false &
etcdctl put greeting hello && etcdctl snapshot save 'my data'
kill $!; wait`;

function runScript(script: string, cwd: string): void {
  expect(spawnSync("sh", ["-c", script], { cwd, timeout: 30_000 }).error).toBeUndefined();
}

/** Runs the commands that `kv import` prints for the file. @returns the folder in which they ran */
async function runConversionScript(file: string): Promise<string> {
  const cwd = temporaryFolder();
  const { stderr } = await kv(["import", file, "--dry-run"]);
  // The script must use a Unix socket, because etcd's default port might belong to a live server.
  expect(stderr).toContain("ETCDCTL_ENDPOINTS=unix://");
  const commands = stderr.split("\n").filter((line) => line.startsWith("    "));
  runScript(commands.join("\n"), cwd);
  return cwd;
}

describe.skipIf(!needsConda("etcd"))(
  "the conversion script that kv import prints for an etcd snapshot",
  () => {
    test("writes an importable keys.json, and leaves no other file", async () => {
      const source = temporaryFolder();
      runScript(SAVE_SNAPSHOT, source);
      const folder = await runConversionScript(join(source, "my data"));
      const { stderr } = await kv(["import", join(folder, "keys.json"), "--dry-run"]);
      expect(stderr).toContain('"key":"greeting","value":"hello"');
      expect(readdirSync(folder)).toEqual(["keys.json"]);
    });

    test("exits without writing keys.json if the snapshot is corrupt", async () => {
      const file = join(temporaryFolder(), "damaged");
      // Only the magic number of a bbolt database, by which kv recognises a snapshot.
      writeFileSync(file, `${"\0".repeat(16)}\xed\xda\x0c\xed`, "latin1");
      expect(existsSync(join(await runConversionScript(file), "keys.json"))).toBe(false);
    });
  },
);
