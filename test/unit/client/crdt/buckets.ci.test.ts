import { expect, test } from "vitest";
import { KvClient, type KvError } from "../../../../src/client/client.ts";
import { simulate, type SimulatedCluster } from "../../../../src/testing/testing.ts";

const buckets = {
  carts: { mode: "siblings" },
  split: { mode: "siblings", r: 1, w: 1 },
} as const;
const bucket = "carts";

const run = (body: (cluster: SimulatedCluster) => Promise<void>): Promise<void> =>
  simulate({ seed: 1, buckets }, body);
const plain = (counts: ReadonlyMap<string, number>) => Object.fromEntries(counts);

test("fifty concurrent writers all count, although a key has at most 32 siblings", () =>
  run(async ({ endpoints, client }) => {
    const writers = Array.from({ length: 50 }, () => new KvClient({ endpoints }).counts(bucket));
    await Promise.all(writers.map((carts) => carts.add("ada", { apples: 1, pears: 2 })));
    expect(plain(await client.counts(bucket).get("ada"))).toEqual({ apples: 50, pears: 100 });
  }));

test("a removal takes only what it has seen, however much the other side of a partition adds", () =>
  run(async (cluster) => {
    const [left, right] = [cluster.clientOf("n1"), cluster.clientOf("n2")];
    await right.counts("split").add("ada", { pears: 3 });
    await right.sets("split").add("tags", ["kept", "gone"]);
    await cluster.partition(["n1"], ["n2", "n3"]);
    await left.sets("split").clear("tags");
    for (const side of [left, right]) {
      await side.counts("split").remove("ada", { pears: 1 });
      await side.counts("split").add("ada", "plums", { writeId: "on-both-sides" });
    }
    await right.sets("split").add("tags", "kept");
    await cluster.heal();
    await cluster.converge();
    await right.counts("split").add("ada", { apples: 5 });
    await cluster.partition(["n1"], ["n2", "n3"]);
    await left.counts("split").remove("ada", "apples");
    for (let i = 0; i < 40; i++) await right.counts("split").add("ada", "apples");
    await cluster.heal();
    await cluster.converge();
    expect(plain(await left.counts("split").get("ada"))).toEqual({
      apples: 40,
      pears: 2,
      plums: 1,
    });
    expect([...(await left.sets("split").get("tags"))]).toEqual(["kept"]);
  }));

test("a retry with the write id of its error counts once, however many changes came between", () =>
  run(async (cluster) => {
    const carts = cluster.clientOf("n1").counts(bucket);
    await cluster.delay("n1", "n2", 400);
    await cluster.delay("n1", "n3", 400);
    const failing = carts.add("ada", "apples").catch((error: unknown) => error);
    // By now the read has ended, and the write has begun.
    await new Promise((resolve) => setTimeout(resolve, 600));
    await cluster.loseResponses();
    const { outcome, data } = (await failing) as KvError;
    expect(outcome).toBe("unknown");
    await cluster.recover();
    const other = cluster.client.counts(bucket);
    expect(plain(await other.get("ada"))).toEqual({ apples: 1 });
    for (let i = 0; i < 35; i++) await other.add("ada", "pears");
    await carts.add("ada", "apples", { writeId: data.writeId });
    expect(plain(await carts.get("ada"))).toEqual({ apples: 1, pears: 35 });
  }));

test("a change keeps the expiry, and an expired cart starts afresh", () =>
  run(async (cluster) => {
    const carts = cluster.client.counts(bucket);
    await carts.add("ada", "apples", { ttlSeconds: 60 });
    await carts.add("ada", "pears");
    const seen = await carts.get("ada");
    await cluster.advanceTime(70_000);
    await carts.remove("ada", "pears", { seen });
    await carts.add("ada", "plums");
    expect(plain(await carts.add("ada", "plums"))).toEqual({ plums: 2 });
  }));

test("a removal with `seen` reaches a replica without the key, but revives no deleted items", () =>
  run(async (cluster) => {
    const [n1, n2] = [cluster.clientOf("n1"), cluster.clientOf("n2")];
    await n1.counts(bucket).add("ada", ["apples", "pears"]);
    const seen = await n1.counts(bucket).get("ada");
    await n1.update("ada", () => null, { bucket });
    await n2.counts(bucket).add("ada", "milk");
    expect(plain(await n2.counts(bucket).remove("ada", "apples", { seen }))).toEqual({ milk: 1 });

    await cluster.partition(["n1"], ["n2", "n3"]);
    await n1.counts("split").add("ada", ["apples", "pears"]);
    await n2.counts("split").remove("ada", "apples", { seen: await n1.counts("split").get("ada") });
    await cluster.heal();
    await cluster.converge();
    expect(plain(await n1.counts("split").get("ada"))).toEqual({ pears: 1 });
  }));
