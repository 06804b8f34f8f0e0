// Runs the manual's two disaster recovery scripts on local clusters ("sites") a and b, where a replicates to b.
// Failover: writes key "first" at a, pauses replication, writes "second", kills a, promotes b, writes "third" there.
// Failback: saves a's unreplicated "second", rebuilds a from b, imports "second" at b, compares the sites, promotes a.
// Each script ends by listing the keys of the site that it promoted.
import { symlink } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { documentedScripts, withLocalKv } from "../../support/manual.ts";
import { freeDevPort } from "../../support/processes/dev-cluster.ts";
import { KV_PATH, kv, Subprocess } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

test("the manual's scripts fail over to a mirror cluster, then fail back and recover an unreplicated write", async () => {
  const [cwd, port] = [temporaryFolder(), await freeDevPort(2)];
  // The scripts call ./kv.
  await symlink(KV_PATH, join(cwd, "kv"));
  const startKvDev = async (...flags: string[]): Promise<Subprocess> => {
    // Rebuilding site a waits this long for requests in flight.
    const env = { KV_REQUEST_TIMEOUT_MAX_MS: "5000" };
    const dev = new Subprocess(["dev", "--port", `${port}`, ...flags], { cwd, env });
    onTestFinished(async () => {
      dev.child.kill("SIGTERM");
      await dev.ended;
    });
    // kv dev mentions Ctrl-C once its nodes are ready.
    await dev.waitForOutput(/Ctrl-C/);
    return dev;
  };
  const runScript = async (script = ""): Promise<string> => {
    // The manual's ports 7080 (site a) and 7280 (site b) become `port` and `port` + 200.
    const withTestPorts = withLocalKv(script).replaceAll(
      /:(7[02]80)\b/g,
      (_, old) => `:${Number(old) - 7080 + port}`,
    );
    // `command` makes this helper run sh instead of kv.
    const { exitCode, stdout, stderr } = await kv(["-ec", withTestPorts], { command: "sh", cwd });
    // stderr is included only so that a failure prints it.
    expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr });
    return stdout.toString();
  };
  const [failover, failback] = documentedScripts("operate/failover.md", "Failover drill");
  const bothSites = await startKvDev("--sites", "2");
  expect(await runScript(failover)).toMatch(/\nfirst\nthird\n$/);
  // kv dev prints the command that restarts site a.
  await bothSites.waitForOutput(/dev .*--data data\/a/);
  await startKvDev("--data", "data/a");
  // In order: no key differs between the sites, a is the active source again, and it has all three keys.
  expect(await runScript(failback)).toMatch(
    /different 0.*source +active.*\nfirst\nsecond\nthird\n$/s,
  );
});
