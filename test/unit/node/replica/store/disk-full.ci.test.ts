// A node's actor id identifies it as the writer of a version.
// A node rejects client writes below `diskFreeBytesMin` of free space, and repairs below a quarter
// of that. After a batch fails for lack of space, it reopens its storage at the next poll (one a
// second) that finds enough space.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { PrePromisedBallots } from "../../../../../src/coordinator/sequencer/strong/pre-promised.ts";
import type { KvError } from "../../../../../src/core/errors.ts";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { metaKey } from "../../../../../src/node/replica/store/meta.ts";
import { PEER_REPORTS_MS_MAX } from "../../../../../src/node/cluster/resync/resync.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../../../support/virtual/virtual-node.ts";
import { put, summaryOf } from "../../../coordinator/batching/support.ts";

const CARTS = parseBucketName("carts");
const KEYS = ["k0", "k1", "k2", "k3", "k4", "k5"];
const MiB = 1024 * 1024;
const OPTIONS = { diskFreeBytesMin: MiB, recordCacheBytes: 0 };

/** Shrinks the disk so that only `freeBytes` remain free. */
function fillDisk({ disk }: VirtualNode, freeBytes: number): void {
  disk.capacityBytes -= disk.freeBytes - freeBytes;
}

/** Simulates deleting the files that filled the disk. */
function freeSpace({ disk }: VirtualNode): void {
  disk.capacityBytes += 100 * MiB;
}

async function openWithFullDisks(
  mode: "lww" | "siblings" | "strong",
  freeBytes: number,
): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ options: OPTIONS, bucket: { mode } });
  await cluster.untilFinalised();
  for (const key of KEYS) await cluster.run(cluster.node(1).put(key, "v"));
  for (const node of cluster.nodes) fillDisk(node, freeBytes);
  await cluster.time.advance(1_100);
  return cluster;
}

