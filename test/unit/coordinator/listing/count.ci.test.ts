// Anti-entropy is off, so replicas stay as different as a test makes them. `limit` is the size of a count's first step.
import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { ListOptions, VirtualNode } from "../../../support/virtual/virtual-node.ts";

const KEYS = Array.from({ length: 120 }, (_, at) => `key-${String(at).padStart(3, "0")}`);

function keyOf(text: string) {
  return parseKey(utf8(text));
}

function partitionOf(key: string): number {
  return partitionOfRecordKey(recordKey(DEFAULT_BUCKET, keyOf(key)));
}

async function filled(options: Parameters<typeof VirtualCluster.open>[0] = {}) {
  const cluster = await VirtualCluster.open(options);
  await cluster.run(Promise.all(KEYS.map((key) => cluster.node(1).put(key, "value"))));
  await cluster.time.advance(10);
  cluster.requests.length = 0;
  return cluster;
}

async function countOf(cluster: VirtualCluster, node: VirtualNode, options: ListOptions = {}) {
  let [count, cursor] = [0, options.cursor];
  do {
    const page = await cluster.run(node.list({ ...options, cursor, countsOnly: true }));
    [count, cursor] = [count + (page.count ?? Number.NaN), page.cursor];
  } while (cursor !== undefined);
  return count;
}

/** The partitions whose keys were requested from another node. */
function listedPartitions({ requests }: VirtualCluster): readonly number[] {
  const listings = requests.flatMap(({ list }) => (list && !list.count ? list : []));
  return [...new Set(listings.flatMap(({ partitions }) => partitions))];
}

async function without(cluster: VirtualCluster, node: VirtualNode, write: () => Promise<unknown>) {
  const others = cluster.nodes.filter((other) => other !== node);
  cluster.cut([node], others);
  await cluster.run(write());
  cluster.heal([node], others);
  await cluster.untilConnected();
}

