import { describe, expect, test } from "vitest";
import { hex } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { parseRecordKey } from "../../../../src/core/record-key.ts";
import { metaKey } from "../../../../src/node/store/meta.ts";
import { salvageDatabase } from "../../../../src/node/resync/salvage.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);

/** Acknowledges a value of every key, at W=2 unless the bucket says otherwise. */
async function writeAll(cluster: VirtualCluster, by: VirtualNode, value: string): Promise<void> {
  for (const key of KEYS) await cluster.run(by.put(key, value));
}

function recordsOf({ disk }: VirtualNode): readonly string[] {
  const records = disk.entries().filter(([key]) => parseRecordKey(key) !== undefined);
  return records.map(([key, value]) => `${hex(key)}=${hex(value)}`);
}

/** Starts the node again on this disk. */
async function restartOn(
  cluster: VirtualCluster,
  node: VirtualNode,
  disk: MemoryDisk,
  options: Parameters<VirtualNode["start"]>[0] = {},
  prepare: (before: MemoryDisk, disk: MemoryDisk) => Promise<void> = () => Promise.resolve(),
): Promise<void> {
  node.kill();
  await prepare(node.disk, disk);
  node.disk = disk;
  await cluster.run(node.start(options));
}

/** As a start does that finds its database damaged. */
async function salvage(damaged: MemoryDisk, fresh: MemoryDisk): Promise<void> {
  const [from, to] = [await damaged.open(), await fresh.open()];
  await salvageDatabase({ from, to });
  await Promise.all([from.close(), to.close()]);
}

/** Acknowledges a value of every key on two nodes, of which the third hears nothing. */
async function writeThrough(
  cluster: VirtualCluster,
  [by, other]: readonly [VirtualNode, VirtualNode],
  value: string,
): Promise<void> {
  const third = cluster.nodes.find((node) => node !== by && node !== other);
  if (third === undefined) throw new Error("there are three nodes");
  cluster.cut([third], [by, other]);
  await writeAll(cluster, by, value);
  cluster.heal([third], [by, other]);
  await cluster.connected();
}

test("a peer that was rolled back takes nobody for lost who has been whole since (N=3 R=W=2)", async () => {
  const cluster = await VirtualCluster.open({ options: { requestTimeoutMaxMs: 2_000 } });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const whole = () => cluster.time.runUntil(() => cluster.nodes.every((node) => node.isInSync));
  await writeAll(cluster, n1, "a");
  await cluster.time.advance(10_000);
  const older = n3.disk.copy();
  // The last of three directories: of the first one only peers can tell it.
  for (const _ of [2, 3]) {
    await restartOn(cluster, n2, new MemoryDisk());
    await cluster.connected();
    await whole();
    await cluster.time.advance(10_000);
  }
  await writeAll(cluster, n1, "b");
  await cluster.time.advance(10_000);
  // In the run that copied everything it would be covered whatever a peer remembers.
  await restartOn(cluster, n2, n2.disk);
  await cluster.connected();
  await restartOn(cluster, n3, older);
  await cluster.connected();
  expect([n2.isInSync, n3.isInSync]).toEqual([true, false]);
  await whole();
});

describe("a restart on the same directory", () => {
  test.each(["kill", "losePower", "stop"] as const)(
    "(%s) is whole at once, also while another node is down",
    async (end) => {
      const cluster = await VirtualCluster.open();
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      await writeAll(cluster, n2, "v");
      n3.kill();
      await cluster.run(Promise.resolve(n1[end]()));
      await cluster.run(n1.start());
      expect(n1.resync).toBeUndefined();
      await cluster.time.runUntil(() => n1.sees(n2) && n2.sees(n1));
      await cluster.time.advance(10_000);
      expect(n1.resync).toBeUndefined();
      for (const key of KEYS) expect(valueOf(await cluster.run(n1.get(key)))).toBe("v");
    },
  );
});

