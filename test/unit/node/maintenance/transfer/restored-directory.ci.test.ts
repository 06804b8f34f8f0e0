// A node restored from an old disk resyncs from its peers. It drops old keys that they lack,
// because those were deleted and garbage-collected. With N=1, no peer ever had the key.

import { expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);
const UNREPLICATED = parseBucketName("single");

const OPTIONS = {
  requestTimeoutMaxMs: 2_000,
  requestTimeoutMs: 500,
  antiEntropyKeysPerSecond: 1_000_000,
  antiEntropyEveryMs: 300,
  // The minimum age at which a tombstone can be collected.
  forgetAfterMs: 500,
};

test.each([false, true])(
  "a node restored from an old disk keeps its keys of an N=1 bucket (rebalancing: %s)",
  async (isRebalancing) => {
    const cluster = await VirtualCluster.open({ nodes: 4, options: OPTIONS });
    const [n1, n4] = [cluster.node(1), cluster.node(4)];
    await cluster.run(
      n1.change({ kind: "put", name: UNREPLICATED, properties: { n: 1 }, expect: "absent" }),
    );
    for (const key of KEYS) await cluster.run(n1.put(key, "v", { bucket: UNREPLICATED }));
    // Let the GC watermarks pass all of these writes.
    await cluster.time.advance(20_000);
    const snapshot = n4.disk.copy();
    // Writes after the snapshot, so that the peers can detect the rollback.
    for (const key of KEYS) await cluster.run(n1.put(key, "v"));
    await cluster.time.advance(1_000);
    if (isRebalancing) {
      await cluster.run(n1.change({ kind: "remove-member", id: n4.id }));
      await cluster.time.runUntil(() => n4.clusterConfig.layout.transfer?.stage === "moving");
    }
    n4.kill();
    n4.disk = snapshot;
    await cluster.run(n4.start());
    await cluster.time.runUntil(() => !n4.isInSync);
    await cluster.time.runUntil(() => n4.isInSync);
    await cluster.time.advance(30_000);
    const found = await cluster.run(
      Promise.all(KEYS.map(async (key) => valueOf(await n1.get(key, { bucket: UNREPLICATED })))),
    );
    expect(found).toEqual(KEYS.map(() => "v"));
  },
);

test("a node restored from an old disk resurrects no deleted key when it resyncs from newly joined nodes", async () => {
  const cluster = await VirtualCluster.open({ options: OPTIONS });
  const n1 = cluster.node(1);
  await cluster.run(Promise.all(KEYS.map((key) => n1.put(key, "deleted", { w: 3 }))));
  await cluster.time.advance(1_000);
  const snapshot = n1.disk.copy();
  await cluster.run(Promise.all(KEYS.map((key) => n1.delete(key, { w: 3 }))));
  await cluster.time.runUntil(() => KEYS.every((key) => n1.record(key) === undefined));
  // Let the peers learn n1's commit count, by which they later detect the rollback.
  await cluster.time.advance(10_000);
  const joined = [await cluster.join()];
  await cluster.untilRebalanced();
  joined.push(await cluster.join());
  await cluster.untilRebalanced();
  n1.kill();
  n1.disk = snapshot;
  await cluster.run(n1.start());
  await cluster.time.runUntil(() => !n1.isInSync);
  await cluster.time.runUntil(() => n1.isInSync);
  const keysWithOnlyNewSources = KEYS.filter((key) =>
    [n1, ...joined].every(({ id }) => cluster.replicaIdsOf(key).includes(id)),
  );
  expect(keysWithOnlyNewSources).not.toEqual([]);
  const found = await cluster.run(Promise.all(KEYS.map(async (key) => valueOf(await n1.get(key)))));
  expect(found.filter((value) => value !== undefined)).toEqual([]);
});
