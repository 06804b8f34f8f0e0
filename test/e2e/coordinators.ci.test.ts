// A coordinator-only node (c1) stores no data. It serves clients by sending their requests to the members.
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { Agent, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority } from "../support/processes/certificate-authority.ts";
import { startCluster, waitConnected, type Cluster } from "../support/processes/cluster.ts";
import { folderPrefix } from "../support/processes/leftovers.ts";
import { kv } from "../support/processes/shell.ts";
import { needs } from "../support/needs.ts";

describe.skipIf(!needs("openssl"))("three members and a coordinator-only node, with TLS", () => {
  let folder: string;
  let cluster: Cluster;
  let env: Readonly<Record<string, string>>;

  beforeAll(async () => {
    folder = await mkdtemp(folderPrefix("test"));
    const testCa = CertificateAuthority.create(folder, "authority");
    const { cert, key } = testCa.issue("IP:127.0.0.1");
    env = { KV_CA: testCa.ca, KV_CERT: cert, KV_KEY: key };
    setGlobalDispatcher(new Agent({ connect: { ca: await readFile(testCa.ca, "utf8") } }));
    cluster = await startCluster({
      nodes: 3,
      coordinators: 1,
      nodeEnv: () => ({
        KV_TLS_CA: testCa.ca,
        KV_TLS_CERT: cert,
        KV_TLS_KEY: key,
      }),
    });
    const coordinator = cluster.node("c1");
    coordinator.start();
    await coordinator.waitReady();
  });
  afterAll(async () => {
    await cluster?.stop();
    await rm(folder, { recursive: true, force: true });
  });

  test("the coordinator-only node serves reads and writes while a member is down", async () => {
    const { url } = cluster.node("c1");
    const run = (...argv: readonly string[]) => kv([...argv, "-e", url], { env });
    expect((await run("bucket", "create", "carts", "--mode", "siblings")).exitCode).toBe(0);
    await cluster.node("n3").kill();
    expect((await run("put", "-b", "carts", "cart", "apple")).exitCode).toBe(0);
    expect((await run("put", "greeting", "hello")).exitCode).toBe(0);
    expect(String((await run("get", "greeting")).stdout)).toBe("hello");
    const elsewhere = await kv(["get", "-b", "carts", "cart", "-e", cluster.urls[0] ?? ""], {
      env,
    });
    expect(String(elsewhere.stdout)).toBe("apple");
    await cluster.recoverNodes();
    // Members never dial a coordinator-only node, so wait for it to reconnect to the restarted member.
    await waitConnected(cluster.node("c1"));
  });

  test("kv status lists the coordinator-only node and how many members it reaches", async () => {
    const { url } = cluster.node("c1");
    const endpoints = [...cluster.urls, url].join(",");
    const { exitCode, stdout } = await kv(["status", "-e", endpoints], { env });
    expect(String(stdout)).toMatch(/c1-[0-9a-f]{6} +ready .* 3 of 3/);
    expect(String(stdout)).toContain(
      "4 of 4 endpoints ready, 3 of 3 members queried, 1 coordinator-only node",
    );
    expect(exitCode, String(stdout)).toBe(0);
  });
});