describe("full disks (N=3 R=2 W=2)", () => {
  test("one full disk causes no client errors, and the node recovers when space is freed", async () => {
    const cluster = await VirtualCluster.open({ options: OPTIONS });
    const n2 = cluster.node(2);
    fillDisk(n2, 100);
    for (let i = 0; i < 30; i++) {
      // Alternates between n1 and n3.
      const node = cluster.node(1 + 2 * (i % 2));
      await cluster.run(node.put(`key-${i}`, `value ${i}`));
      expect(valueOf(await cluster.run(node.get(`key-${i}`)))).toBe(`value ${i}`);
    }
    expect(valueOf(await cluster.run(n2.get("key-0")))).toBe("value 0");
    expect(n2.readOnly).toBe(true);
    freeSpace(n2);
    await cluster.time.advance(2_000);
    expect(n2.readOnly).toBe(false);
    expect(n2.storageErrors).toEqual([]);
    await cluster.run(n2.put("later", "v", { w: 3 }));
    // `valuesOnDisk` has one entry per node, starting with n1.
    expect(cluster.valuesOnDisk("later")).toEqual(["v", "v", "v"]);
  });

  test("a full node keeps serving reads, and adopts a new bucket once it has space", async () => {
    const cluster = await VirtualCluster.open({ options: OPTIONS });
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    await cluster.run(n1.put("k", "v"));
    fillDisk(n3, 100);
    await cluster.time.advance(3_000);
    const created = { kind: "put", name: CARTS, properties: {}, expect: "any" } as const;
    expect(valueOf(await cluster.run(n3.get("k")))).toBe("v");
    await cluster.run(n1.change(created));
    expect(n3.clusterConfig.buckets.has(CARTS)).toBe(false);
    freeSpace(n3);
    await cluster.time.advance(3_000);
    expect(n3.clusterConfig.buckets.has(CARTS)).toBe(true);
  });

  test("a write to a siblings bucket is not forwarded to a replica whose disk is full", async () => {
    const cluster = await VirtualCluster.open({
      nodes: 4,
      bucket: { mode: "siblings" },
      options: OPTIONS,
    });
    const [n1, n2, n3, n4] = [1, 2, 3, 4].map((number) => cluster.node(number));
    if (!n1 || !n2 || !n3 || !n4) throw new Error("expected four nodes");
    // The key's preference list has the replicas in this order.
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    fillDisk(n1, 100);
    await cluster.time.advance(5_000);
    await cluster.run(n4.put(key, "value"));
    const sequencers = cluster.requests
      .filter(({ kind }) => kind === "forward")
      .map(({ to }) => to);
    expect(sequencers).toEqual(["n2"]);
  });

  test("a write acknowledged after two full disks have recovered survives a power loss on both", async () => {
    const cluster = await VirtualCluster.open({ options: OPTIONS });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    for (const node of [n2, n3]) fillDisk(node, 10);
    const error = await cluster.errorOf(n1.put("full", "v"));
    expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown" });
    for (const node of [n2, n3]) freeSpace(node);
    // n2 and n3 have not reopened their storage yet.
    const early = await cluster.errorOf(n1.put("early", "v", { w: 3 }));
    expect(early).toMatchObject({ outcome: "unknown" });
    await cluster.time.advance(1_000);
    await cluster.run(n1.put("k", "v", { w: 3 }));
    for (const node of [n2, n3]) node.losePower();
    n1.kill();
    await cluster.run(Promise.all([n2.start(), n3.start()]));
    // The restarted nodes wait this long for n1 before they assume that it is down.
    await cluster.time.advance(PEER_REPORTS_MS_MAX);
    expect(valueOf(await cluster.run(n2.get("k")))).toBe("v");
  });

  test("a failed write that reached the disk becomes visible after the storage is reopened", async () => {
    const cluster = await VirtualCluster.open({ options: { diskFreeBytesMin: MiB } });
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    await cluster.run(n1.put("k", "before", { w: 3 }));
    expect(valueOf(await cluster.run(n2.get("k", { r: 1 })))).toBe("before");
    // With `applied`, the batch reaches the disk although it reports a failure.
    n2.disk.fail("batch", { kind: "no-space", applied: true });
    await cluster.run(n1.put("k", "maybe applied"));
    await cluster.time.advance(1_100);
    expect(valueOf(await cluster.run(n2.get("k", { r: 1 })))).toBe("maybe applied");
  });

  test("when all disks are nearly full, writes fail with no-space while reads and read repair continue", async () => {
    const cluster = await VirtualCluster.open({ options: OPTIONS });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("k", "v"));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    for (const node of cluster.nodes) fillDisk(node, MiB - 1);
    await cluster.time.advance(1_100);
    expect(await cluster.errorOf(n1.put("x", "v"))).toMatchObject({
      code: "no-space",
      status: 507,
      outcome: "not-applied",
      retry: "after",
    });
    expect(cluster.nodes.map(({ readOnly }) => readOnly)).toEqual([true, true, true]);
    expect(valueOf(await cluster.run(n3.get("k")))).toBe("v");
    expect(cluster.valuesOnDisk("k")).toEqual(["v", "v", "v"]);
    expect(cluster.valuesOnDisk("x")).toEqual([undefined, undefined, undefined]);
  });

  test.each(["lww", "siblings", "strong"] as const)(
    "disks that are too full for repairs accept deletes, alone and in a batch, down to a hard limit (%s)",
    async (mode) => {
      const cluster = await openWithFullDisks(mode, MiB / 5);
      const n1 = cluster.node(1);
      expect(await cluster.errorOf(n1.put("k0", "w"))).toMatchObject({ code: "no-space" });
      // Each node coordinates one, so some are forwarded.
      for (const [at, node] of cluster.nodes.entries()) await cluster.run(node.delete(`k${at}`));
      const items = ["k3", "k4"].map((key) => ({ ...put(key, "", key), content: undefined }));
      const results = await cluster.run(n1.operations.batch({ items, timeoutMs: undefined }));
      expect(results.map(summaryOf)).toEqual(["k3", "k4"]);
      for (const key of KEYS.slice(0, 5))
        expect(valueOf(await cluster.run(n1.get(key)))).toBeUndefined();
      for (const node of cluster.nodes) fillDisk(node, MiB / 10);
      await cluster.time.advance(1_100);
      expect(await cluster.errorOf(n1.delete("k5"))).toMatchObject({ outcome: "not-applied" });
    },
  );

  test("concurrent deletes of large strong values never fill the disks with their promises", async () => {
    const cluster = await VirtualCluster.open({ options: OPTIONS, bucket: { mode: "strong" } });
    const n1 = cluster.node(1);
    const keys = Array.from({ length: 30 }, (_, at) => `k${at}`);
    for (const key of keys) await cluster.run(n1.put(key, "v".repeat(50_000)));
    for (const node of cluster.nodes) fillDisk(node, MiB / 2);
    // Without its cached ballots, the proposer needs promises.
    await dropCachedBallots(cluster);
    const ends = await cluster.run(Promise.allSettled(keys.map((key) => n1.delete(key))));
    const codes = ends.map((end) =>
      end.status === "rejected" ? (end.reason as KvError).code : "ok",
    );
    expect(new Set(codes)).toEqual(new Set(["ok", "no-space"]));
    const lines = cluster.nodes.flatMap(({ telemetry }) => telemetry.lines);
    expect(lines.map(({ message }) => message)).not.toContain("the disk is full");
    for (const key of keys) {
      await cluster.time.advance(1_100);
      await cluster.run(n1.delete(key));
    }
  });

  test("nearly full disks accept a delete that leaves a sibling", async () => {
    const bucket = { mode: "siblings", blindWrites: "sibling" } as const;
    const cluster = await VirtualCluster.open({ options: OPTIONS, bucket });
    const n1 = cluster.node(1);
    const { context } = await cluster.run(n1.put("k", "deleted"));
    await cluster.run(n1.put("k", "kept"));
    for (const node of cluster.nodes) fillDisk(node, MiB / 5);
    await cluster.time.advance(1_100);
    await cluster.run(n1.delete("k", { context, w: 3 }));
    expect(valueOf(await cluster.run(n1.get("k")))).toBe("kept");
  });

  test("nearly full disks accept a lock and its release, and report an unmet condition as such", async () => {
    const cluster = await openWithFullDisks("strong", MiB / 2);
    const n1 = cluster.node(1);
    const absent = { condition: { ifNoneMatch: ["*"] }, ttlSeconds: 10 } as const;
    expect(await cluster.errorOf(n1.put("lock", "v", absent))).toMatchObject({
      outcome: "not-applied",
    });
    await cluster.run(n1.put("lock", "v", { ...absent, lease: true }));
    await cluster.run(n1.delete("lock", { condition: { ifMatch: ["*"] } }));
    // Without its cached ballot, the proposer proposes the value again.
    await dropCachedBallots(cluster);
    expect(await cluster.errorOf(n1.delete("k0", { condition: absent.condition }))).toMatchObject({
      code: "condition-unmet",
    });
  });

  test("a new node can join and take over partitions from a node too full even for repairs", async () => {
    const options = { ...OPTIONS, requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };
    const cluster = await VirtualCluster.open({ options });
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    const keys = Array.from({ length: 40 }, (_, i) => `key-${i}`);
    for (const key of keys) await cluster.run(n1.put(key, "v"));
    fillDisk(n3, MiB / 8);
    await cluster.time.advance(5_000);
    await cluster.join();
    expect(valueOf(await cluster.run(n3.get("key-0")))).toBe("v");
    await cluster.untilRebalanced();
    expect(keys.some((key) => n3.record(key) === undefined)).toBe(true);
  });

  test.each(["lww", "siblings", "strong"] as const)(
    "a node with a completely full disk still coordinates reads and writes (%s)",
    async (mode) => {
      const cluster = await VirtualCluster.open({ options: OPTIONS, bucket: { mode } });
      const n1 = cluster.node(1);
      fillDisk(n1, 10);
      await cluster.run(n1.put("detects-full-disk", "v").catch(() => undefined));
      await cluster.time.advance(500);
      for (let i = 0; i < 20; i++) {
        await cluster.run(n1.put(`key-${i}`, "v"));
        expect(valueOf(await cluster.run(n1.get(`key-${i}`)))).toBe("v");
        await cluster.time.advance(50);
      }
      expect(n1.readOnly).toBe(true);
      freeSpace(n1);
      await cluster.time.advance(2_000);
      expect(n1.readOnly).toBe(false);
      await cluster.run(n1.put("k", "v"));
    },
  );

  test("a hung disk does not delay a write that other replicas can store", async () => {
    const cluster = await VirtualCluster.open({ options: OPTIONS });
    const n1 = cluster.node(1);
    n1.disk.pause = (work) => (work === "sync" ? new Promise(() => {}) : Promise.resolve());
    await cluster.time.advance(1_000);
    const startedAt = cluster.time.now();
    await cluster.run(n1.put("k", "v"));
    expect(cluster.time.now() - startedAt).toBeLessThan(200);
  });

  test("a node writes under a new actor id (writer identity) after recovering from a full disk", async () => {
    const cluster = await VirtualCluster.open({ options: OPTIONS });
    const n1 = cluster.node(1);
    await cluster.run(n1.put("before", "v"));
    n1.disk.fail("batch", { kind: "no-space" });
    await cluster.run(n1.put("meanwhile", "v"));
    await cluster.time.advance(1_100);
    await cluster.run(n1.put("after", "v"));
    const actorOf = (key: string): string | undefined => n1.record(key)?.version.actor;
    // `n1.actor` is the actor id at startup. Its first 16 digits identify the data directory.
    expect(actorOf("before")).toBe(n1.actor);
    expect(actorOf("after")?.slice(0, 16)).toBe(n1.actor.slice(0, 16));
    expect(actorOf("after")).not.toBe(n1.actor);
  });

  test("a node that is too full to store a new actor id still coordinates a write, and recovers when space is freed", async () => {
    const { cluster, n1 } = await afterFailedCommit();
    fillDisk(n1, 10);
    await cluster.run(n1.put("k", "v"));
    expect(n1.telemetry.lines.filter(({ message }) => message === "bug")).toEqual([]);
    expect(n1.readOnly).toBe(true);
    freeSpace(n1);
    await cluster.time.advance(2_000);
    await cluster.run(n1.put("k", "v", { w: 3 }));
  });

  test("after failing to store its new actor id, a node acknowledges no write that a restart would lose", async () => {
    const { cluster, n1 } = await afterFailedCommit();
    n1.disk.fail("batch", { kind: "no-space", key: metaKey("identity") });
    await cluster.run(n1.put("k", "v"));
    const n2 = cluster.node(2);
    const early = await cluster.run(n2.put("early", "v", { w: 3 }).catch(() => "refused"));
    n1.kill();
    await cluster.run(n1.start());
    // The W=3 write may fail, but if it succeeded then n1 must still have it.
    expect(early === "refused" || n1.siblings("early") !== undefined).toBe(true);
    await cluster.run(n2.put("last", "v", { w: 3 }));
    expect(n1.siblings("last")).toBeDefined();
  });
});

