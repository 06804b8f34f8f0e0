// Real nodes on loopback, which run from the bundles in the cluster's directory.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { expect, onTestFinished, test, vi } from "vitest";
import { OWNER_VARIABLE } from "../../support/processes/cluster-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { kv } from "../../support/processes/shell.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const WAIT = { timeout: 100_000, interval: 200 };

test("one node recovers from an expired certificate, and the directory follows a join and a removal", async () => {
  const home = temporaryFolder();
  const prod = join(home, "prod");
  const run = async (line: string, expected = 0): Promise<string> => {
    const { exitCode, stdout, stderr } = await kv(line.split(" "), { env: { HOME: home } });
    const printed = stdout.toString() + stderr;
    if (exitCode !== expected) throw new Error(`kv ${line} exited with ${exitCode}: ${printed}`);
    return printed;
  };
  const [a, b, c, d, e] = await freePorts(5);
  const now = vi.spyOn(Date, "now").mockReturnValue(Date.now() - 800 * 86_400_000);
  await run(`init ${prod} 127.0.0.1:${a}:${b}`).finally(() => now.mockRestore());
  serve(join(prod, "n1"));
  await vi.waitFor(
    async () => expect(await run(`cert show ${prod}`, 9)).toMatch(/n1 .*\d +expired/),
    WAIT,
  );
  await run(`cert renew ${prod}`);
  await vi.waitFor(() => run(`cert show ${prod}`), WAIT);
  await vi.waitFor(() => run("put greeting hello"), WAIT);

  const [add = ""] = /member add.*/.exec(await run(`init ${prod} --add 127.0.0.1:${c}:${d}`)) ?? [];
  serve(join(prod, "n2"));
  await run(add);
  await run(`init ${prod} --coordinator 127.0.0.1:${e}`);
  expect(readFileSync(join(prod, "c1/node.json"), "utf8")).toContain(`,n2=127.0.0.1:${d}`);
  serve(join(prod, "c1"));
  expect(await vi.waitFor(() => run(`get greeting -e https://127.0.0.1:${e}`), WAIT)).toContain(
    "hello",
  );

  await run("member rm n2 --yes --wait");
  expect(await run(`init ${prod} --update`)).toContain("n2 has left the cluster");
  for (const file of [
    "n1/node.json",
    "nginx.conf",
    "prometheus.yml",
    "../.config/kv/profiles.json",
  ])
    expect(readFileSync(join(prod, file), "utf8")).not.toMatch(new RegExp(`:(${c}|${d})`));
});

function serve(bundle: string): void {
  const child = spawn(join(PROJECT, "kv"), ["serve", bundle], {
    stdio: "ignore",
    env: { PATH: process.env["PATH"], [OWNER_VARIABLE]: String(process.pid) },
  });
  const exit = once(child, "exit");
  onTestFinished(async () => {
    child.kill("SIGKILL");
    await exit;
  });
}
