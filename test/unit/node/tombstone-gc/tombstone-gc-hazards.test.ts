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

/** Deletes are dropped as soon as the rule allows it, and lost disks are copied at once. */
const SOON = {
  antiEntropyKeysPerSecond: 1_000_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 500,
  requestTimeoutMaxMs: 2_000,
};
const FEW = parseBucketName("few");

function opened({ options, ...others }: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  return VirtualCluster.open({ ...others, options: { ...SOON, ...options } });
}

/** The first node drops deletes a while after the others. */
async function openedWithLateSweeps(): Promise<VirtualCluster> {
  const cluster = await opened({ options: { forgetAfterMs: 4_000 } });
  const late = cluster.node(1);
  await cluster.run(late.stop());
  await cluster.time.advance(1_000);
  await cluster.run(late.start());
  await cluster.connected();
  return cluster;
}

function until(cluster: VirtualCluster, condition: () => boolean): Promise<void> {
  return cluster.time.runUntil(condition, { withinMs: 60_000 });
}

function holders({ nodes }: VirtualCluster, address: RecordKey): readonly VirtualNode[] {
  return nodes.filter(({ disk }) => disk.get(address) !== undefined);
}

async function untilForgotten(cluster: VirtualCluster, key: string): Promise<void> {
  await until(cluster, () => holders(cluster, addressOf(key)).length === 0);
  // Peers have heard by then how far each directory has come.
  await cluster.time.advance(10_000);
}

/** Its node starts on another disk, and copies from the others what that lacks. */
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

/** The disk has lost the key's row, and does not know it. */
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

