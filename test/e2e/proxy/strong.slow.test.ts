import { afterAll, beforeAll, onTestFinished, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { startProxy } from "../../support/proxy/proxy.ts";
import { expectExactCountUnderKills } from "../increments-under-kills.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, nodeOptions: { antiEntropyKeysPerSecond: "0" } });
  await using client = new KvClient({
    endpoints: cluster.urls,
    timeoutMs: 30_000,
    attemptsMax: 10,
  });
  await client.admin.putBucket("strong", { mode: "strong" });
});
afterAll(() => cluster.stop());

describeEachProxy("a strong bucket behind the proxy", (program) => {
  test("kill -9 of a key's Paxos proposer neither loses nor duplicates an increment", async () => {
    const proxy = await startProxy(program, {
      upstreams: cluster.urls.map((url) => new URL(url).host),
    });
    onTestFinished(() => proxy.stop());
    await expectExactCountUnderKills(cluster, {
      key: `hits-${program.program}`,
      endpoints: [proxy.url],
    });
  });
});
