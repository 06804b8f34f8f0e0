// n3 keeps running but cannot serve. Peer traffic passes through TCP relays, so that the test can partition it.
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, waitConnected } from "../../support/processes/cluster.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import { FrontLoad } from "../../support/front/front-load.ts";
import { startFront } from "../../support/front/front.ts";
import type { FrontProgram } from "../../support/front/front.ts";
import { describeFronts } from "../../support/front/fronts.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import type { Link } from "../../../src/harness/links/links.ts";
import { Proxies } from "../../../src/harness/links/proxies.ts";
import { needsSmallDisks, SmallDisk } from "../../jepsen-like/nemesis/small-disk.ts";

const IDS = ["n1", "n2", "n3"];
const CLIENTS = 8;
const REQUESTS = 400;
const DISK_MEBIBYTES = 64;
/** The links to block in order to partition n3 from the other nodes. */
const AROUND_N3: readonly Link[] = ["n1", "n2"].flatMap((id) => [
  { from: id, to: "n3" },
  { from: "n3", to: id },
]);

let proxies: Proxies;
let disk: SmallDisk | undefined;
let cluster: Cluster;

beforeAll(async () => {
  proxies = await Proxies.start(IDS);
  disk = needsSmallDisks() ? new SmallDisk({ mebibytes: DISK_MEBIBYTES }) : undefined;
  cluster = await startCluster({
    nodes: IDS.length,
    ...proxies.placement,
    data: (id) => (id === "n3" ? disk?.data : undefined),
  });
});

afterAll(async () => {
  await cluster?.stop();
  disk?.[Symbol.dispose]();
  await proxies?.[Symbol.asyncDispose]();
});

/** Reads and writes through the proxy, then checks every acknowledged value on the healthy nodes. */
async function failuresThrough(program: FrontProgram): Promise<readonly string[]> {
  const [n1, n2, n3] = [cluster.node("n1"), cluster.node("n2"), cluster.node("n3")];
  const host = ({ url }: ClusterNode): string => new URL(url).host;
  const front = await startFront(program, { upstreams: [host(n1), host(n2), host(n3)] });
  const load = new FrontLoad({ port: front.port, clients: CLIENTS });
  try {
    await load.waitForRequests(REQUESTS);
  } finally {
    await load.stop();
    await front.stop();
  }
  return [
    ...load.failures,
    ...(await load.keysWithWrongValue(n1.url)),
    ...(await load.keysWithWrongValue(n2.url)),
  ];
}

describeFronts("one of three nodes is unhealthy (N=3 R=W=2)", (program) => {
  test.skipIf(!needsSmallDisks())("no request fails while the node's disk is full", async () => {
    disk?.fill();
    await waitForReadyz(200);
    expect(await failuresThrough(program)).toEqual([]);
    await waitForReadyz(200);
    disk?.free();
  });

  test("no request fails while the node is partitioned, and its /readyz returns 503 until the network heals", async () => {
    for (const link of AROUND_N3) proxies.cut(link);
    await waitFor("n3 to lose the others", async () => {
      const metrics = await (await fetch(`${cluster.node("n3").url}/metrics`)).text();
      return /kv_peer_connected\{peer="n1"\} 0\n/.test(metrics) || undefined;
    });
    expect(await failuresThrough(program)).toEqual([]);
    await waitForReadyz(503);
    proxies.heal();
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
