// Once a tombstone is collected, nothing marks the key as deleted. These tests combine tombstone GC
// with restored disks, wiped disks and wrong clocks.

import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";
import type { RecordKey } from "../../../../src/core/record-key.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { valueOf, VirtualCluster, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualClusterOptions } from "../../../support/virtual/virtual-cluster.ts";
import { addressOf } from "../../../support/virtual/virtual-node.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

/** Tombstones are collected as early as is safe, and resyncs start quickly. */
const FAST_GC = {
  antiEntropyKeysPerSecond: 1_000_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 500,
  requestTimeoutMaxMs: 2_000,
};
const BUCKET = parseBucketName("few");

function openCluster({ options, ...others }: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  return VirtualCluster.open({ ...others, options: { ...FAST_GC, ...options } });
}

/** n1 collects tombstones later than the other nodes. */
async function openWithLateSweeps(): Promise<VirtualCluster> {
  const cluster = await openCluster({ options: { forgetAfterMs: 4_000 } });
  const late = cluster.node(1);
  await cluster.run(late.stop());
  await cluster.time.advance(1_000);
  await cluster.run(late.start());
  await cluster.untilConnected();
  return cluster;
}

function until(cluster: VirtualCluster, condition: () => boolean): Promise<void> {
  return cluster.time.runUntil(condition, { withinMs: 60_000 });
}

function holders({ nodes }: VirtualCluster, address: RecordKey): readonly VirtualNode[] {
  return nodes.filter(({ disk }) => disk.get(address) !== undefined);
}

async function untilCollected(cluster: VirtualCluster, key: string): Promise<void> {
  await until(cluster, () => holders(cluster, addressOf(key)).length === 0);
  // Let the peers learn each data directory's latest position.
  await cluster.time.advance(10_000);
}

/** Restarts the node on another disk, and waits for its resync. */
async function replaceDisk(
  cluster: VirtualCluster,
  node: VirtualNode,
  disk = new MemoryDisk(),
): Promise<void> {
  node.kill();
  node.disk = disk;
  await cluster.run(node.start());
  await until(cluster, () => !node.isInSync);
  await until(cluster, () => node.isInSync);
  await cluster.time.advance(10_000);
}

/** A copy of the disk that has silently lost the key's record. */
function without(disk: MemoryDisk, key: string): MemoryDisk {
  const rest = new MemoryDisk();
  const lost = addressOf(key).toString();
  for (const [address, value] of disk.entries()) {
    if (address.toString() !== lost) rest.overwrite(address, value);
  }
  return rest;
}

async function expectGone(cluster: VirtualCluster, key: string): Promise<void> {
  for (const node of cluster.nodes.filter((it) => cluster.preferenceList(key).includes(it.id))) {
    expect(valueOf(await cluster.run(node.get(key)))).toBeUndefined();
  }
}

