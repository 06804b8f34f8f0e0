// A change feed is like an etcd watch on a bucket. `FeedSubscriber` keeps a local copy of the bucket
// by polling the given nodes until it has caught up.
// Its `values` are that copy, with siblings joined by "+", and `deliveredKeys` lists every
// delivery.
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.

import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET, type BucketProperties } from "../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseWriteId } from "../../../../src/core/ids.ts";
import { withoutValue } from "../../../../src/core/version/metadata-record.ts";
import type { ChangesResult } from "../../../../src/ports/operations.ts";
import { FeedSubscriber } from "../../../support/virtual/feed-subscriber.ts";
import {
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";

async function open(
  options: VirtualClusterOptions = {},
): Promise<{ cluster: VirtualCluster; subscriber: FeedSubscriber }> {
  const cluster = await VirtualCluster.open(options);
  await switchChanges(cluster, "on");
  return { cluster, subscriber: new FeedSubscriber(cluster) };
}

async function switchChanges(
  cluster: VirtualCluster,
  changes: BucketProperties["changes"],
): Promise<void> {
  const change = {
    kind: "put",
    name: DEFAULT_BUCKET,
    properties: { changes },
    expect: "any",
  } as const;
  await cluster.run(cluster.node(1).change(change));
}

function keysOf({ changes }: ChangesResult): readonly (string | undefined)[] {
  return changes.map(({ key }) => utf8Text(key));
}

describe("a change feed subscriber (N=3 R=W=2)", () => {
  test("receives an initial snapshot, then each changed key once", async () => {
    const { cluster, subscriber } = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    for (const key of ["a", "b", "c"]) await cluster.run(n1.put(key, `${key}1`));
    await subscriber.follow([n2]);
    expect(subscriber.deliveredKeys).toEqual(["a", "b", "c"]);
    await cluster.run(n2.put("b", "b2"));
    await cluster.run(n3.delete("a"));
    await cluster.time.advance(100);
    await subscriber.follow([n3]);
    expect(subscriber.deliveredKeys.slice(3).toSorted()).toEqual(["a", "b"]);
    expect([...subscriber.values]).toEqual([
      ["b", "b2"],
      ["c", "c1"],
    ]);
    await subscriber.follow([n1]);
    expect(subscriber.deliveredKeys).toHaveLength(5);
  });

  test("does not receive keys that were deleted before it subscribed", async () => {
    const { cluster, subscriber } = await open();
    const n1 = cluster.node(1);
    for (const key of ["gone", "here"]) await cluster.run(n1.put(key, "v"));
    await cluster.run(n1.delete("gone"));
    await subscriber.follow([n1]);
    expect(subscriber.deliveredKeys).toEqual(["here"]);
  });

  test.each(["lww", "siblings", "strong"] as const)(
    "can restart a half-processed first page from startCursor, and still sees a later delete (%s)",
    async (mode) => {
      const { cluster, subscriber } = await open({ bucket: { mode } });
      const n1 = cluster.node(1);
      const { context } = await cluster.run(n1.put("a", "v"));
      await cluster.run(n1.put("b", "v"));
      const first = await cluster.run(n1.changes({ withValues: true }));
      subscriber.take({ ...first, changes: first.changes.slice(0, 1) });
      subscriber.cursor = first.startCursor;
      await cluster.run(n1.delete("a", { context }));
      await subscriber.follow([cluster.node(2)]);
      expect([...subscriber.values.keys()]).toEqual(["b"]);
    },
  );

  test("gets a cursor that replays the first page (startCursor) with that page only, even after a tombstone", async () => {
    const { cluster } = await open();
    const n1 = cluster.node(1);
    await cluster.run(n1.delete("a"));
    await cluster.run(n1.put("b", "v"));
    const first = await cluster.run(n1.changes({ limit: 1 }));
    expect(keysOf(first)).toEqual(["b"]);
    expect(first.startCursor).toBeTypeOf("string");
    const again = await cluster.run(n1.changes({ since: first.startCursor }));
    expect([keysOf(again), again.startCursor]).toEqual([["b"], undefined]);
  });

  test("receives every key with a page size of 1 and a different node for each page", async () => {
    const { cluster, subscriber } = await open();
    const keys = Array.from({ length: 20 }, (_, at) => `key-${at + 10}`);
    for (const key of keys) await cluster.run(cluster.node(1).put(key, key));
    await subscriber.follow(cluster.nodes, { limit: 1 });
    expect(subscriber.deliveredKeys).toEqual(keys);
    for (const key of keys) await cluster.run(cluster.node(1).put(key, "new"));
    await subscriber.follow(cluster.nodes, { limit: 1 });
    expect([...subscriber.values]).toEqual(keys.map((key) => [key, "new"]));
  });

  test("receives only keys with its prefix, and is not woken by other keys", async () => {
    const { cluster, subscriber } = await open({ nodes: 5 });
    const n1 = cluster.node(1);
    for (const key of ["a/1", "b/1"]) await cluster.run(n1.put(key, "v"));
    await subscriber.follow([n1], { prefix: "b/" });
    expect(subscriber.deliveredKeys).toEqual(["b/1"]);
    const startedAt = cluster.time.now();
    const waiting = n1.changes({ prefix: "b/", since: subscriber.cursor, waitMs: 60_000 });
    await cluster.time.advance(5_000);
    await cluster.run(cluster.node(2).put("a/2", "v"));
    await cluster.time.advance(5_000);
    await cluster.run(cluster.node(2).put("b/2", "v"));
    expect(keysOf(await cluster.run(waiting))).toEqual(["b/2"]);
    // A node that is not a replica of the key polls the other members once a second.
    expect(cluster.time.now() - startedAt).toBeLessThan(11_500);
  });

  test("gets an empty page after waitMs if nothing changes", async () => {
    const { cluster, subscriber } = await open();
    await subscriber.follow([cluster.node(1)]);
    const startedAt = cluster.time.now();
    const result = await cluster.run(
      cluster.node(1).changes({ since: subscriber.cursor, waitMs: 3_000 }),
    );
    expect([result.changes, result.isCurrent]).toEqual([[], true]);
    expect(cluster.time.now() - startedAt).toBeGreaterThanOrEqual(3_000);
    expect(cluster.time.now() - startedAt).toBeLessThan(3_100);
  });

  test("shares one read of the change logs with all subscribers that wait with an identical request", async () => {
    const { cluster, subscriber } = await open();
    const n1 = cluster.node(1);
    await subscriber.follow([n1]);
    const { cursor: since } = subscriber;
    const identical = Array.from({ length: 500 }, () => n1.changes({ since, waitMs: 60_000 }));
    const others = Array.from({ length: 100 }, (_, at) =>
      n1.changes({ since, waitMs: 60_000, limit: 1 + at }),
    );
    await cluster.time.advance(5_000);
    cluster.requests.length = 0;
    await cluster.run(n1.put("k", "v"));
    const results = await cluster.run(Promise.all([...identical, ...others]));
    expect(new Set(results.flatMap(keysOf))).toEqual(new Set(["k"]));
    expect(results.every(({ changes }) => changes.length === 1)).toBe(true);
    const logRequests = cluster.requests.filter(
      ({ from, kind }) => from === n1.id && kind === "log",
    );
    // 2 peers × (1 shared read + 100 distinct ones), plus some slack.
    expect(logRequests.length).toBeLessThan(2 * (1 + 100) + 20);
  });

  test("receives only later changes when it subscribes with since=now", async () => {
    const { cluster, subscriber } = await open();
    const n1 = cluster.node(1);
    await cluster.run(n1.put("before", "v"));
    subscriber.cursor = "now";
    await subscriber.follow([n1]);
    await cluster.run(n1.put("after", "v"));
    await subscriber.follow([n1]);
    expect(subscriber.deliveredKeys).toEqual(["after"]);
  });

  test.each([
    ["lww", false],
    ["siblings", false],
    ["siblings", true],
    ["strong", false],
  ] as const)(
    "is notified when a value expires (%s, written before the feed was enabled: %s)",
    async (mode, predatesFeed) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      const subscriber = new FeedSubscriber(cluster);
      const n1 = cluster.node(1);
      if (!predatesFeed) await switchChanges(cluster, "on");
      await cluster.run(n1.put("short", "v", { ttlSeconds: 10 }));
      await cluster.run(n1.put("long", "v"));
      if (predatesFeed) await switchChanges(cluster, "on");
      await subscriber.follow([n1]);
      expect([...subscriber.values.keys()].toSorted()).toEqual(["long", "short"]);
      await cluster.time.advance(12_000);
      await subscriber.follow([cluster.node(2)]);
      expect([...subscriber.values.keys()]).toEqual(["long"]);
    },
  );

  test.each([false, true])(
    "receives a value that fast clocks had expired early, once the clocks are corrected (restarts: %s)",
    async (restarts) => {
      const { cluster, subscriber } = await open();
      const [n1, n2] = [cluster.node(1), cluster.node(2)];
      await cluster.run(n1.put("short", "v", { ttlSeconds: 60 }));
      for (const node of cluster.nodes) node.wallOffsetMs += 100_000;
      await cluster.time.advance(5_000);
      await subscriber.follow([n1]);
      expect(subscriber.values.size).toBe(0);
      for (const node of cluster.nodes) node.wallOffsetMs -= 100_000;
      if (restarts) {
        for (const node of cluster.nodes) node.kill();
        await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
        await cluster.untilConnected();
        await cluster.untilInSync();
      }
      await cluster.time.advance(5_000);
      await subscriber.follow([n2]);
      expect(subscriber.values.get("short")).toBe("v");
      await cluster.time.advance(60_000);
      await subscriber.follow([n1]);
      expect(subscriber.values.size).toBe(0);
    },
  );

  test("receives all siblings, and then the value that replaces them", async () => {
    const { cluster, subscriber } = await open({
      // With this setting, a write without a causal context adds a sibling.
      bucket: { mode: "siblings", blindWrites: "sibling" },
    });
    await cluster.run(cluster.node(1).put("k", "a"));
    await subscriber.follow([cluster.node(1)]);
    await cluster.run(cluster.node(2).put("k", "b"));
    await subscriber.follow([cluster.node(3)]);
    expect(subscriber.values.get("k")).toBe("a+b");
    const { context } = await cluster.run(cluster.node(1).get("k"));
    await cluster.run(cluster.node(1).put("k", "both", { context }));
    await subscriber.follow([cluster.node(2)]);
    expect(subscriber.values.get("k")).toBe("both");
  });
});

