// Release 0.6.0 treated every conditional write with a short TTL as an exclusive lease, which only
// monotonic clocks can expire. Now only locks are exclusive; other values (here, a one-time token)
// have an ordinary TTL.

import { describe, expect, test } from "vitest";
import { Node } from "../../../../src/node/node.ts";
import { formerNode } from "../../../support/former/former-node.ts";
import { needsFormer } from "../../../support/former/release.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const TOKEN = { condition: { ifNoneMatch: ["*"] }, ttlSeconds: 30 };
const RECIPE_LOCK = { ...TOKEN, wait: { hasLeft: () => false } };

async function formerCluster(): Promise<VirtualCluster> {
  const former = await formerNode();
  const programs = { 1: former, 2: former, 3: former };
  const cluster = await VirtualCluster.open({ bucket: { mode: "strong" }, programs });
  await cluster.untilFinalised();
  return cluster;
}

async function upgrade(cluster: VirtualCluster, numbers: readonly number[]): Promise<void> {
  for (const node of numbers.map((number) => cluster.node(number))) {
    await cluster.run(node.stop());
    node.program = Node;
    await cluster.run(node.start());
    await cluster.untilConnected();
    await cluster.time.advance(2_000);
  }
}

describe.skipIf(!needsFormer())("in a rolling upgrade from 0.6.0", () => {
  test("an expired token stays expired, and a lock stays held for its TTL", async () => {
    const cluster = await formerCluster();
    const node = cluster.node(1);
    await cluster.run(node.put("token", "secret", TOKEN));
    await cluster.time.advance(30_000);
    await cluster.run(node.put("lock", "holder", RECIPE_LOCK));
    const endsAt = cluster.time.now() + 30_000;
    await upgrade(cluster, [1, 2, 3]);
    expect(valueOf(await cluster.run(node.get("token")))).toBeUndefined();
    await cluster.time.advance(endsAt - 100 - cluster.time.now());
    expect((await cluster.errorOf(node.put("lock", "next", TOKEN))).code).toBe("condition-unmet");
    await cluster.time.advance(1_500);
    await cluster.run(node.put("lock", "next", TOKEN));
  });

  test("a token stays an ordinary TTL after an unconditional touch", async () => {
    const cluster = await formerCluster();
    const node = cluster.node(1);
    await cluster.run(node.put("token", "secret", TOKEN));
    await upgrade(cluster, [1, 2, 3]);
    await cluster.run(node.delete("token", { update: { kind: "touch" }, ttlSeconds: 30 }));
    for (const each of cluster.nodes) each.wallOffsetMs = 3_600_000;
    await upgrade(cluster, [1, 2, 3]);
    expect(valueOf(await cluster.run(node.get("token")))).toBeUndefined();
  });

  test("an expired lock disappears from listings even if its remaining replicas stored it under 0.6.0", async () => {
    const cluster = await formerCluster();
    await upgrade(cluster, [1]);
    await cluster.run(cluster.node(1).put(cluster.keyOf(...cluster.nodes), "holder", RECIPE_LOCK));
    await upgrade(cluster, [2, 3]);
    cluster.node(1).kill();
    expect((await cluster.run(cluster.node(2).list())).keys).toHaveLength(1);
    await cluster.time.advance(31_000);
    expect((await cluster.run(cluster.node(2).list())).keys).toEqual([]);
  });

  test.each([
    ["an old coordinator and a new proposer", 1, 2],
    ["a new coordinator and an old proposer", 2, 1],
  ])("a lock taken through %s outlasts a forward clock step", async (_, coordinator, proposer) => {
    const cluster = await formerCluster();
    await upgrade(cluster, [2, 3]);
    const node = cluster.node(coordinator);
    const key = cluster.keyOf(cluster.node(proposer), node, cluster.node(3));
    await cluster.run(node.put(key, "holder", RECIPE_LOCK));
    cluster.node(proposer).kill();
    for (const each of cluster.nodes) each.wallOffsetMs = 3_600_000;
    await cluster.time.advance(10_000);
    expect((await cluster.errorOf(node.put(key, "next", TOKEN))).code).toBe("condition-unmet");
  });
});
