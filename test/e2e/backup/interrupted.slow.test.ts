// A backup is written to a .part file. The manual's script must remove its own when it is interrupted, and old ones of
// killed backups. A proxy makes the backup hang, so that the signals arrive while it runs.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, symlinkSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { expect, onTestFinished, test } from "vitest";
import { documentedScripts, withLocalKv } from "../../support/manual.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { KV_PATH } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { hangingProxy } from "./hanging-proxy.ts";

const [SCRIPT = ""] = documentedScripts("operate/backup.md", "Interrupted backups");

test.each<[string, readonly NodeJS.Signals[]]>([
  ["SIGTERM", ["SIGTERM"]],
  // The pause makes both arrive before any cleanup. Two pending signals of one kind would be merged.
  ["two signals at once", ["SIGSTOP", "SIGTERM", "SIGINT", "SIGCONT"]],
])(
  "after %s, the documented backup script removes its .part file, and keeps that of another running backup",
  async (_, signals) => {
    const cwd = temporaryFolder();
    const backups = join(cwd, "backups");
    symlinkSync(KV_PATH, join(cwd, "kv"));
    mkdirSync(backups);
    const killed = "test-2020-01-01T00-00-00Z";
    for (const name of [killed, "running"])
      writeFileSync(join(backups, `${name}.backup.gz.part`), "");
    // Dated 1970, so that it counts as abandoned.
    utimesSync(join(backups, `${killed}.backup.gz.part`), 0, 0);
    await using cluster = await startCluster({ nodes: 1 });
    const { node, halted } = await hangingProxy(
      cluster.node("n1").url,
      ({ path }) => path === "/v1/buckets",
    );
    await using proxy = node;

    const env = { PATH: process.env["PATH"], KV_ENDPOINTS: proxy.url, KV_PROFILE: "none" };
    const script = spawn("sh", ["-c", withLocalKv(SCRIPT)], { cwd, env, stdio: "ignore" });
    onTestFinished(() => void script.kill("SIGKILL"));
    const exited = once(script, "exit");
    await Promise.race([halted, exited]);
    // The script's own file is named after the cluster, "test".
    expect(readdirSync(backups)).toContainEqual(expect.stringMatching(/^test-.*\.part$/));
    for (const signal of signals) script.kill(signal);

    expect(await exited).toEqual([130, null]);
    expect(readdirSync(backups)).toEqual(["running.backup.gz.part"]);
  },
);
