// Drives the console in Chromium, on three nodes with TLS and users. The tests share the cluster and one page, so the
// ones that change the user or stop nodes come last.
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Browser, BrowserContext, Locator, Page, Route } from "playwright-core";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { hashOfToken } from "../../../src/client/user-admin.ts";
import { KvClient } from "../../../src/client/client.ts";
import { contentsOf } from "../../../src/client/responses/reading.ts";
import { accessibilityViolations, openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { untilFinalised } from "../backup/until-final.ts";

const WAIT = { timeout: 60_000 };
const MODES = ["lww", "siblings", "strong"] as const;
/** Requests that write or delete one key. */
const WRITES = /\/v1\/kv64\/[^?]*\?timeout/;

describe.skipIf(!needs("chromium") || !needs("openssl"))("the console (TLS, users)", () => {
  const originalDispatcher = getGlobalDispatcher();
  /** Each user's token. ada is an operator, eve writes every bucket, and bob reads the bucket `default`. */
  const tokens = { ada: "ada-token", eve: "eve-token", bob: "bob-token" };
  const users = () => ({
    ada: { role: "operator", tokenSha256: hashOfToken(tokens.ada) },
    eve: { role: "writer", tokenSha256: hashOfToken(tokens.eve) },
    bob: { role: "reader", buckets: ["default"], tokenSha256: hashOfToken(tokens.bob) },
  });
  let folder: string;
  let cluster: Cluster;
  let client: KvClient;
  let browser: Browser;
  let context: BrowserContext;
  let page: Page;

  beforeAll(async () => {
    folder = await mkdtemp(folderPrefix("test"));
    const initialUsers = join(folder, "users.json");
    await writeFile(initialUsers, JSON.stringify({ users: users() }));
    const authority = CertificateAuthority.create(folder, "ca");
    const { cert, key } = authority.issue("IP:127.0.0.1");
    const ca = await readFile(authority.ca, "utf8");
    setGlobalDispatcher(new Agent({ connect: { ca } }));
    const tls = { KV_TLS_CA: authority.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key };
    cluster = await startCluster({ nodes: 3, nodeOptions: { initialUsers }, nodeEnv: () => tls });
    const endpoints = cluster.urls;
    client = new KvClient({ endpoints, token: tokens.ada, ca, timeoutMs: 30_000 });
    await untilFinalised(cluster, client);
    for (const mode of MODES) await client.admin.putBucket(mode, { mode });
    await client.put("secret", "the recipe", { bucket: "lww" });
    browser = await openBrowser({ hasBackForwardCache: true });
    context = await browser.newContext({ ignoreHTTPSErrors: true });
    context.setDefaultTimeout(WAIT.timeout);
    await openTab();
    await logIn(tokens.ada);
    await page.getByTitle("Logged in as ada").waitFor();
  });
  afterAll(async () => {
    await browser?.close();
    await client?.close();
    await cluster?.stop();
    await rm(folder, { recursive: true, force: true });
    setGlobalDispatcher(originalDispatcher);
  });

  const urlOf = (route: string): string => `${cluster.node("n1").url}/#/${route}`;
  const press = (name: string, within: Page | Locator = page): Promise<void> =>
    within.getByRole("button", { name, exact: true }).click();
  const follow = (name: string): Promise<void> =>
    page.getByRole("link", { name, exact: true }).click();
  const see = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();
  const seeValue = (hasText: string): Promise<void> => page.locator("pre", { hasText }).waitFor();
  const field = (): Locator => page.getByRole("textbox", { name: "Value" });
  const row = (name: string): Locator =>
    page.locator(".rows li", { has: page.getByTitle(name, { exact: true }) });

  async function logIn(token: string, tab = page): Promise<void> {
    await tab.getByLabel("Token").fill(token);
    await press("Log in", tab);
  }

  async function open(route: string): Promise<void> {
    await page.goto(urlOf(route));
  }

  async function openTab(): Promise<void> {
    page = await context.newPage();
    page.on("dialog", (question) => void question.accept());
    await open("keys");
  }

  /** In a new tab, because the question about an earlier test's draft would race with the reload. */
  async function openAs(name: keyof typeof tokens, route: string): Promise<void> {
    await page.close();
    await openTab();
    await open(route);
    await logIn(tokens[name]);
    await page.getByTitle(`Logged in as ${name}`).waitFor();
  }

  async function edit(text: string): Promise<void> {
    await press("Edit");
    await field().fill(text);
  }

  async function replaceToken(name: keyof typeof tokens): Promise<void> {
    const { revision } = await client.admin.exportUsers();
    tokens[name] += "2";
    await client.admin.replaceUsers({ revision, users: users() });
  }

  /** Checks the whole document, including what is hidden. */
  async function expectNoTraceOfSecret(): Promise<void> {
    expect(await page.content()).not.toMatch(/secret|recipe/);
    expect(await page.locator("textarea").count()).toBe(0);
    expect(page.url()).toBe(urlOf(""));
  }

  describe("the key list", () => {
    beforeAll(async () => {
      const keys = Array.from({ length: 1_100 }, (_, at) => `user-${at}`);
      await Promise.all(keys.map((key) => client.put(key, "v")));
    });

    test("keeps a search across a reload and Back, and shows edits, expiries and deletes in it", async () => {
      await open("keys/default/");
      await page.getByRole("searchbox").fill("user-42");
      await see("11 shown");
      await follow("user-420");
      await page.reload();
      await see("11 shown");
      await follow("Health");
      await page.goBack();
      expect(await page.getByRole("searchbox").inputValue()).toBe("user-42");
      await edit("seven b");
      await press("Save");
      await row("user-420").getByText("7 B").waitFor();
      await client.put("user-420", "another client");
      await seeValue("another client");
      await row("user-420").getByText("14 B").waitFor();
      await press("Change expiry");
      await press("Save");
      await row("user-420").getByText("TTL").waitFor();
      await press("Delete");
      await press("Delete", page.getByRole("dialog"));
      await see("10 shown");
      await client.delete("user-421");
      await press("Refresh");
      await see("9 shown");
      await press("Search for keys containing “user-42”");
      await page.reload();
      await see("Other keys containing");
    });

    test("keeps its pages and its position after a delete", async () => {
      await open("keys/default/");
      await see("1,000 shown");
      await page.locator(".list").evaluate((list) => list.scrollTo(0, list.scrollHeight));
      await page.getByTitle("user-998").click();
      await press("Delete");
      await press("Delete", page.getByRole("dialog"));
      await row("user-998").waitFor({ state: "detached" });
      await row("user-999").waitFor();
      expect(await page.locator(".list").evaluate((list) => list.scrollTop)).toBeGreaterThan(0);
      await page.setViewportSize({ width: 390, height: 720 });
      await follow("← All keys");
      await expect.poll(() => page.evaluate("scrollY"), WAIT).toBeGreaterThan(10_000);
      await page.setViewportSize({ width: 1280, height: 720 });
    });

    test("returns to its row and its page after a reload and Back, and leaves an emptied page", async () => {
      const bucket = "long";
      await client.admin.putBucket(bucket, {});
      const keys = Array.from({ length: 5_001 }, (_, at) => `k${1_000 + at}`);
      await Promise.all(keys.map((key) => client.put(key, "v", { bucket })));
      const scrollToEnd = async (shown: string): Promise<void> => {
        await see(`${shown} shown`);
        await page.locator(".list").evaluate((list) => list.scrollTo(0, list.scrollHeight));
      };
      const key = page.getByTitle("k2500");
      const isInView = async (): Promise<boolean> => {
        const { y = -1 } = (await key.boundingBox()) ?? {};
        return y > 0 && y < 720;
      };
      await open(`keys/${bucket}/`);
      await scrollToEnd("1,000");
      await key.click();
      await seeValue("v");
      await page.reload();
      await expect.poll(isInView, WAIT).toBe(true);
      await follow("Health");
      await see("Clients can");
      await page.goBack();
      await expect.poll(isInView, WAIT).toBe(true);
      for (const shown of ["2,000", "3,000", "4,000"]) await scrollToEnd(shown);
      await page.getByText("Next page").click();
      await see("5,001 to 5,001 shown");
      await page.reload();
      await follow("k6000");
      await press("Delete");
      await press("Delete", page.getByRole("dialog"));
      await see("There are no further keys.");
      await press("Previous page");
      await row("k1000").waitFor();
    });

    test("shows a merge of siblings", async () => {
      const bucket = "siblings";
      const { context } = await client.get("cart", { bucket });
      for (const item of ["a", "b"]) await client.put("cart", item, { bucket, context });
      await open("keys/siblings/cart");
      await row("cart").getByText("siblings").waitFor();
      await press("Merge");
      await press("Save merged value");
      await expect.poll(() => row("cart").innerText(), WAIT).not.toContain("siblings");
    });

    test("takes its folders from the delimiter, which is a colon if no key has a slash", async () => {
      const bucket = "strong";
      for (const key of ["f:a", "f:b:1", "f:b:2", "f:c"]) await client.put(key, "v", { bucket });
      const listed = page.waitForResponse(/delimiter=:/);
      await open("keys/strong/");
      expect(await (await listed).json()).toMatchObject({ keys: [], folders: [{ prefix: "f:" }] });
      await follow("f:");
      await see("3 shown");
      expect(await page.locator(".rows .name").allTextContents()).toEqual(["a", "b:", "c"]);
    });
  });

  test("keeps the choices of the other views across a reload", async () => {
    await open("cluster");
    await page.getByRole("combobox").selectOption("strong");
    await page.getByLabel("Locate key").fill("a b/ü");
    await page.reload();
    const link = page.getByRole("link", { name: "Open key" });
    expect(await link.getAttribute("href")).toBe("#/keys/strong/a%20b%2F%C3%BC");
    await follow("Health");
    await page.getByLabel("Filter requests by node").selectOption("n2");
    await page.reload();
    expect(await page.getByLabel("Filter requests by node").inputValue()).toBe("n2");
  });

  describe("saves what was typed", () => {
    test("in a bucket's form, which refuses an invalid name and one that exists", async () => {
      await client.admin.putBucket("narrow", { n: 1 });
      await open("cluster/buckets/narrow");
      await press("Create bucket");
      await page.getByLabel("Name", { exact: true }).fill("My Bucket");
      await press("Create");
      await see("'My Bucket' is not a bucket name");
      // The form's defaults are this bucket's properties.
      await page.getByLabel("Name", { exact: true }).fill("lww");
      await press("Create");
      await see("Bucket 'lww' already exists.");
      await press("Cancel");

      await press("Edit…");
      // R stays 1, where a node would scale it to 2.
      const sizes = { n: 3, r: 1, w: 3 };
      for (const [name, size] of Object.entries(sizes)) {
        const label = page.locator("label", { has: page.getByText(name, { exact: true }) });
        await label.getByRole("textbox").fill(`${size}`);
      }
      await press("Save");
      // One response is judged, because the next could come from a node that has not caught up.
      const stored = await vi.waitUntil(async () => {
        const bucket = await client.admin.bucket("narrow");
        return bucket.n === sizes.n && bucket;
      }, WAIT);
      expect(stored).toMatchObject(sizes);
    });

    test.each(MODES)("after a save whose outcome was unknown (%s)", async (bucket) => {
      await client.put("doubt", "old", { bucket });
      await open(`keys/${bucket}/doubt`);
      for (const button of ["Retry", "Save"]) {
        // The node applies the write, but its response is lost.
        await page.route(WRITES, (route) => route.fetch().then(() => route.abort()), { times: 1 });
        await edit("early");
        await press("Save");
        await see("The outcome of the write is unknown.");
        await field().fill(`late ${button}`);
        await press(button);
        await seeValue(`late ${button}`);
        expect((await client.get("doubt", { bucket })).text()).toBe(`late ${button}`);
      }
    });

    test("and still reports another client's write after an unknown outcome", async () => {
      const bucket = "strong";
      await open(`keys/${bucket}/?pane=new`);
      await page.getByLabel("Key", { exact: true }).fill("contested");
      await page.route(WRITES, (route) => route.fetch().then(() => route.abort()), { times: 1 });
      await field().fill("early");
      await press("Save");
      await see("The outcome of the write is unknown.");
      await client.put("contested", "theirs", { bucket });
      await field().fill("late");
      await press("Save");
      await see("Another client has changed this key");
      expect((await client.get("contested", { bucket })).text()).toBe("theirs");
    });

    test("with its expiry unchanged, although the browser's clock has passed it", async () => {
      await page.addInitScript("{ const now = Date.now; Date.now = () => now() + 7_200_000; }");
      await page.reload();
      for (const bucket of MODES) {
        await client.put("brief", "old", { bucket, ttlSeconds: 3_600 });
        const [before] = contentsOf(await client.get("brief", { bucket }));
        await open(`keys/${bucket}/brief`);
        await edit("new");
        await page.getByText(/Unchanged: in \d+ minutes/).waitFor({ state: "attached" });
        await press("Save");
        await seeValue("new");
        const after = await client.get("brief", { bucket });
        expect(after).toMatchObject({ kind: "value", expiresAt: before?.expiresAt });
      }
      await openAs("ada", "keys");
    });

    test.each(MODES)("so a permanent key ignores a later default TTL (%s)", async (bucket) => {
      await client.put("lasting", "old", { bucket });
      await client.admin.putBucket(bucket, { ttlSeconds: 3_600 });
      await open(`keys/${bucket}/lasting`);
      await edit("new");
      await page.getByText("(bucket default)").waitFor({ state: "attached" });
      await press("Save");
      await seeValue("new");
      expect(await client.get("lasting", { bucket })).toMatchObject({ expiresAt: undefined });
    });
  });

  describe("a write in progress", () => {
    /** Holds the writes back, as a frozen node does. */
    async function holdWrites(): Promise<{ readonly held: Route[] } & AsyncDisposable> {
      const held: Route[] = [];
      await page.route(WRITES, (route) => void held.push(route));
      return { held, [Symbol.asyncDispose]: () => page.unroute(WRITES) };
    }

    const doubleClick = (button: Locator): Promise<void> =>
      button.evaluate((element: { click: () => void }) => {
        element.click();
        element.click();
      });

    async function expectNoCancel(): Promise<void> {
      expect(await page.getByRole("button", { name: "Cancel" }).count()).toBe(0);
    }

    beforeEach(async () => {
      await client.put("slow", "old", { bucket: "siblings" });
      await openAs("ada", "keys/siblings/slow");
    });

    test("is sent once on a double click, and its form never offers to cancel it", async () => {
      await using writes = await holdWrites();
      await edit("new");
      await doubleClick(page.getByRole("button", { name: "Save" }));
      await see("In progress…");
      await expectNoCancel();
      await vi.waitUntil(() => writes.held.length > 0, WAIT);
      await writes.held[0]?.abort();
      await page.getByRole("button", { name: "Close" }).waitFor();
      await expectNoCancel();
      expect(writes.held).toHaveLength(1);
      const question = page.waitForEvent("dialog");
      await follow("Health");
      expect((await question).message()).toContain("may be applied even if you leave");
    });

    test("keeps its dialog open, even on Escape", async () => {
      await using writes = await holdWrites();
      await press("Delete");
      await doubleClick(page.getByRole("dialog").getByRole("button", { name: "Delete" }));
      await see("In progress…");
      await expectNoCancel();
      for (let presses = 0; presses < 3; presses++) await page.keyboard.press("Escape");
      await see("In progress…");
      await vi.waitUntil(() => writes.held.length > 0, WAIT);
      await writes.held[0]?.continue();
      await see("This key has no value.");
      expect(writes.held).toHaveLength(1);
    });
  });

  test("explains a file that is one byte too large, an invalid content type and an error code", async () => {
    await open("keys/lww/?pane=new");
    await page.getByLabel("Key", { exact: true }).fill("large");
    await page.getByLabel("Content type").fill("text/€");
    await see("A content type cannot contain “€”.");
    await page.getByLabel("Content type").fill("text/plain");
    await press("File");
    const file = { name: "big", mimeType: "text/plain", buffer: Buffer.alloc(2 ** 20 + 1) };
    await page.locator("input[type=file]").setInputFiles(file);
    await see("is 1,048,577 bytes, but this bucket limits values to 1,048,576 bytes");
    await press("Text");
    await page.getByLabel("Expires").selectOption("after");
    await page.getByLabel("Duration").fill("36500");
    await page.getByLabel("Unit").selectOption("days");
    await press("Save");
    await see("Nothing was saved.");
    await page.getByText("About parameter-invalid").click();
    await page.locator("details", { hasText: "Unknown parameters" }).waitFor();
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  describe("after a token is revoked during an edit", () => {
    beforeEach(async () => {
      await openAs("eve", "keys/lww/secret");
      await edit("a new recipe");
      await replaceToken("eve");
      await page.getByLabel("Token").waitFor();
    });

    test("shows only the login form, and then only what the next user may see", async () => {
      await logIn("x€");
      await see("Invalid token");
      await expectNoTraceOfSecret();
      await logIn(tokens.bob);
      await page.getByTitle("Logged in as bob").waitFor();
      await expectNoTraceOfSecret();
    });

    test("returns the draft to the same user", async () => {
      await logIn(tokens.eve);
      expect(await field().inputValue()).toBe("a new recipe");
      expect(page.url()).toBe(urlOf("keys/lww/secret"));
    });
  });

  describe("a logout in another tab", () => {
    async function logOutElsewhere(name: keyof typeof tokens): Promise<void> {
      await using other = await context.newPage();
      await other.goto(urlOf("keys"));
      await logIn(tokens[name], other);
      await press("Log out", other);
    }

    beforeEach(async () => {
      await openAs("ada", "keys/lww/?search=secret");
      await follow("secret");
      await seeValue("the recipe");
    });

    test("ends this session, and Back shows the next user none of its keys and searches", async () => {
      await logOutElsewhere("ada");
      await page.getByLabel("Token").waitFor();
      await expectNoTraceOfSecret();
      await page.reload();
      await logIn(tokens.eve);
      await page.getByTitle("Logged in as eve").waitFor();
      await expectNoTraceOfSecret();
      await follow("Keys");
      await page.evaluate(
        "new Promise((done) => { addEventListener('hashchange', done); history.go(-2); })",
      );
      await expectNoTraceOfSecret();
    });

    test("ends this session while it is on another page, but only if the user is the same", async () => {
      const goBack = async (): Promise<void> => {
        await page.getByText("Quorate playground").waitFor();
        await page.evaluate("setTimeout(() => history.back())");
      };
      await follow("Playground");
      await logOutElsewhere("bob");
      await goBack();
      await seeValue("the recipe");
      await follow("Playground");
      await logOutElsewhere("ada");
      await goBack();
      await page.getByLabel("Token").waitFor();
      await expectNoTraceOfSecret();
    });
  });

  test("saves the text typed after two nodes were frozen during a save", async () => {
    const bucket = "strong";
    await openAs("ada", `keys/${bucket}/doubt`);
    await edit("early");
    for (const id of ["n2", "n3"]) cluster.node(id).pause();
    await press("Save");
    await see(/The outcome of the write is unknown|Nothing was saved/);
    await cluster.recoverNodes();
    await client.put("awake", "v", { bucket });
    await field().fill("late");
    // The nodes may need a moment to find each other again.
    const save = async (): Promise<number> => {
      await page.evaluate("document.querySelector('form')?.requestSubmit()");
      return page.locator("pre", { hasText: "late" }).count();
    };
    await expect.poll(save, { ...WAIT, interval: 500 }).toBe(1);
    expect((await client.get("doubt", { bucket })).text()).toBe("late");
  });

  test("with nodes down, says that nothing was saved, and leaves nothing after a logout", async () => {
    await open("keys/lww/secret");
    await edit("lost");
    await Promise.all(["n2", "n3"].map((id) => cluster.node(id).kill()));
    await press("Save");
    await see("Nothing was saved.");
    await press("Cancel");
    await cluster.node("n1").kill();
    await press("Log out");
    await page.getByLabel("Token").waitFor();
    await expectNoTraceOfSecret();
  });
});
