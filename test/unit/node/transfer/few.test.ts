import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { describe, expect, test } from "vitest";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { additionOf } from "../../../../src/simulation/founders.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);

async function grown(mode: "lww" | "siblings" | "strong") {
  const cluster = await VirtualCluster.open({
    nodes: 1,
    bucket: { mode },
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
  });
  const one = cluster.node(1);
  await cluster.run(Promise.all(KEYS.map((key) => one.put(key, "v"))));
  const two = await cluster.join();
  await cluster.steady();
  return { cluster, one, two };
}

async function expectAll(cluster: VirtualCluster, node: VirtualNode): Promise<void> {
  const found = await cluster.run(Promise.all(KEYS.map((key) => node.get(key))));
  const values = found.map(({ version, siblings }) => valueOf({ version: version ?? siblings[0] }));
  expect(values).toEqual(KEYS.map(() => "v"));
}

test.each(["lww", "siblings", "strong"] as const)(
  "one node becomes two, gives all to the second, and takes it back (%s)",
  async (mode) => {
    const { cluster, one, two } = await grown(mode);
    await expectAll(cluster, two);
    await cluster.run(two.change({ kind: "remove-member", id: one.id }));
    await cluster.time.runUntil(() => !one.isMember);
    one.kill();
    await cluster.steady();
    await expectAll(cluster, two);
    one.disk = new MemoryDisk();
    one.toldDocument = firstClusterConfig(parsePeers("n1=n1:1,n2=n2:1"));
    await cluster.run(one.start());
    await cluster.run(two.change(additionOf(one)));
    await cluster.steady();
    await expectAll(cluster, one);
  },
);

describe("a node that lost its disk and is started with the peer list of its first start", () => {
  test("is no cluster of its own", async () => {
    const { cluster, one, two } = await grown("lww");
    const key = KEYS.find((it) => two.record(it) !== undefined) ?? "";
    one.kill();
    one.disk = new MemoryDisk();
    await cluster.run(one.start());
    await cluster.time.advance(10_000);
    const failure = await cluster.errorOf(one.get(key));
    expect([failure.code, failure.outcome]).toEqual(["starting-or-draining", "not-applied"]);
    expect(failure.message).toContain("--peers lists none of the current members");
  });

  test("serves nobody where the others in that list have left, until it is told of the present ones", async () => {
    const cluster = await VirtualCluster.open({
      nodes: 2,
      options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
    });
    const [one, two] = [cluster.node(1), cluster.node(2)];
    await cluster.run(one.put("k", "v"));
    await cluster.join();
    await cluster.steady();
    const sizes = new Map([[DEFAULT_BUCKET, { n: 2 }]]);
    await cluster.run(one.change({ ...NO_PLAN, leave: [two.id], sizes }));
    await cluster.time.runUntil(() => !two.isMember);
    await cluster.steady();
    two.kill();
    one.kill();
    one.disk = new MemoryDisk();
    await cluster.run(one.start());
    await cluster.time.advance(60_000);
    expect((await cluster.errorOf(one.get("k"))).code).toBe("starting-or-draining");
    one.kill();
    one.toldDocument = firstClusterConfig(parsePeers("n1=n1:1,n3=n3:1"));
    await cluster.run(one.start({ acceptDataLoss: true }));
    await cluster.time.advance(60_000);
    expect(valueOf(await cluster.run(one.get("k")))).toBe("v");
  });
});