describe("a directory that lacks what its node acknowledged (N=3 R=W=2)", () => {
  interface Loss {
    /** Leaves n1 started on a directory without `new`, which n1 and n2 alone acknowledged. */
    readonly lose: (cluster: VirtualCluster, n1: VirtualNode) => Promise<() => Promise<void>>;
  }

  const LOSSES: readonly (readonly [string, Loss])[] = [
    [
      "wiped",
      {
        lose: async (cluster, n1) => () => restartOn(cluster, n1, new MemoryDisk()),
      },
    ],
    [
      "salvaged",
      {
        lose: async (cluster, n1) => () =>
          restartOn(cluster, n1, new MemoryDisk(), {}, async (damaged, fresh) => {
            const [key = new Uint8Array(0)] =
              damaged.entries().find(([at]) => at[0] === 0x72) ?? [];
            damaged.rot(key, new Uint8Array(50));
            const [from, to] = [await damaged.open(), await fresh.open()];
            const { kept, damaged: lost } = await salvageDatabase({ from, to });
            expect([kept, lost]).toEqual([KEYS.length - 1, 1]);
            await Promise.all([from.close(), to.close()]);
          }),
      },
    ],
    [
      "restored from a copy of a stopped node",
      {
        async lose(cluster, n1) {
          await cluster.run(n1.stop());
          const copy = n1.disk.copy();
          await cluster.run(n1.start());
          await cluster.connected();
          return () => restartOn(cluster, n1, copy);
        },
      },
    ],
    [
      "rolled back to a copy of the running node",
      {
        async lose(cluster, n1) {
          const copy = n1.disk.copy();
          return () => restartOn(cluster, n1, copy);
        },
      },
    ],
    [
      "exchanged for one that it had long ago",
      {
        async lose(cluster, n1) {
          const long = n1.disk.copy();
          await restartOn(cluster, n1, new MemoryDisk());
          await cluster.time.advance(1_000);
          await cluster.connected();
          await cluster.whole();
          return () => restartOn(cluster, n1, long);
        },
      },
    ],
  ];

  test.each(LOSSES)(
    "%s: acknowledged writes are read meanwhile and after, and it ends byte-equal",
    async (_name, { lose }) => {
      const cluster = await VirtualCluster.open();
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      await writeAll(cluster, n1, "old");
      await cluster.time.advance(10_000);
      const restart = await lose(cluster, n1);
      const actors = new Set([n1.actor]);
      // On n1 and n2 alone: a read quorum of n1 and n3 would not find it once n1 has lost it.
      await writeThrough(cluster, [n1, n2], "new");
      await cluster.time.advance(1_000);
      // Before it can copy anything from n2, whatever it is asked.
      n2.clock.pause();
      await restart();
      await cluster.time.advance(500);
      expect(n1.resync).toMatchObject({ partitions: 256 });
      for (const key of KEYS.slice(0, 10)) {
        for (const node of [n1, n3]) {
          const read = node.get(key, { timeoutMs: 200 });
          expect((await cluster.errorOf(read)).code).toMatch(
            /^(read-(timeout|unavailable)|starting-or-draining)$/,
          );
        }
      }
      n2.clock.resume();
      await cluster.connected();
      for (const key of KEYS.slice(0, 10)) {
        for (const node of cluster.nodes) {
          expect(valueOf(await cluster.run(node.get(key)))).toBe("new");
        }
      }
      await cluster.whole();
      expect(recordsOf(n1)).toEqual(recordsOf(n2));
      // Now n1 alone has to know what n3 never heard of.
      n2.kill();
      for (const key of KEYS) {
        for (const node of [n1, n3]) expect(valueOf(await cluster.run(node.get(key)))).toBe("new");
      }
      for (const node of cluster.nodes) expect(recordsOf(node)).toEqual(recordsOf(n2));
      await cluster.run(n2.start());
      await cluster.connected();
      // Whole for good: nobody holds the lost directory against it any more.
      await cluster.time.advance(10_000);
      for (const node of cluster.nodes) expect(node.resync).toBeUndefined();
      n1.kill();
      await cluster.run(n1.start());
      await cluster.time.advance(10_000);
      expect(n1.resync).toBeUndefined();
      expect(actors).not.toContain(n1.actor);
    },
  );

  test("takes writes and counts toward W while it resynchronises", async () => {
    const cluster = await VirtualCluster.open({ options: { resyncBytesPerSecond: 500 } });
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    await writeAll(cluster, n1, "v".repeat(2_000));
    await restartOn(cluster, n1, new MemoryDisk());
    await cluster.connected();
    await cluster.time.advance(1_000);
    const partitions = n1.resync?.partitions ?? 0;
    expect(partitions).toBeGreaterThan(100);
    for (const key of KEYS) {
      expect((await cluster.run(n2.put(key, "w", { w: 3 }))).quorum.acked).toBe(3);
      expect((await cluster.run(n1.put(key, "x"))).quorum.acked).toBeGreaterThanOrEqual(2);
    }
    expect(n1.resync?.partitions).toBeGreaterThan(0);
  });

  test("waits for as many sources as there must be, says for whom, and goes on by itself", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    await writeAll(cluster, n1, "v");
    n3.kill();
    await restartOn(cluster, n1, new MemoryDisk());
    await cluster.time.advance(60_000);
    expect(n1.resync).toMatchObject({
      cause: "lost",
      partitions: 256,
      awaited: [{ node: "n3", what: "a copy of its partitions: unreachable" }],
    });
    await cluster.run(n3.start());
    await cluster.whole();
    expect(recordsOf(n1)).toEqual(recordsOf(n3));
  });

  test("is copied from the one node that is left where W=3 acknowledged everything", async () => {
    const cluster = await VirtualCluster.open({ bucket: { r: 1, w: 3 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await writeAll(cluster, n1, "v");
    await cluster.time.advance(1_000);
    n2.kill();
    await restartOn(cluster, n1, new MemoryDisk());
    await restartOn(cluster, n2, new MemoryDisk());
    await cluster.whole();
    expect([n1, n2].map(recordsOf)).toEqual([recordsOf(n3), recordsOf(n3)]);
  });

  test("with data loss accepted is whole at once, as somebody new, and stays so", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await writeAll(cluster, n1, "v");
    await cluster.time.advance(1_000);
    n3.kill();
    await restartOn(cluster, n1, new MemoryDisk());
    await cluster.time.advance(1_000);
    expect(n1.resync).toMatchObject({ cause: "lost" });
    n1.kill();
    await cluster.run(n1.start({ acceptDataLoss: true }));
    expect(n1.resync).toBeUndefined();
    expect(n1.telemetry.lines.find(({ level }) => level === "warn")?.message).toMatch(/accepted/);
    await cluster.time.runUntil(() => n1.sees(n2) && n2.sees(n1));
    await cluster.time.advance(2_000);
    expect(n1.resync).toBeUndefined();
    n1.kill();
    await cluster.run(n1.start());
    await cluster.time.advance(2_000);
    expect(n1.resync).toBeUndefined();
    for (const key of KEYS) expect(valueOf(await cluster.run(n2.get(key)))).toBe("v");
  });

  test("two wiped nodes do not make each other whole", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await writeAll(cluster, n1, "v");
    await Promise.all([n1, n2].map((node) => restartOn(cluster, node, new MemoryDisk())));
    await cluster.time.advance(60_000);
    expect(n1.resync).toMatchObject({
      cause: "lost",
      partitions: 256,
      awaited: [{ node: "n2", what: "a copy of its partitions: resynchronising" }],
    });
    // What both lost is gone; what n3 has is not.
    n2.kill();
    await cluster.run(n2.start({ acceptDataLoss: true }));
    await cluster.whole();
    expect(recordsOf(n1)).toEqual(recordsOf(n3));
  });

  test("is told again when it died before it had written down what it was told", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    await writeAll(cluster, n1, "v");
    n1.kill();
    n1.disk = new MemoryDisk();
    await cluster.run(n1.start());
    n1.disk.pause = (work) => (work === "batch" ? new Promise(() => {}) : Promise.resolve());
    await cluster.time.advance(2_000);
    expect(n1.resync).toMatchObject({ cause: "lost", partitions: 256 });
    n1.losePower();
    n1.disk.pause = () => Promise.resolve();
    await cluster.run(n1.start());
    expect(n1.resync).toMatchObject({ cause: "new", partitions: 256 });
    await cluster.connected();
    await cluster.whole();
    expect(recordsOf(n1)).toEqual(recordsOf(n3));
  });

  test("is found out although it has gone on and was restarted before whoever remembers more is back", async () => {
    const cluster = await VirtualCluster.open({ options: { requestTimeoutMaxMs: 2_000 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n1.put("k", "old"));
    await cluster.time.advance(10_000);
    n3.kill();
    const older = n1.disk.copy();
    await cluster.run(n1.put("k", "new"));
    await cluster.time.advance(10_000);
    n2.kill();
    await restartOn(cluster, n1, older);
    await cluster.run(n3.start());
    await cluster.time.runUntil(() => n1.sees(n3) && n3.sees(n1));
    await cluster.time.advance(3_000);
    for (let i = 0; i < 10; i++) await cluster.run(n1.put(`more-${i}`, "v"));
    await restartOn(cluster, n1, n1.disk);
    await cluster.run(n2.start());
    await cluster.connected();
    await cluster.time.advance(10_000);
    expect(n1.telemetry.lines.some(({ message }) => message.includes("resync complete"))).toBe(
      true,
    );
    expect(valueOf(await cluster.run(n1.get("k")))).toBe("new");
  });

  test("mints siblings under no name that its lost run may have had: what that one minted stays", async () => {
    const cluster = await VirtualCluster.open({
      bucket: { mode: "siblings" },
      options: { requestTimeoutMaxMs: 2_000 },
    });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyOf(n1, n2, n3);
    await cluster.run(n1.stop());
    const older = n1.disk.copy();
    n3.kill();
    await cluster.run(n1.start());
    await cluster.time.advance(10_000);
    await cluster.run(n1.put(key, "lost with the disk, kept by n2"));
    await cluster.time.advance(10_000);
    n2.kill();
    await restartOn(cluster, n1, older);
    await cluster.run(n3.start());
    await cluster.time.runUntil(() => n1.sees(n3) && n3.sees(n1));
    await cluster.time.advance(5_000);
    await cluster.run(n1.put(key, "before"));
    const { context } = await cluster.run(n1.get(key));
    await cluster.run(n1.put(key, "after", { context }));
    await cluster.run(n2.start());
    await cluster.connected();
    await cluster.time.advance(20_000);
    const { siblings } = await cluster.run(n2.get(key, { r: 3 }));
    const values = siblings.map((version) => valueOf({ version }) ?? "");
    expect(values.toSorted()).toEqual(["after", "lost with the disk, kept by n2"]);
  });

  test("remembers what it was told while its disk was full, whatever it has committed since", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n1.put("k", "old"));
    await cluster.time.advance(1_000);
    const older = n1.disk.copy();
    await cluster.run(n1.put("k", "new"));
    await cluster.time.advance(1_000);
    await restartOn(cluster, n1, older);
    n1.disk.fail("batch", { kind: "no-space", key: metaKey("identity") });
    await cluster.time.runUntil(() => n1.readOnly);
    await cluster.time.runUntil(() => !n1.readOnly);
    const complaints = n1.telemetry.lines.filter(({ message }) => /could not store/.test(message));
    // One for each peer that told it, not one for each heartbeat.
    expect(complaints.length).toBeLessThanOrEqual(2);
    // More than it lacks: its peers remember no greater position of it any more.
    for (const key of KEYS) await cluster.run(n2.put(key, "v", { w: 3 }));
    await cluster.time.advance(1_000);
    n1.kill();
    await cluster.run(n1.start());
    await cluster.connected();
    expect(n1.resync).toMatchObject({ cause: "lost", partitions: 256 });
    await cluster.whole();
    expect(recordsOf(n1)).toEqual(recordsOf(n3));
  });

  test("is salvaged where one record was in quarantine for good (W=1): it is no more", async () => {
    const options = { recordCacheBytes: 0 };
    const cluster = await VirtualCluster.open({ bucket: { r: 1, w: 1 }, options });
    const n1 = cluster.node(1);
    await cluster.run(n1.put("k", "before"));
    await cluster.time.advance(100);
    n1.rot("k");
    await cluster.run(n1.get("k"));
    await cluster.run(n1.put("k", "after"));
    await cluster.time.advance(100_000);
    expect(n1.telemetry.gauge("quarantinedRecords")).toBe(1);
    await restartOn(cluster, n1, new MemoryDisk(), {}, salvage);
    await cluster.connected();
    await cluster.whole();
    expect(valueOf(await cluster.run(n1.get("k", { r: 3 })))).toBe("after");
    expect(n1.telemetry.gauge("quarantinedRecords")).toBe(0);
  });

  test("is copied also where a commit queue holds less than a page", async () => {
    const cluster = await VirtualCluster.open({ options: { commitQueueMax: 1 } });
    const n1 = cluster.node(1);
    await writeAll(cluster, n1, "v");
    await restartOn(cluster, n1, new MemoryDisk());
    await cluster.whole();
    expect(recordsOf(n1)).toHaveLength(KEYS.length);
  });

  test("copies again only what it had not copied when it died", async () => {
    const cluster = await VirtualCluster.open({ options: { resyncBytesPerSecond: 20_000 } });
    const n1 = cluster.node(1);
    await writeAll(cluster, n1, "v".repeat(2_000));
    await restartOn(cluster, n1, new MemoryDisk());
    await cluster.time.runUntil(() => (n1.telemetry.gauge("resyncPartitions") ?? 0) < 128);
    n1.losePower();
    await cluster.run(n1.start());
    expect(n1.resync?.partitions).toBeLessThan(128);
    await cluster.time.advance(1_000);
    expect(n1.resync?.partitions).toBeLessThan(128);
    await cluster.whole();
    expect(recordsOf(n1)).toEqual(recordsOf(cluster.node(2)));
  });

  test("says that it is not whole as long as it refuses, also when its disk is full meanwhile", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await cluster.time.advance(1_000);
    await restartOn(cluster, n1, new MemoryDisk());
    const missing = () => n1.telemetry.gauge("resyncPartitions") ?? 0;
    await cluster.time.runUntil(() => missing() < 250);
    n1.disk.capacityBytes -= n1.disk.freeBytes;
    for (let passedMs = 0; missing() > 0; passedMs += 10) {
      if (passedMs === 5_000) n1.disk.capacityBytes += 2 ** 30;
      await cluster.time.advance(10);
      expect(n1.isInSync).toBe(missing() === 0);
    }
  });

  test("is copied while a load of writes goes on, and ends byte-equal", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await writeAll(cluster, n2, "before");
    await restartOn(cluster, n1, new MemoryDisk());
    const acknowledged = new Map<string, string>();
    let round = 0;
    while (!n1.isInSync || round === 0) {
      round += 1;
      const by = round % 2 === 0 ? n2 : n3;
      const key = KEYS[(round * 7) % KEYS.length] ?? "";
      await cluster.run(by.put(key, `round ${round}`));
      acknowledged.set(key, `round ${round}`);
      expect(valueOf(await cluster.run(n3.get(key)))).toBe(`round ${round}`);
      await cluster.time.advance(20);
    }
    expect(round).toBeGreaterThan(100);
    for (const [key, value] of acknowledged) {
      for (const node of cluster.nodes) {
        expect(valueOf(await cluster.run(node.get(key, { r: 3 })))).toBe(value);
      }
    }
    await cluster.time.advance(1_000);
    for (const node of cluster.nodes) expect(recordsOf(node)).toEqual(recordsOf(n2));
  });

  test("a source with a damaged record is none: the partition waits", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    await writeAll(cluster, n1, "v");
    const [key = new Uint8Array(0), value] =
      n2.disk.entries().find(([at]) => parseRecordKey(at) !== undefined) ?? [];
    const rotten = Uint8Array.from(value ?? []);
    rotten[20] = (rotten[20] ?? 0) ^ 1;
    n2.disk.rot(key, rotten);
    await restartOn(cluster, n1, new MemoryDisk());
    await cluster.time.advance(60_000);
    expect(n1.resync).toMatchObject({
      partitions: 1,
      awaited: [{ node: "n2", what: "a copy of its partitions: damaged-record" }],
    });
  });
});

