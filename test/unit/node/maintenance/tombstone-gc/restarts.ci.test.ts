// The scrub and the sweep are slowed down so that one pass takes longer than any node stays up.

import { expect, test } from "vitest";
import { sleep } from "../../../../../src/ports/clock.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const KEYS = Array.from({ length: 900 }, (_, i) => `k${i}`);

function storedCount({ disk }: VirtualNode, keys: readonly string[]): number {
  return keys.filter((key) => disk.get(storageKeyOf(key)) !== undefined).length;
}

test("tombstones are collected although every member crashes several times during each pass of the scrub", async () => {
  // Each member compares 300 keys, partition by partition, which takes about 30 s on its slow disk.
  const options = {
    antiEntropyKeysPerSecond: 1_000,
    antiEntropyEveryMs: 1_000,
    forgetAfterMs: 2_000,
    requestTimeoutMaxMs: 2_000,
  };
  const cluster = await VirtualCluster.open({ options });
  await cluster.untilFinalised();
  const n1 = cluster.node(1);
  await cluster.run(Promise.all(KEYS.map((key) => n1.put(key, "v"))));
  await cluster.run(n1.delete("k0"));
  for (const node of cluster.nodes)
    node.disk.pause = (work) => (work === "getMany" ? sleep(node.clock, 20) : Promise.resolve());
  const deletedAt = n1.clock.wallMs() / 1_000;
  const hasPassed = ({ telemetry }: VirtualNode): boolean =>
    (telemetry.gauge("gcWatermark") ?? 0) >= deletedAt;
  for (let crashes = 0; !cluster.nodes.every(hasPassed); crashes++) {
    expect(crashes).toBeLessThan(30);
    const node = cluster.node(1 + (crashes % 3));
    node.kill();
    await cluster.run(node.start());
    await cluster.time.advance(12_000);
  }
});

test("a sweep that takes 90 s reaches the last partition on a node that restarts every 40 s", async () => {
  const fast = { antiEntropyKeysPerSecond: 1e6, antiEntropyEveryMs: 300, forgetAfterMs: 1_000 };
  const cluster = await VirtualCluster.open({ nodes: 1, options: fast });
  const node = cluster.node(1);
  // The live keys keep the sweep busy, and the tombstones lie evenly between them.
  await cluster.run(Promise.all(KEYS.map((key) => node.put(key, "v"))));
  const deleted = KEYS.slice(0, 50);
  await cluster.run(node.stop());
  const slow = { ...fast, antiEntropyKeysPerSecond: 10 };
  await cluster.run(node.start(slow));
  await cluster.run(Promise.all(deleted.map((key) => node.delete(key))));
  for (let restarts = 0; storedCount(node, deleted) > 0; restarts++) {
    expect(restarts).toBeLessThan(20);
    await cluster.time.advance(40_000);
    await cluster.run(node.stop());
    await cluster.run(node.start(slow));
  }
  expect(storedCount(node, KEYS)).toBe(850);
});

/** Deletes a key just before a pass of the scrub, and runs until that pass has ended on all members. */
async function afterPassOverDelete(durability: "async" | "sync") {
  const options = {
    antiEntropyKeysPerSecond: 1e6,
    antiEntropyEveryMs: 12_000,
    forgetAfterMs: 3_000,
  };
  const cluster = await VirtualCluster.open({ options });
  const passes = (): number[] => cluster.nodes.map((it) => it.telemetry.count("antiEntropyWalks"));
  const untilNextPass = (before = passes()): Promise<void> =>
    cluster.time.runUntil(() => passes().every((count, i) => count > (before[i] ?? 0)));
  await cluster.untilFinalised();
  await cluster.time.advance(5_000);
  await untilNextPass();
  await cluster.time.advance(10_000);
  // The peers store the commit position of this write, and then no other for 5 s.
  const [n1, n3] = [cluster.node(1), cluster.node(3)];
  await cluster.run(n1.put("k", "v", { w: 3 }));
  await cluster.time.advance(1_000);
  const snapshot = n3.disk.copy();
  await cluster.run(n1.delete("k", { w: 3, durability }));
  n3.disk.rotateLog();
  await untilNextPass();
  return { cluster, n3, snapshot };
}

test("a power loss cannot undo an unsynced tombstone that the scrub has compared", async () => {
  const { cluster, n3 } = await afterPassOverDelete("async");
  n3.kill();
  n3.disk.losePower();
  expect(cluster.valuesOnDisk("k")).toEqual([undefined, undefined, undefined]);
});

test("a disk that is restored to a state from seconds before the scrub compared it is detected, even if all nodes crash", async () => {
  const { cluster, n3, snapshot } = await afterPassOverDelete("sync");
  for (const node of cluster.nodes) node.kill();
  n3.disk = snapshot;
  for (const node of cluster.nodes) await cluster.run(node.start());
  await cluster.time.advance(3_000);
  expect(n3.resync?.cause).toBe("lost");
});