describe("a count (N=3 R=W=2)", () => {
  test.each([3, 5])("on %i nodes that agree lists nothing, whatever it selects", async (nodes) => {
    const cluster = await filled({ nodes });
    const range = { start: keyOf("key-010"), end: keyOf("key-100") };
    for (const node of [cluster.node(2), await cluster.coordinator()]) {
      for (const options of [{}, { limit: 1 }, { limit: 7, reverse: true }]) {
        const count = (more: ListOptions) => countOf(cluster, node, { ...options, ...more });
        expect(await count({})).toBe(120);
        expect(await count({ prefix: "key-01", r: "all" })).toBe(10);
        expect(await count({ ...range, r: "one" })).toBe(90);
        expect(await count({ prefix: "none" })).toBe(0);
        const halves = [0, 1].map((index) => ({ segment: { index, count: 2 } }));
        expect((await count(halves[0] ?? {})) + (await count(halves[1] ?? {}))).toBe(120);
      }
    }
    expect(listedPartitions(cluster)).toEqual([]);
  });

  test("has limited pages, shares cursors with listings, and ends early for a client that has left", async () => {
    const cluster = await filled();
    const page = (options: ListOptions) =>
      cluster.run(cluster.node(1).list({ countsOnly: true, limit: 1, ...options }));
    const { count, cursor, quorum } = await page({});
    expect([count, quorum]).toEqual([101, { needed: 2, acked: 2, epoch: 1 }]);
    expect((await page({ cursor, countsOnly: false, limit: 100 })).keys).toHaveLength(19);
    expect(await page({ cursor, end: keyOf("key-050") })).toMatchObject({ count: 0 });
    cluster.requests.length = 0;
    expect(await page({ hasLeft: () => true })).toMatchObject({ count: 1 });
    expect(cluster.requests.filter(({ list }) => list)).toHaveLength(1);
  });

  test("lists only the partition in which a replica has missed a write and a delete", async () => {
    const cluster = await filled();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    const alike = Array.from({ length: 5_000 }, (_, at) => `other-${at}`);
    const [mine = "", theirs = ""] = alike.filter((key) => partitionOf(key) === 7);
    // Each of the remaining replicas has as many keys in the partition, but not the same.
    await without(cluster, n3, () => n1.put(theirs, "value"));
    await without(cluster, n1, () => n3.put(mine, "value"));
    cluster.node(2).kill();
    cluster.requests.length = 0;
    expect(await countOf(cluster, n3)).toBe(122);
    expect(listedPartitions(cluster)).toEqual([7]);
  });

  test("through a replica that has missed all keys, makes progress in the time of two pages", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    await without(cluster, n3, () => Promise.all(KEYS.map((key) => n1.put(key, "value"))));
    expect(await countOf(cluster, n3, { limit: 2, timeoutMs: 12 })).toBe(120);
  });

  test.each(["lww", "siblings", "strong"] as const)(
    "of a bucket in mode %s is exact through a stale replica, with tombstones and expired keys",
    async (mode) => {
      const cluster = await filled({ bucket: { mode } });
      const [n1, n3] = [cluster.node(1), cluster.node(3)];
      const remove = async (key: string) =>
        n1.delete(key, { context: (await n1.get(key)).context });
      await cluster.run(n1.put("expires", "value", { ttlSeconds: 60 }));
      await cluster.run(n1.put("lasts", "value", { ttlSeconds: 600 }));
      await without(cluster, n3, () =>
        Promise.all([
          ...KEYS.slice(20, 60).map(remove),
          ...KEYS.slice(50, 80).map((key) => n1.put(`${key}-late`, "value")),
        ]),
      );
      expect(await countOf(cluster, n3, { limit: 2 })).toBe(112);
      n1.kill();
      for (const node of cluster.nodes) node.wallOffsetMs = 60_000;
      for (const options of [{}, { limit: 2 }, { limit: 5, reverse: true }]) {
        for (const node of [cluster.node(2), n3])
          expect(await countOf(cluster, node, options)).toBe(111);
      }
    },
  );

  test("leaves out a key whose live siblings on two replicas have each been deleted on the other", async () => {
    const cluster = await VirtualCluster.open({ bucket: { mode: "siblings" } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const puts = [n1, n3].map((node) => node.put("key", node.id, { w: "all" }));
    const [first, second] = await cluster.run(Promise.all(puts));
    cluster.cut([n1], [n2, n3]);
    await cluster.run(n1.delete("key", { context: first?.context, w: 1 }));
    await cluster.run(n3.delete("key", { context: second?.context }));
    const alone = [await countOf(cluster, n1, { r: 1 }), await countOf(cluster, n3, { r: 1 })];
    cluster.heal([n1], [n2, n3]);
    await cluster.untilConnected();
    expect([...alone, await countOf(cluster, n1)]).toEqual([1, 1, 0]);
  });

  test("judges expiry by the replicas' clocks and the session's, and includes the session's writes", async () => {
    const cluster = await VirtualCluster.open({ bucket: { r: 1 } });
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    let session: string | undefined = "new";
    await without(cluster, n3, async () => {
      ({ session } = await n1.put("key", "value", { session, ttlSeconds: 600 }));
    });
    expect([await countOf(cluster, n3), await countOf(cluster, n3, { session })]).toEqual([0, 1]);
    const coordinator = await cluster.coordinator();
    for (const node of cluster.nodes) node.wallOffsetMs = 600_000;
    expect(await countOf(cluster, coordinator, { r: "all" })).toBe(0);
    ({ session } = await cluster.run(n1.get("key", { session })));
    for (const node of cluster.nodes) node.wallOffsetMs = 0;
    expect(await countOf(cluster, n1, { session })).toBe(0);
  });

  test("is exact if one partition key has most of the keys, and with keys of the maximum length", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5 });
    const [n1, bucket] = [cluster.node(1), parseBucketName("parts")];
    const properties = { partitionSegments: 1 };
    await cluster.run(n1.change({ kind: "put", name: bucket, properties, expect: "any" }));
    const keys = KEYS.map((key, at) => `${at % 10 === 0 ? at : "5"}/${key}`.padEnd(1_024, "x"));
    await cluster.run(Promise.all(keys.map((key) => n1.put(key, "v", { bucket }))));
    for (const node of cluster.nodes) {
      expect(await countOf(cluster, node, { bucket, limit: 2 })).toBe(120);
      expect(await countOf(cluster, node, { bucket, limit: 2, prefix: "5/" })).toBe(108);
    }
  });

  test("is exact throughout a rebalance", async () => {
    const cluster = await filled();
    await cluster.join();
    let counts = 0;
    for (; cluster.node(1).clusterConfig.layout.transfer !== undefined; counts++) {
      expect(await countOf(cluster, cluster.node(1 + (counts % 3)), { limit: 30 })).toBe(120);
      await cluster.time.advance(500);
    }
    expect(counts).toBeGreaterThan(0);
    expect(await countOf(cluster, cluster.node(4))).toBe(120);
  });

  test("fails without a quorum", async () => {
    const cluster = await filled();
    for (const number of [2, 3]) cluster.node(number).kill();
    const error = await cluster.errorOf(cluster.node(1).list({ countsOnly: true }));
    expect(error).toMatchObject({ code: "read-unavailable", data: { needed: 2, acked: 1 } });
  });
});
