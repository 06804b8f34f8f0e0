import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { accessibilityViolations, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { freeDevPort } from "../../support/processes/dev-run.ts";
import { KV, RealKv } from "../../support/processes/real-kv.ts";

const WAIT = { timeout: 60_000 };

describe("a mirror that is set up with the commands that kv dev --sites 2 prints", () => {
  const runs: RealKv[] = [];
  let [home, a, b, printed] = ["", "", "", ""];
  let dev: RealKv;

  const sh = async (script: string): Promise<string> =>
    (await promisify(execFile)("sh", ["-ec", script], { cwd: home })).stdout;
  const get = async (url: string): Promise<string> => (await fetch(url)).text();
  const suggested = (pattern: RegExp): string => pattern.exec(dev.stdout)?.[1] ?? "false";

  async function start(command: string): Promise<RealKv> {
    const run = new RealKv(command.split(" "), { cwd: home });
    runs.push(run);
    await run.waitForOutput(/Ctrl-C/);
    return run;
  }

  beforeAll(async () => {
    home = await mkdtemp(join(tmpdir(), "quorate-sites-"));
    const port = await freeDevPort(2);
    [a, b] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 200}`];
    dev = await start(`dev --sites 2 --port ${port}`);
    printed = await sh(suggested(/another terminal:\n([^]*?)\n\n/));
  });
  afterAll(async () => {
    for (const { child } of runs) child.kill("SIGTERM");
    await Promise.all(runs.map(({ ended }) => ended));
    await rm(home, { recursive: true, force: true });
  });

  test("copies a key between clusters with different secrets", async () => {
    expect(printed).toMatch(/hello\n?$/);
    const secret = (site: string): Promise<string> =>
      readFile(join(home, "data", site, "secret"), "utf8");
    expect(await secret("a")).not.toBe(await secret("b"));
  });

  test("reports its replication lag in the metrics, in kv status and in the debug bundle", async () => {
    for (const url of [a, b])
      await expect
        .poll(() => get(`${url}/metrics`), WAIT)
        .toMatch(/^kv_mirror_lag_seconds\{bucket="default"\} \d/m);
    expect(await sh(`'${KV}' status -e ${b} || true`)).toMatch(/default\s+target\s+active\s+\d/);
    await sh(`'${KV}' debug bundle -e ${b} || true`);
    expect(await sh("tar -xzOf *.gz")).toMatch(/"lagSeconds": \d/);
  });

  test.skipIf(!needs("chromium"))(
    "is listed in the console, which offers writes only at the source",
    async () => {
      const browser = await openBrowser();
      onTestFinished(() => browser.close());
      const page = await browser.newPage({
        viewport: { width: 390, height: 844 },
        reducedMotion: "reduce",
        bypassCSP: true,
      });
      page.setDefaultTimeout(WAIT.timeout);
      await page.goto(b);
      const row = page.getByRole("row", { name: /default active [\d.]+ s target, read-only/ });
      await row.waitFor();
      expect(await accessibilityViolations(page)).toEqual([]);
      await row.getByRole("link").click();
      await page.getByText("read-only mirror", { exact: true }).waitFor();
      expect(await page.getByRole("link", { name: "New key" }).count()).toBe(0);
      await page.goto(`${a}/#/keys/default`);
      await page.getByRole("link", { name: "New key" }).waitFor();
    },
  );

  test("the target stays ready while the source is down, and catches up after the source restarts", async () => {
    await sh(suggested(/Kill site a: +(.*)/));
    await expect.poll(() => dev.stderr, WAIT).toContain("site a is down");
    await expect
      .poll(() => get(`${b}/metrics`), WAIT)
      .toContain('kv_mirror_problem{bucket="default"} 1');
    expect((await fetch(`${b}/readyz`)).status).toBe(200);
    await start(suggested(/Start it again: .* (dev --data .*)/));
    await sh(`'${KV}' put greeting again -e ${a}`);
    await expect.poll(() => get(`${b}/v1/kv/default/greeting`), WAIT).toBe("again");
  });
});
