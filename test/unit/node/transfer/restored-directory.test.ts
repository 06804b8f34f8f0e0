import { expect, test } from "vitest";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);
const SINGLE = parseBucketName("single");

const OPTIONS = {
  requestTimeoutMaxMs: 2_000,
  requestTimeoutMs: 500,
  antiEntropyKeysPerSecond: 1_000_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 500,
};

test.each([false, true])(
  "a node restored from an old disk keeps its keys of an N=1 bucket (rebalancing: %s)",
  async (isMoving) => {
    const cluster = await VirtualCluster.open({ nodes: 4, options: OPTIONS });
    const [one, four] = [cluster.node(1), cluster.node(4)];
    await cluster.run(
      one.change({ kind: "put", name: SINGLE, properties: { n: 1 }, expect: "absent" }),
    );
    for (const key of KEYS) await cluster.run(one.put(key, "v", { bucket: SINGLE }));
    // Let the GC watermarks pass all of these writes.
    await cluster.time.advance(20_000);
    const older = four.disk.copy();
    for (const key of KEYS) await cluster.run(one.put(key, "v"));
    await cluster.time.advance(1_000);
    if (isMoving) {
      await cluster.run(one.change({ kind: "remove-member", id: four.id }));
      await cluster.time.runUntil(() => four.clusterConfig.layout.transfer?.stage === "moving");
    }
    four.kill();
    four.disk = older;
    await cluster.run(four.start());
    await cluster.time.runUntil(() => !four.isInSync);
    await cluster.time.runUntil(() => four.isInSync);
    await cluster.time.advance(30_000);
    const found = await cluster.run(
      Promise.all(KEYS.map(async (key) => valueOf(await one.get(key, { bucket: SINGLE })))),
    );
    expect(found).toEqual(KEYS.map(() => "v"));
  },
);

test("a node restored from an old disk resurrects no deleted key, even if its sources have just joined", async () => {
  const cluster = await VirtualCluster.open({ options: OPTIONS });
  const one = cluster.node(1);
  await cluster.run(Promise.all(KEYS.map((key) => one.put(key, "deleted", { w: 3 }))));
  await cluster.time.advance(1_000);
  const older = one.disk.copy();
  await cluster.run(Promise.all(KEYS.map((key) => one.delete(key, { w: 3 }))));
  await cluster.time.runUntil(() => KEYS.every((key) => one.record(key) === undefined));
  // Let the peers learn the data directory's latest position.
  await cluster.time.advance(10_000);
  const joined = [await cluster.join()];
  await cluster.untilRebalanced();
  joined.push(await cluster.join());
  await cluster.untilRebalanced();
  one.kill();
  one.disk = older;
  await cluster.run(one.start());
  await cluster.time.runUntil(() => !one.isInSync);
  await cluster.time.runUntil(() => one.isInSync);
  const onlyTheirs = KEYS.filter((key) =>
    [one, ...joined].every(({ id }) => cluster.replicaIdsOf(key).includes(id)),
  );
  expect(onlyTheirs).not.toEqual([]);
  const found = await cluster.run(
    Promise.all(KEYS.map(async (key) => valueOf(await one.get(key)))),
  );
  expect(found.filter((value) => value !== undefined)).toEqual([]);
});
