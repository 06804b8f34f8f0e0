import { describe, expect, test } from "vitest";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import { additionOf } from "../../../../../src/simulation/founders.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const ORDERS = parseBucketName("orders");
const KEYS = Array.from({ length: 20 }, (_, i) => `key-${i}`);

/** Runs the node standalone and creates buckets but no keys, then configures it for the cluster. */
async function runStandalone(node: VirtualNode, cluster: VirtualCluster): Promise<void> {
  node.initialConfig = firstClusterConfig(parsePeers(`${node.id}=${node.id}:1`));
  await cluster.run(node.start());
  // Each bucket raises the version of the node's own configuration.
  for (const name of ["a", "b", "c", "d"]) {
    const created = {
      kind: "put",
      name: parseBucketName(name),
      properties: {},
      expect: "any",
    } as const;
    await cluster.run(node.change(created));
  }
  await cluster.run(node.stop());
  node.initialConfig = cluster.clusterConfig;
}

describe("a node that previously ran standalone", () => {
  test("adopts the buckets of the cluster that it joins, and discards its own", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    await cluster.run(n1.change({ kind: "put", name: ORDERS, properties: {}, expect: "any" }));
    await cluster.run(n1.put("o", "paid", { bucket: ORDERS }));
    for (const key of KEYS) await cluster.run(n1.put(key, "v"));
    // `machine` creates a node that is not yet a member.
    const n4 = cluster.machine();
    const joinConfig = n4.initialConfig;
    await runStandalone(n4, cluster);
    n4.initialConfig = joinConfig;
    await cluster.run(n4.start());
    await cluster.run(n1.change(additionOf(n4)));
    await cluster.untilRebalanced();
    for (const node of cluster.nodes) {
      expect([...node.clusterConfig.buckets.keys()]).toEqual(["default", "orders"]);
      expect(valueOf(await cluster.run(node.get("o", { bucket: ORDERS })))).toBe("paid");
    }
    expect(n2.clusterConfig.buckets.get(parseBucketName("default"))?.n).toBe(3);
    const copies = KEYS.map((key) => cluster.nodes.filter((node) => node.record(key)).length);
    expect(Math.min(...copies)).toBe(3);
  });

  test("can form a new three-node cluster, whose default bucket gets N=3 rather than N=1", async () => {
    const cluster = VirtualCluster.stopped();
    await runStandalone(cluster.node(1), cluster);
    await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
    await cluster.untilConnected();
    await cluster.untilInSync();
    await cluster.time.advance(3_000);
    const sizes = cluster.nodes.map(
      ({ clusterConfig }) => clusterConfig.buckets.get(parseBucketName("default"))?.n,
    );
    expect(sizes).toEqual([3, 3, 3]);
  });
});
