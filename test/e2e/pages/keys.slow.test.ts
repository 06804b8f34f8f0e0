import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { accessibilityViolations, advanceNodeClock, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { untilFinalised } from "../backup/until-final.ts";

/** A browser is slow on a busy machine. */
const TIMEOUT_MS = 60_000;

describe.skipIf(!needs("chromium"))("the console's key browser (N=3)", () => {
  let cluster: Cluster;
  let browser: Browser;
  let page: Page;
  let nodeUrl = "";
  /** Stands for the other users of the cluster. */
  let otherClient: KvClient;

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3 });
    [nodeUrl = ""] = cluster.urls;
    otherClient = new KvClient({ endpoints: cluster.urls, timeoutMs: TIMEOUT_MS });
    // In "carts", each put without a causal context adds a sibling.
    await otherClient.admin.putBucket("carts", { mode: "siblings", blindWrites: "sibling" });
    await otherClient.admin.putBucket("users", { changes: "on" });
    browser = await openBrowser();
  });
  beforeEach(async () => {
    page = await browser.newPage();
    page.setDefaultTimeout(TIMEOUT_MS);
  });
  afterEach(() => page.close());
  afterAll(async () => {
    await browser.close();
    await otherClient.close();
    await cluster.stop();
  });

  const put = async (bucket: string, key: string, value: string): Promise<void> => {
    await otherClient.put(key, value, { bucket });
  };
  const valueOf = async (bucket: string, key: string): Promise<string | undefined> =>
    (await otherClient.get(key, { bucket })).text();
  const open = (routePath: string) => page.goto(`${nodeUrl}/#/keys/${routePath}`);
  const press = (name: string): Promise<void> =>
    page.getByRole("button", { name, exact: true }).click();
  const clickLink = (name: string): Promise<void> => page.getByRole("link", { name }).click();
  const expectValue = (text: string): Promise<void> =>
    page.locator("pre", { hasText: text }).first().waitFor();
  const expectText = (text: string): Promise<void> => page.getByText(text).waitFor();

  it("shows the siblings of a map of counts merged, and offers no edit", async () => {
    for (const item of ["apples", "<b>pears</b>"]) {
      await otherClient.counts("carts").add(`part ${item}`, { [item]: 12 });
      const part = await otherClient.get(`part ${item}`, { bucket: "carts" });
      const contentType = "application/vnd.kv.counts+json";
      await otherClient.put("counted", part.text() ?? "", { bucket: "carts", contentType });
    }
    await open("carts/counted");
    await expectText("in 2 siblings, shown merged");
    expect(await page.locator(".merged-items td").allTextContents()).toEqual([
      "<b>pears</b>",
      "12",
      "apples",
      "12",
    ]);
    expect(await page.getByRole("button", { name: /^(Edit|Merge|Keep)/ }).count()).toBe(0);
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  it("creates a key, lists it in its folder, and deletes it", async () => {
    await open("default/");
    await clickLink("New key");
    await page.getByLabel("Key", { exact: true }).fill("städte/köln/dom");
    await page.getByRole("textbox", { name: "Value" }).fill("632");
    await press("Save");
    await expectValue("632");
    await open("default/");
    await clickLink("städte/");
    await clickLink("köln/");
    await clickLink("dom");
    await press("Delete");
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
    await expectText("This key has no value.");
    expect(await valueOf("default", "städte/köln/dom")).toBeUndefined();
  });

  it("warns of a concurrent write during an edit, and overwrites it only on confirmation", async () => {
    await put("default", "note", "old");
    await open("default/note");
    await press("Edit");
    await page.getByRole("textbox", { name: "Value" }).fill("mine");
    await put("default", "note", "theirs");
    await expectText("This key has changed since you started editing.");
    await press("Save");
    await expectValue("theirs");
    expect(await valueOf("default", "note")).toBe("theirs");
    await press("Overwrite");
    await expectValue("mine");
    expect(await valueOf("default", "note")).toBe("mine");
  });

  it("merges the siblings of a key", async () => {
    await put("carts", "ada", '{"items":["apples"]}');
    await put("carts", "ada", '{"items":["pears"]}');
    await open("carts/ada");
    await press("Merge");
    await press("Save merged value");
    await expectValue("apples");
    expect((await otherClient.get("ada", { bucket: "carts" })).json()).toEqual({
      items: ["pears", "apples"],
    });
  });

  it("before saving merged siblings, lists the values that the merge drops", async () => {
    await put("carts", "bob", '{"note":"ring twice"}');
    await put("carts", "bob", '{"note":"leave at door"}');
    await open("carts/bob");
    await press("Merge");
    expect(await page.getByLabel("Dropped values").innerText()).toContain("ring twice");
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  it("does not restore a key's old TTL when an edit overwrites a concurrent write that has none", async () => {
    await otherClient.put("lease", "old", { ttlSeconds: 3_600 });
    await open("default/lease");
    await press("Edit");
    await page.getByRole("textbox", { name: "Value" }).fill("mine");
    await put("default", "lease", "theirs");
    await press("Save");
    await press("Overwrite");
    await expectValue("mine");
    expect(await otherClient.get("lease")).toMatchObject({ kind: "value", expiresAt: undefined });
  });

  it("saves without an expiry if the original value expires during the edit", async () => {
    await otherClient.put("brief", "old", { bucket: "carts", ttlSeconds: 3_600 });
    await open("carts/brief");
    await press("Edit");
    await page.getByRole("textbox", { name: "Value" }).fill("mine");
    await advanceNodeClock(page, 3_610_000);
    await expectText("The previous value has expired.");
    await press("Save");
    await expectValue("mine");
    expect(await otherClient.get("brief", { bucket: "carts" })).toMatchObject({
      kind: "value",
      expiresAt: undefined,
    });
  });

  it("keeps typed text when the user cancels navigation by Back or by a link", async () => {
    await put("default", "draft", "old");
    await open("default/");
    await clickLink("draft");
    await press("Edit");
    const field = page.getByRole("textbox", { name: "Value" });
    await field.fill("much work");
    for (const leave of ["history.back()", "document.querySelector('.brand').click()"]) {
      const question = page.waitForEvent("dialog");
      const leaving = page.evaluate(leave);
      await (await question).dismiss();
      await leaving;
      // `waitForFunction` polls with `eval`, which the page's content security policy forbids.
      const hash = (): Promise<unknown> => page.evaluate("location.hash");
      await expect.poll(hash, { timeout: TIMEOUT_MS }).toMatch(/\/draft$/);
      expect(await field.inputValue()).toBe("much work");
    }
    page.once("dialog", (dialog) => void dialog.accept());
    await page.evaluate("history.back()");
    await field.waitFor({ state: "detached" });
    expect(page.url()).toBe(`${nodeUrl}/#/keys/default/`);
  });

  it("keeps typed text when the bucket is changed or removed, or the token is rejected", async () => {
    await otherClient.admin.putBucket("short", {});
    await open("short/?pane=new");
    const field = page.getByRole("textbox", { name: "Value" });
    await field.fill("much work");
    await otherClient.admin.putBucket("short", { ttlSeconds: 600 });
    await page.getByText("After 10 minutes").waitFor({ state: "attached" });
    const listed = page.waitForResponse((response) => response.url().endsWith("/v1/buckets"));
    await fetch(`${nodeUrl}/v1/buckets/short`, { method: "DELETE" });
    await listed;
    // A 401 on the console's background poll hides the editor behind the token prompt, until the same user logs in again.
    await page.route("**/v1/nodes", (route) => route.fulfill({ status: 401 }));
    await page.getByLabel("Token").fill("second");
    expect(await field.isVisible()).toBe(false);
    await page.unroute("**/v1/nodes");
    await press("Log in");
    await field.waitFor();
    expect(await field.inputValue()).toBe("much work");
  });

  it("keeps the content type of a replaced value, and asks before saving an empty one", async () => {
    await otherClient.put("conf", "a: 1", { contentType: "application/yaml" });
    await open("default/conf");
    await press("Replace");
    const questions: string[] = [];
    page.on("dialog", (dialog) => {
      questions.push(dialog.message());
      void dialog.dismiss();
    });
    // The field is still empty, so this opens the question, which is dismissed.
    await press("Replace value");
    await page.getByRole("textbox", { name: "Value" }).fill("a: 2");
    await press("Replace value");
    await expectValue("a: 2");
    expect(questions).toEqual(["The new value is empty (0 bytes). Save it anyway?"]);
    expect(await otherClient.get("conf")).toMatchObject({ contentType: "application/yaml" });
  });

  it("increments a counter and removes its expiry without undoing concurrent writes", async () => {
    const bucket = "counters";
    await otherClient.admin.putBucket(bucket, { mode: "strong", ttlSeconds: 3_600 });
    // A new cluster enables its release's features shortly after its start.
    await untilFinalised(cluster, otherClient);
    await otherClient.increment("stock", { bucket, by: 40 });
    await open("counters/stock");
    await press("Add to counter");
    await page.getByLabel("Amount").fill("-3");
    expect(await accessibilityViolations(page)).toEqual([]);
    await otherClient.increment("stock", { bucket, by: 100 });
    await press("Add");
    await expectValue("137");
    await press("Change expiry");
    await page.getByRole("dialog").getByLabel("Expires").selectOption("never");
    await otherClient.increment("stock", { bucket });
    await press("Save");
    await expectValue("138");
    expect(await otherClient.get("stock", { bucket })).toMatchObject({ expiresAt: undefined });
  });

  it("shows whether a key's replicas agree, and which were not queried", async () => {
    await put("default", "seen", "v");
    await open("default/seen?pane=replicas");
    await expectText("All 3 replicas agree.");
    await cluster.node("n3").kill();
    await expectText("n3 was not queried");
    await cluster.node("n3").restart();
    await expectText("All 3 replicas agree.");
  });

  it("shows a bucket's changes live", async () => {
    // The feed starts at the first response, which has no visible effect on the page.
    const first = page.waitForResponse((response) => response.url().includes("since=now"));
    await open("users/?pane=changes");
    await first;
    await expectText("No changes yet.");
    await put("users", "ada", "36");
    await page.getByRole("log").waitFor();
    expect(await page.getByRole("log").innerText()).toContain("ada");
  });

  it("has no accessibility violations", async () => {
    await put("default", "seen", '{"a": 1}');
    for (const routePath of [
      "",
      "default/seen",
      "default/seen?pane=replicas",
      "users/?pane=changes",
    ]) {
      await open(routePath);
      await page.getByRole("heading", { level: 1 }).waitFor({ state: "attached" });
      const found = await accessibilityViolations(page);
      expect([routePath, found]).toEqual([routePath, []]);
    }
  });
});
