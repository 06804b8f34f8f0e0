// A mirrored cluster keeps tombstones until the other cluster has them. Above `retainedBytesMax` it
// "detaches": replication stops and the tombstones are collected. A reseed then replaces one cluster's
// copy with the other's. In a two-way mirror, the discarded copy is first merged into the other.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET, type Mode } from "../../../../../src/core/buckets/bucket.ts";
import { siteReport } from "../../../../../src/core/mirror/site-report.ts";
import { ownActorPrefixes } from "../../../../../src/node/maintenance/mirror/local-site.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { differingKeys, MODES, reseed, valuesAt, writeAt } from "./support.ts";

const RETENTION_SECONDS = 3_600;
/** Several rounds of tombstone collection. */
const COLLECTION_MS = 60_000;

const FAST_GC = {
  forgetAfterMs: 4_000,
  requestTimeoutMaxMs: 2_000,
  antiEntropyKeysPerSecond: 10_000,
  antiEntropyEveryMs: 4_000,
  clockOffsetMaxMs: 500,
};

function openSites(mode: Mode = "lww", options = {}): Promise<TwoSites> {
  return TwoSites.open({
    nodes: 1,
    bucket: { mode, deletesKeptSeconds: RETENTION_SECONDS },
    options: { ...FAST_GC, ...options },
  });
}

/** Moves all clocks past the tombstones' retention period, and lets garbage collection run. */
async function passRetention({ a, b, time }: TwoSites): Promise<void> {
  for (const node of [...a.nodes, ...b.nodes]) node.wallOffsetMs += 1_000 * RETENTION_SECONDS;
  await time.advance(COLLECTION_MS);
}

test("a mirrored bucket's tombstone is garbage-collected only after the other cluster has received it", async () => {
  const sites = await openSites();
  await writeAt(sites, "a", { k: "1" });
  // Mirrors the bucket from cluster a to cluster b, and waits for the initial copy.
  await sites.mirror({ twoWay: true });
  sites.network.cut();
  // Writing undefined deletes the key.
  await writeAt(sites, "a", { k: undefined });
  await passRetention(sites);
  expect((await sites.status("a")).retainedBytes).toBeGreaterThan(0);

  sites.network.heal();
  await sites.time.advance(COLLECTION_MS);
  expect([sites.a.node(1).record("k"), sites.b.node(1).record("k")]).toEqual([
    undefined,
    undefined,
  ]);
});

test("a reseed (full recopy) of a two-way mirror keeps both clusters' writes and deletes, even after tombstone GC", async () => {
  const sites = await openSites();
  await writeAt(sites, "a", { deletedAtA: "1", deletedAtB: "1", changed: "1" });
  // With a limit of 1 byte, any retained tombstone detaches the mirror.
  await sites.mirror({ twoWay: true, retainedBytesMax: 1 });
  await writeAt(sites, "a", { lastBeforeCut: "1" });
  await sites.caughtUp("b");
  sites.network.cut();
  await writeAt(sites, "a", { deletedAtA: undefined, newAtA: "2" });
  await writeAt(sites, "b", { deletedAtB: undefined, newAtB: "2", changed: "2" });
  await passRetention(sites);
  expect(sites.a.node(1).record("deletedAtA")).toBeUndefined();
  expect(sites.b.node(1).record("deletedAtB")).toBeUndefined();
  expect((await sites.status("b")).state).toBe("detached");

  sites.network.heal();
  await reseed(sites, "b");
  expect(await valuesAt(sites, "b", "deletedAtA", "deletedAtB")).toEqual([undefined, undefined]);
  expect(await valuesAt(sites, "b", "newAtA", "newAtB", "changed")).toEqual(["2", "2", "2"]);
  expect(await differingKeys(sites, "a")).toEqual([]);
});

test("removing a mirror makes the target writable, and it remembers its role until the next mirror", async () => {
  const sites = await openSites();
  await sites.mirror();
  await sites.b.run(sites.b.node(1).mirrors.remove(DEFAULT_BUCKET));
  // The delete succeeds only if b is writable, and no mirror holds back its tombstone.
  await writeAt(sites, "b", { k: undefined });
  await passRetention(sites);

  const node = sites.b.node(1);
  expect(node.record("k")).toBeUndefined();
  expect(siteReport(node.clusterConfig, DEFAULT_BUCKET, "").removed?.writable).toBe(false);

  await sites.apply("b", { action: "add", direction: "to", peerUrls: sites.urls("a") });
  await sites.b.run(node.mirrors.remove(DEFAULT_BUCKET));
  await passRetention(sites);
  expect(node.clusterConfig.mirrors).toBeUndefined();
});

test("a reseed (full recopy) of a two-way mirror keeps a key that was never replicated, but not a deleted one", async () => {
  const sites = await openSites();
  await sites.mirror({ twoWay: true, retainedBytesMax: 1 });
  // Drops only b's requests, so a still pulls from b, but b cannot pull from a.
  sites.network.cut(["b"]);
  await sites.time.advance(5_000);
  await writeAt(sites, "a", { neverArrived: "1" });
  await writeAt(sites, "b", { arrived: "1" });
  await sites.caughtUp("a");
  sites.network.cut();
  await writeAt(sites, "b", { arrived: undefined });
  await passRetention(sites);
  expect(sites.b.node(1).record("arrived")).toBeUndefined();

  sites.network.heal();
  await reseed(sites, "b");
  expect(await valuesAt(sites, "a", "neverArrived", "arrived")).toEqual(["1", undefined]);
});

