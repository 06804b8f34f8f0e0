// Runs the manual's failover and failback scripts on two local clusters. The script writes "first" before the outage,
// "second" at the old source without replicating it, and "third" after the failover.
import { symlink } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { documentedScripts } from "../../support/manual.ts";
import { needs } from "../../support/needs.ts";
import { freeDevPort } from "../../support/processes/dev-cluster.ts";
import { KV_PATH, kv, Subprocess } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

test.skipIf(!needs("jq"))(
  "the drill of docs/operate/mirrors.md fails over, recovers the unreplicated write and fails back",
  async () => {
    const [cwd, port] = [temporaryFolder(), await freeDevPort(2)];
    await symlink(KV_PATH, join(cwd, "kv"));
    const start = async (...flags: string[]): Promise<Subprocess> => {
      // Shortens the reseed's wait for requests in flight.
      const env = { KV_REQUEST_TIMEOUT_MAX_MS: "5000" };
      const dev = new Subprocess(["dev", "--port", `${port}`, ...flags], { cwd, env });
      onTestFinished(async () => {
        dev.child.kill("SIGTERM");
        await dev.ended;
      });
      await dev.waitForOutput(/Ctrl-C/);
      return dev;
    };
    const run = async (script = ""): Promise<string> => {
      const withTestPorts = script.replaceAll(
        /:(7[02]80)\b/g,
        (_, old) => `:${Number(old) - 7080 + port}`,
      );
      const { exitCode, stdout, stderr } = await kv(["-ec", withTestPorts], { command: "sh", cwd });
      expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr });
      return stdout.toString();
    };
    const [failover, failback] = documentedScripts("operate/mirrors.md", "Failover drill");
    const sites = await start("--sites", "2");
    expect(await run(failover)).toMatch(/\nfirst\nthird\n$/);
    await sites.waitForOutput(/dev .*--data data\/a/);
    await start("--data", "data/a");
    expect(await run(failback)).toMatch(/different 0.*source +active.*\nfirst\nsecond\nthird\n$/s);
  },
);
