// `cluster.machine()` creates a node that is not yet a member; `cluster.join()` also starts and adds
// it. A rebalance is first "planned", then "moving" while partitions are copied.

import { describe, expect, test } from "vitest";
import { parseBucketName } from "../../../../src/core/ids.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { additionOf } from "../../../../src/simulation/founders.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { failureOf, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

/** Short timeouts, because each rebalance stage waits for earlier requests. */
const options = { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };
const KEYS = Array.from({ length: 100 }, (_, i) => `key-${i}`);

const remove = ({ id }: VirtualNode): ConfigChange => ({ kind: "remove-member", id });

async function clusterWithKeys(nodes = 3): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ nodes, options });
  const writes = KEYS.map((key) => cluster.node(1).put(key, `of ${key}`));
  await cluster.run(Promise.all(writes));
  return cluster;
}

const untilMoving = (cluster: VirtualCluster): Promise<void> =>
  cluster.time.runUntil(() => cluster.node(2).clusterConfig.layout.transfer?.stage === "moving");

/** Each key is on the disks of its replicas, and on no other. */
function expectPlaced(cluster: VirtualCluster): void {
  for (const key of KEYS) {
    const holders = cluster.nodes.filter((it) => it.isMember && it.record(key) !== undefined);
    expect(holders.map(({ id }) => id).toSorted()).toEqual(cluster.replicaIdsOf(key).toSorted());
  }
}

async function expectReadable(cluster: VirtualCluster, through: VirtualNode): Promise<void> {
  const found = await cluster.run(Promise.all(KEYS.map((key) => through.get(key))));
  expect(found.map(valueOf)).toEqual(KEYS.map((key) => `of ${key}`));
}

test("a fourth node takes its share of the keys, and gives them back when it leaves", async () => {
  const cluster = await clusterWithKeys();
  const four = await cluster.join();
  await cluster.untilRebalanced();
  expect(cluster.node(3).clusterConfig.layout.members).toHaveLength(4);
  expect(KEYS.some((key) => four.record(key) !== undefined)).toBe(true);
  expectPlaced(cluster);
  await expectReadable(cluster, four);
  await cluster.run(four.change(remove(four)));
  await cluster.untilRebalanced();
  expectPlaced(cluster);
  await expectReadable(cluster, cluster.node(3));
});

describe("a joining node whose peer list includes a future member", () => {
  test("joins although that member is not running and its own disk is slow", async () => {
    const cluster = await clusterWithKeys();
    const four = cluster.machine({ later: 1 });
    await cluster.run(four.start());
    four.disk.pause = (work) => (work === "sync" ? sleep(four.clock, 700) : Promise.resolve());
    await cluster.run(cluster.node(1).change(additionOf(four)));
    await cluster.untilRebalanced();
    expect(four.isInSync).toBe(true);
    expectPlaced(cluster);
  });

  test("does not make that member conclude that it was removed", async () => {
    const cluster = await clusterWithKeys();
    const [four, five] = [cluster.machine({ later: 1 }), cluster.machine()];
    await cluster.run(Promise.all([four.start(), five.start()]));
    for (const node of [four, five]) {
      await cluster.run(cluster.node(1).change(additionOf(node)));
      await cluster.time.runUntil(
        () => cluster.node(1).clusterConfig.layout.transfer === undefined,
      );
      await cluster.time.advance(5 * options.requestTimeoutMaxMs);
    }
    await cluster.untilRebalanced();
    expect(five.clusterConfig.layout.members).toHaveLength(5);
    expectPlaced(cluster);
    await expectReadable(cluster, five);
  });
});

describe("a decommissioned node", () => {
  async function decommissionN1(): Promise<{ cluster: VirtualCluster; one: VirtualNode }> {
    const cluster = await clusterWithKeys(4);
    const one = cluster.node(1);
    await cluster.run(one.change(remove(one)));
    await cluster.time.runUntil(() => !one.isMember);
    await cluster.untilRebalanced();
    return { cluster, one };
  }

  test("rejects requests and is dropped by its peers, even if it was the first member", async () => {
    const { cluster, one } = await decommissionN1();
    const failure = await cluster.errorOf(one.get("key-1"));
    expect([failure.code, failure.outcome]).toEqual(["starting-or-draining", "not-applied"]);
    expect(failure.message).toContain("has left the cluster");
    await cluster.time.advance(2_000);
    expect(cluster.node(2).telemetry.gauge("peerConnected", "n1")).toBeNaN();
    await expectReadable(cluster, cluster.node(4));
  });

  test("refuses to start on its old data directory, but can rejoin with an empty one", async () => {
    const { cluster, one } = await decommissionN1();
    one.kill();
    const failure = await cluster.run(failureOf(one.start()));
    expect([failure.code, failure.message]).toEqual([
      "directory-refused",
      expect.stringContaining("n1 has left the cluster"),
    ]);
    one.disk = new MemoryDisk();
    await cluster.run(one.start());
    await cluster.run(cluster.node(2).change(additionOf(one)));
    await cluster.untilRebalanced();
    expectPlaced(cluster);
    await expectReadable(cluster, one);
  });
});