test("a node that fails to start stops polling its free disk space", async () => {
  const cluster = VirtualCluster.stopped({ options: OPTIONS });
  const n1 = cluster.node(1);
  await cluster.run(n1.start());
  n1.kill();
  n1.disk.overwrite(metaKey("resync"), Uint8Array.of(1, 2, 3));
  expect(await cluster.errorOf(n1.start())).toMatchObject({ code: "directory-damaged" });
  fillDisk(n1, 100);
  await cluster.time.advance(5_000);
  // A poll would have noticed the full disk and set this to 1.
  expect(n1.telemetry.gauge("readOnly")).toBe(0);
});

/** n1 failed to store the last version that it sequenced, so its next write needs a new actor id. */
async function afterFailedCommit() {
  const cluster = await VirtualCluster.open({ options: OPTIONS, bucket: { mode: "siblings" } });
  const n1 = cluster.node(1);
  await cluster.run(n1.put("before", "v"));
  n1.disk.fail("batch", { kind: "no-space", key: storageKeyOf("before") });
  await cluster.run(n1.put("before", "w"));
  await cluster.time.advance(2_000);
  expect(n1.readOnly).toBe(false);
  return { cluster, n1 };
}

test("a disk that is full despite passing the free-space check (quota, inodes) stays readable", async () => {
  const options = { recordCacheBytes: 0, diskFreeBytesMin: 0 };
  const cluster = await VirtualCluster.open({ nodes: 1, options });
  const n1 = cluster.node(1);
  await cluster.run(n1.put("k", "v"));
  fillDisk(n1, 0);
  await cluster.errorOf(n1.put("more", "v"));
  await cluster.time.advance(5_000);
  expect(valueOf(await cluster.run(n1.get("k")))).toBe("v");
  freeSpace(n1);
  await cluster.time.advance(5_000);
  await cluster.run(n1.put("more", "v"));
});

test("a node with a full disk does not log a warning for every heartbeat of a restarted peer", async () => {
  const cluster = await VirtualCluster.open();
  const [n1, n2] = [cluster.node(1), cluster.node(2)];
  fillDisk(n2, 10);
  await cluster.time.advance(5_000);
  n1.kill();
  await cluster.run(n1.start());
  await cluster.time.advance(60_000);
  const warnings = n2.telemetry.lines.filter(({ level }) => level === "warn" || level === "error");
  expect(warnings.length).toBeLessThan(20);
});

/** As if they had been evicted. Also waits until the nodes have measured their free space. */
async function dropCachedBallots(cluster: VirtualCluster): Promise<void> {
  const take = vi.spyOn(PrePromisedBallots.prototype, "take").mockReturnValue(undefined);
  onTestFinished(() => take.mockRestore());
  await cluster.time.advance(1_100);
}
