import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { FrontLoad } from "../../support/front/front-load.ts";
import { startFront } from "../../support/front/front.ts";
import type { Front, FrontProgram } from "../../support/front/front.ts";
import { describeFronts } from "../../support/front/fronts.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";

/** Longer than a busy machine makes a request wait. */
const REQUEST_TIMEOUT_MS = "10000";
const CLEAN_EXIT = { code: 0, signal: null };

/** Runs what `kv proxy-config --discover` prints when it is given one node of the cluster. */
async function startDiscovered(program: FrontProgram, cluster: Cluster): Promise<Front> {
  await cluster.recoverNodes();
  // "here:1" is a placeholder for the listen address, which is chosen when the proxy starts.
  const flags = ["--discover", "--listen", "here:1", "--request-timeout-ms", REQUEST_TIMEOUT_MS];
  const ran = await kv(["proxy-config", program.program, "-e", cluster.node("n1").url, ...flags]);
  const text = ran.stdout.toString();
  const upstreams = cluster.urls.map((url) => new URL(url).host);
  for (const address of upstreams) expect(text, ran.stderr).toContain(` ${address}`);
  const front = await startFront(
    { ...program, generate: ({ listen }) => text.replaceAll("here:1", listen) },
    { upstreams },
  );
  onTestFinished(() => front.stop());
  return front;
}

describe.each([3, 7])("%i nodes", (nodes) => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ nodes, nodeOptions: { requestTimeoutMs: REQUEST_TIMEOUT_MS } });
  });
  afterAll(() => cluster.stop());

  describeFronts("a rolling restart", (program) => {
    test("causes no failed request, even for clients that never retry", async () => {
      const front = await startDiscovered(program, cluster);
      const load = new FrontLoad({ port: front.port, clients: 8 });
      onTestFinished(() => load.stop());
      await load.waitForRequests(100);
      for (const node of Object.values(cluster.nodes)) {
        expect(await node.stop()).toEqual(CLEAN_EXIT);
        await load.waitForRequests(50);
        await cluster.recoverNodes();
        await front.waitForNodes();
        await load.waitForRequests(50);
      }
      await load.stop();
      expect(load.failures).toEqual([]);
      for (const url of cluster.urls) expect(await load.keysWithWrongValue(url)).toEqual([]);
    });
  });
});

describeFronts("a restart of the only node", (program) => {
  test("makes the proxy return 502, but a client that keeps retrying succeeds", async () => {
    await using cluster = await startCluster({ nodes: 1 });
    const front = await startDiscovered(program, cluster);
    await using client = new KvClient({
      endpoints: [front.url],
      attemptsMax: 100,
      timeoutMs: 120_000,
    });
    await client.put("before", "before");
    expect(await cluster.node("n1").stop()).toEqual(CLEAN_EXIT);
    const during = client.put("during", "during");
    expect((await front.accessLog(2)).map(({ status }) => status)).toContain("502");
    await cluster.recoverNodes();
    await during;
    for (const key of ["before", "during"]) {
      expect(await (await fetch(`${front.url}/v1/kv/default/${key}`)).text()).toBe(key);
    }
  });
});
