import { describe, expect, test } from "vitest";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualClusterOptions } from "../../../support/virtual/virtual-cluster.ts";
import { addressOf } from "../../../support/virtual/virtual-node.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const EVERY_MS = 60_000;
/** More than a comparison of a few keys takes, and much less than the pause between two. */
const COMPARISON_MS = 5_000;

function open(opts: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  const options = { antiEntropyKeysPerSecond: 2_000, antiEntropyEveryMs: EVERY_MS };
  return VirtualCluster.open({ ...opts, options: { ...options, ...opts.options } });
}

const named = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `key-${i}`);

describe("a replica that missed writes gets them without being read", () => {
  test("while it was cut off: new keys, changed and deleted ones", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const keys = named(30);
    for (const key of keys.slice(0, 20)) await cluster.run(n1.put(key, "old"));
    await cluster.time.advance(100);
    cluster.cut([n3], [n1, n2]);
    for (const key of keys.slice(0, 10)) await cluster.run(n1.delete(key));
    for (const key of keys.slice(10)) await cluster.run(n2.put(key, "new"));
    expect(cluster.differing(keys)).toEqual(keys);
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(COMPARISON_MS);
    expect(cluster.differing(keys)).toEqual([]);
    expect(cluster.stored("key-0")).toEqual([undefined, undefined, undefined]);
    expect(cluster.stored("key-29")).toEqual(["new", "new", "new"]);
  });

  test("while its process was down, in a cluster of five with N=3", async () => {
    const cluster = await open({ nodes: 5 });
    const [n1, n5] = [cluster.node(1), cluster.node(5)];
    n5.kill();
    const keys = named(40);
    for (const key of keys) await cluster.run(n1.put(key, key));
    expect(cluster.differing(keys).length).toBeGreaterThan(10);
    await cluster.run(n5.start());
    await cluster.time.advance(COMPARISON_MS);
    expect(cluster.differing(keys)).toEqual([]);
  });

  test("while its process was down, though it answers late just after its start", async () => {
    const cluster = await open({ options: { antiEntropyEveryMs: 10 * EVERY_MS } });
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    n3.kill();
    const keys = named(20);
    for (const key of keys) await cluster.run(n1.put(key, key));
    await cluster.run(n3.start());
    const { fate } = cluster;
    cluster.fate = (message) =>
      [message.from, message.to].includes(n3.id) ? [1_500] : fate(message);
    await cluster.time.advance(6_000);
    cluster.fate = fate;
    await cluster.time.advance(EVERY_MS);
    expect(cluster.differing(keys)).toEqual([]);
  });

  test("though another replica is down: those that are up are compared", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    n2.kill();
    await cluster.run(n1.put("k", "v", { w: 2 }));
    cluster.cut([n1], [n3]);
    expect(await cluster.run(n1.put("k", "newer", { w: 1 }))).toBeDefined();
    cluster.heal([n1], [n3]);
    await cluster.time.advance(COMPARISON_MS);
    expect(cluster.stored("k")).toEqual(["newer", undefined, "newer"]);
  });

  test("without having lost a connection: by the next comparison", async () => {
    const cluster = await open();
    const [n1, , n3] = cluster.nodes;
    const { fate } = cluster;
    cluster.fate = (message) => (message.to === n3?.id ? [] : fate(message));
    await cluster.run(n1?.put("k", "v") ?? Promise.reject(new Error("n1")));
    cluster.fate = fate;
    await cluster.time.advance(10);
    expect(cluster.stored("k")).toEqual(["v", "v", undefined]);
    await cluster.time.advance(EVERY_MS + COMPARISON_MS);
    expect(cluster.stored("k")).toEqual(["v", "v", "v"]);
  });

  test("though it has no room for all of them at once", async () => {
    const cluster = await open();
    const [n1, , n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n3.stop());
    await cluster.run(n3.start({ commitQueueMax: 1 }));
    await cluster.time.advance(COMPARISON_MS);
    n3.disk.pause = () => sleep(n3.clock, 20);
    const keys = named(100)
      .filter((key) => cluster.preferenceList(key)[0] === n1.id)
      .slice(0, 5);
    await cluster.run(Promise.all(keys.map((key) => n1.put(key, "v"))));
    await cluster.time.advance(100);
    expect(cluster.differing(keys).length).toBeGreaterThan(2);
    await cluster.time.advance(EVERY_MS + COMPARISON_MS);
    expect(cluster.differing(keys)).toEqual([]);
  });

  test("of a bucket of siblings: what either side of a cut wrote stands beside the other", async () => {
    const cluster = await open({ bucket: { mode: "siblings", w: 1, blindWrites: "sibling" } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("k", "left", { w: 1 }));
    await cluster.run(n3.put("k", "right", { w: 1 }));
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(COMPARISON_MS);
    expect(cluster.differing(["k"])).toEqual([]);
    expect(n2.siblings("k")?.versions).toHaveLength(2);
  });

  test("more keys than one page holds, partition by partition", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    const keys = named(1_000);
    await cluster.run(Promise.all(keys.map((key) => n1.put(key, "v"))));
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(COMPARISON_MS + 3 * keys.length);
    expect(cluster.differing(keys)).toEqual([]);
  });
});

