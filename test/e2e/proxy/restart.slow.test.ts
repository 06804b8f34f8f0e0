import { Client } from "undici";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { ProxyLoad } from "../../support/proxy/proxy-load.ts";
import { startProxy, type RunningProxy, type ProxyProgram } from "../../support/proxy/proxy.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";

/** Longer than a busy machine makes a request wait. */
const REQUEST_TIMEOUT_MS = "10000";
const CLEAN_EXIT = { code: 0, signal: null };

/** Runs what `kv proxy-config --discover` prints when it is given one node of the cluster. */
async function startProxyByDiscovery(
  program: ProxyProgram,
  cluster: Cluster,
): Promise<RunningProxy> {
  await cluster.recoverNodes();
  // "here:1" is a placeholder for the listen address, which is chosen when the proxy starts.
  const flags = ["--discover", "--listen", "here:1", "--request-timeout-ms", REQUEST_TIMEOUT_MS];
  const result = await kv([
    "proxy-config",
    program.program,
    "-e",
    cluster.node("n1").url,
    ...flags,
  ]);
  const text = result.stdout.toString();
  const upstreams = cluster.urls.map((url) => new URL(url).host);
  for (const address of upstreams) expect(text, result.stderr).toContain(` ${address}`);
  const proxy = await startProxy(
    { ...program, generate: ({ listen }) => text.replaceAll("here:1", listen) },
    { upstreams },
  );
  onTestFinished(() => proxy.stop());
  return proxy;
}

describe.each([3, 7])("%i nodes", (nodes) => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ nodes, nodeOptions: { requestTimeoutMs: REQUEST_TIMEOUT_MS } });
  });
  afterAll(() => cluster.stop());

  describeEachProxy("a rolling restart", (program) => {
    test("causes no failed request, even for clients that never retry", async () => {
      const proxy = await startProxyByDiscovery(program, cluster);
      // Clients that write and read back new keys, and never retry.
      const load = new ProxyLoad({ port: proxy.port, clients: 8 });
      onTestFinished(() => load.stop());
      await load.waitForRequests(100);
      for (const node of Object.values(cluster.nodes)) {
        expect(await node.stop()).toEqual(CLEAN_EXIT);
        await load.waitForRequests(50);
        // Starts the stopped node again.
        await cluster.recoverNodes();
        await proxy.waitForNodes();
        await load.waitForRequests(50);
      }
      await load.stop();
      expect(load.failures).toEqual([]);
      for (const url of cluster.urls) expect(await load.keysWithWrongValue(url)).toEqual([]);
    });
  });
});

describeEachProxy("a restart of the only node", (program) => {
  test("makes the proxy return 502, but a client that keeps retrying succeeds", async () => {
    await using cluster = await startCluster({ nodes: 1 });
    const proxy = await startProxyByDiscovery(program, cluster);
    await using client = new KvClient({
      endpoints: [proxy.url],
      attemptsMax: 100,
      timeoutMs: 120_000,
    });
    await client.put("before", "before");
    expect(await cluster.node("n1").stop()).toEqual(CLEAN_EXIT);
    const during = client.put("during", "during");
    // Wait for two log lines: the first put, and an attempt of the second.
    await proxy.accessLog(2);
    // A new connection, because HAProxy closes a reused one instead of responding.
    const connection = new Client(proxy.url);
    onTestFinished(() => connection.destroy());
    const refused = await connection.request({
      method: "PUT",
      path: "/v1/kv/default/k",
      body: "v",
    });
    expect([refused.statusCode, await refused.body.json()]).toMatchObject([
      502,
      { code: "gateway-unavailable" },
    ]);
    await cluster.recoverNodes();
    await during;
    for (const key of ["before", "during"]) {
      expect(await (await fetch(`${proxy.url}/v1/kv/default/${key}`)).text()).toBe(key);
    }
  });
});
