// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes.
import { describe, expect, test } from "vitest";
import { msOfTimestamp } from "../../../src/core/hlc.ts";
import { valueOf, VirtualCluster } from "../../support/virtual/virtual-cluster.ts";

const DAY_MS = 86_400_000;

describe("a value with a TTL (N=3 R=W=2)", () => {
  test("is readable through every node until it expires, and reported as expired afterwards", async () => {
    const cluster = await VirtualCluster.open();
    const { version } = await cluster.run(cluster.node(1).put("k", "v", { ttlSeconds: 60 }));
    for (const node of cluster.nodes) {
      const read = await cluster.run(node.get("k"));
      expect([valueOf(read), read.expired]).toEqual(["v", false]);
      expect(read.version?.expiresAt).toBe(msOfTimestamp(version.timestamp) + 60_000);
    }
    await cluster.time.advance(59_000);
    expect((await cluster.run(cluster.node(2).get("k"))).expired).toBe(false);
    await cluster.time.advance(1_000);
    for (const node of cluster.nodes) expect((await cluster.run(node.get("k"))).expired).toBe(true);
  });

  test("expires without any write or repair on the replicas", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(1).put("k", "v", { ttlSeconds: 1, w: 3 }));
    const before = cluster.nodes.map((node) => node.record("k")?.bytes);
    await cluster.time.advance(5_000);
    cluster.requests.length = 0;
    for (const node of cluster.nodes) await cluster.run(node.get("k", { r: 3 }));
    expect(cluster.requests.filter(({ kind }) => kind === "repair")).toEqual([]);
    expect(cluster.nodes.map((node) => node.record("k")?.bytes)).toEqual(before);
  });

  test("inherits the bucket's TTL unless the write sets its own; a tombstone has no TTL", async () => {
    const cluster = await VirtualCluster.open({ bucket: { ttlSeconds: 10 } });
    await cluster.run(cluster.node(1).put("bucket's", "v"));
    await cluster.run(cluster.node(1).put("own", "v", { ttlSeconds: 100 }));
    await cluster.run(cluster.node(1).delete("deleted"));
    await cluster.time.advance(20_000);
    const expired = async (key: string): Promise<boolean> =>
      (await cluster.run(cluster.node(2).get(key))).expired;
    expect([await expired("bucket's"), await expired("own")]).toEqual([true, false]);
    const { version } = await cluster.run(cluster.node(2).get("deleted"));
    expect(version?.expiresAt).toBeUndefined();
  });

  test("can be overwritten after it expired, and the new version stays", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(1).put("k", "old", { ttlSeconds: 1 }));
    await cluster.time.advance(5_000);
    await cluster.run(cluster.node(2).put("k", "new"));
    const read = await cluster.run(cluster.node(3).get("k"));
    expect([valueOf(read), read.expired]).toEqual(["new", false]);
  });

  test("does not expire when one replica's clock jumps a day ahead, and sessions do not adopt that clock", async () => {
    const cluster = await VirtualCluster.open({ options: { clockOffsetMaxMs: 500 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    await cluster.run(n2.put(key, "v", { ttlSeconds: 3_600 }));
    n1.clock.wallOffsetMs = DAY_MS;
    await cluster.time.advance(5_000);
    for (const node of [n2, n3]) {
      const read = await cluster.run(node.get(key, { session: "new" }));
      expect([valueOf(read), read.expired]).toEqual(["v", false]);
      // A write in a session is timestamped after all that the session has seen, so it would reveal
      // n1's clock.
      const { version } = await cluster.run(node.put("other", "v", { session: read.session }));
      expect(msOfTimestamp(version.timestamp) - node.clock.wallMs()).toBeLessThan(1_000);
      expect((await cluster.run(node.list())).keys).toHaveLength(2);
    }
  });

  // n1's clock is 400 ms behind; the other two are correct.
  test("expires as soon as the coordinator's clock or any responding replica's clock passes its expiry time", async () => {
    const cluster = await VirtualCluster.open({ wallOffsetsMs: [-400, 0, 0] });
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    await cluster.run(cluster.node(2).put(key, "v", { ttlSeconds: 1 }));
    await cluster.time.advance(1_100);
    for (const node of cluster.nodes) expect((await cluster.run(node.get(key))).expired).toBe(true);
  });
});

test.each(["lww", "siblings", "strong"] as const)(
  "a TTL of 10 s still lasts 10 s after all clocks were briefly a day ahead (%s)",
  async (mode) => {
    const cluster = await VirtualCluster.open({
      bucket: { mode },
      options: { clockOffsetMaxMs: 500 },
      wallOffsetsMs: [DAY_MS, DAY_MS, DAY_MS],
    });
    // These writes leave each node's hybrid logical clock a day ahead.
    for (const node of cluster.nodes) await cluster.run(node.put(`by ${node.id}`, "v"));
    for (const { clock } of cluster.nodes) clock.wallOffsetMs = 0;
    await cluster.time.advance(60_000);
    const n1 = cluster.node(1);
    await cluster.run(n1.put("k", "v", { ttlSeconds: 10 }));
    const isLive = async (): Promise<boolean> => {
      const read = await cluster.run(n1.get("k"));
      return valueOf(read) !== undefined && !read.expired;
    };
    await cluster.time.advance(9_000);
    expect(await isLive()).toBe(true);
    await cluster.time.advance(2_000);
    expect(await isLive()).toBe(false);
  },
);

test("a write made while a clock was a day ahead does not make later values expire early", async () => {
  // The clock offset check is effectively off, as in a two-node cluster.
  const cluster = await VirtualCluster.open({ options: { clockOffsetMaxMs: 2 * DAY_MS } });
  const [n1, n2] = [cluster.node(1), cluster.node(2)];
  n1.clock.wallOffsetMs = DAY_MS;
  await cluster.run(n1.put("other", "v"));
  n1.clock.wallOffsetMs = 0;
  await cluster.time.advance(60_000);
  await cluster.run(n2.put("k", "v", { ttlSeconds: 3_600 }));
  expect((await cluster.run(n2.get("k", { r: "all" }))).expired).toBe(false);
});