describe("damage that nobody has met is found and repaired", () => {
  test.each([
    ["a record that rotted", (node: VirtualNode) => node.rot("a")],
    ["a block that cannot be read", (node: VirtualNode) => node.disk.breakBlock(addressOf("a"))],
  ])("%s", async (_, strike) => {
    const cluster = await open({ options: { recordCacheBytes: 0 } });
    const keys = named(20).concat("a");
    for (const key of keys) await cluster.run(cluster.node(1).put(key, key));
    await cluster.time.advance(COMPARISON_MS);
    strike(cluster.node(2));
    await cluster.time.advance(2 * EVERY_MS);
    expect(cluster.differing(keys)).toEqual([]);
    expect(cluster.node(2).telemetry.count("recordRepairs", "repaired")).toBe(1);
    expect(cluster.node(2).telemetry.gauge("quarantinedRecords")).toBe(0);
  });

  test("or, where it cannot be (W=1), does not keep the other replicas of the key apart", async () => {
    const cluster = await open({ bucket: { w: 1 }, options: { recordCacheBytes: 0 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n1.put("a", "old"));
    await cluster.time.advance(COMPARISON_MS);
    n2.rot("a");
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("a", "new"));
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(COMPARISON_MS);
    expect(n3.record("a")).toEqual(n1.record("a"));
  });

  test("on both of two nodes, where neither tells of all its keys at once", async () => {
    const cluster = await open({ nodes: 2, options: { recordCacheBytes: 0 } });
    const keys = named(40);
    for (const key of keys) await cluster.run(cluster.node(1).put(key, key));
    await cluster.time.advance(COMPARISON_MS);
    const compared = keys.filter((key) => cluster.preferenceList(key)[0] === "n1");
    for (const [i, node] of cluster.nodes.entries()) {
      node.disk.breakBlock(addressOf(compared[i] ?? ""));
    }
    await cluster.time.advance(2 * EVERY_MS);
    for (const { telemetry } of cluster.nodes) {
      expect(telemetry.count("recordRepairs", "repaired")).toBe(1);
    }
  });
});

describe("what it costs", () => {
  test("where all are alike nobody reads: each page is asked of each replica once", async () => {
    const cluster = await open();
    const keys = named(30);
    for (const key of keys) await cluster.run(cluster.node(1).put(key, "v"));
    const compared = (): number =>
      cluster.nodes.reduce((sum, it) => sum + it.telemetry.count("antiEntropyKeys", "alike"), 0);
    await cluster.time.advance(COMPARISON_MS);
    const before = compared();
    cluster.requests.length = 0;
    await cluster.time.advance(EVERY_MS);
    expect(new Set(cluster.requests.map(({ kind }) => kind))).toEqual(new Set(["list", "tree"]));
    // Each node compares its third of the partitions, of which each other one holds a copy.
    expect(cluster.requests.filter(({ kind }) => kind === "list")).toHaveLength(6);
    expect(cluster.requests.filter(({ kind }) => kind === "tree")).toHaveLength(6);
    expect(compared() - before).toBe(keys.length);
  });

  test("replicas read for it a tenth of the time, however few keys their reading yields", async () => {
    const cluster = await open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    for (let i = 0; i < 20; i++) {
      const name = parseBucketName(`empty-${i}`);
      await cluster.run(n1.change({ kind: "put", name, given: {}, expect: "absent" }));
    }
    n2.disk.pause = () => sleep(n2.clock, 5);
    cluster.requests.length = 0;
    await cluster.time.advance(EVERY_MS + COMPARISON_MS);
    const pages = cluster.requests.filter(
      ({ kind, from, to }) => kind === "list" && from === n1.id && to === n2.id,
    );
    const gaps = pages.slice(1).map(({ at }, i) => at - (pages[i]?.at ?? 0));
    expect(pages.length).toBeGreaterThan(20);
    // Partitions are read 64 at a time, and each reading is held up twice.
    expect(Math.min(...gaps)).toBeGreaterThan(10 * Math.ceil(85 / 64) * 10);
  });

  test("antiEntropyKeysPerSecond 0: nothing, and replicas differ until somebody reads", async () => {
    const cluster = await open({ options: { antiEntropyKeysPerSecond: 0 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("k", "v"));
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(2 * EVERY_MS);
    expect(cluster.stored("k")).toEqual(["v", "v", undefined]);
    expect(n1.telemetry.count("antiEntropyWalks")).toBe(0);
  });

  test("a node that stops ends its comparison, also while its disk is read for that", async () => {
    const cluster = await open();
    const keys = named(200);
    await cluster.run(Promise.all(keys.map((key) => cluster.node(1).put(key, "v"))));
    const n1 = cluster.node(1);
    n1.disk.pause = () => sleep(n1.clock, 20);
    cluster.requests.length = 0;
    await cluster.time.runUntil(() => cluster.requests.some(({ from }) => from === n1.id));
    await cluster.run(n1.stop());
    const comparisons = n1.telemetry.count("antiEntropyWalks");
    await cluster.time.advance(2 * EVERY_MS);
    // The one under way ends early; no other begins.
    expect(n1.telemetry.count("antiEntropyWalks") - comparisons).toBeLessThanOrEqual(1);
    expect(n1.telemetry.lines.filter(({ level }) => level === "error")).toEqual([]);
  });
});