describe("a deleted key does not come back", () => {
  test("with a directory from before an unsynced delete", async () => {
    const cluster = await openedWithLateSweeps();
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

  test("where those who could tell lost their disks before, and a fourth member is away", async () => {
    const cluster = await opened({ nodes: 4 });
    const [a, b, c, away] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)];
    const key = cluster.keyOf(a, b, c);
    await cluster.run(b.put(key, "v", { w: 3 }));
    await cluster.time.advance(1_000);
    const older = a.disk.copy();
    await cluster.run(b.delete(key));
    await untilForgotten(cluster, key);
    away.kill();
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

  test("with an older disk whose only source was copied while a member was away", async () => {
    const cluster = await opened({ nodes: 4, bucket: { r: 1, w: 3 } });
    const [a, b, c, away] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)];
    const key = cluster.keyOf(a, b, c);
    await cluster.run(b.put(key, "v"));
    await cluster.time.advance(1_000);
    const older = a.disk.copy();
    await cluster.run(b.delete(key));
    await untilForgotten(cluster, key);
    away.kill();
    await replaceDisk(cluster, b);
    await replaceDisk(cluster, a, older);
    await expectGone(cluster, key);
  });

  test("with an older disk that cannot always be read", async () => {
    const cluster = await opened();
    const [a, b] = [cluster.node(1), cluster.node(2)];
    await cluster.run(b.put("k", "v", { w: 3 }));
    await cluster.time.advance(1_000);
    const older = a.disk.copy();
    await cluster.run(b.delete("k"));
    await untilForgotten(cluster, "k");
    a.kill();
    a.disk = older;
    await cluster.run(a.start());
    await until(cluster, () => !a.isInSync);
    a.disk.fail("getMany", { times: 5 });
    await until(cluster, () => a.isInSync);
    await expectGone(cluster, "k");
  });

  test("from a node that is none of its replicas", async () => {
    const cluster = await opened();
    const [a, b, c] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const given = { n: 2, r: 2, w: 2 };
    await cluster.run(b.change({ kind: "put", name: FEW, given, expect: "absent" }));
    const list = (key: string): string =>
      cluster.clusterConfig.layout
        .preferenceList(partitionOfRecordKey(recordKey(FEW, parseKey(utf8(key)))), 3)
        .join();
    const keys = Array.from({ length: 1_000 }, (_, i) => `k${i}`);
    const key = keys.find((it) => list(it) === [b.id, c.id, a.id].join()) ?? "";
    await cluster.run(b.put(key, "v", { bucket: FEW }));
    await replaceDisk(cluster, a);
    await cluster.run(b.delete(key, { bucket: FEW }));
    await cluster.time.advance(10_000);
    await replaceDisk(cluster, b);
    expect(valueOf(await cluster.run(c.get(key, { bucket: FEW })))).toBeUndefined();
  });

  test("by a retry, when slow clocks have been set right since", async () => {
    const slow = -3_600_000;
    const options = { forgetAfterMs: 90_000, antiEntropyEveryMs: 1_000 };
    const cluster = await opened({ wallOffsetsMs: [slow, slow, slow], options });
    const node = cluster.node(1);
    // Shortly before deletes are dropped next.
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

describe("what lives stays", () => {
  test.each([
    [2, "replaced"],
    [1, "put back"],
  ] as const)("in a bucket of N = %i, when a disk is %s", async (n, how) => {
    const cluster = await opened();
    const node = cluster.node(1);
    const given = { n, r: 1, w: n };
    await cluster.run(node.change({ kind: "put", name: FEW, given, expect: "absent" }));
    const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
    for (const key of keys) await cluster.run(node.put(key, "v", { bucket: FEW }));
    await cluster.time.advance(10_000);
    const older = node.disk.copy();
    await cluster.run(node.put("other", "v", { w: 3 }));
    await cluster.time.advance(10_000);
    await replaceDisk(cluster, node, how === "replaced" ? new MemoryDisk() : older);
    for (const key of keys) {
      expect(valueOf(await cluster.run(node.get(key, { bucket: FEW })))).toBe("v");
    }
  });

  test("on a replica that has lost a row without a word", async () => {
    const cluster = await opened();
    const node = cluster.node(1);
    await cluster.run(node.put("k", "v", { w: 3 }));
    await cluster.time.advance(10_000);
    node.kill();
    node.disk = without(node.disk, "k");
    await cluster.run(node.start());
    await cluster.time.advance(10_000);
    expect(holders(cluster, addressOf("k"))).toHaveLength(3);
  });

  test("on an older disk, although one of its sources has lost it", async () => {
    const cluster = await opened();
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
    // No comparison has come to the key yet.
    const options = { antiEntropyKeysPerSecond: 0 };
    for (const node of cluster.nodes) await cluster.run(node.start(options));
    await until(cluster, () => !a.isInSync);
    await until(cluster, () => a.isInSync);
    expect(cluster.stored(key)[0]).toBe("v");
  });
});

describe("requests go on", () => {
  test("of a session that has seen what was forgotten, with one replica down and a node that knows of nothing", async () => {
    const cluster = await opened();
    const [a, b, down] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(a.put("k", "v"));
    const { session } = await cluster.run(a.delete("k", { session: "new" }));
    await untilForgotten(cluster, "k");
    down.kill();
    await cluster.run(b.stop());
    await cluster.run(b.start());
    await cluster.time.advance(5_000);
    expect(valueOf(await cluster.run(b.get("k", { session })))).toBeUndefined();
  });

  test("when all clocks are set back, and writes learn from one replica and need all", async () => {
    const cluster = await opened({
      bucket: { r: 3, w: 3 },
      options: { antiEntropyEveryMs: 10_000 },
    });
    // Each node compares at its own times.
    for (const node of cluster.nodes) {
      await cluster.time.advance(3_000);
      await cluster.run(node.stop());
      await cluster.run(node.start());
      await cluster.connected();
    }
    await cluster.time.advance(60_000);
    for (const { clock } of cluster.nodes) clock.wallOffsetMs -= 3_600_000;
    await cluster.time.advance(60_000);
    for (const node of cluster.nodes) {
      const { quorum } = await cluster.run(node.put(node.id, "v"));
      expect(quorum.acked).toBe(3);
    }
  });

  test("for deleted keys on full disks of which only some have dropped them", async () => {
    const cluster = await openedWithLateSweeps();
    const b = cluster.node(2);
    await cluster.run(b.put("k", "v", { w: 3 }));
    await cluster.run(b.delete("k", { w: 3 }));
    await until(cluster, () => holders(cluster, addressOf("k")).length < 3);
    expect(holders(cluster, addressOf("k"))).not.toEqual([]);
    for (const { disk } of cluster.nodes) disk.capacityBytes -= disk.freeBytes;
    await cluster.time.advance(10_000);
    await expectGone(cluster, "k");
  });

  test("to drop what removed buckets held, also where the commit queue was full", async () => {
    const options = { antiEntropyKeysPerSecond: 0, commitQueueMax: 20 };
    const cluster = await opened({ options });
    const node = cluster.node(1);
    await cluster.run(node.change({ kind: "put", name: FEW, given: {}, expect: "absent" }));
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
    for (const key of keys) await cluster.run(node.put(key, "v", { bucket: FEW }));
    await cluster.run(node.change({ kind: "remove", name: FEW }));
    const isGone = (key: string): boolean =>
      node.disk.get(recordKey(FEW, parseKey(utf8(key)))) === undefined;
    const gone = cluster.time.runUntil(() => keys.every(isGone), { withinMs: 400_000 });
    await expect(gone).resolves.toBeUndefined();
  });
});
