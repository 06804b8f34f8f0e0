// TTLs of strong keys in a mixed-release cluster. A touch renews a TTL; like a delete, it is a write
// without a value, so the tests send it through `delete`.

import { describe, expect, test } from "vitest";
import { finaliseChange } from "../../../../src/core/layout/finalisation.ts";
import { Node } from "../../../../src/node/node.ts";
import { previousReleaseNode } from "../../../support/previous-release/node.ts";
import { needsPreviousReleases, RELEASE_0_5_0 } from "../../../support/previous-release/release.ts";
import { valueOf, VirtualCluster, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const TOUCH = { update: { kind: "touch" }, ttlSeconds: 30 } as const;

describe.skipIf(!needsPreviousReleases())("while n1 runs release 0.5.0", () => {
  async function openMixedCluster(): Promise<VirtualCluster> {
    const oldRelease = await previousReleaseNode(RELEASE_0_5_0);
    const cluster = await VirtualCluster.open({
      bucket: { mode: "strong" },
      options: { finaliseAfterMs: 0 },
      programs: { 1: oldRelease, 2: oldRelease, 3: oldRelease },
    });
    await cluster.untilFinalised();
    for (const node of cluster.nodes.slice(1)) await upgrade(cluster, node);
    return cluster;
  }

  async function upgrade(cluster: VirtualCluster, node: VirtualNode): Promise<void> {
    await cluster.run(node.stop());
    // `Node` is the current release.
    node.program = Node;
    await cluster.run(node.start());
    await cluster.untilConnected();
    await cluster.time.advance(2_000);
  }

  test("an upgraded node recognises the retry of a write whose TTL n1 rounded up to whole seconds", async () => {
    const cluster = await openMixedCluster();
    // The key's first replica is its Paxos proposer.
    const [key, node] = [cluster.keyReplicatedOn(...cluster.nodes), cluster.node(2)];
    const request = { ttlSeconds: 1.25, writeId: writeIdOf("once") };
    const first = await cluster.run(node.put(key, "a", request));
    // Past the requested 1.25 s, but within the rounded 2 s.
    await cluster.time.advance(1_800);
    expect(valueOf(await cluster.run(node.get(key)))).toBe("a");
    cluster.node(1).kill();
    await cluster.time.advance(300);
    expect(valueOf(await cluster.run(node.get(key)))).toBeUndefined();
    const again = await cluster.run(node.put(key, "a", { ...request, attempt: 2 }));
    expect(again.version).toEqual(first.version);
  });

  test("a delete reports whether it removed a value only if its coordinator and Paxos proposer are both upgraded", async () => {
    const cluster = await openMixedCluster();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const [keyWithOldProposer, keyWithNewProposer] = [
      cluster.keyReplicatedOn(n1, n2, n3),
      cluster.keyReplicatedOn(n2, n3, n1),
    ];
    const removed: (boolean | undefined)[] = [];
    for (const [node, key] of [
      [n3, keyWithOldProposer],
      [n1, keyWithNewProposer],
      [n3, keyWithNewProposer],
    ] as const) {
      await cluster.run(node.put(key, "a", { ttlSeconds: 9 }));
      removed.push((await cluster.run(node.delete(key))).removed);
    }
    expect(removed).toEqual([undefined, undefined, true]);
  });

  test("TTL renewals are rejected, and no lease is stored, until the upgrade is finalised", async () => {
    const cluster = await openMixedCluster();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const key = cluster.keyReplicatedOn(n2, cluster.node(3), n1);
    await cluster.run(n2.put(key, "a", { ttlSeconds: 30 }));
    expect((await cluster.errorOf(n2.delete(key, TOUCH))).code).toBe("upgrade-incomplete");
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("a");
    expect(n2.register(key)?.version?.lease).toBeUndefined();
    await upgrade(cluster, n1);
    await cluster.run(n2.change(finaliseChange(new Uint8Array(8).fill(7))));
    await cluster.run(n2.delete(key, TOUCH));
    expect(n2.register(key)?.version?.lease).toMatchObject({ ms: 30_000 });
  });
});
