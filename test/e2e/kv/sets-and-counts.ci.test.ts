// The client's sets and counts on a real node. test/unit/client/crdt has their concurrency and faults.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { applyEdit } from "../../../src/client/crdt/edit.ts";
import { stateOf, valuesOf } from "../../../src/client/crdt/read.ts";
import { CONTENT_TYPES, encode } from "../../../src/client/crdt/stored-form.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv as command } from "../../support/processes/shell.ts";

const bucket = "carts";
const plain = (counts: ReadonlyMap<string, number>) => Object.fromEntries(counts);

let cluster: Cluster;
let kv: KvClient;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1 });
  kv = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
  await kv.admin.putBucket(bucket, { mode: "siblings" });
  await kv.admin.putBucket("single", { mode: "strong" });
});

afterAll(async () => {
  await kv.close();
  await cluster.stop();
});

test("counts are added and removed, never go below zero, and start afresh", async () => {
  const carts = kv.counts(bucket);
  expect(plain(await carts.remove("plain", "apples"))).toEqual({});
  expect((await kv.get("plain", { bucket })).kind).toBe("absent");
  await carts.add("plain", ["pears", "apples", "apples", "__proto__", ""]);
  const left = await carts.remove("plain", { apples: 1, pears: 7, unknown: 1 });
  expect([...left].join(" ")).toBe(",1 __proto__,1 apples,1");
  await carts.clear("plain");
  expect(plain(await carts.add("plain", new Map([["pears", 2]])))).toEqual({ pears: 2 });
});

test("calls that are not awaited, and so are batched, keep their order", async () => {
  const sets = kv.sets(bucket);
  const keys = ["a", "b", "c"];
  await Promise.all(
    keys.flatMap((key) => [sets.add(key, ["x", "y"]), sets.remove(key, "x"), sets.add(key, "z")]),
  );
  for (const key of keys) expect([...(await sets.get(key))]).toEqual(["y", "z"]);
  const [batched] = await kv.batch([{ op: "get", bucket, key: "a" }]);
  const single = await fetch(`${cluster.urls[0]}/v1/kv/carts/a`);
  expect(batched).toHaveProperty("version", single.headers.get("kv-version"));
});

test("with `seen`, later additions stay, and a deleted key stays deleted", async () => {
  const carts = kv.counts(bucket);
  await carts.add("seen", { apples: 2, pears: 1 });
  const seen = await carts.get("seen");
  await carts.add("seen", "apples");
  expect(plain(await carts.clear("seen", { seen }))).toEqual({ apples: 1 });
  await kv.update("seen", () => null, { bucket });
  expect(plain(await carts.remove("seen", "apples", { seen }))).toEqual({});
  await expect(carts.clear("other", { seen })).rejects.toThrow("not that of another key");
  await expect(carts.clear("seen", { seen: new Map(seen) })).rejects.toThrow("result of get()");
  // @ts-expect-error An earlier step has found nothing.
  await expect(carts.clear("seen", { seen: undefined })).rejects.toThrow("not undefined");
});

test("a write id counts once with the same items, and again with others", async () => {
  const carts = kv.counts(bucket);
  for (let attempt = 0; attempt < 3; attempt++) {
    await carts.add("ids", { apples: 5 }, { writeId: "order-1" });
    await carts.add("ids", "pears", { writeId: "order-1" });
    await carts.remove("ids", { apples: 1 }, { writeId: "order-2" });
  }
  expect(plain(await carts.get("ids"))).toEqual({ apples: 4, pears: 1 });
});

test("a value of another form is an error, and is not overwritten", async () => {
  await kv.put("foreign", '["apples"]', { bucket });
  await kv.sets(bucket).add("a-set", "x");
  await kv.counts(bucket).add("mixed", "apples");
  await kv.put("mixed", "text", { bucket });
  const carts = kv.counts(bucket);
  for (const key of ["foreign", "a-set", "mixed"]) {
    const before = await kv.get(key, { bucket });
    const message = /in bucket 'carts' holds a (set,|value that is) not a map of counts/;
    await expect(carts.get(key)).rejects.toThrow(message);
    await expect(carts.add(key, "apples")).rejects.toThrow(message);
    await expect(carts.clear(key)).rejects.toThrow(message);
    expect((await kv.get(key, { bucket })).context).toBe(before.context);
  }
});

test.for(["default", "single"])("the bucket %s is refused before any write", async (name) => {
  await expect(kv.counts(name).add("k", "apples")).rejects.toThrow("need mode siblings");
  await expect(kv.sets(name).get("k")).rejects.toMatchObject({ code: "bucket-mode-unfit" });
  expect((await kv.get("k", { bucket: name })).kind).toBe("absent");
});

test.for([
  [{ apples: -1 }, "pass remove() a positive amount"],
  [{ apples: 1.5 }, "an integer from 0 to 10^12, not 1.5"],
  [{ apples: "2" }, "must be a number"],
  [[7], "an item must be a string"],
  ["x".repeat(1_025), "1025 characters"],
  [undefined, "such as { apples: 2 }"],
] as const)("invalid items are refused (%#)", async ([items, message]) => {
  await expect(kv.counts(bucket).add("k", items as never)).rejects.toThrow(message);
});

test("an amount in place of the options is refused with advice", async () => {
  await expect(kv.counts(bucket).add("k", "apples", 2 as never)).rejects.toThrow("{ apples: 2 }");
});

test("kv prints the merged content of siblings, also after their export and import", async () => {
  const carts = kv.counts(bucket);
  await carts.add("shown", { apples: 2, pears: 1 });
  // Two changes of the same version.
  const base = await kv.get("shown", { bucket });
  for (const amounts of [new Map([["apples", 1]]), new Map([["plums", 4]])]) {
    const state = stateOf("counts", valuesOf(base));
    const value = encode(applyEdit(state, { kind: "add", amounts }, { id: [...amounts].join() }));
    const context = base.context ?? "";
    await kv.put("shown", value, { bucket, context, contentType: CONTENT_TYPES.counts });
  }
  await kv.sets(bucket).add("shown-set", ["b", "a"]);
  const print = async (args: readonly string[], stdin = ""): Promise<string> => {
    const env = { KV_ENDPOINTS: cluster.urls.join(), KV_BUCKET: bucket, KV_TIMEOUT: "30000" };
    const { exitCode, stdout, stderr } = await command(args, { env, stdin });
    expect(exitCode, stderr).toBe(0);
    return stdout.toString();
  };
  const cart = '{"apples":3,"pears":1,"plums":4}';
  expect(await print(["get", "--prefix", "shown"])).toBe(`shown\t${cart}\nshown-set\t["a","b"]\n`);
  expect(JSON.parse(await print(["get", "shown", "-o", "json"]))).toMatchObject({
    merged: JSON.parse(cart),
    siblings: [{}, {}],
  });

  const rows = await print(["export", "-", "--keys", "-"], '{"key":"shown"}');
  await print(["import", "-"], rows.replace('"shown"', '"copy"'));
  expect(await print(["get", "copy"])).toBe(`${cart}\n`);
  await carts.add("copy", "apples");
  expect(plain(await carts.remove("copy", "pears"))).toEqual({ apples: 4, plums: 4 });
});