describe("during a rebalance", () => {
  test("reads and writes succeed while one node is down", async () => {
    const cluster = await clusterWithKeys();
    await cluster.join();
    await untilMoving(cluster);
    cluster.node(3).kill();
    await cluster.time.advance(1_000);
    await expectReadable(cluster, cluster.node(1));
    for (const key of KEYS) await cluster.run(cluster.node(2).put(key, `of ${key}`));
    expect(cluster.node(1).clusterConfig.layout.transfer?.stage).toBe("moving");
    await cluster.run(cluster.node(3).start());
    await cluster.untilRebalanced();
    expectPlaced(cluster);
  });

  test("a joining node that restarts completes its transfer", async () => {
    const cluster = await clusterWithKeys();
    const four = await cluster.join();
    await cluster.time.runUntil(() => KEYS.some((key) => four.record(key) !== undefined));
    four.kill();
    await cluster.run(four.start());
    await cluster.untilRebalanced();
    expectPlaced(cluster);
  });

  test("a decommission can be cancelled, and the copies made so far are deleted", async () => {
    const cluster = await clusterWithKeys(4);
    const four = cluster.node(4);
    await cluster.run(cluster.node(2).change(remove(four)));
    await untilMoving(cluster);
    const copies = (): number =>
      cluster.nodes.flatMap((it) => KEYS.filter((key) => it.record(key))).length;
    const before = copies();
    await cluster.time.runUntil(() => copies() > before);
    await cluster.run(cluster.node(2).change(additionOf(four)));
    await cluster.untilRebalanced();
    expect(cluster.node(1).clusterConfig.layout.members).toHaveLength(4);
    expectPlaced(cluster);
    await expectReadable(cluster, four);
  });

  test("siblings and strong buckets are transferred too", async () => {
    const cluster = await clusterWithKeys();
    const one = cluster.node(1);
    for (const mode of ["siblings", "strong"] as const) {
      const bucket = parseBucketName(mode);
      await cluster.run(
        one.change({ kind: "put", name: bucket, properties: { mode }, expect: "absent" }),
      );
      await cluster.run(Promise.all(KEYS.map((key) => one.put(key, `of ${key}`, { bucket }))));
    }
    const four = await cluster.join();
    await cluster.untilRebalanced();
    for (const bucket of ["siblings", "strong"].map(parseBucketName)) {
      for (const key of KEYS) {
        const { siblings, version } = await cluster.run(four.get(key, { bucket }));
        const found = version ?? siblings[0];
        expect(valueOf({ version: found })).toBe(`of ${key}`);
      }
    }
  });
});

test("the join of an unreachable node stays planned, and can be cancelled", async () => {
  const cluster = await clusterWithKeys();
  const four = cluster.machine();
  await cluster.run(cluster.node(3).change(additionOf(four)));
  await cluster.time.advance(20_000);
  const { transfer } = cluster.node(1).clusterConfig.layout;
  expect(transfer?.stage).toBe("planned");
  await expectReadable(cluster, cluster.node(1));
  await cluster.run(cluster.node(3).change(remove(four)));
  expect(cluster.node(1).clusterConfig.layout.transfer).toBeUndefined();
});

test("a member may restart with a new node in its peer list only after that node was added", async () => {
  const cluster = await clusterWithKeys();
  const three = cluster.node(3);
  const four = cluster.machine();
  const restart = async (config: typeof four.initialConfig): Promise<void> => {
    three.kill();
    three.initialConfig = config;
    await cluster.run(three.start());
  };
  await expect(restart(four.initialConfig)).rejects.toThrow("placed on the members n1,n2,n3, not");
  await restart(cluster.clusterConfig);
  await cluster.time.runUntil(() => cluster.node(1).isConnectedTo(three));
  await cluster.run(cluster.node(1).change(additionOf(four)));
  await restart(four.initialConfig);
  await cluster.run(four.start());
  await cluster.untilRebalanced();
  expectPlaced(cluster);
});

test("a node that has not yet been added rejects requests", async () => {
  const cluster = await clusterWithKeys();
  const four = cluster.machine();
  await cluster.run(four.start());
  await cluster.time.advance(5_000);
  const failure = await cluster.errorOf(four.put("key-1", "v"));
  expect([failure.code, failure.outcome]).toEqual(["starting-or-draining", "not-applied"]);
});
