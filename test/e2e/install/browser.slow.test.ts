import { mkdtemp, rm } from "node:fs/promises";
import { createServer, type Server } from "node:http";
import {
  connect,
  createServer as createNetServer,
  type AddressInfo,
  type Server as NetServer,
  type Socket,
} from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { chromium, type BrowserContext, type Page, type Request } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { CHROMIUM } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";

/** A foreign host name that resolves to this machine, as in DNS rebinding. */
const REBINDING_HOST = "rebound.example.com";
const ARGS = [...CHROMIUM.args, `--host-resolver-rules=MAP ${REBINDING_HOST} 127.0.0.1`];
const HTML_WITH_SCRIPT = `<title>still</title><script>document.title = "ran"</script><p>shown</p>`;

describe.skipIf(!needs("chromium"))("browser security", () => {
  let folder = "";
  let browser: BrowserContext;
  let page: Page;
  let cluster: Cluster;
  /** Serves pages on two origins: one in the node's CORS allowlist, and one foreign. */
  let pages: Server;
  let allowedOrigin = "";
  let foreignOrigin = "";
  let nodeUrl = "";

  beforeAll(async () => {
    pages = createServer((_, response) => {
      response.writeHead(200, { "content-type": "text/html", connection: "close" });
      response.end("<title>app</title>");
    });
    const port = await listen(pages);
    [allowedOrigin, foreignOrigin] = [
      `http://localhost:${port}`,
      `http://${REBINDING_HOST}:${port}`,
    ];
    cluster = await startCluster({ nodes: 1, nodeOptions: { corsOrigins: allowedOrigin } });
    [nodeUrl = ""] = cluster.urls;
    folder = await mkdtemp(join(tmpdir(), "quorate-browser-"));
    browser = await chromium.launchPersistentContext(join(folder, "profile"), {
      ...CHROMIUM,
      args: ARGS,
    });
  });
  beforeEach(async () => {
    page = await browser.newPage();
  });
  afterEach(() => page.close());
  afterAll(async () => {
    await browser.close();
    await cluster.stop();
    pages.closeAllConnections();
    pages.close();
    await rm(folder, { recursive: true });
  });

  const valueOf = async (key: string): Promise<string | number> => {
    const response = await fetch(`${nodeUrl}/v1/kv/default/${key}`);
    return response.ok ? response.text() : response.status;
  };
  /** Runs a script in a page, with the address of the node as `node`. */
  const run = (script: string): Promise<unknown> =>
    page.evaluate(`(async (node) => { ${script} })(${JSON.stringify(nodeUrl)})`);

  it("a stored HTML value is rendered without running its script", async () => {
    const headers = { "content-type": "text/html" };
    await fetch(`${nodeUrl}/v1/kv/default/page`, {
      method: "PUT",
      body: HTML_WITH_SCRIPT,
      headers,
    });
    await page.goto(`${nodeUrl}/v1/kv/default/page`);
    expect(await page.getByText("shown").isVisible()).toBe(true);
    expect(await page.title()).toBe("still");
    // The page is sandboxed, so it does not share the node's origin.
    expect(await page.evaluate("origin")).toBe("null");
  });

  /**
   * Tries each way of writing from a page of this origin, each on a key of its own that holds "old".
   * @returns the keys' values afterwards
   */
  async function valuesAfterWritesFrom(origin: string): Promise<readonly (string | number)[]> {
    const keys = ["fetched", "beacon", "put", "deleted", "form"];
    for (const key of keys)
      await fetch(`${nodeUrl}/v1/kv/default/${key}`, { method: "PUT", body: "old" });
    const batch = (key: string): string =>
      JSON.stringify({ operations: [{ op: "put", key, value: "new" }] });
    await page.goto(origin);
    await run(`
      const post = { method: "POST", mode: "no-cors" };
      await fetch(node + "/v1/batch", { ...post, body: '${batch("fetched")}' }).catch(() => {});
      await fetch(node + "/v1/kv/default/put", { method: "PUT", body: "new" }).catch(() => {});
      await fetch(node + "/v1/kv/default/deleted", { method: "DELETE" }).catch(() => {});
    `);
    // A script cannot wait for a beacon. The browser may hide its response, and then reports a failure.
    const beaconEnded = new Promise((resolve) => {
      const onEnd = (request: Request): void => {
        if (request.resourceType() === "ping") resolve(undefined);
      };
      page.on("requestfinished", onEnd).on("requestfailed", onEnd);
    });
    await run(`navigator.sendBeacon(node + "/v1/batch", '${batch("beacon")}');`);
    await beaconEnded;
    // A text/plain form sends name=value, so its "=" is put inside the JSON string.
    const [name, value] = batch("form").split("new");
    await run(`
      document.body.innerHTML = '<form method="post" enctype="text/plain"><input>';
      const [form] = document.forms;
      form.action = node + "/v1/batch";
      form[0].name = ${JSON.stringify(name)};
      form[0].value = ${JSON.stringify(value)};
      form.submit();
    `);
    await page.waitForURL(`${nodeUrl}/v1/batch`);
    return Promise.all(keys.map(valueOf));
  }

  it("a page of a foreign origin cannot write by fetch, form or beacon", async () => {
    expect(await valuesAfterWritesFrom(foreignOrigin)).toEqual(["old", "old", "old", "old", "old"]);
    // The requests are valid: only their origin stops them.
    expect(await valuesAfterWritesFrom(allowedOrigin)).toEqual(["new", "new", "new", 404, "="]);
  });

  it("a page cannot read or write through DNS rebinding", async () => {
    // A TCP relay imitates the DNS change: it leads to the foreign server first, and then to the node.
    let targetPort = new URL(foreignOrigin).port;
    const sockets = new Set<Socket>();
    const relay = createNetServer((socket) => {
      sockets.add(socket);
      const server = connect(Number(targetPort), "127.0.0.1");
      for (const end of [socket, server]) end.on("error", () => {});
      socket.pipe(server).pipe(socket);
    });
    await page.goto(`http://${REBINDING_HOST}:${await listen(relay)}`);
    targetPort = new URL(nodeUrl).port;
    // An existing connection would still lead to the foreign server.
    for (const socket of sockets) socket.destroy();
    const statuses = await run(`
      const answers = await Promise.all([
        fetch("/v1/kv/default/page"),
        fetch("/v1/kv/default/page", { headers: { "x-forwarded-for": "1.2.3.4" } }),
        fetch("/v1/kv/default/rebound", { method: "PUT", body: "x" }),
        fetch("/v1/batch", { method: "POST", body: '{"operations": []}' }),
      ]);
      return answers.map(({ status }) => status);
    `);
    relay.close();
    expect(statuses).toEqual([403, 403, 403, 403]);
    expect(await valueOf("rebound")).toBe(404);
  });

  it("a page of an allowed origin can read, write and see the response headers", async () => {
    await page.goto(allowedOrigin);
    const results = await run(`
      const url = node + "/v1/kv/default/app";
      const headers = { "KV-Write-Id": "w-1", "KV-Session": "new", authorization: "Bearer x" };
      const put = await fetch(url, { method: "PUT", body: "from a page", headers });
      const get = await fetch(url, { credentials: "include" });
      const missing = await fetch(node + "/v1/kv/default/missing");
      return {
        written: [put.status, put.headers.get("kv-write-id"), put.headers.has("kv-session")],
        read: [get.status, await get.text(), get.headers.get("etag") === put.headers.get("etag")],
        missing: (await missing.json()).code,
      };
    `);
    expect(results).toEqual({
      written: [204, "w-1", true],
      read: [200, "from a page", true],
      missing: "key-not-found",
    });
    expect(await valueOf("app")).toBe("from a page");
  });
});

async function listen(server: Server | NetServer): Promise<number> {
  await new Promise<void>((resolve) => {
    server.listen(0, "127.0.0.1", resolve);
  });
  return (server.address() as AddressInfo).port;
}
