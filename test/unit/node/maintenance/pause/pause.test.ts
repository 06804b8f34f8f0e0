import { describe, expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { valueOf, type VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import {
  dropSteps,
  lockedKeys,
  openStrong,
  put,
  readAll,
  transact,
} from "../../../coordinator/transactions/support.ts";

const OTHER = parseBucketName("a");

async function open(): Promise<VirtualCluster> {
  const cluster = await openStrong();
  await cluster.untilFinalised();
  return cluster;
}

function create(cluster: VirtualCluster, mode: "strong" | "lww"): Promise<unknown> {
  const change = { kind: "put", name: OTHER, properties: { mode }, expect: "any" } as const;
  return cluster.run(cluster.node(1).change(change));
}

async function msOf(cluster: VirtualCluster, operation: Promise<unknown>): Promise<number> {
  const begun = cluster.time.now();
  await cluster.run(operation);
  return cluster.time.now() - begun;
}

describe("a pause", () => {
  test("delays strong writes and transactions by a second, but no read and no lww write", async () => {
    const cluster = await open();
    await create(cluster, "lww");
    const node = await cluster.coordinator();
    expect(await cluster.run(node.writePause.pause())).toMatchObject({ buckets: ["default"] });
    const writes = [node.put("k", "1"), transact(node, [put("x", "1"), put("y", "1")])];

    expect(await msOf(cluster, node.put("k", "1", { bucket: OTHER }))).toBeLessThan(50);
    await cluster.time.advance(900);
    expect(await cluster.run(readAll(node, ["k", "x"]))).toEqual([undefined, undefined]);
    expect(await msOf(cluster, Promise.all(writes))).toBeLessThan(150);
  });

  test("of transactions delays plain writes only once another backup needs that", async () => {
    const cluster = await open();
    const node = cluster.node(1);
    await cluster.run(node.writePause.pause("transactions"));
    expect(await msOf(cluster, node.put("k", "1"))).toBeLessThan(50);
    for (const scope of ["writes", "transactions"] as const)
      await cluster.run(node.writePause.pause(scope));
    expect(await msOf(cluster, node.put("k", "2"))).toBeGreaterThan(500);
  });

  test("ends on request, and repeated requests leave writes half of the time", async () => {
    const cluster = await open();
    const node = cluster.node(1);
    await cluster.run(node.writePause.pause());
    const write = node.put("k", "1");
    await cluster.time.advance(50);
    expect(await msOf(cluster, Promise.all([node.writePause.resume(), write]))).toBeLessThan(50);

    await cluster.time.advance(100);
    for (let count = 0; count < 4; count++) {
      await cluster.run(node.writePause.pause());
      await cluster.time.advance(400);
    }
    expect(await msOf(cluster, node.put("k", "2"))).toBeLessThan(50);
  });

  test("delays the renewal of a lease of 1 s by at most a quarter of it", async () => {
    const cluster = await open();
    await cluster.run(cluster.node(1).writePause.pause());
    const ms = await msOf(cluster, cluster.node(1).put("lock", "1", { ttlSeconds: 1 }));
    expect([ms > 200, ms < 300]).toEqual([true, true]);
  });

  test("lets a transaction that holds its first key commit", async () => {
    const cluster = await open();
    const running = transact(await cluster.coordinator(), [put("x", "1"), put("y", "1")]);
    await cluster.time.runUntil(() => lockedKeys(cluster, ["x", "y"]).length > 0);
    const paused = cluster.node(1).writePause.pause();
    expect(await msOf(cluster, Promise.all([running, paused]))).toBeLessThan(50);
  });

  test("fails without a majority, and names the members", async () => {
    const cluster = await open();
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const { code, message } = await cluster.errorOf(cluster.node(1).writePause.pause());
    expect([code, message]).toEqual(["members-missing", expect.stringMatching(/n2.*n3/)]);
  });
});

describe("removing the bucket of a commit record", () => {
  const remove = { kind: "remove", name: OTHER } as const;
  const KEYS = ["x", "y", "z"];

  /** @returns a key of the other bucket that is locked before `KEYS` */
  function primaryOf(cluster: VirtualCluster): ReturnType<typeof put> {
    const { operations } = cluster.node(1);
    const partitionOf = ({ bucket, key }: ReturnType<typeof put>): number =>
      operations.locate(bucket, key).partition;
    const first = Math.min(...KEYS.map((key) => partitionOf(put(key, ""))));
    for (let number = 0; ; number++) {
      const write = { ...put(`p${number}`, "1"), bucket: OTHER };
      if (partitionOf(write) < first) return write;
    }
  }

  test.each([0, 1])("first completes its transaction (%i members down)", async (down) => {
    const cluster = await open();
    await create(cluster, "strong");
    const coordinator = await cluster.coordinator();
    if (down > 0) cluster.node(3).kill();
    dropSteps(cluster, coordinator, "release");
    const writes = [primaryOf(cluster), ...KEYS.map((key) => put(key, "1"))];
    transact(coordinator, writes).catch(() => undefined);
    await cluster.time.advance(100);
    coordinator.kill();
    expect(valueOf(await cluster.run(cluster.node(1).get("x")))).toBe("1");

    await cluster.run(cluster.node(1).change(remove));
    expect(await cluster.run(readAll(cluster.node(1), KEYS))).toEqual(["1", "1", "1"]);
  });

  test("lets no transaction commit between the drain and the removal", async () => {
    const cluster = await open();
    await create(cluster, "strong");
    const node = cluster.node(1);
    const writes = [primaryOf(cluster), put("x", "1")];
    const failure = await cluster.errorOf(
      node.writePause.removing(OTHER, () => transact(node, writes)),
    );
    expect(failure.code).toBe("overloaded");
    // The removal has failed, so the bucket is open again.
    expect(await msOf(cluster, transact(node, writes))).toBeLessThan(300);
  });

  test("does not delay transactions in a new bucket of that name", async () => {
    const cluster = await open();
    await create(cluster, "strong");
    await cluster.run(cluster.node(1).change(remove));
    await create(cluster, "strong");
    await cluster.time.advance(1_000);
    const writes = [primaryOf(cluster), put("x", "1")];
    expect(await msOf(cluster, transact(cluster.node(1), writes))).toBeLessThan(100);
  });
});