test("the change feed and a read return the same value after a write to a strong bucket loses its messages", async () => {
  const { cluster, subscriber } = await open({ bucket: { mode: "strong" } });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await cluster.run(n1.put("k", "old"));
  await subscriber.follow([n2]);
  // Drop all of n1's messages, so that its write cannot reach another replica.
  const { deliveryPolicy } = cluster;
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = (message) => (message.from === n1.id ? [] : deliveryPolicy(message));
  const writeId = parseWriteId("lost-write");
  void n1.put("k", "lost", { writeId }).catch(() => {});
  await cluster.time.advance(50);
  cluster.deliveryPolicy = deliveryPolicy;
  await subscriber.follow([n3]);
  // The write may or may not have been applied. Either value is correct, provided that both agree.
  const delivered = subscriber.values.get("k");
  const found = await cluster.run(n2.get("k"));
  expect(utf8Text(found.version?.content?.value ?? new Uint8Array())).toBe(delivered);
});

describe("a change feed cursor", () => {
  test("is rejected with cursor-invalid if it is malformed or belongs to another bucket or prefix", async () => {
    const { cluster, subscriber } = await open();
    const other = parseBucketName("other");
    await cluster.run(
      cluster
        .node(1)
        .change({ kind: "put", name: other, properties: { changes: "on" }, expect: "absent" }),
    );
    await subscriber.follow([cluster.node(1)]);
    const { cursor = "" } = subscriber;
    for (const query of [
      { since: "x" },
      { since: "" },
      { since: `${cursor}AAAA` },
      { since: cursor.slice(0, -1) },
      { since: cursor, prefix: "a" },
      { since: cursor, bucket: other },
    ]) {
      const error = await cluster.errorOf(cluster.node(1).changes(query));
      expect([query, error.code]).toEqual([query, "cursor-invalid"]);
    }
  });

  test("fails with changes-off while the feed is off, and with cursor-too-old once it is back on", async () => {
    const { cluster, subscriber } = await open();
    const n1 = cluster.node(1);
    await cluster.run(n1.put("a", "v"));
    await subscriber.follow([n1]);
    await switchChanges(cluster, "off");
    const off = await cluster.errorOf(n1.changes({ since: subscriber.cursor }));
    expect(off.code).toBe("changes-off");
    await cluster.run(n1.delete("a"));
    await switchChanges(cluster, "on");
    const old = await cluster.errorOf(n1.changes({ since: subscriber.cursor }));
    expect(old.code).toBe("cursor-too-old");
  });
});

test.each([
  { second: "milk", shown: 1 },
  { second: "eggs", shown: 2 },
])(
  "the change feed, like a read, merges siblings with one write id only if their values match ('milk', $second)",
  async ({ second, shown }) => {
    const { cluster } = await open({ bucket: { mode: "siblings", r: 1, w: 1 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const writeId = parseWriteId("twice");
    cluster.cut([n1], [n2, n3]);
    await cluster.run(n1.put("cart", "milk", { writeId }));
    await cluster.run(n2.put("cart", second, { writeId }));
    cluster.heal([n1], [n2, n3]);
    await cluster.untilConnected();
    const { siblings } = await cluster.run(n3.get("cart", { r: 3 }));
    expect(siblings).toHaveLength(shown);
    const { changes } = await cluster.run(n3.changes());
    expect(changes.map((change) => change.siblings)).toEqual([siblings.map(withoutValue)]);
  },
);
