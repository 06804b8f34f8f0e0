import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { listenError } from "../../../src/cli/dev/busy-addresses.ts";
import { commandOf } from "../../../src/cli/dev/process-command.ts";
import { parseAddress } from "../../../src/core/address.ts";
import { startStubNode } from "../../support/fakes/stub-node.ts";
import { Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

interface Site {
  readonly nodes: readonly [{ readonly url: string; readonly pid: number }];
  readonly proxy: { readonly url: string; readonly pid: number; readonly configFile: string };
}

function startDev(flags: readonly string[], env: Record<string, string> = {}): Subprocess {
  const data = join(temporaryFolder(), "my dätä");
  const dev = new Subprocess(["dev", "--nodes", "1", "--port", "0", "--data", data, ...flags], {
    env: { KV_OUTPUT: "jsonl", KV_REQUEST_TIMEOUT_MS: "20000", ...env },
  });
  onTestFinished(async () => {
    dev.child.kill("SIGTERM");
    await dev.ended;
  });
  return dev;
}

async function siteOf(dev: Subprocess): Promise<Site> {
  await dev.waitForOutput(/"nodes".*\n/);
  return JSON.parse(dev.stdout) as Site;
}

async function portIsFreed({ url }: Site["proxy"]): Promise<void> {
  const address = parseAddress(new URL(url).host);
  await waitFor(`${url} to be free`, async () => !(await listenError(address)) || undefined);
}

describeEachProxy("kv dev --proxy", ({ program }) => {
  test("serves a large value, and ends even if kv dev is killed", async () => {
    const dev = startDev(["--proxy", program]);
    const { proxy, nodes } = await siteOf(dev);
    const [url, body] = [`${proxy.url}/v1/kv/default/k`, "v".repeat(1_000_000)];
    expect((await fetch(url, { method: "PUT", body })).status).toBe(204);
    expect((await (await fetch(url)).text()).length).toBe(body.length);
    expect(readFileSync(proxy.configFile, "utf8")).toContain(" 20500ms");
    dev.child.kill("SIGKILL");
    await portIsFreed(proxy);
    await waitFor("the node to stop", () => commandOf(nodes[0].pid) === undefined || undefined);
  });

  test("reports a proxy that is killed, ends its workers, and keeps the nodes", async () => {
    const dev = startDev(["--proxy", program]);
    const { proxy, nodes } = await siteOf(dev);
    process.kill(proxy.pid, "SIGKILL");
    await dev.waitForOutput(new RegExp(`${program} at .* was terminated by SIGKILL`));
    await portIsFreed(proxy);
    expect((await fetch(`${nodes[0].url}/readyz`)).status).toBe(200);
  });

  test("refuses a port that is taken", async () => {
    const other = await startStubNode(() => ({ status: 200 }));
    onTestFinished(() => other.close());
    const port = String(parseAddress(other.address).port);
    const { stderr } = await startDev(["--proxy", program, "--proxy-port", port]).ended;
    expect(stderr).toContain(`${port}: another process listens there; choose another --proxy-port`);
  });
});

test("kv dev shows the log of a proxy that does not start", async () => {
  const bin = temporaryFolder();
  writeFileSync(join(bin, "nginx"), "#!/bin/sh\necho unknown directive; exit 1", { mode: 0o755 });
  const dev = startDev(["--proxy", "nginx"], { PATH: `${bin}:${process.env["PATH"]}` });
  const { exitCode, stderr } = await dev.ended;
  expect(stderr).toMatch(/nginx did not start: it exited with code 1.*unknown directive/s);
  expect(exitCode).toBe(1);
});
