// Release 0.6.0 treated every conditional write with a short TTL as an exclusive lease, which only
// monotonic clocks can expire. Now only a requested lease starts again after a restart; other values
// (here, a one-time token) then expire by the wall clock. `Node` is the current release.

import { describe, expect, test } from "vitest";
import { Node } from "../../../../src/node/wiring/node.ts";
import { previousReleaseNode } from "../../../support/previous-release/node.ts";
import {
  needsPreviousReleases,
  RELEASE_0_6_0,
  RELEASE_0_7_0,
} from "../../../support/previous-release/release.ts";
import { restartAllOn } from "../../../support/previous-release/restart-all.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const CREATE_WITH_TTL = { condition: { ifNoneMatch: ["*"] }, ttlSeconds: 30 };
// `wait` makes the write a lock acquisition. `hasLeft` says whether the client has disconnected.
const ACQUIRE_LOCK = { ...CREATE_WITH_TTL, wait: { hasLeft: () => false } };

async function openOnOldRelease(): Promise<VirtualCluster> {
  const oldRelease = await previousReleaseNode(RELEASE_0_6_0);
  const programs = { 1: oldRelease, 2: oldRelease, 3: oldRelease };
  const cluster = await VirtualCluster.open({ bucket: { mode: "strong" }, programs });
  await cluster.untilFinalised();
  return cluster;
}

describe.skipIf(!needsPreviousReleases())("after an upgrade from 0.6.0", () => {
  test("an expired value stays expired, and a lock stays held for its TTL", async () => {
    const cluster = await openOnOldRelease();
    const node = cluster.node(1);
    await cluster.run(node.put("token", "secret", CREATE_WITH_TTL));
    await cluster.time.advance(30_000);
    await cluster.run(node.put("lock", "holder", ACQUIRE_LOCK));
    const endsAt = cluster.time.now() + 30_000;
    await restartAllOn(cluster, Node);
    expect(valueOf(await cluster.run(node.get("token")))).toBeUndefined();
    await cluster.time.advance(endsAt - 100 - cluster.time.now());
    expect((await cluster.errorOf(node.put("lock", "next", CREATE_WITH_TTL))).code).toBe(
      "condition-unmet",
    );
    await cluster.time.advance(1_500);
    await cluster.run(node.put("lock", "next", CREATE_WITH_TTL));
  });

  test("a value whose TTL is renewed unconditionally still expires by the wall clock", async () => {
    const cluster = await openOnOldRelease();
    const node = cluster.node(1);
    await cluster.run(node.put("token", "secret", CREATE_WITH_TTL));
    await restartAllOn(cluster, Node);
    // A touch renews the TTL. It is sent through `delete` because it has no value.
    await cluster.run(node.delete("token", { update: { kind: "touch" }, ttlSeconds: 30 }));
    for (const each of cluster.nodes) each.wallOffsetMs = 3_600_000;
    // The nodes are already upgraded, so this only restarts them.
    await restartAllOn(cluster, Node);
    expect(valueOf(await cluster.run(node.get("token")))).toBeUndefined();
  });

  test("a lock that replicas stored before their upgrade disappears from their listings when it expires", async () => {
    const cluster = await openOnOldRelease();
    // Release 0.7.0 marks a requested lease as exclusive, and can run beside 0.6.0.
    const n1 = cluster.node(1);
    await cluster.run(n1.stop());
    n1.program = await previousReleaseNode(RELEASE_0_7_0);
    await cluster.run(n1.start());
    await cluster.untilConnected();
    await cluster.time.advance(2_000);
    // The key's first replica is its Paxos proposer.
    await cluster.run(
      cluster.node(1).put(cluster.keyReplicatedOn(...cluster.nodes), "holder", ACQUIRE_LOCK),
    );
    await restartAllOn(cluster, Node);
    // Leaves n2 and n3, which ran 0.6.0 when they stored the lock. Its TTL is 30 s.
    cluster.node(1).kill();
    expect((await cluster.run(cluster.node(2).list())).keys).toHaveLength(1);
    await cluster.time.advance(31_000);
    expect((await cluster.run(cluster.node(2).list())).keys).toEqual([]);
  });
});
