// Membership changes in clusters of one or two nodes.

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

async function growToTwoNodes(mode: "lww" | "siblings" | "strong") {
  const cluster = await VirtualCluster.open({
    nodes: 1,
    bucket: { mode },
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
  });
  const one = cluster.node(1);
  await cluster.run(Promise.all(KEYS.map((key) => one.put(key, "v"))));
  const two = await cluster.join();
  await cluster.untilRebalanced();
  return { cluster, one, two };
}

async function expectAll(cluster: VirtualCluster, node: VirtualNode): Promise<void> {
  const found = await cluster.run(Promise.all(KEYS.map((key) => node.get(key))));
  const values = found.map(({ version, siblings }) => valueOf({ version: version ?? siblings[0] }));
  expect(values).toEqual(KEYS.map(() => "v"));
}

test.each(["lww", "siblings", "strong"] as const)(
  "keys survive growing to two nodes, decommissioning the first and re-adding it (%s)",
  async (mode) => {
    const { cluster, one, two } = await growToTwoNodes(mode);
    await expectAll(cluster, two);
    await cluster.run(two.change({ kind: "remove-member", id: one.id }));
    await cluster.time.runUntil(() => !one.isMember);
    one.kill();
    await cluster.untilRebalanced();
    await expectAll(cluster, two);
    one.disk = new MemoryDisk();
    one.initialConfig = firstClusterConfig(parsePeers("n1=n1:1,n2=n2:1"));
    await cluster.run(one.start());
    await cluster.run(two.change(additionOf(one)));
    await cluster.untilRebalanced();
    await expectAll(cluster, one);
  },
);

describe("a wiped node started with its original peer list", () => {
  test("does not form a cluster of its own", async () => {
    const { cluster, one, two } = await growToTwoNodes("lww");
    const key = KEYS.find((it) => two.record(it) !== undefined) ?? "";
    one.kill();
    one.disk = new MemoryDisk();
    await cluster.run(one.start());
    await cluster.time.advance(10_000);
    const failure = await cluster.errorOf(one.get(key));
    expect([failure.code, failure.outcome]).toEqual(["starting-or-draining", "not-applied"]);
    expect(failure.message).toContain("--peers lists none of the current members");
  });

  test("rejects requests if all those peers have left, until it is restarted with the current members", async () => {
    const cluster = await VirtualCluster.open({
      nodes: 2,
      options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
    });
    const [one, two] = [cluster.node(1), cluster.node(2)];
    await cluster.run(one.put("k", "v"));
    await cluster.join();
    await cluster.untilRebalanced();
    const sizes = new Map([[DEFAULT_BUCKET, { n: 2 }]]);
    await cluster.run(one.change({ ...NO_PLAN, leave: [two.id], sizes }));
    await cluster.time.runUntil(() => !two.isMember);
    await cluster.untilRebalanced();
    two.kill();
    one.kill();
    one.disk = new MemoryDisk();
    await cluster.run(one.start());
    await cluster.time.advance(60_000);
    expect((await cluster.errorOf(one.get("k"))).code).toBe("starting-or-draining");
    one.kill();
    one.initialConfig = firstClusterConfig(parsePeers("n1=n1:1,n3=n3:1"));
    await cluster.run(one.start({ acceptDataLoss: true }));
    await cluster.time.advance(60_000);
    expect(valueOf(await cluster.run(one.get("k")))).toBe("v");
  });
});
