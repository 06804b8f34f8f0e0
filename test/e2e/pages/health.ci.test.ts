// Drives the web console of `kv dev` in Chromium. The tests share one page, so each depends on those before it.
import { gzipSync } from "node:zlib";
import type { Browser, Page, Response } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { DevCluster } from "../../support/processes/dev-cluster.ts";

/** On a busy machine a node takes a while to start. */
const TIMEOUT_MS = 60_000;
/** The compressed size budget, for a phone on a slow network. It excludes the playground. */
const CONSOLE_BYTES_MAX = 150_000;

describe.skipIf(!needs("chromium"))("the console's home page on a new cluster", () => {
  let dev: DevCluster;
  let browser: Browser;
  let page: Page;
  /** What the first page loaded. */
  const loaded: Response[] = [];

  beforeAll(async () => {
    dev = await DevCluster.open();
    browser = await openBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("response", (response) => loaded.push(response));
    // Open the URL that `kv dev` prints.
    await page.goto(/Open (http\S+) in a browser/.exec(dev.kv.stdout)?.[1] ?? "");
  });
  afterAll(async () => {
    await browser?.close();
    await dev?.[Symbol.asyncDispose]();
  });

  const press = (name: string): Promise<void> => page.getByRole("button", { name }).click();
  const expectHeadline = (name: string): Promise<void> =>
    page.getByRole("heading", { name, level: 1 }).waitFor();
  const expectText = (text: string): Promise<void> => page.getByText(text).first().waitFor();

  test(`loads less than ${CONSOLE_BYTES_MAX / 1_000} kB, all from the node that serves the page`, async () => {
    await expectHeadline("Healthy");
    const origins = new Set(loaded.map((response) => new URL(response.url()).origin));
    // dev.url(0) is n1, and dev.url(1) is n2.
    expect([...origins]).toEqual([dev.url(0)]);
    const files = loaded.filter((response) => !response.url().includes("/v1/"));
    const bodies = await Promise.all(files.map((response) => response.body()));
    expect(files.length).toBeGreaterThan(2);
    const bytes = bodies.reduce((sum, body) => sum + gzipSync(body).length, 0);
    expect(bytes).toBeLessThan(CONSOLE_BYTES_MAX);
  });

  test("lets the user store a first key, and read it after a node is killed", async () => {
    await expectHeadline("Healthy");
    // The form suggests greeting = "Hello, world". Another client writes that key first, so the user picks another.
    await fetch(`${dev.url(0)}/v1/kv/default/greeting`, { method: "PUT", body: "theirs" });
    await press("Save");
    await expectText("The key 'greeting' already has a value.");
    await page.getByLabel("Key", { exact: true }).fill("mine");
    await press("Save");
    await expectText("on 3 of 3 replicas");
    await press("Kill n3");
    await expectHeadline("1 problem");
    await expectText("Clients can read and write all keys.");
    expect(await page.title()).toBe("Quorate: 1 problem");
    await press("Read key");
    await expectText("“Hello, world”");
  });

  test("reports the loss of quorum, and offers to start the stopped nodes", async () => {
    await press("Kill n2");
    await expectText("Clients cannot read or write.");
    await expectText("n2 is stopped");
    await expectText("0 of 3 nodes are ready");
    await page.getByText("No majority", { exact: true }).waitFor();
    expect(await page.getByText("Down", { exact: true }).count()).toBe(2);
    await press("Start n2");
    await press("Start n3");
    await expectHeadline("Healthy");
  });

  test("isolates a node from the others, and heals the network", async () => {
    const writeThroughN3 = async (timeoutMs: number): Promise<boolean> =>
      (
        await fetch(`${dev.url(2)}/v1/kv/default/side?timeout=${timeoutMs}`, {
          method: "PUT",
          body: "v",
        })
      ).ok;
    const body = JSON.stringify({ r: 1, w: 1 });
    await fetch(`${dev.url(2)}/v1/buckets/loose?timeout=30000`, { method: "PUT", body });
    await press("Isolate n3");
    await expectText("partitioned: n1 n2 | n3");
    await expectText("n3 is partitioned from n1");
    expect(await writeThroughN3(500)).toBe(false);
    await page.goto(dev.url(2));
    await expectHeadline("n3 is cut off");
    await expectText("n3 is isolated from the other members");
    await expectText("Through n3, clients can read and write only some keys.");
    expect(await page.locator(".clients tbody th").allInnerTexts()).toEqual(["default"]);
    const loose = `${dev.url(2)}/v1/kv/loose/side?timeout=30000`;
    expect((await fetch(loose, { method: "PUT", body: "v" })).ok).toBe(true);
    await page.locator(".headline").getByRole("link", { name: "n1" }).click();
    await expectText("These figures leave out n3");
    await press("Heal the network");
    await expectHeadline("Healthy");
    await page.getByRole("button", { name: "Heal the network" }).waitFor({ state: "detached" });
    expect(await page.evaluate("document.activeElement.tagName")).toBe("H1");
    expect(await writeThroughN3(30_000)).toBe(true);
  });

  test("if the node that serves the page is killed, links to another node's console, which can restart it", async () => {
    await press("Kill n1");
    await expectText("n1 is not responding.");
    await page.getByRole("link", { name: "n2" }).click();
    await press("Start n1");
    await expectHeadline("Healthy");
    expect(page.url()).toContain(dev.url(1));
  });

  test("does not call a removed member unreachable, although kv dev still runs it", async () => {
    const json = (await (await fetch(`${dev.url(1)}/v1/nodes`)).json()) as { dev: unknown[] };
    json.dev.push({ node: "n4", url: "", state: "running" });
    await page.route("**/v1/nodes", (route) => route.fulfill({ json }));
    const state = page.locator(".node", { hasText: "n4" }).locator(".state");
    expect(await state.innerText()).toBe("Not a member");
    await page.unroute("**/v1/nodes");
  });

  test("reports a bucket that has reached its quota", async () => {
    const body = JSON.stringify({ quotaBytes: 1 });
    await fetch(`${dev.url(1)}/v1/buckets/default`, { method: "PUT", body });
    await expectText("Bucket 'default' is full");
    await expectText("except that bucket 'default' has reached its quota");
  });

  test("says that raising R=W=1 to 2 costs availability, and that async weakens the guarantees", async () => {
    await page.goto(`${dev.url(1)}/#/cluster/buckets/loose`);
    await press("Edit…");
    const property = (name: string) =>
      page.locator("label", { has: page.getByText(name, { exact: true }) });
    for (const name of ["r", "w"]) await property(name).getByRole("textbox").fill("2");
    await expectText("This lowers the availability of bucket 'loose'.");
    await page.getByText("Advanced properties").click();
    await property("durability").getByRole("combobox").selectOption("async");
    await expectText("This weakens the guarantees of bucket 'loose'.");
  });
});