test("the only node of a cluster knows its buckets after a salvage", async () => {
  const cluster = await VirtualCluster.open({ nodes: 1 });
  const n1 = cluster.node(1);
  const bucket = parseBucketName("carts");
  const given = { mode: "siblings" } as const;
  await cluster.run(n1.change({ kind: "put", name: bucket, given, expect: "absent" }));
  await cluster.run(n1.put("k", "v", { bucket }));
  await restartOn(cluster, n1, new MemoryDisk(), {}, salvage);
  expect(valueOf(await cluster.run(n1.get("k", { bucket })))).toBe("v");
});

describe("what peers remember", () => {
  test("is written down within seconds also of a node that then rests, and not again", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await writeAll(cluster, n1, "v");
    const older = n1.disk.copy();
    await writeAll(cluster, n1, "w");
    await cluster.time.advance(10_000);
    const batches = cluster.nodes.map(({ disk }) => disk.calls.batch);
    await cluster.time.advance(60_000);
    expect(cluster.nodes.map(({ disk }) => disk.calls.batch)).toEqual(batches);
    for (const node of [n2, n3]) {
      node.kill();
      await cluster.run(node.start());
    }
    await restartOn(cluster, n1, older);
    await cluster.connected();
    expect(n1.resync).toMatchObject({ cause: "lost", partitions: 256 });
  });
});

test("what a source holds is copied once while another that is needed is away, and all of it when that is back", async () => {
  const cluster = await VirtualCluster.open();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await writeAll(cluster, n2, "v");
  await cluster.time.advance(100);
  n3.kill();
  await restartOn(cluster, n1, new MemoryDisk());
  await cluster.time.advance(600_000);
  expect(n1.telemetry.count("resyncRecords")).toBe(KEYS.length);
  const copiedBytes = n1.telemetry.count("resyncBytes");
  expect(copiedBytes).toBeGreaterThan(KEYS.join("").length);
  expect(recordsOf(n1)).toEqual(recordsOf(n2));
  expect(n1.isInSync).toBe(false);
  await cluster.run(n3.start());
  await cluster.time.runUntil(() => n1.isInSync, { withinMs: 60_000 });
  expect(n1.telemetry.count("resyncRecords")).toBe(3 * KEYS.length);
  expect(n1.telemetry.count("resyncBytes")).toBe(3 * copiedBytes);
});
