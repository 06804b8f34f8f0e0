// Anti-entropy: a periodic background pass that compares the replicas' keys and repairs differences.

// A pass also starts when a peer reconnects. `divergentKeys` returns the keys whose replicas differ on disk.
import { describe, expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import {
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const PASS_INTERVAL_MS = 60_000;
/** Longer than a scrub pass over a few keys, and much shorter than the interval between passes. */
const PASS_MS = 5_000;

function open(opts: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  const options = { antiEntropyKeysPerSecond: 2_000, antiEntropyEveryMs: PASS_INTERVAL_MS };
  return VirtualCluster.open({ ...opts, options: { ...options, ...opts.options } });
}

const makeKeys = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `key-${i}`);

describe("anti-entropy, without client reads,", () => {
  test("repairs the creates, updates and deletes that a partitioned replica missed", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const keys = makeKeys(30);
    for (const key of keys.slice(0, 20)) await cluster.run(n1.put(key, "old"));
    await cluster.time.advance(100);
    cluster.cut([n3], [n1, n2]);
    for (const key of keys.slice(0, 10)) await cluster.run(n1.delete(key));
    for (const key of keys.slice(10)) await cluster.run(n2.put(key, "new"));
    expect(cluster.divergentKeys(keys)).toEqual(keys);
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(PASS_MS);
    expect(cluster.divergentKeys(keys)).toEqual([]);
    // The value on each node's disk, in node order.
    expect(cluster.valuesOnDisk("key-0")).toEqual([undefined, undefined, undefined]);
    expect(cluster.valuesOnDisk("key-29")).toEqual(["new", "new", "new"]);
  });

  test("repairs the writes that a replica missed while down (5 nodes, N=3)", async () => {
    const cluster = await open({ nodes: 5 });
    const [n1, n5] = [cluster.node(1), cluster.node(5)];
    n5.kill();
    const keys = makeKeys(40);
    for (const key of keys) await cluster.run(n1.put(key, key));
    expect(cluster.divergentKeys(keys).length).toBeGreaterThan(10);
    await cluster.run(n5.start());
    await cluster.time.advance(PASS_MS);
    expect(cluster.divergentKeys(keys)).toEqual([]);
  });

  test("repairs a restarted replica that is slow to respond at first", async () => {
    const cluster = await open({ options: { antiEntropyEveryMs: 10 * PASS_INTERVAL_MS } });
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    n3.kill();
    const keys = makeKeys(20);
    for (const key of keys) await cluster.run(n1.put(key, key));
    await cluster.run(n3.start());
    const { deliveryPolicy } = cluster;
    // A delivery policy returns a message's delay as [ms], or [] to drop it.
    cluster.deliveryPolicy = (message) =>
      [message.from, message.to].includes(n3.id) ? [1_500] : deliveryPolicy(message);
    await cluster.time.advance(6_000);
    cluster.deliveryPolicy = deliveryPolicy;
    await cluster.time.advance(PASS_INTERVAL_MS);
    expect(cluster.divergentKeys(keys)).toEqual([]);
  });

  test("reconciles the live replicas while another one is down", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    n2.kill();
    await cluster.run(n1.put("k", "v", { w: 2 }));
    cluster.cut([n1], [n3]);
    expect(await cluster.run(n1.put("k", "newer", { w: 1 }))).toBeDefined();
    cluster.heal([n1], [n3]);
    await cluster.time.advance(PASS_MS);
    expect(cluster.valuesOnDisk("k")).toEqual(["newer", undefined, "newer"]);
  });

  test("repairs a dropped write in the next pass, although no connection was lost", async () => {
    const cluster = await open();
    const [n1, , n3] = cluster.nodes;
    const { deliveryPolicy } = cluster;
    cluster.deliveryPolicy = (message) => (message.to === n3?.id ? [] : deliveryPolicy(message));
    await cluster.run(n1?.put("k", "v") ?? Promise.reject(new Error("n1")));
    cluster.deliveryPolicy = deliveryPolicy;
    await cluster.time.advance(10);
    expect(cluster.valuesOnDisk("k")).toEqual(["v", "v", undefined]);
    await cluster.time.advance(PASS_INTERVAL_MS + PASS_MS);
    expect(cluster.valuesOnDisk("k")).toEqual(["v", "v", "v"]);
  });

  test("repairs a replica whose commit queue holds only one write", async () => {
    const cluster = await open();
    const [n1, , n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n3.stop());
    await cluster.run(n3.start({ commitQueueMax: 1 }));
    await cluster.time.advance(PASS_MS);
    n3.disk.pause = () => sleep(n3.clock, 20);
    // Five concurrent writes overflow the commit queue of the slow n3, so it misses most of them.
    const keys = makeKeys(100)
      .filter((key) => cluster.preferenceList(key)[0] === n1.id)
      .slice(0, 5);
    await cluster.run(Promise.all(keys.map((key) => n1.put(key, "v"))));
    await cluster.time.advance(100);
    expect(cluster.divergentKeys(keys).length).toBeGreaterThan(2);
    await cluster.time.advance(PASS_INTERVAL_MS + PASS_MS);
    expect(cluster.divergentKeys(keys)).toEqual([]);
  });

  test("keeps the writes from both sides of a network partition as siblings", async () => {
    const cluster = await open({ bucket: { mode: "siblings", w: 1, blindWrites: "sibling" } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("k", "left", { w: 1 }));
    await cluster.run(n3.put("k", "right", { w: 1 }));
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(PASS_MS);
    expect(cluster.divergentKeys(["k"])).toEqual([]);
    expect(n2.siblings("k")?.versions).toHaveLength(2);
  });

  test("repairs more keys than fit in one page", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    const keys = makeKeys(1_000);
    await cluster.run(Promise.all(keys.map((key) => n1.put(key, "v"))));
    cluster.heal([n3], [n1, n2]);
    // Allows 3 ms for each repair.
    await cluster.time.advance(PASS_MS + 3 * keys.length);
    expect(cluster.divergentKeys(keys)).toEqual([]);
  });
});

