// A restore writes "old" with `restoreStart`, and clients write "new". The cluster runs on virtual time.
import { describe, expect, test } from "vitest";
import { msOfTimestamp, type HlcTimestamp } from "../../../../src/core/hlc.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { put } from "../batching/support.ts";

async function nowOf(cluster: VirtualCluster): Promise<HlcTimestamp> {
  return (await cluster.run(cluster.node(1).put("clock", ""))).version.timestamp;
}

async function valuesOf(cluster: VirtualCluster, keys: readonly string[]): Promise<unknown[]> {
  return (await cluster.run(Promise.all(keys.map((key) => cluster.node(1).get(key))))).map(valueOf);
}

describe.for(["single writes", "a batch"])("a restore by %s", (kind) => {
  function restore(
    node: VirtualNode,
    keys: readonly string[],
    restoreStart: number,
  ): Promise<unknown> {
    const options = { restoreStart, ttlSeconds: 30 };
    if (kind === "single writes")
      return Promise.allSettled(keys.map((key) => node.put(key, "old", options)));
    const items = keys.map((key) => ({ ...put(key, "old"), ...options }));
    return node.operations.batch({ items, timeoutMs: undefined });
  }

  test("undoes only the deletes from before its start, and counts TTLs from now", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    await cluster.run(node.delete("before"));
    const start = await nowOf(cluster);
    await cluster.run(Promise.all([node.delete("during"), node.put("written", "new")]));
    const keys = ["absent", "before", "during", "written"];
    await cluster.run(restore(node, keys, start));
    expect(await valuesOf(cluster, keys)).toEqual(["old", "old", undefined, "new"]);
    expect(node.record("absent")?.version.expiresAt).toBeGreaterThan(msOfTimestamp(start) + 30_000);
  });

  test("loses to a concurrent write through a node with a slow clock, in any interleaving", async () => {
    const cluster = await VirtualCluster.open({ wallOffsetsMs: [0, -300, 0] });
    for (let lagMs = -6; lagMs <= 8; lagMs++) {
      const keys = [`deleted${lagMs}`, `absent${lagMs}`];
      await cluster.run(cluster.node(1).delete(`deleted${lagMs}`));
      const start = await nowOf(cluster);
      const steps = [
        () => restore(cluster.node(3), keys, start),
        () => Promise.all(keys.map((key) => cluster.node(2).put(key, "new"))),
      ];
      const [first, second] = lagMs < 0 ? steps.toReversed() : steps;
      const running = first?.();
      await cluster.time.advance(Math.abs(lagMs));
      await cluster.run(Promise.all([running, second?.()]));
      expect(await valuesOf(cluster, keys)).toEqual(["new", "new"]);
    }
  });

  test("goes on after the write fence has passed its start, also on a coordinator-only node", async () => {
    const cluster = await VirtualCluster.open({
      options: {
        antiEntropyKeysPerSecond: 100_000,
        antiEntropyEveryMs: 5_000,
        forgetAfterMs: 24_000,
      },
    });
    await cluster.untilFinalised();
    const nodes = [cluster.node(1), await cluster.coordinator()];
    const start = await nowOf(cluster);
    await cluster.time.advance(40_000);
    for (const node of nodes) {
      await cluster.run(node.delete("during"));
      await cluster.run(restore(node, [node.id, "during"], start));
      expect(await valuesOf(cluster, [node.id, "during"])).toEqual(["old", undefined]);
      expect(cluster.node(1).record(node.id)?.timestamp).toBeGreaterThan(start);
    }
  });
});
