import { describe, expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { clusterUsage, type ClusterUsage } from "../../../../../src/core/usage/cluster-usage.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

/** 100 keys of 3 bytes. */
const KEYS = Array.from({ length: 100 }, (_, i) => `k${String(i).padStart(2, "0")}`);
// Each key takes 3 bytes, and its value 5.
const USAGE_OF_100_KEYS = { keys: 100, bytes: 800, tombstones: 0 };

async function fill(cluster: VirtualCluster): Promise<VirtualCluster> {
  await cluster.run(Promise.all(KEYS.map((key) => cluster.node(1).put(key, "12345"))));
  await cluster.time.advance(100);
  return cluster;
}

async function usageOf(cluster: VirtualCluster, node = cluster.node(1)): Promise<ClusterUsage> {
  const responses = await cluster.run(node.usage());
  return clusterUsage([...node.clusterConfig.buckets.keys()], responses);
}

async function defaultBucketUsage(cluster: VirtualCluster): Promise<object | undefined> {
  return (await usageOf(cluster)).buckets[0];
}

test.each([
  { nodes: 1, n: 1 },
  { nodes: 5, n: 1 },
  { nodes: 5, n: 3 },
])(
  "a key counts once in the bucket total and N times across members ($nodes nodes, N=$n)",
  async ({ nodes, n }) => {
    const majority = (n + 1) / 2;
    const bucket = { n, r: majority, w: majority };
    const usage = await usageOf(await fill(await VirtualCluster.open({ nodes, bucket })));
    expect(usage).toMatchObject({
      partial: false,
      buckets: [{ ...USAGE_OF_100_KEYS, sampled: false }],
    });
    expect(usage.nodes.reduce((sum, { keys }) => sum + (keys ?? 0), 0)).toBe(100 * n);
  },
);

test("usage reflects overwrites, deletes and expiry, and survives a restart", async () => {
  const cluster = await fill(await VirtualCluster.open());
  const n1 = cluster.node(1);
  expect(await defaultBucketUsage(cluster)).toMatchObject(USAGE_OF_100_KEYS);
  await cluster.run(n1.put("k00", "123456789"));
  await cluster.run(n1.delete("k01"));
  await cluster.run(n1.put("k02", "12345", { ttlSeconds: 5 }));
  await cluster.time.advance(100);
  // 800 bytes, plus 4 for the longer value, minus 8 for the deleted key.
  expect(await defaultBucketUsage(cluster)).toMatchObject({ keys: 99, bytes: 796, tombstones: 1 });
  await cluster.time.advance(5_000);
  // The expired k02 counts as a tombstone.
  const expired = { keys: 98, bytes: 788, tombstones: 2 };
  expect(await defaultBucketUsage(cluster)).toMatchObject(expired);
  n1.kill();
  await cluster.run(n1.start());
  await cluster.untilConnected();
  expect((await usageOf(cluster)).nodes[0]).toMatchObject(expired);
});

test("usage does not count garbage-collected tombstones", async () => {
  const options = { antiEntropyKeysPerSecond: 1e5, antiEntropyEveryMs: 300, forgetAfterMs: 1_000 };
  const cluster = await fill(await VirtualCluster.open({ options }));
  await cluster.run(cluster.node(1).delete("k00"));
  await cluster.time.advance(10);
  expect(await defaultBucketUsage(cluster)).toMatchObject({ keys: 99, tombstones: 1 });
  await cluster.time.advance(10_000);
  expect(await defaultBucketUsage(cluster)).toMatchObject({ keys: 99, tombstones: 0 });
});

test.each([
  { properties: { mode: "lww" }, valueBytes: 30_000, versions: 1 },
  { properties: { mode: "strong" }, valueBytes: 30_000, versions: 1 },
  { properties: { mode: "siblings", blindWrites: "sibling" }, valueBytes: 50_000, versions: 2 },
] as const)(
  "usage and listings report the full size of large values ($properties.mode)",
  async ({ properties, valueBytes, versions }) => {
    const cluster = await VirtualCluster.open();
    await cluster.untilFinalised();
    const [n1, bucket] = [cluster.node(1), parseBucketName("large")];
    await cluster.run(n1.change({ kind: "put", name: bucket, properties, expect: "absent" }));
    // The second value replaces the first, except in a siblings bucket, which keeps both.
    for (const size of [20_000, 30_000])
      await cluster.run(n1.put("k", "x".repeat(size), { bucket }));
    await cluster.time.advance(100);
    const { buckets } = await usageOf(cluster);
    // The empty default bucket comes first. The key "k" adds 1 byte.
    expect(buckets).toMatchObject([{ keys: 0 }, { keys: 1, bytes: 1 + valueBytes }]);
    const { metadata } = await cluster.run(n1.list({ bucket, withMetadata: true }));
    expect(metadata).toMatchObject([{ valueBytes, versions: { length: versions } }]);
  },
);

test("a listing gives the size of the newest version, not that of a stale replica", async () => {
  const cluster = await VirtualCluster.open();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await cluster.run(n1.put("k", "the old value", { w: 3 }));
  cluster.cut([n1], [n3]);
  await cluster.run(n1.put("k", "new"));
  // `valuesOnDisk` has one entry per node, starting with n1.
  expect(cluster.valuesOnDisk("k")[2]).not.toBe(cluster.valuesOnDisk("k")[1]);
  for (const node of [n2, n3]) {
    const { metadata } = await cluster.run(node.list({ withMetadata: true }));
    expect(metadata).toMatchObject([{ valueBytes: 3 }]);
  }
});

test("usage counts each key once during and after a rebalance", async () => {
  const cluster = await fill(await VirtualCluster.open());
  await cluster.join();
  const { clusterConfig } = cluster.node(1);
  expect(clusterConfig.layout.transfer).toBeDefined();
  expect(await defaultBucketUsage(cluster)).toMatchObject(USAGE_OF_100_KEYS);
  await cluster.untilRebalanced();
  await cluster.time.advance(2_000);
  const usage = await usageOf(cluster);
  expect(usage).toMatchObject({ partial: false, buckets: [USAGE_OF_100_KEYS] });
  // The new node replicates about 3/4 of the 100 keys.
  expect(usage.nodes[3]?.keys).toBeGreaterThan(50);
});

describe("usage is marked as partial", () => {
  test("while a member is dead, when queried through a coordinator-only node", async () => {
    const cluster = await fill(await VirtualCluster.open());
    await cluster.untilFinalised();
    const coordinator = await cluster.coordinator();
    cluster.node(3).kill();
    await cluster.time.advance(100);
    expect(await usageOf(cluster, coordinator)).toMatchObject({
      partial: true,
      buckets: [USAGE_OF_100_KEYS],
      nodes: [USAGE_OF_100_KEYS, USAGE_OF_100_KEYS, { keys: null, reason: "it is unreachable" }],
    });
  });
});