describe("anti-entropy on corruption that no read has hit", () => {
  test.each([
    ["a corrupt record", (node: VirtualNode) => node.corruptRecord("a")],
    ["a block that cannot be read", (node: VirtualNode) => node.disk.breakBlock(storageKeyOf("a"))],
  ])("finds and repairs %s", async (_, corrupt) => {
    const cluster = await open({ options: { recordCacheBytes: 0 } });
    const keys = makeKeys(20).concat("a");
    for (const key of keys) await cluster.run(cluster.node(1).put(key, key));
    await cluster.time.advance(PASS_MS);
    corrupt(cluster.node(2));
    await cluster.time.advance(2 * PASS_INTERVAL_MS);
    expect(cluster.divergentKeys(keys)).toEqual([]);
    expect(cluster.node(2).telemetry.count("recordRepairs", "repaired")).toBe(1);
    expect(cluster.node(2).telemetry.gauge("quarantinedRecords")).toBe(0);
  });

  test("still reconciles the other replicas when one has a corrupt record (W=1)", async () => {
    const cluster = await open({ bucket: { w: 1 }, options: { recordCacheBytes: 0 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n1.put("a", "old"));
    await cluster.time.advance(PASS_MS);
    n2.corruptRecord("a");
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("a", "new"));
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(PASS_MS);
    expect(n3.record("a")).toEqual(n1.record("a"));
  });

  test("repairs both nodes of a two-node cluster when each has an unreadable block", async () => {
    const cluster = await open({ nodes: 2, options: { recordCacheBytes: 0 } });
    const keys = makeKeys(40);
    for (const key of keys) await cluster.run(cluster.node(1).put(key, key));
    await cluster.time.advance(PASS_MS);
    // Each node loses a different key from the partitions that n1, as their first replica, compares.
    const compared = keys.filter((key) => cluster.preferenceList(key)[0] === "n1");
    for (const [i, node] of cluster.nodes.entries()) {
      node.disk.breakBlock(storageKeyOf(compared[i] ?? ""));
    }
    await cluster.time.advance(2 * PASS_INTERVAL_MS);
    for (const { telemetry } of cluster.nodes) {
      expect(telemetry.count("recordRepairs", "repaired")).toBe(1);
    }
  });
});

describe("the cost of anti-entropy", () => {
  test("a pass over identical replicas sends each peer only one key listing request and one Merkle tree request", async () => {
    const cluster = await open();
    const keys = makeKeys(30);
    for (const key of keys) await cluster.run(cluster.node(1).put(key, "v"));
    const compared = (): number =>
      cluster.nodes.reduce((sum, it) => sum + it.telemetry.count("antiEntropyKeys", "alike"), 0);
    await cluster.time.advance(PASS_MS);
    const before = compared();
    cluster.requests.length = 0;
    await cluster.time.advance(PASS_INTERVAL_MS);
    expect(new Set(cluster.requests.map(({ kind }) => kind))).toEqual(new Set(["list", "tree"]));
    // Each node compares its third of the partitions with both other replicas.
    expect(cluster.requests.filter(({ kind }) => kind === "list")).toHaveLength(6);
    expect(cluster.requests.filter(({ kind }) => kind === "tree")).toHaveLength(6);
    expect(compared() - before).toBe(keys.length);
  });

  test("a pass keeps a replica's disk busy at most 10% of the time, even on empty buckets", async () => {
    const cluster = await open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    for (let i = 0; i < 20; i++) {
      const name = parseBucketName(`empty-${i}`);
      await cluster.run(n1.change({ kind: "put", name, properties: {}, expect: "absent" }));
    }
    n2.disk.pause = () => sleep(n2.clock, 5);
    cluster.requests.length = 0;
    await cluster.time.advance(PASS_INTERVAL_MS + PASS_MS);
    const pages = cluster.requests.filter(
      ({ kind, from, to }) => kind === "list" && from === n1.id && to === n2.id,
    );
    const gaps = pages.slice(1).map(({ at }, i) => at - (pages[i]?.at ?? 0));
    expect(pages.length).toBeGreaterThan(20);
    // n1 compares 85 partitions, read 64 at a time at 10 ms per read. It must pause 10 times as long.
    expect(Math.min(...gaps)).toBeGreaterThan(10 * Math.ceil(85 / 64) * 10);
  });

  test("antiEntropyKeysPerSecond=0 disables passes, so a stale replica stays stale", async () => {
    const cluster = await open({ options: { antiEntropyKeysPerSecond: 0 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("k", "v"));
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(2 * PASS_INTERVAL_MS);
    expect(cluster.valuesOnDisk("k")).toEqual(["v", "v", undefined]);
    expect(n1.telemetry.count("antiEntropyWalks")).toBe(0);
  });

  test("stopping a node ends its pass without errors, even during a disk read", async () => {
    const cluster = await open();
    const keys = makeKeys(200);
    await cluster.run(Promise.all(keys.map((key) => cluster.node(1).put(key, "v"))));
    const n1 = cluster.node(1);
    n1.disk.pause = () => sleep(n1.clock, 20);
    cluster.requests.length = 0;
    await cluster.time.runUntil(() => cluster.requests.some(({ from }) => from === n1.id));
    await cluster.run(n1.stop());
    const passes = n1.telemetry.count("antiEntropyWalks");
    await cluster.time.advance(2 * PASS_INTERVAL_MS);
    // The running pass ends early, and no new one starts.
    expect(n1.telemetry.count("antiEntropyWalks") - passes).toBeLessThanOrEqual(1);
    expect(n1.telemetry.lines.filter(({ level }) => level === "error")).toEqual([]);
  });
});
