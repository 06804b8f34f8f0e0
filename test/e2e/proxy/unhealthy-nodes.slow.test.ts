// n3 keeps running but cannot serve. Peer traffic passes through TCP relays, so that the test can partition it.
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, waitConnected, type Cluster } from "../../support/processes/cluster.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import { ProxyLoad } from "../../support/proxy/proxy-load.ts";
import { startProxy, type ProxyProgram } from "../../support/proxy/proxy.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import type { Link } from "../../../src/test-bench/links/links.ts";
import { Proxies } from "../../../src/test-bench/links/proxies.ts";
import { needsSmallDisks, SmallDisk } from "../../jepsen-like/nemesis/small-disk.ts";

const IDS = ["n1", "n2", "n3"];
const CLIENTS = 8;
const REQUESTS = 400;
const DISK_MEBIBYTES = 64;
/** The links to block in order to partition n3 from the other nodes. */
const N3_LINKS: readonly Link[] = ["n1", "n2"].flatMap((id) => [
  { from: id, to: "n3" },
  { from: "n3", to: id },
]);

let peerLinks: Proxies;
let disk: SmallDisk | undefined;
let cluster: Cluster;

beforeAll(async () => {
  peerLinks = await Proxies.start(IDS);
  disk = needsSmallDisks() ? new SmallDisk({ mebibytes: DISK_MEBIBYTES }) : undefined;
  cluster = await startCluster({
    nodes: IDS.length,
    ...peerLinks.placement,
    data: (id) => (id === "n3" ? disk?.data : undefined),
  });
});

afterAll(async () => {
  await cluster?.stop();
  disk?.[Symbol.dispose]();
  await peerLinks?.[Symbol.asyncDispose]();
});

/** Reads and writes through the proxy, then checks every acknowledged value on the healthy nodes. */
async function failuresThrough(program: ProxyProgram): Promise<readonly string[]> {
  const [n1, n2, n3] = [cluster.node("n1"), cluster.node("n2"), cluster.node("n3")];
  const host = ({ url }: ClusterNode): string => new URL(url).host;
  const proxy = await startProxy(program, { upstreams: [host(n1), host(n2), host(n3)] });
  const load = new ProxyLoad({ port: proxy.port, clients: CLIENTS });
  try {
    await load.waitForRequests(REQUESTS);
  } finally {
    await load.stop();
    await proxy.stop();
  }
  return [
    ...load.failures,
    ...(await load.keysWithWrongValue(n1.url)),
    ...(await load.keysWithWrongValue(n2.url)),
  ];
}

describeEachProxy("one of three nodes is unhealthy (N=3 R=W=2)", (program) => {
  test.skipIf(!needsSmallDisks())("no request fails while the node's disk is full", async () => {
    disk?.fill();
    // n3 stays ready with a full disk, so the proxy keeps sending it requests.
    await waitForReadyz(200);
    expect(await failuresThrough(program)).toEqual([]);
    await waitForReadyz(200);
    disk?.free();
  });

  test("no request fails while the node is partitioned, and its /readyz returns 503 until the network heals", async () => {
    for (const link of N3_LINKS) peerLinks.cut(link);
    await waitFor("n3 to lose the others", async () => {
      const metrics = await (await fetch(`${cluster.node("n3").url}/metrics`)).text();
      return /kv_peer_connected\{peer="n1"\} 0\n/.test(metrics) || undefined;
    });
    expect(await failuresThrough(program)).toEqual([]);
    await waitForReadyz(503);
    peerLinks.heal();
    await waitForReadyz(200);
    await Promise.all(IDS.map((id) => waitConnected(cluster.node(id))));
  });
});

/** Waits until `/readyz` of n3 has this status. */
function waitForReadyz(status: number): Promise<true> {
  return waitFor(`/readyz of n3 to return ${status}`, async () => {
    const response = await fetch(`${cluster.node("n3").url}/readyz`);
    return response.status === status || undefined;
  });
}
