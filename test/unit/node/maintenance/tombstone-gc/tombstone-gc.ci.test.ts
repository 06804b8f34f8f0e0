import { describe, expect, test } from "vitest";
import type { BucketProperties } from "../../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../../src/core/ids.ts";
import { recordKey } from "../../../../../src/core/record-key.ts";
import {
  valueOf,
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";
import { fullRecordBytes } from "../../../../support/virtual/full-bytes.ts";

/** Anti-entropy runs constantly, and tombstones can be collected after 1 s. */
const FAST_GC = {
  antiEntropyKeysPerSecond: 100_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 1_000,
};

async function openCluster({
  options,
  ...others
}: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  return VirtualCluster.open({ ...others, options: { ...FAST_GC, ...options } });
}

/** How many disks have a record of the key. */
function copyCount({ nodes }: VirtualCluster, key: string): number {
  return nodes.filter(({ disk }) => disk.get(storageKeyOf(key)) !== undefined).length;
}

describe.each([1, 3, 5])("garbage collection in a cluster of %i", (nodes) => {
  test("removes tombstones and expired values, and keeps live values", async () => {
    const cluster = await openCluster({ nodes });
    const node = cluster.node(1);
    await cluster.run(node.put("deleted", "v"));
    await cluster.run(node.delete("deleted"));
    await cluster.run(node.put("expired", "v", { ttlSeconds: 1 }));
    await cluster.run(node.put("unexpired", "v", { ttlSeconds: 3_600 }));
    const n = Math.min(nodes, 3);
    expect(["deleted", "expired", "unexpired"].map((key) => copyCount(cluster, key))).toEqual([
      n,
      n,
      n,
    ]);
    await cluster.time.advance(10_000);
    expect(["deleted", "expired", "unexpired"].map((key) => copyCount(cluster, key))).toEqual([
      0,
      0,
      n,
    ]);
    expect(valueOf(await cluster.run(node.get("deleted")))).toBeUndefined();
    await cluster.run(node.put("deleted", "recreated"));
    await cluster.time.advance(10_000);
    expect(valueOf(await cluster.run(node.get("deleted")))).toBe("recreated");
    // The GC watermark, the timestamp up to which tombstones may be removed, survives a restart.
    const watermark = node.telemetry.gauge("gcWatermark") ?? 0;
    await cluster.run(node.stop());
    await cluster.run(node.start());
    expect(node.telemetry.gauge("gcWatermark")).toBeGreaterThanOrEqual(watermark);
    expect(watermark).toBeGreaterThan(0);
  });
});

describe("in a siblings bucket", () => {
  const VALUE = "v".repeat(10_000);

  /** The bytes that all disks together hold of the key. */
  const sizeOf = ({ nodes }: VirtualCluster, key: string): number =>
    nodes.reduce(
      (sum, { disk }) => sum + (fullRecordBytes(disk, storageKeyOf(key))?.length ?? 0),
      0,
    );

  test.each([3, 1])(
    "an expired value frees its disk space, also beside a live one (N=%i)",
    async (nodes) => {
      const cluster = await openCluster({
        nodes,
        bucket: { mode: "siblings", blindWrites: "sibling" },
      });
      const node = cluster.node(1);
      await cluster.run(node.put("alone", VALUE, { ttlSeconds: 1 }));
      await cluster.run(node.put("expired", "live"));
      await cluster.run(node.put("expired", VALUE, { ttlSeconds: 1 }));
      await cluster.run(node.put("unexpired", VALUE, { ttlSeconds: 3_600 }));
      await cluster.time.advance(10_000);
      expect(sizeOf(cluster, "alone")).toBe(0);
      expect(sizeOf(cluster, "expired")).toBeLessThan(1_000);
      expect(sizeOf(cluster, "unexpired")).toBeGreaterThan(nodes * VALUE.length);
      expect(cluster.divergentKeys(["expired"])).toEqual([]);
      const repairs = cluster.nodes.reduce(
        (sum, { telemetry }) => sum + telemetry.count("antiEntropyKeys", "expired"),
        0,
      );
      expect(repairs).toBe(1);
      await cluster.run(node.put("alone", "recreated"));
      await cluster.time.advance(10_000);
      expect(valueOf(await cluster.run(cluster.node(nodes).get("alone")))).toBe("recreated");
    },
  );
});

test("a removed bucket's records are purged from all disks", async () => {
  const cluster = await openCluster();
  const node = cluster.node(1);
  const bucket = parseBucketName("b");
  await cluster.run(node.change({ kind: "put", name: bucket, properties: {}, expect: "absent" }));
  await cluster.run(node.put("k", "v", { bucket }));
  await cluster.run(node.put("k", "v"));
  const storageKey = recordKey(bucket, parseKey(utf8("k")));
  const copies = (): number => cluster.nodes.filter(({ disk }) => disk.get(storageKey)).length;
  expect(copies()).toBe(3);
  await cluster.run(node.change({ kind: "remove", name: bucket }));
  await cluster.time.advance(2_000);
  expect([copies(), copyCount(cluster, "k")]).toEqual([0, 3]);
});

// `clusterConfig.removed` holds the names that are still reserved.
describe("the name of a removed bucket", () => {
  const name = parseBucketName("b");
  const create = { kind: "put", name, properties: {}, expect: "absent" } as const;

  async function withRemovedBucket(
    properties: Partial<BucketProperties> = {},
    beforeRemoval: (cluster: VirtualCluster) => void = () => {},
  ): Promise<VirtualCluster> {
    const cluster = await openCluster();
    const node = cluster.node(2);
    await cluster.run(node.change({ ...create, properties }));
    await cluster.run(node.put("k", "old", { bucket: name }));
    await cluster.time.advance(50);
    beforeRemoval(cluster);
    await cluster.run(node.change({ kind: "remove", name }));
    return cluster;
  }

  test("can be reused for an empty bucket of another mode once all disks are purged", async () => {
    const cluster = await withRemovedBucket();
    const node = cluster.node(2);
    await cluster.time.runUntil(() => node.clusterConfig.removed.size === 0);
    await cluster.run(node.change({ ...create, properties: { mode: "strong" } }));
    expect((await cluster.run(node.get("k", { bucket: name }))).version).toBeUndefined();
    await cluster.run(node.put("k", "new", { bucket: name }));
    expect(valueOf(await cluster.run(cluster.node(3).get("k", { bucket: name })))).toBe("new");
  });

  test("stays reserved until its records are purged, and can then be reused with a different partitioning", async () => {
    // `partitionSegments` is how many leading segments of a key determine its partition.
    const key = recordKey(name, parseKey(utf8("k")), 2);
    const cluster = await withRemovedBucket({ partitionSegments: 2 }, ({ nodes }) =>
      nodes[2]?.disk.fail("batch", { key, times: 1_000, kind: "no-space" }),
    );
    const [node, { disk }] = [cluster.node(2), cluster.node(3)];
    await cluster.time.advance(5_000);
    expect([node.clusterConfig.removed.size, disk.get(key) === undefined]).toEqual([1, false]);
    // Clears the fault.
    disk.fail("batch", { times: 0 });
    await cluster.time.runUntil(() => node.clusterConfig.removed.size === 0);
    expect(node.clusterConfig.removedSegments).toBeUndefined();
    await cluster.run(node.change({ ...create, properties: { partitionSegments: 1 } }));
    expect((await cluster.run(node.list({ bucket: name }))).keys).toEqual([]);
  });

  test("can be reused with a different partitioning without exposing a leftover record of the old bucket", async () => {
    const key = recordKey(name, parseKey(utf8("k")), 2);
    let leftover: Uint8Array | undefined;
    await withRemovedBucket({ partitionSegments: 2 }, (old) => {
      leftover = old.node(1).disk.get(key);
    });
    const cluster = await openCluster();
    const node = cluster.node(1);
    await cluster.run(node.change({ ...create, properties: { partitionSegments: 1 } }));
    // Plants a record with the old partitioning. The first cluster served only to produce its bytes.
    node.disk.overwrite(key, leftover ?? new Uint8Array());
    expect((await cluster.run(node.list({ bucket: name, r: "all" }))).keys).toEqual([]);
    await cluster.time.runUntil(() => node.disk.get(key) === undefined, { withinMs: 20_000 });
  });

  test("can be reused for a strong bucket, in which the old keys count as absent", async () => {
    const cluster = await withRemovedBucket({ mode: "strong" });
    const node = cluster.node(2);
    await cluster.time.runUntil(() => node.clusterConfig.removed.size === 0);
    await cluster.run(node.change({ ...create, properties: { mode: "strong" } }));
    const absent = { bucket: name, condition: { ifNoneMatch: ["*"] } };
    await cluster.run(node.put("k", "new", absent));
    expect(valueOf(await cluster.run(node.get("k", { bucket: name })))).toBe("new");
  });

  test("is released after each removal, even with anti-entropy disabled", async () => {
    const cluster = await openCluster({ options: { antiEntropyKeysPerSecond: 0 } });
    const node = cluster.node(2);
    for (let round = 1; round <= 3; round++) {
      await cluster.run(node.change(create));
      await cluster.run(node.put("k", "v", { bucket: name }));
      await cluster.run(node.change({ kind: "remove", name }));
      await cluster.time.advance(5_000);
      expect(node.clusterConfig.removed.size).toBe(0);
    }
  });

  test("stays reserved while a member with its data is down or cannot purge it", async () => {
    const cluster = await withRemovedBucket({}, ({ nodes }) => nodes[2]?.kill());
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    await cluster.time.advance(20_000);
    expect(n1.clusterConfig.removed.size).toBe(1);
    const storageKey = recordKey(name, parseKey(utf8("k")));
    n3.disk.fail("batch", { key: storageKey, times: 1_000, kind: "no-space" });
    await cluster.run(n3.start());
    await cluster.time.advance(5_000);
    expect([n1.clusterConfig.removed.size, n3.disk.get(storageKey) === undefined]).toEqual([
      1,
      false,
    ]);
  });
});

describe("a tombstone is kept", () => {
  async function putAndDelete(cluster: VirtualCluster): Promise<void> {
    await cluster.run(cluster.node(1).put("k", "v"));
    await cluster.run(cluster.node(1).delete("k"));
  }

  test("while a replica's disk reads fail", async () => {
    const cluster = await openCluster();
    const { disk } = cluster.node(3);
    await putAndDelete(cluster);
    disk.fail("getMany", { times: 100_000 });
    await cluster.time.advance(10_000);
    expect(copyCount(cluster, "k")).toBe(3);
    disk.fail("getMany", { times: 0 });
    await cluster.time.advance(10_000);
    expect(copyCount(cluster, "k")).toBe(0);
  });

  test("until a member that missed the delete has returned", async () => {
    const cluster = await openCluster();
    const offline = cluster.node(3);
    await cluster.run(cluster.node(1).put("k", "v"));
    offline.kill();
    await cluster.run(cluster.node(1).delete("k"));
    await cluster.time.advance(60_000);
    expect(copyCount(cluster, "k")).toBe(3);
    await cluster.run(offline.start());
    await cluster.time.advance(60_000);
    expect(copyCount(cluster, "k")).toBe(0);
  });

  test("indefinitely if GC is disabled (forgetAfterMs=0)", async () => {
    const cluster = await openCluster({ options: { forgetAfterMs: 0 } });
    await putAndDelete(cluster);
    await cluster.time.advance(10_000);
    expect(copyCount(cluster, "k")).toBe(3);
  });
});