test("a reseed tells a deleted value of a coordinator-only node from one that was never replicated", async () => {
  const sites = await openSites();
  await sites.mirror({ twoWay: true, retainedBytesMax: 1 });
  const [atA, atB] = [await sites.a.coordinator(), await sites.b.coordinator()];
  // Drops only b's requests, so both values are newer than anything that b has received.
  sites.network.cut(["b"]);
  await sites.time.advance(5_000);
  await sites.a.run(atA.put("neverArrived", "1"));
  await sites.b.run(atB.put("arrived", "1"));
  await sites.caughtUp("a");
  sites.network.cut();
  await writeAt(sites, "b", { arrived: undefined });
  await passRetention(sites);
  expect(sites.b.node(1).record("arrived")).toBeUndefined();

  sites.network.heal();
  await reseed(sites, "b");
  expect(await valuesAt(sites, "a", "neverArrived", "arrived")).toEqual(["1", undefined]);
});

test.each([
  [{ peerIdentity: "fedcba9876543210" }, ["01234567"]],
  [{ peerIdentity: "0123456789abcdef" }, []],
  [{ peerSite: "0123456789abcdef/1" }, []],
])("a site claims temporary actors only if the peer's identity differs (%j)", (peer, prefixes) => {
  const finalisation = { release: "0.8.0", identity: "0123456789abcdef" };
  expect(ownActorPrefixes({ finalisation }, peer)).toEqual(prefixes);
});

test("a cluster that joins a two-way mirror with `replace` does not replicate its old keys", async () => {
  const sites = await openSites();
  await writeAt(sites, "b", { stale: "1" });
  const add = { action: "add", twoWay: true } as const;
  await sites.apply("a", { ...add, direction: "to", peerUrls: sites.urls("b") });
  await sites.apply("b", { ...add, direction: "from", peerUrls: sites.urls("a"), replace: true });
  expect(await differingKeys(sites, "b")).toEqual(["stale"]);

  await reseed(sites, "b");
  expect(await valuesAt(sites, "a", "stale")).toEqual([undefined]);
});

test("a key deleted during an outage between two reseeds (full recopies) of a mirror stays deleted", async () => {
  const sites = await openSites();
  await sites.mirror({ twoWay: true, retainedBytesMax: 1 });
  await writeAt(sites, "b", { k: "1" });
  // The first reseed, step by step. In the state "clearing", b is about to delete its copy.
  const { revision } = await sites.apply("b", { action: "freeze" });
  await sites.apply("b", { action: "reseed", revision });
  await sites.until("b", ({ state }) => state === "clearing");
  // b finishes its copy, but a cannot pull from b any more.
  sites.network.cut(["a"]);
  await sites.until("b", ({ state }) => state === "active");
  sites.network.cut();
  await writeAt(sites, "a", { k: undefined });
  await passRetention(sites);
  expect(sites.a.node(1).record("k")).toBeUndefined();

  sites.network.heal();
  await reseed(sites, "b");
  expect(await valuesAt(sites, "b", "k")).toEqual([undefined]);
});

test("restarting a mirror's reseed (full recopy) midway does not resurrect a deleted key", async () => {
  const sites = await openSites();
  await writeAt(sites, "a", { k: "1" });
  await sites.mirror({ twoWay: true, retainedBytesMax: 1 });
  sites.network.cut();
  await writeAt(sites, "a", { k: undefined });
  await passRetention(sites);
  sites.network.heal();
  const { revision } = await sites.apply("b", { action: "freeze" });
  await sites.apply("b", { action: "reseed", revision });
  await sites.until("b", ({ state }) => state === "clearing");

  await reseed(sites, "b");
  expect(await valuesAt(sites, "a", "k")).toEqual([undefined]);
});

test("a mirror catches up after a rebalance has copied records that are newer than its cursor", async () => {
  const sites = await TwoSites.open({ a: { nodes: 5, options: FAST_GC }, b: { nodes: 1 } });
  const { a } = sites;
  const keys = Array.from({ length: 30 }, (_, at) => `k${at}`);
  const writeAll = (value: string): Promise<void> =>
    writeAt(sites, "a", Object.fromEntries(keys.map((key) => [key, value])));
  await sites.mirror();
  await sites.apply("b", { action: "pause" });
  await writeAll("1");
  await sites.time.advance(COLLECTION_MS / 2);
  await a.run(a.node(1).change({ kind: "remove-member", id: a.node(5).id }));
  await a.untilRebalanced();
  await writeAll("2");
  await sites.apply("b", { action: "resume" });
  await sites.caughtUp("b");

  expect(await valuesAt(sites, "b", ...keys)).toEqual(keys.map(() => "2"));
});

