import { describe, expect, test } from "vitest";
import {
  DEFAULT_BUCKET,
  MODES,
  type BucketProperties,
} from "../../../../src/core/buckets/bucket.ts";
import { latin1Text, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import type { Config } from "../../../../src/core/config/config.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { changedBuckets } from "../../../../src/core/layout/bucket-change.ts";
import { clusterUsage } from "../../../../src/core/usage/cluster-usage.ts";
import type { WriteRequest } from "../../../../src/ports/operations.ts";
import { SimulatedDisk } from "../../../../src/simulation/adapters/simulated-disk.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";
import { TwoSites } from "../../../support/virtual/two-sites.ts";
import { VirtualCluster, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { dropSteps, put, transact } from "../transactions/support.ts";
import {
  historyRecords,
  moment,
  purge,
  scopeOf,
  setHistory,
  snapshotOf,
  textOf,
  versionsOf,
} from "./support.ts";

const FAST_GC = {
  antiEntropyKeysPerSecond: 100_000,
  antiEntropyEveryMs: 4_000,
  forgetAfterMs: 8_000,
};
const MiB = 1024 * 1024;

async function open(
  bucket: Partial<BucketProperties>,
  options: Partial<Config> = {},
  nodes = 3,
): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({
    nodes,
    options,
    bucket: { blindWrites: "overwrite", ...bucket },
  });
  await cluster.run(setHistory(cluster.node(1), 60));
  return cluster;
}

/** Writes the values in turn. `undefined` deletes. */
async function write(
  cluster: VirtualCluster,
  key: string,
  values: readonly (string | undefined)[],
  request: Partial<WriteRequest> = {},
): Promise<void> {
  const node = upNode(cluster);
  for (const value of values)
    await cluster.run(
      value === undefined ? node.delete(key, request) : node.put(key, value, request),
    );
}

async function textsOf(cluster: VirtualCluster, scope: string): Promise<readonly string[]> {
  return (await cluster.run(versionsOf(upNode(cluster), scope))).map(({ version }) =>
    textOf(version),
  );
}

function upNode({ nodes }: VirtualCluster): VirtualNode {
  return nodes.find(({ isReady }) => isReady) as VirtualNode;
}

async function restart(cluster: VirtualCluster, node: VirtualNode): Promise<void> {
  await cluster.run(node.start());
  await cluster.untilConnected();
  await cluster.untilInSync();
}

function stores({ disk }: VirtualNode, text: string): boolean {
  return disk.entries().some(([, value]) => latin1Text(value).includes(text));
}

describe.each(MODES)("in a %s bucket", (mode) => {
  test("a version keeps its user and expiry, and the history shows in no listing, feed or count", async () => {
    const cluster = await open({ mode });
    const node = cluster.node(1);
    const properties = { changes: "on" } as const;
    await cluster.run(
      node.change({ kind: "put", name: DEFAULT_BUCKET, properties, expect: "present" }),
    );
    await write(cluster, "k", ["one", undefined], { user: "ada" });
    const deleted = await moment(cluster);
    await write(cluster, "k", ["brief"], { user: "bob", ttlSeconds: 1 });
    const live = await moment(cluster);
    await cluster.time.advance(1_500);
    await cluster.run(node.get("k"));
    const expired = await moment(cluster);
    expect(await cluster.run(snapshotOf(node, "*", live))).toEqual({ k: "brief" });
    await write(cluster, "k", ["last"]);
    const versions = await cluster.run(versionsOf(cluster.node(2), "k", { limit: 1 }));
    expect(versions.map((it) => [textOf(it.version), it.user, it.isCurrent])).toEqual([
      ["last", undefined, true],
      ["brief", "bob", false],
      ["(deleted)", "ada", false],
      ["one", "ada", false],
    ]);
    for (const [at, state] of [
      [deleted, {}],
      [live, { k: "brief" }],
      [expired, {}],
    ] as const)
      expect(await cluster.run(snapshotOf(node, "k", at))).toEqual(state);
    expect((await cluster.run(node.list())).keys.map(utf8Text)).toEqual(["k"]);
    expect((await cluster.run(node.changes())).changes.map(({ key }) => utf8Text(key))).toEqual([
      "k",
    ]);
    const [usage] = clusterUsage(["default"], await cluster.run(node.usage())).buckets;
    expect(usage).toMatchObject({ keys: 1, bytes: 5, tombstones: 0 });
    expect(usage?.historyBytes).toBeGreaterThan(200);
  });

  test("a version survives the loss of the only disk with its entry (N=3 W=2)", async () => {
    const cluster = await open({ mode });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await write(cluster, "k", ["old"]);
    const at = await moment(cluster);
    n1.kill();
    cluster.heal([n3], [n1, n2]);
    await cluster.time.runUntil(() => n2.isConnectedTo(n3) && n3.isConnectedTo(n2));
    await write(
      cluster,
      "k",
      Array.from({ length: 20 }, (_, i) => `new ${i}`),
    );
    n2.kill();
    n2.disk = new SimulatedDisk();
    await cluster.run(n1.start());
    await restart(cluster, n2);
    n1.kill();
    expect(await textsOf(cluster, "k")).toHaveLength(21);
    expect(await cluster.run(snapshotOf(n3, "k", at))).toEqual({ k: "old" });
  });

  test("a replica that was down does not undo a purge, and loses the values", async () => {
    const cluster = await open({ mode }, FAST_GC);
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    await write(cluster, "p/k", ["secret 1", "secret 2"]);
    await write(cluster, "q", ["kept 1", "kept 2"]);
    const at = await moment(cluster);
    await cluster.run(n3.stop());
    await write(cluster, "p/k", ["harmless"]);
    expect(await cluster.run(purge(n1, "p/*"))).toBe(2);
    const purged = await moment(cluster);
    await write(cluster, "p/k", ["later"]);
    await restart(cluster, n3);
    expect((await cluster.run(versionsOf(n3, "p/k"))).map((it) => textOf(it.version))).toEqual([
      "later",
      "harmless",
    ]);
    for (const scope of ["p/k", "p/*"])
      expect((await cluster.errorOf(snapshotOf(n3, scope, at))).message).toContain("was purged");
    expect(await cluster.run(snapshotOf(n3, "*", at))).toEqual({ q: "kept 2" });
    expect(await cluster.run(snapshotOf(n3, "p/k", purged))).toEqual({ "p/k": "harmless" });
    await cluster.time.runUntil(() => !cluster.nodes.some((node) => stores(node, "secret")));
    expect(await textsOf(cluster, "q")).toEqual(["kept 2", "kept 1"]);
  });

  test("a purge erases a value that has expired", async () => {
    const cluster = await open({ mode }, FAST_GC, 1);
    const node = cluster.node(1);
    await write(cluster, "k", ["secret"], { ttlSeconds: 1 });
    const at = await moment(cluster);
    await cluster.time.advance(2_000);
    await cluster.run(purge(node, "*"));
    expect(await textsOf(cluster, "*")).toEqual([]);
    expect((await cluster.errorOf(snapshotOf(node, "*", at))).code).toBe("history-not-covered");
    await cluster.time.runUntil(() => !stores(node, "secret"), { withinMs: 40_000 });
  });

  test("a version stays for the span after it was replaced, however old it is, and then goes", async () => {
    const cluster = await VirtualCluster.open({
      nodes: 1,
      options: FAST_GC,
      bucket: { mode, blindWrites: "overwrite" },
    });
    const node = cluster.node(1);
    await write(cluster, "k", ["ancient"]);
    await cluster.time.advance(100_000);
    await cluster.run(setHistory(node, 60));
    await write(cluster, "expiring", ["v"], { ttlSeconds: 1 });
    const at = await moment(cluster);
    await write(cluster, "k", [undefined]);
    await cluster.time.advance(55_000);
    expect(await cluster.run(snapshotOf(node, "*", at))).toEqual({ k: "ancient", expiring: "v" });
    await cluster.time.advance(10_000);
    const { code, data } = await cluster.errorOf(snapshotOf(node, "*", at));
    expect(code).toBe("history-not-covered");
    expect(Date.parse(data.earliest ?? "")).toBeCloseTo(cluster.time.wallMs() - 60_000, -2);
    expect(await textsOf(cluster, "*")).toEqual([]);
    await cluster.time.runUntil(() => historyRecords(node) === 0 && !stores(node, "ancient"));
  });

  test("a full disk accepts deletes and a purge, and a value that did not fit is an error", async () => {
    const cluster = await open({ mode }, { diskFreeBytesMin: MiB });
    const node = cluster.node(1);
    await write(cluster, "large", ["x".repeat(900_000)]);
    await write(cluster, "small", ["v"]);
    const at = await moment(cluster);
    for (const { disk } of cluster.nodes) disk.capacityBytes -= disk.freeBytes - MiB / 2;
    await cluster.time.advance(1_100);
    expect((await cluster.errorOf(node.put("k", "v"))).code).toBe("no-space");
    for (const key of ["large", "small"]) await write(cluster, key, [undefined]);
    expect(await cluster.run(snapshotOf(node, "small", at))).toEqual({ small: "v" });
    expect((await cluster.errorOf(snapshotOf(node, "large", at))).message).toContain("full disk");
    const versions = await cluster.run(versionsOf(node, "large"));
    expect(versions.map(({ isValueDropped }) => isValueDropped === true)).toEqual([false, true]);
    expect(await cluster.run(purge(node, "*"))).toBe(2);
  });

  test("a mirror carries neither the history nor its users", async () => {
    const sites = await TwoSites.open({ nodes: 1, bucket: { mode, blindWrites: "overwrite" } });
    await sites.a.run(setHistory(sites.a.node(1), 60));
    await write(sites.a, "k", ["one", "two"], { user: "some-author" });
    await sites.mirror();
    await sites.b.run(setHistory(sites.b.node(1), 60));
    await moment(sites.b);
    await write(sites.a, "k", ["three"], { user: "some-author" });
    await sites.caughtUp("b");
    expect(await textsOf(sites.b, "*")).toEqual(["three", "two"]);
    expect(stores(sites.b.node(1), "some-author")).toBe(false);
    expect(await sites.b.run(purge(sites.b.node(1), "k"))).toBe(1);
  });
});

test("deletes of large values are spread over several batches", async () => {
  const cluster = await open({}, { commitBatchBytesMax: 50_000 }, 1);
  const node = cluster.node(1);
  const keys = Array.from({ length: 12 }, (_, i) => `k${i}`);
  for (const key of keys) await write(cluster, key, ["x".repeat(30_000)]);
  const at = await moment(cluster);
  let syncs = 0;
  node.disk.pause = async (work) => void (syncs += Number(work === "sync"));
  await cluster.run(Promise.all(keys.map((key) => node.delete(key))));
  expect(syncs).toBeGreaterThanOrEqual(keys.length / 2);
  expect(Object.keys(await cluster.run(snapshotOf(node, "*", at)))).toHaveLength(keys.length);
});

test("a delete of one sibling is a version, and repeating it adds none", async () => {
  const cluster = await open({ mode: "siblings", blindWrites: "sibling" }, {}, 1);
  const node = cluster.node(1);
  const { context } = await cluster.run(node.put("k", "mine"));
  await write(cluster, "k", ["theirs"]);
  const both = await moment(cluster);
  await write(cluster, "k", [undefined, undefined], { context });
  expect(await textsOf(cluster, "k")).toEqual(["(deleted)", "theirs", "mine"]);
  expect(await cluster.run(snapshotOf(node, "k", both))).toEqual({ k: "mine+theirs" });
  expect(await cluster.run(snapshotOf(node, "k", await moment(cluster)))).toEqual({ k: "theirs" });
});

test("a tree exchange brings the entries that a replica has missed, without the scrub", async () => {
  const cluster = await open({}, { antiEntropyKeysPerSecond: 1, antiEntropyEveryMs: 3_600_000 });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  // Enough for a tree with leaves, whose keys are found through the slot index.
  for (let i = 0; i < 3; i++)
    await cluster.run(Promise.all(Array.from({ length: 100 }, () => n1.put("k", "v"))));
  await cluster.time.advance(100);
  await cluster.run(n3.stop());
  await write(cluster, "k", ["a", "b", "c"]);
  await restart(cluster, n3);
  await cluster.time.advance(20_000);
  expect([n2, n3].map(historyRecords)).toEqual([302, 302]);
  expect(n3.telemetry.lines.filter(({ level }) => level === "warn")).toEqual([]);
});

test("a higher W is in effect only once the entries are on all replicas too", async () => {
  const cluster = await open({});
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  cluster.cut([n3], [n1, n2]);
  await write(cluster, "k", ["a", "b", "c"]);
  cluster.heal([n3], [n1, n2]);
  await cluster.untilConnected();
  const properties = { r: 1, w: 3 };
  await cluster.run(
    n1.change({ kind: "put", name: DEFAULT_BUCKET, properties, expect: "present" }),
  );
  await cluster.time.runUntil(() => !n1.clusterConfig.buckets.get(DEFAULT_BUCKET)?.transition);
  expect(cluster.nodes.map(historyRecords)).toEqual([2, 2, 2]);
});

test("the history needs the finalisation of 0.13.0", () => {
  const config = clusterConfigOf([parseNodeId("n1")]);
  const turnOn = (release: string): unknown =>
    changedBuckets(
      { ...config, finalisation: { release, identity: "0".repeat(16) } },
      {
        kind: "put",
        name: DEFAULT_BUCKET,
        properties: { historySeconds: 60 },
        expect: "present",
        stamp: { generation: 0, wallMs: 1 },
      },
    ).buckets.get(DEFAULT_BUCKET);
  expect(() => turnOn("0.12.0")).toThrow("kv upgrade finalise");
  expect(turnOn("0.13.0")).toMatchObject({ historySeconds: 60 });
});

test("under steady overwrites the history levels off, and turning it off frees it", async () => {
  const cluster = await open({}, FAST_GC, 1);
  const node = cluster.node(1);
  const sizes: number[] = [];
  for (let second = 0; second < 300; second += 5) {
    await write(cluster, "k", ["v"]);
    await cluster.time.advance(5_000);
    sizes.push(historyRecords(node));
  }
  expect(sizes.at(-1)).toBeGreaterThanOrEqual(60 / 5);
  expect(Math.max(...sizes)).toBeLessThan(100 / 5);
  const at = await moment(cluster);
  await cluster.run(setHistory(node, undefined));
  expect((await cluster.errorOf(versionsOf(node, "k"))).code).toBe("history-off");
  await write(cluster, "k", ["unrecorded", "v"]);
  await cluster.time.advance(30_000);
  expect(historyRecords(node)).toBe(0);
  await cluster.run(setHistory(node, 3_600));
  expect((await cluster.errorOf(snapshotOf(node, "k", at))).code).toBe("history-not-covered");
});

test("a longer span does not cover what the shorter one has dropped, and a coordinator-only node can end it", async () => {
  const cluster = await open({}, {}, 1);
  const coordinator = await cluster.coordinator();
  const early = await moment(cluster);
  await cluster.time.advance(30_000);
  const late = await moment(cluster);
  await cluster.time.advance(40_000);
  await cluster.run(setHistory(coordinator, 3_600));
  expect((await cluster.errorOf(snapshotOf(coordinator, "k", early))).code).toBe(
    "history-not-covered",
  );
  expect(await cluster.run(snapshotOf(coordinator, "k", late))).toEqual({});
  await cluster.run(setHistory(coordinator, undefined));
  expect(cluster.node(1).clusterConfig.buckets.get(DEFAULT_BUCKET)?.historySeconds).toBeUndefined();
});

test("a strong key with many versions is paged, read at any moment, and purged", async () => {
  const cluster = await open({ mode: "strong" }, {}, 1);
  const node = cluster.node(1);
  // Just after the history is turned on, a read at a moment does not skip to it.
  await cluster.time.advance(46_000);
  const timestamps = [];
  for (let i = 0; i < 1_200; i++)
    timestamps.push((await cluster.run(node.put("k", `${i}`))).version.timestamp);
  const versions = await cluster.run(versionsOf(node, "k", { limit: 250, withValues: false }));
  expect(versions.map(({ version }) => version.timestamp)).toEqual(timestamps.toReversed());
  await cluster.time.advance(1_000);
  for (const [i, at] of [...timestamps.entries()].filter(([each]) => each % 299 === 0))
    expect(await cluster.run(snapshotOf(node, "k", at))).toEqual({ k: `${i}` });
  expect(await cluster.run(purge(node, "k"))).toBe(1_199);
  expect(await textsOf(cluster, "k")).toEqual(["1199"]);
});

test("the changed keys are found among more than a page of keys", async () => {
  const cluster = await open({}, {}, 1);
  const node = cluster.node(1);
  const keys = Array.from({ length: 1_100 }, (_, i) => `k${i}`);
  for (let at = 0; at < keys.length; at += 100)
    await cluster.run(Promise.all(keys.slice(at, at + 100).map((key) => node.put(key, "v"))));
  const since = await moment(cluster);
  const changed = keys.filter((_, i) => i % 50 === 0);
  for (const key of changed) await write(cluster, key, ["w", undefined]);
  const versions = await cluster.run(versionsOf(node, "k*", { since, limit: 5 }));
  expect(versions.map(({ key }) => utf8Text(key) ?? "").toSorted()).toEqual(
    [...changed, ...changed].toSorted(),
  );
  const request = {
    bucket: DEFAULT_BUCKET,
    timeoutMs: undefined,
    limit: 1,
    withValues: false,
    at: since,
  };
  const first = await cluster.run(
    node.operations.history.snapshot({ ...request, scope: scopeOf("k*"), cursor: undefined }),
  );
  for (const cursor of [first.cursor, "", "nonsense"]) {
    const other = node.operations.history.snapshot({ ...request, scope: scopeOf("j*"), cursor });
    expect((await cluster.errorOf(other)).code).toBe("cursor-invalid");
  }
});

test("a transaction whose coordinator fails after the commit is whole, and a rejected one leaves nothing", async () => {
  const cluster = await open({ mode: "strong" });
  const node = cluster.node(1);
  const coordinator = await cluster.coordinator();
  const rejected = [{ ...put("a", "never"), condition: { ifMatch: ["*"] } }];
  await cluster.errorOf(transact(node, rejected, { attempt: 2, writeId: writeIdOf("rejected") }));
  expect(await textsOf(cluster, "*")).toEqual([]);
  const since = await moment(cluster);
  dropSteps(cluster, coordinator, "release");
  void transact(coordinator, [put("a", "1"), put("b", "1")], { user: "ada" }).catch(() => {});
  await cluster.time.advance(100);
  coordinator.kill();
  const changed = await cluster.run(versionsOf(node, "*", { since }));
  expect(changed.map(({ user }) => user)).toEqual(["ada", "ada"]);
  expect(await cluster.run(snapshotOf(node, "*", await moment(cluster)))).toEqual({
    a: "1",
    b: "1",
  });
});
