// The web console and its API. n1 serves the console, n2 runs with --console off, and n3 is dead.
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { ClusterUsage } from "../../src/client/client.ts";
import { openBrowser } from "../support/browser.ts";
import { needs } from "../support/needs.ts";
import { CertificateAuthority } from "../support/processes/certificate-authority.ts";
import { startCluster, type Cluster } from "../support/processes/cluster.ts";
import { folderPrefix } from "../support/processes/leftovers.ts";
import { kv } from "../support/processes/shell.ts";

interface Nodes {
  readonly node: string;
  readonly nodes: readonly {
    readonly node: string;
    readonly state: string;
    readonly reason: string | null;
    readonly status: { readonly buckets?: readonly { readonly name: string }[] } | null;
  }[];
}

describe.skipIf(!needs("openssl"))(
  "the console on a cluster with TLS, users and one dead node",
  () => {
    const originalDispatcher = getGlobalDispatcher();
    let folder: string;
    let cluster: Cluster;
    let operatorToken: string;
    let readerToken: string;
    let tenantToken: string;

    beforeAll(async () => {
      folder = await mkdtemp(folderPrefix("test"));
      const testCa = CertificateAuthority.create(folder, "authority");
      setGlobalDispatcher(new Agent({ connect: { ca: await readFile(testCa.ca, "utf8") } }));
      const { cert, key } = testCa.issue("IP:127.0.0.1");
      const tls = { KV_TLS_CA: testCa.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key };
      cluster = await startCluster({ nodes: 3, nodeEnv: () => tls });
      await fetch(`${cluster.node("n1").url}/v1/buckets/carts`, { method: "PUT", body: "{}" });
      const users = join(folder, "users.json");
      const addUser = async (...args: readonly string[]): Promise<string> =>
        (await kv(["user", "add", ...args, "--users", users])).stdout.toString().trim();
      operatorToken = await addUser("ann", "--role", "operator");
      readerToken = await addUser("shop", "--role", "reader", "--buckets", "carts");
      tenantToken = await addUser(
        "acme",
        "--grant",
        "write:carts/eu/acme/",
        "--grant",
        "read:carts/eu/prices/",
      );
      await cluster.node("n1").restart({ env: { KV_USERS: users } });
      await cluster.node("n2").restart({ env: { KV_USERS: users, KV_CONSOLE: "off" } });
      await cluster.node("n3").kill();
    });
    afterAll(async () => {
      await cluster?.stop();
      await rm(folder, { recursive: true, force: true });
      setGlobalDispatcher(originalDispatcher);
    });

    const get = (id: string, path: string, token = ""): Promise<Response> =>
      fetch(cluster.node(id).url + path, {
        headers: { connection: "close", ...(token !== "" && { authorization: `Bearer ${token}` }) },
      });
    const nodesOf = async (id: string, token: string): Promise<Nodes> =>
      (await (await get(id, "/v1/nodes", token)).json()) as Nodes;

    test("a user who may read one bucket sees only that bucket's size in /v1/usage and /metrics", async () => {
      const usageOf = async (token: string): Promise<ClusterUsage> =>
        (await (await get("n1", "/v1/usage", token)).json()) as ClusterUsage;
      const metricsOf = async (token: string): Promise<readonly string[] | null> =>
        (await (await get("n1", "/metrics", token)).text()).match(/^kv_(bucket|stored)_keys.*/gm);
      const headers = { authorization: `Bearer ${operatorToken}` };
      const url = `${cluster.node("n1").url}/v1/kv/default/k`;
      const put = async () => (await fetch(url, { method: "PUT", body: "v", headers })).status;
      await expect.poll(put, { timeout: 30_000 }).toBe(204);
      await expect
        .poll(() => usageOf(operatorToken), { timeout: 30_000 })
        .toMatchObject({
          partial: true,
          buckets: [{ name: "carts" }, { name: "default", keys: 1, bytes: 2 }],
          nodes: [{ keys: 1 }, { keys: 1 }, { keys: null, reason: "it is unreachable" }],
        });
      expect(await usageOf(readerToken)).toMatchObject({
        buckets: [{ name: "carts", keys: 0 }],
        nodes: [{ keys: 0 }, { keys: 0 }, { keys: null }],
      });
      expect(await metricsOf(operatorToken)).toContain('kv_bucket_keys{bucket="default"} 1');
      expect(await metricsOf(readerToken)).toEqual(['kv_bucket_keys{bucket="carts"} 0']);
    });

    test("the pages load without a token, but /v1/nodes requires one", async () => {
      expect((await get("n1", "/")).status).toBe(200);
      expect((await get("n1", "/playground/")).status).toBe(200);
      expect((await get("n1", "/v1/nodes")).status).toBe(401);
    });

    test("/v1/nodes reports the state of every node, and only the buckets that the user may access", async () => {
      const { node, nodes } = await nodesOf("n1", operatorToken);
      expect(node).toBe("n1");
      expect(nodes).toMatchObject([
        { node: "n1", state: "ready", reason: null, status: { node: "n1" } },
        { node: "n2", state: "ready", reason: null, status: { node: "n2" } },
        { node: "n3", state: "unreachable", reason: expect.any(String), status: null },
      ]);
      const visibleBuckets = async (token: string) =>
        (await nodesOf("n1", token)).nodes.map(({ status }) =>
          status?.buckets?.map(({ name }) => name),
        );
      // Only the responding node, n1, lists buckets.
      expect(await visibleBuckets(operatorToken)).toEqual([
        ["default", "carts"],
        undefined,
        undefined,
      ]);
      expect(await visibleBuckets(readerToken)).toEqual([["carts"], undefined, undefined]);
    });

    test("a node with --console off serves no pages, but still serves /v1/nodes", async () => {
      const response = await get("n2", "/");
      expect([response.status, await response.json()]).toMatchObject([
        404,
        { code: "route-not-found" },
      ]);
      expect((await get("n2", "/console/icon.svg")).status).toBe(404);
      expect((await nodesOf("n2", operatorToken)).nodes.map(({ state }) => state)).toEqual([
        "ready",
        "ready",
        "unreachable",
      ]);
    });

    test.skipIf(!needs("chromium"))(
      "after login, a read-only user sees their name, their buckets and no write buttons",
      async () => {
        const browser = await openBrowser();
        try {
          const page = await browser.newPage({ ignoreHTTPSErrors: true });
          page.setDefaultTimeout(60_000);
          await page.goto(`${cluster.node("n1").url}/#/cluster/buckets`);
          await page.getByText("kv user add").waitFor();
          await page.getByLabel("Token").fill("wrong");
          await page.getByRole("button", { name: "Log in" }).click();
          await page.getByText("Invalid token").waitFor();
          await page.getByLabel("Token").fill(readerToken);
          await page.getByRole("button", { name: "Log in" }).click();
          await page.getByText("carts").first().waitFor();
          expect(await page.getByText("default", { exact: true }).count()).toBe(0);
          await page.getByTitle("Logged in as shop (reader)").waitFor();
          const { url } = cluster.node("n1");
          const headers = { authorization: `Bearer ${operatorToken}` };
          await fetch(`${url}/v1/kv/carts/k`, { method: "PUT", body: "v", headers });
          await page.goto(`${url}/#/keys/carts/k`);
          await page.getByRole("button", { name: "Download" }).waitFor();
          expect(
            await page.getByText(/^(New key|Edit|Replace|Change expiry|Delete)$/).count(),
          ).toBe(0);
        } finally {
          await browser.close();
        }
      },
    );

    test.skipIf(!needs("chromium"))(
      "a tenant walks down to its prefixes, and gets write buttons only where it may write",
      async () => {
        const { url } = cluster.node("n1");
        const headers = { authorization: `Bearer ${operatorToken}` };
        for (const key of ["eu/acme/1", "eu/prices/1", "eu/globex/1"])
          await fetch(`${url}/v1/kv/carts/${key}`, { method: "PUT", body: "v", headers });
        await using browser = await openBrowser();
        const page = await browser.newPage({ ignoreHTTPSErrors: true });
        page.setDefaultTimeout(60_000);
        await page.goto(`${url}/#/keys`);
        await page.getByLabel("Token").fill(tenantToken);
        await page.getByRole("button", { name: "Log in" }).click();
        const rows = page.locator(".rows a");
        for (const [folder, buttons] of [
          ["prices/", 0],
          ["acme/", 2],
        ] as const) {
          await rows.getByText("eu/").click();
          await rows.getByText(folder).waitFor();
          expect(await rows.allTextContents()).toEqual(["acme/", "prices/"]);
          await rows.getByText(folder).click();
          await rows.getByText("1").click();
          await page.getByRole("button", { name: "Download" }).waitFor();
          expect(await page.getByText(/^(New key|Delete)$/).count()).toBe(buttons);
          await page.getByLabel("Breadcrumb").getByText("carts").click();
        }
      },
    );

    test.skipIf(!needs("chromium"))(
      "the pages load without CSP violations, and their scripts can read and write",
      async () => {
        const browser = await openBrowser();
        try {
          const page = await browser.newPage({ ignoreHTTPSErrors: true });
          const violations: string[] = [];
          page.on("console", (message) => {
            if (/content security policy/i.test(message.text())) violations.push(message.text());
          });
          await page.goto(cluster.node("n1").url);
          const statuses = await page.evaluate(
            `(async () => {
          const headers = { authorization: ${JSON.stringify(`Bearer ${operatorToken}`)} };
          const body = JSON.stringify({ operations: [{ op: "put", key: "k", value: "v" }] });
          const asked = [
            await fetch("v1/nodes", { headers }),
            await fetch("v1/kv/default/k", { headers, method: "PUT", body: "v" }),
            await fetch("v1/batch", { headers, method: "POST", body }),
          ];
          return asked.map(({ status }) => status);
        })()`,
          );
          expect(statuses).toEqual([200, 204, 207]);
          await page.goto(`${cluster.node("n1").url}/playground/`);
          expect(violations).toEqual([]);
        } finally {
          await browser.close();
        }
      },
    );
  },
);