test.each([false, true])(
  "a siblings mirror (two-way: %s) prunes and collects at both sites only what the peer has",
  async (twoWay) => {
    const sites = await openSites("siblings");
    const [a, b] = [sites.a.node(1), sites.b.node(1)];
    await writeAt(sites, "a", { k: "1", deleted: "1" });
    await sites.mirror({ twoWay });
    sites.network.cut();
    a.kill();
    await sites.a.run(a.start());
    await sites.a.run(a.sourcesChecked());
    await writeAt(sites, "a", { k: "2", deleted: undefined });
    await passRetention(sites);
    await writeAt(sites, "a", { k: "3" });
    expect(a.siblings("k")?.entries).toHaveLength(2);

    sites.network.heal();
    await passRetention(sites);
    await writeAt(sites, "a", { k: "4" });
    await sites.caughtUp("b");
    expect([a, b].map((node) => node.siblings("k")?.entries.length)).toEqual([1, 1]);
    expect([a.siblings("deleted"), b.siblings("deleted")]).toEqual([undefined, undefined]);
    expect(await valuesAt(sites, "b", "k")).toEqual(["4"]);
  },
);

test("a reseed of a two-way siblings mirror keeps a write that is older than the kept site's write fence", async () => {
  const sites = await openSites("siblings");
  await sites.mirror({ twoWay: true });
  await sites.apply("a", { action: "pause" });
  await writeAt(sites, "b", { k: "1" });
  await passRetention(sites);
  expect(await valuesAt(sites, "a", "k")).toEqual([undefined]);
  const { revision } = await sites.apply("b", { action: "freeze" });
  await sites.apply("a", { action: "resume" });
  await sites.apply("b", { action: "reseed", revision });
  await sites.until("b", ({ state }) => state === "active");
  expect(await valuesAt(sites, "b", "k")).toEqual(["1"]);
});

test.each([false, true])(
  "a siblings mirror (two-way: %s) detaches from a lost peer, whose return undoes no delete",
  async (twoWay) => {
    const sites = await openSites("siblings", { diskFreeBytesMin: 1_000_000, diskPollMs: 1_000 });
    await writeAt(sites, "a", { k: "1", deleted: "1" });
    await sites.mirror({ twoWay, retainedBytesMax: 1 });
    sites.network.cut();
    await writeAt(sites, "a", { k: "2", deleted: undefined });
    await passRetention(sites);
    // A two-way mirror waits until a disk is nearly full.
    expect(sites.a.node(1).siblings("deleted") !== undefined).toBe(twoWay);
    if (twoWay) {
      const { disk } = sites.a.node(1);
      const { capacityBytes } = disk;
      disk.capacityBytes -= disk.freeBytes - 900_000;
      await sites.until("a", ({ state }) => state === "detached");
      disk.capacityBytes = capacityBytes;
      await passRetention(sites);
    }
    expect(sites.a.node(1).siblings("deleted")).toBeUndefined();

    sites.network.heal();
    const { unmergeable = false } = await sites.until("b", ({ state }) => state === "detached");
    expect(unmergeable).toBe(twoWay);
    await expect(reseed(sites, "a")).rejects.toThrow(twoWay ? "bring them back" : "not a writable");
    await reseed(sites, "b");
    expect(await valuesAt(sites, "b", "k", "deleted")).toEqual(["2", undefined]);
    expect(await differingKeys(sites, "a")).toEqual([]);
  },
);

test.each(MODES.flatMap((mode) => [0, 1].map((spared) => [mode, spared] as const)))(
  "deletes pass a value that a full %s target cannot store (%i of 3 disks have space)",
  async (mode, spared) => {
    const options = { diskFreeBytesMin: 1_000_000, diskPollMs: 1_000 };
    const sites = await TwoSites.open({
      bucket: { mode },
      a: { nodes: 1 },
      b: { nodes: 3, options },
    });
    const large = "x".repeat(200_000);
    await writeAt(sites, "a", { a: large, b: large, c: large });
    await sites.mirror();
    for (const { disk } of sites.b.nodes.slice(spared))
      disk.capacityBytes -= disk.freeBytes - 900_000;
    await sites.time.advance(2_000);
    await writeAt(sites, "a", Object.fromEntries(Array.from({ length: 99 }, (_, at) => [at, "1"])));
    await sites.time.advance(10_000);
    await writeAt(sites, "a", { a: undefined, b: undefined, c: undefined });
    await sites.caughtUp("b");
    expect(await differingKeys(sites, "b")).toEqual([]);
  },
);

test("a target above its quota receives values and deletes", async () => {
  const sites = await TwoSites.open({ nodes: 1, b: { bucket: { quotaBytes: 2 ** 20 } } });
  await sites.mirror();
  await writeAt(sites, "a", { one: "x".repeat(900_000), two: "x".repeat(900_000) });
  await sites.time.advance(20_000);
  await writeAt(sites, "a", { k: "1", one: undefined });
  await sites.caughtUp("b");
  expect(await valuesAt(sites, "b", "k", "one")).toEqual(["1", undefined]);
});
