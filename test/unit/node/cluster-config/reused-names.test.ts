// A bucket is removed and created again under its name. test/sim/directed/buckets has the delayed messages.
import { describe, expect, test } from "vitest";
import type { BucketProperties, Mode } from "../../../../src/core/buckets/bucket.ts";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { valueOf, VirtualCluster, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";

const bucket = parseBucketName("b");
const CREATE = { kind: "put", name: bucket, properties: {}, expect: "absent" } as const;
const REMOVE = { kind: "remove", name: bucket } as const;
const OLD_KEY = recordKey(bucket, parseKey(utf8("old")));
const OPTIONS = { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };

async function openWith(properties: Partial<BucketProperties> = {}): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ options: OPTIONS });
  await cluster.run(cluster.node(1).change({ ...CREATE, properties }));
  await cluster.run(cluster.node(1).put("old", "v", { bucket }));
  await cluster.time.advance(50);
  return cluster;
}

async function recreate(
  cluster: VirtualCluster,
  properties: Partial<BucketProperties> = {},
): Promise<void> {
  await cluster.run(cluster.node(2).change(REMOVE));
  await cluster.run(cluster.node(2).change({ ...CREATE, properties }));
}

async function keysOf(cluster: VirtualCluster): Promise<readonly (string | undefined)[]> {
  const { keys } = await cluster.run(cluster.node(3).list({ bucket }));
  return keys.map((key) => utf8Text(key));
}

describe("a bucket that reuses a name", () => {
  test("is created within a second, empty, also through a coordinator-only node", async () => {
    const cluster = await openWith();
    const coordinator = await cluster.coordinator();
    const begun = cluster.time.now();
    await cluster.run(cluster.node(1).change(REMOVE));
    await cluster.run(coordinator.change(CREATE));
    expect(cluster.time.now() - begun).toBeLessThan(1_000);
    await cluster.run(coordinator.put("new", "v", { bucket }));
    expect(await keysOf(cluster)).toEqual(["new"]);
  });

  test.for<readonly [Mode, Mode]>([
    ["lww", "strong"],
    ["siblings", "siblings"],
    ["strong", "strong"],
    ["strong", "siblings"],
  ])(
    "gets nothing from a disk that is rolled back to its predecessor (%s, then %s)",
    async ([before, mode]) => {
      const cluster = await openWith({ mode: before });
      const n3 = cluster.node(3);
      const snapshot = n3.disk.copy();
      expect(snapshot.get(OLD_KEY)).toBeDefined();
      await recreate(cluster, { mode });
      n3.kill();
      n3.disk = snapshot;
      await cluster.run(n3.start());
      await cluster.run(cluster.node(1).put("new", "v", { bucket }));
      await cluster.time.advance(5_000);
      await cluster.untilInSync();
      expect(cluster.nodes.filter(({ disk }) => disk.get(OLD_KEY) !== undefined)).toEqual([]);
      expect(await keysOf(cluster)).toEqual(["new"]);
    },
  );

  test("keeps its keys when the members restart, and when another name is released", async () => {
    const cluster = await openWith();
    await recreate(cluster);
    const n1 = cluster.node(1);
    await cluster.run(n1.put("new", "v", { bucket, w: 3 }));
    for (const node of cluster.nodes) node.kill();
    await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
    await cluster.time.advance(5_000);
    const name = parseBucketName("other");
    for (const change of [CREATE, REMOVE, CREATE])
      await cluster.run(n1.change({ ...change, name }));
    expect(await keysOf(cluster)).toEqual(["new"]);
  });

  test.for(["lww", "strong"] as const)(
    "applies a write whose id its predecessor has seen (%s)",
    async (mode) => {
      const cluster = await openWith({ mode });
      const n1 = cluster.node(1);
      const first = { bucket, writeId: writeIdOf("first") };
      await cluster.run(n1.put("k", "v", first));
      // The later writes move the id from the record to the replicas' write history.
      for (let i = 0; i < 20; i++) await cluster.run(n1.put("k", `later ${i}`, { bucket }));
      await recreate(cluster, { mode });
      // A replica consults its history only for a key that has a record.
      await cluster.run(n1.put("k", "other", { bucket }));
      await cluster.run(n1.put("k", "v", { ...first, attempt: 2 }));
      expect(valueOf(await cluster.run(n1.get("k", { bucket })))).toBe("v");
    },
  );

  test("is not affected by an old causal context", async () => {
    const cluster = await openWith({ mode: "siblings" });
    const n1 = cluster.node(1);
    const { context } = await cluster.run(n1.get("old", { bucket }));
    await recreate(cluster, { mode: "siblings" });
    await cluster.run(n1.put("old", "first", { bucket }));
    await cluster.run(n1.put("old", "second", { bucket, context }));
    expect((await cluster.run(n1.get("old", { bucket }))).siblings).toHaveLength(2);
  });

  test("starts a new change feed, and a new count for its quota", async () => {
    const properties = { changes: "on", quotaBytes: 100 } as const;
    const cluster = await openWith(properties);
    const n1 = cluster.node(1);
    const { cursor: since } = await cluster.run(n1.changes({ bucket, since: "now" }));
    await cluster.run(n1.put("large", "x".repeat(200), { bucket }));
    await recreate(cluster, properties);
    const { cursor } = await cluster.run(n1.changes({ bucket, since: "now" }));
    await cluster.run(n1.put("new", "v", { bucket }));
    expect((await cluster.errorOf(n1.changes({ bucket, since }))).code).toBe("cursor-too-old");
    const { changes } = await cluster.run(n1.changes({ bucket, since: cursor }));
    expect(changes.map(({ key }) => utf8Text(key))).toEqual(["new"]);
  });
});

describe("a reserved name", () => {
  test("is refused with the member that it waits for, and released when that returns", async () => {
    const cluster = await openWith();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    n3.kill();
    await cluster.run(n1.change(REMOVE));
    const { code, message } = await cluster.errorOf(n1.change(CREATE));
    expect(code).toBe("bucket-removed");
    expect(message).toMatch(/: n3 cannot be reached\..*kv del --all/);
    await cluster.run(n3.start());
    await cluster.run(n1.change(CREATE));
    expect(n3.disk.get(OLD_KEY)).toBeUndefined();
  });

  test("is released even if a record of its bucket is corrupt", async () => {
    const cluster = await openWith();
    const n3 = cluster.node(3);
    n3.kill();
    n3.disk.overwrite(OLD_KEY, utf8("not a record"));
    await cluster.run(n3.start());
    await cluster.time.advance(3_000);
    await recreate(cluster);
    expect(n3.disk.get(OLD_KEY)).toBeUndefined();
  });
});