describe("tombstone GC does not resurrect a deleted key", () => {
  test("when a disk is restored to before an async delete", async () => {
    const cluster = await openWithLateSweeps();
    const b = cluster.node(2);
    await cluster.run(b.put("k", "v", { w: 3 }));
    await cluster.time.advance(1_000);
    const older = new Map(cluster.nodes.map((node) => [node, node.disk.copy()]));
    await cluster.run(b.delete("k", { w: 3, durability: "async" }));
    await until(cluster, () => holders(cluster, addressOf("k")).length < 3);
    const [late] = holders(cluster, addressOf("k"));
    if (late === undefined) throw new Error("not all drop it at once");
    await replaceDisk(cluster, late, older.get(late));
    await expectGone(cluster, "k");
  });

  test("when two replicas are wiped and the third is rolled back while a fourth member is down", async () => {
    const cluster = await openCluster({ nodes: 4 });
    const [a, b, c, offline] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)];
    const key = cluster.keyOf(a, b, c);
    await cluster.run(b.put(key, "v", { w: 3 }));
    await cluster.time.advance(1_000);
    const older = a.disk.copy();
    await cluster.run(b.delete(key));
    await untilCollected(cluster, key);
    offline.kill();
    for (const [node, disk] of [
      [b, new MemoryDisk()],
      [c, new MemoryDisk()],
      [a, older],
    ] as const) {
      node.kill();
      node.disk = disk;
      await cluster.run(node.start());
      // Not all partitions can be copied.
      await cluster.time.advance(30_000);
    }
    await expectGone(cluster, key);
  });

  test("when a rolled-back node's only source was itself resynced while a member was down", async () => {
    const cluster = await openCluster({ nodes: 4, bucket: { r: 1, w: 3 } });
    const [a, b, c, offline] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)];
    const key = cluster.keyOf(a, b, c);
    await cluster.run(b.put(key, "v"));
    await cluster.time.advance(1_000);
    const older = a.disk.copy();
    await cluster.run(b.delete(key));
    await untilCollected(cluster, key);
    offline.kill();
    await replaceDisk(cluster, b);
    await replaceDisk(cluster, a, older);
    await expectGone(cluster, key);
  });

  test("when a rolled-back disk has read errors during its resync", async () => {
    const cluster = await openCluster();
    const [a, b] = [cluster.node(1), cluster.node(2)];
    await cluster.run(b.put("k", "v", { w: 3 }));
    await cluster.time.advance(1_000);
    const older = a.disk.copy();
    await cluster.run(b.delete("k"));
    await untilCollected(cluster, "k");
    a.kill();
    a.disk = older;
    await cluster.run(a.start());
    await until(cluster, () => !a.isInSync);
    a.disk.fail("getMany", { times: 5 });
    await until(cluster, () => a.isInSync);
    await expectGone(cluster, "k");
  });

  test("through the resync of a node that is not one of its replicas", async () => {
    const cluster = await openCluster();
    const [a, b, c] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const properties = { n: 2, r: 2, w: 2 };
    await cluster.run(b.change({ kind: "put", name: BUCKET, properties, expect: "absent" }));
    const list = (key: string): string =>
      cluster.clusterConfig.layout
        .preferenceList(partitionOfRecordKey(recordKey(BUCKET, parseKey(utf8(key)))), 3)
        .join();
    const keys = Array.from({ length: 1_000 }, (_, i) => `k${i}`);
    const key = keys.find((it) => list(it) === [b.id, c.id, a.id].join()) ?? "";
    await cluster.run(b.put(key, "v", { bucket: BUCKET }));
    await replaceDisk(cluster, a);
    await cluster.run(b.delete(key, { bucket: BUCKET }));
    await cluster.time.advance(10_000);
    await replaceDisk(cluster, b);
    expect(valueOf(await cluster.run(c.get(key, { bucket: BUCKET })))).toBeUndefined();
  });

  test("when a write is retried after slow clocks were corrected", async () => {
    const slow = -3_600_000;
    const options = { forgetAfterMs: 90_000, antiEntropyEveryMs: 1_000 };
    const cluster = await openCluster({ wallOffsetsMs: [slow, slow, slow], options });
    const node = cluster.node(1);
    // Advance to shortly before the next GC sweep.
    await cluster.time.advance(40_000);
    const write = { writeId: writeIdOf("first") };
    await cluster.run(node.put("k", "v", write));
    await cluster.run(node.delete("k"));
    for (const { clock } of cluster.nodes) clock.wallOffsetMs = 0;
    await cluster.time.advance(60_000);
    await cluster.run(node.put("k", "v", { ...write, attempt: 2 }));
    await expectGone(cluster, "k");
  });
});

describe("tombstone GC keeps a live value", () => {
  test.each([
    [2, "replaced"],
    [1, "put back"],
  ] as const)("in a bucket of N = %i, when a disk is %s", async (n, how) => {
    const cluster = await openCluster();
    const node = cluster.node(1);
    const properties = { n, r: 1, w: n };
    await cluster.run(node.change({ kind: "put", name: BUCKET, properties, expect: "absent" }));
    const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
    for (const key of keys) await cluster.run(node.put(key, "v", { bucket: BUCKET }));
    await cluster.time.advance(10_000);
    const older = node.disk.copy();
    await cluster.run(node.put("other", "v", { w: 3 }));
    await cluster.time.advance(10_000);
    await replaceDisk(cluster, node, how === "replaced" ? new MemoryDisk() : older);
    for (const key of keys) {
      expect(valueOf(await cluster.run(node.get(key, { bucket: BUCKET })))).toBe("v");
    }
  });

  test("and repairs a replica that has silently lost it", async () => {
    const cluster = await openCluster();
    const node = cluster.node(1);
    await cluster.run(node.put("k", "v", { w: 3 }));
    await cluster.time.advance(10_000);
    node.kill();
    node.disk = without(node.disk, "k");
    await cluster.run(node.start());
    await cluster.time.advance(10_000);
    expect(holders(cluster, addressOf("k"))).toHaveLength(3);
  });

  test("on a rolled-back disk, even if one resync source has lost it", async () => {
    const cluster = await openCluster();
    const [a, b, c] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyOf(a, b, c);
    await cluster.run(a.put(key, "v", { w: 3 }));
    await cluster.time.advance(10_000);
    const older = a.disk.copy();
    await cluster.run(a.put("other", "v", { w: 3 }));
    await cluster.time.advance(10_000);
    for (const node of cluster.nodes) await cluster.run(node.stop());
    a.disk = older;
    c.disk = without(c.disk, key);
    // Keep anti-entropy from repairing the key first.
    const options = { antiEntropyKeysPerSecond: 0 };
    for (const node of cluster.nodes) await cluster.run(node.start(options));
    await until(cluster, () => !a.isInSync);
    await until(cluster, () => a.isInSync);
    expect(cluster.stored(key)[0]).toBe("v");
  });
});

describe("availability under tombstone GC", () => {
  test("a session that saw a collected tombstone can read through a restarted node while a replica is down", async () => {
    const cluster = await openCluster();
    const [a, b, down] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(a.put("k", "v"));
    const { session } = await cluster.run(a.delete("k", { session: "new" }));
    await untilCollected(cluster, "k");
    down.kill();
    await cluster.run(b.stop());
    await cluster.run(b.start());
    await cluster.time.advance(5_000);
    expect(valueOf(await cluster.run(b.get("k", { session })))).toBeUndefined();
  });

  test("writes with W=3 succeed after all clocks are set back by an hour", async () => {
    const cluster = await openCluster({
      bucket: { r: 3, w: 3 },
      options: { antiEntropyEveryMs: 10_000 },
    });
    // Stagger the nodes' anti-entropy passes.
    for (const node of cluster.nodes) {
      await cluster.time.advance(3_000);
      await cluster.run(node.stop());
      await cluster.run(node.start());
      await cluster.untilConnected();
    }
    await cluster.time.advance(60_000);
    for (const { clock } of cluster.nodes) clock.wallOffsetMs -= 3_600_000;
    await cluster.time.advance(60_000);
    for (const node of cluster.nodes) {
      const { quorum } = await cluster.run(node.put(node.id, "v"));
      expect(quorum.acked).toBe(3);
    }
  });

  test("a deleted key reads as absent when all disks are full and only some have collected its tombstone", async () => {
    const cluster = await openWithLateSweeps();
    const b = cluster.node(2);
    await cluster.run(b.put("k", "v", { w: 3 }));
    await cluster.run(b.delete("k", { w: 3 }));
    await until(cluster, () => holders(cluster, addressOf("k")).length < 3);
    expect(holders(cluster, addressOf("k"))).not.toEqual([]);
    for (const { disk } of cluster.nodes) disk.capacityBytes -= disk.freeBytes;
    await cluster.time.advance(10_000);
    await expectGone(cluster, "k");
  });

  test("a removed bucket's records are all purged, even if they overflow the commit queue", async () => {
    const options = { antiEntropyKeysPerSecond: 0, commitQueueMax: 20 };
    const cluster = await openCluster({ options });
    const node = cluster.node(1);
    await cluster.run(node.change({ kind: "put", name: BUCKET, properties: {}, expect: "absent" }));
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
    for (const key of keys) await cluster.run(node.put(key, "v", { bucket: BUCKET }));
    await cluster.run(node.change({ kind: "remove", name: BUCKET }));
    const isGone = (key: string): boolean =>
      node.disk.get(recordKey(BUCKET, parseKey(utf8(key)))) === undefined;
    const gone = cluster.time.runUntil(() => keys.every(isGone), { withinMs: 400_000 });
    await expect(gone).resolves.toBeUndefined();
  });
});
