// A `JsonBucket` is a typed view of one bucket. It encodes values as JSON, and resolves siblings
// with the `merge` option, which in these tests adds them up.
import { expect, expectTypeOf, onTestFinished, test } from "vitest";
import { KvClient, type JsonBucket } from "../../../src/client/client.ts";
import {
  FakeNode,
  WRITTEN,
  found,
  problem,
  siblings,
  storesValues,
  type Behaviour,
} from "../../support/fakes/fake-node.ts";
import { take } from "./support.ts";

async function connect(behaviour: Behaviour): Promise<{ node: FakeNode; client: KvClient }> {
  const node = await FakeNode.open(behaviour);
  const client = new KvClient({ endpoints: node.url });
  onTestFinished(async () => {
    await client.close();
    await node[Symbol.asyncDispose]();
  });
  return { node, client };
}

/** Serves the key `k` with these siblings to reads, listings and the change feed. */
function servesSiblings(...texts: readonly string[]): Behaviour {
  const items = texts.map((text, at) => ({
    version: `v${at}`,
    value: btoa(text),
    writeId: "w",
    lastModified: "",
  }));
  const keys = [{ key: "k", siblings: items }];
  return ({ method, path }) => {
    if (method !== "GET") return WRITTEN;
    if (path === "/v1/kv/b/") return found(JSON.stringify({ keys, cursor: null }));
    if (path === "/v1/changes/b")
      return found(JSON.stringify({ changes: keys, cursor: "c", startCursor: "b" }));
    return siblings("context", items);
  };
}

/** Every way to read the value of `k`. */
const READS = Object.entries<(bucket: JsonBucket<number>) => Promise<unknown>>({
  get: (bucket) => bucket.get("k"),
  watch: async (bucket) => (await take(bucket.watch("k"), 1))[0],
  listEntries: async (bucket) => (await take(bucket.listEntries()))[0]?.value,
  changes: async (bucket) => (await take(bucket.changes(), 1))[0]?.value,
  update: async (bucket) => {
    const received: unknown[] = [];
    await bucket.update("k", (value) => void received.push(value));
    return received[0];
  },
});

const merge = (values: readonly number[]): number => values.reduce((sum, value) => sum + value);

test.for([[{ a: [1, null], b: undefined }], ["text"], [""], [0], [false]])(
  "JsonBucket.put stores %j as JSON, and get returns it until it is deleted",
  async ([value]) => {
    const { node, client } = await connect(storesValues());
    const bucket = client.jsonBucket("b");
    await bucket.put("k", value);
    expect(node.requests[0]).toMatchObject({
      // "aw" is the key "k" in base64url.
      path: "/v1/kv64/b/aw",
      headers: { "content-type": "application/json" },
    });
    expect(await bucket.get("k")).toEqual(value);
    await bucket.delete("k");
    expect(await bucket.getEntry("k")).toBeUndefined();
  },
);

test.for([
  [undefined, "cannot represent undefined"],
  [null, "use delete()"],
  [{ toJSON: (): null => null }, "use delete()"],
  [{ score: NaN }, "the number NaN (at 'score')"],
  [[undefined], "undefined (at '0')"],
  [{ a: { b: new Map() } }, "type Map (at 'b')"],
  [{ at: new Date(0) }, "type Date"],
  [Buffer.from("a"), "type Uint8Array"],
  [1n, "BigInt"],
  [{ merge }, "a function"],
  [{ toJSON: () => Infinity }, "the number Infinity"],
] as const)(
  "JsonBucket.put rejects %o with a TypeError and sends nothing",
  async ([value, message]) => {
    const { node, client } = await connect(storesValues());
    const put = client.jsonBucket("b").put("k", value);
    await expect(put).rejects.toThrow(TypeError);
    await expect(put).rejects.toThrow(message);
    expect(node.requests).toEqual([]);
  },
);

test.for(READS)(
  "JsonBucket.%s merges siblings, and throws without a merge function",
  async ([, read]) => {
    const { client } = await connect(servesSiblings("1", "2"));
    expect(await read(client.jsonBucket("b", { merge }))).toBe(3);
    await expect(read(client.jsonBucket("b"))).rejects.toThrow(
      "a key in bucket 'b' has 2 siblings",
    );
  },
);

test.for(READS)(
  "JsonBucket.%s throws an error that names the key if a value is not JSON",
  async ([, read]) => {
    const { client } = await connect(servesSiblings("1", "<html>"));
    await expect(read(client.jsonBucket("b", { merge }))).rejects.toThrow(
      "a key in bucket 'b' is not JSON",
    );
  },
);

test.for([
  ["undefined", (): unknown => undefined],
  ["null", (): unknown => null],
  ["a promise", async (): Promise<number> => 1],
] as const)(
  "JsonBucket.update writes nothing if the merge function returns %s",
  async ([, invalid]) => {
    const { node, client } = await connect(servesSiblings("1", "2"));
    const bucket = client.jsonBucket<unknown>("b", { merge: invalid });
    await expect(bucket.update("k", () => 1)).rejects.toThrow("has 2 siblings");
    expect(node.requests).toHaveLength(1);
  },
);

test("JsonBucket.update stores the callback's result, deletes on null, and writes nothing on undefined or NaN", async () => {
  const { node, client } = await connect(servesSiblings("1", "2"));
  const bucket = client.jsonBucket("b", { merge });
  await bucket.update("k", async (value = 0) => value - 3);
  await bucket.update("k", () => null);
  await bucket.update("k", () => undefined);
  await expect(bucket.update("k", () => NaN)).rejects.toThrow(TypeError);
  expect(node.requests.filter(({ method }) => method !== "GET")).toMatchObject([
    {
      // The merged siblings, 1 + 2, minus 3.
      body: Buffer.from("0"),
      headers: { "kv-context": "context", "content-type": "application/json" },
    },
    { method: "DELETE", headers: { "kv-context": "context" } },
  ]);
});

test("JsonBucket.getEntry returns the typed value with its ETag, causal context and expiry", async () => {
  const { client } = await connect(() => found("7", { "kv-context": "c", "kv-expires-at": "t" }));
  const entry = await client.jsonBucket<number>("b").getEntry("k");
  expect(entry).toEqual({ key: "k", value: 7, etag: '"e1"', context: "c", expiresAt: "t" });
  expectTypeOf(entry?.value).toEqualTypeOf<number | undefined>();
});

test("JsonBucket.changes yields each change with its cursor, and undefined as the value of a deleted key", async () => {
  const changes = [
    { key: "a", value: "1" },
    { key: "b", deleted: true },
  ];
  const { client } = await connect(() => found(JSON.stringify({ changes, cursor: "c1" })));
  expect(await take(client.jsonBucket("b").changes({ since: "c0" }), 2)).toMatchObject([
    { key: "a", value: 1, cursor: "c0" },
    { key: "b", value: undefined, deleted: true, cursor: "c1" },
  ]);
});

test("JsonBucket.touch and listKeys use the bucket that was passed to jsonBucket()", async () => {
  const { node, client } = await connect(servesSiblings("1", "2"));
  await client.jsonBucket("b").touch("k", { ttlSeconds: null });
  expect(node.requests[0]).toMatchObject({ method: "PATCH", path: "/v1/kv64/b/aw" });
  expect(await take(client.jsonBucket("b").listKeys())).toEqual(["k"]);
});

test("a JsonBucket rejects a missing name, an invalid merge function, and a per-call bucket option", async () => {
  const { client } = await connect(storesValues());
  expect(() => client.jsonBucket(undefined as never)).toThrow("name must be a string");
  expect(() => client.jsonBucket("b", { merge: 1 as never })).toThrow("merge takes a function");
  const put = client.jsonBucket("b").put("k", 1, { bucket: "other" } as object);
  await expect(put).rejects.toThrow("does not take the option bucket");
});

test.for(READS)(
  "JsonBucket.%s throws rather than round a stored 64-bit integer",
  async ([, read]) => {
    const { client } = await connect(servesSiblings('{"id":-9007199254740993}', "1"));
    await expect(read(client.jsonBucket("b"))).rejects.toThrow("has -9007199254740993");
  },
);

test("JsonBucket round-trips long digit strings, fractions and large numbers", async () => {
  const { client } = await connect(storesValues());
  // None of these may be mistaken for an integer that JSON.parse would round.
  const value = ['"9007199254740993', 0.1 + 0.2, 2 ** 60, 1e21, "\\".repeat(400_000)];
  await client.jsonBucket("b").put("k", value);
  expect(await client.jsonBucket("b").get("k")).toEqual(value);
});

test("JsonBucket.update does not delete a stored null that the callback returns unchanged", async () => {
  // A callback that returns null normally deletes the key.
  const { node, client } = await connect(() => found("null"));
  await client.jsonBucket("b").update("k", (value) => value);
  expect(node.requests.map(({ method }) => method)).toEqual(["GET"]);
});

test("JsonBucket.update returns the value that it wrote, and listPage one page of entries", async () => {
  const { client } = await connect(servesSiblings("1", "2"));
  const bucket = client.jsonBucket("b", { merge });
  expect(await bucket.update("k", (n = 0) => n + 1)).toMatchObject({ value: 4, etag: '"e1"' });
  expect(await bucket.update("k", () => null)).toMatchObject({ value: undefined });
  expect(await bucket.listPage()).toMatchObject({ entries: [{ key: "k", value: 3 }] });
});

test("with keepTtl, update keeps an expiry or its absence, and ttlSeconds applies to a new key only", async () => {
  const expiring = found("1", { "kv-expires-at": new Date(Date.now() + 3_600_000).toISOString() });
  const reads = [expiring, found("1"), problem("key-not-found")];
  const { node, client } = await connect(
    ({ method }) => (method === "GET" && reads.shift()) || WRITTEN,
  );
  while (reads.length > 0)
    await client.jsonBucket("b").update("k", () => 2, { keepTtl: true, ttlSeconds: 5 });
  const sent = node.requests
    .filter(({ method }) => method === "PUT")
    .map(({ query }) => [query.has("keepTtl"), query.get("ttl")]);
  expect(sent).toEqual([
    [true, null],
    [true, null],
    [false, "5"],
  ]);
});

test("putIfUnchanged is conditional for an absent entry too", async () => {
  const { node, client } = await connect(storesValues());
  const bucket = client.jsonBucket<number>("b");
  for (const value of [1, 2]) await bucket.putIfUnchanged("k", value, await bucket.getEntry("k"));
  const [, first, , second] = node.requests.map(({ headers }) => headers);
  expect([first?.["if-none-match"], second?.["if-match"]]).toEqual(["*", '"e1"']);
  await expect(bucket.putIfUnchanged("k", 3, 2 as never)).rejects.toThrow("result of getEntry");
});

test("the client's put rejects a nested Map or Set, and still stores empty objects and dates", async () => {
  const { node, client } = await connect(storesValues());
  for (const items of [new Map([["a", 1]]), new Set([1])])
    await expect(client.put("k", [{ items }])).rejects.toThrow("(at 'items'): convert it");
  await client.put("k", { a: {}, at: new Date(0), none: null });
  expect(String(node.requests[0]?.body)).toBe(
    '{"a":{},"at":"1970-01-01T00:00:00.000Z","none":null}',
  );
});

test("with onInvalid, listings, watch and changes skip a value that is not JSON, but get throws", async () => {
  const keys = [
    { key: "bad", value: "{" },
    { key: "good", value: "1" },
  ];
  const values = ["{", "{"];
  const { client } = await connect(({ path }) => {
    if (path === "/v1/kv/b/") return found(JSON.stringify({ keys, cursor: null }));
    if (path === "/v1/changes/b")
      return found(JSON.stringify({ changes: keys, cursor: "c", startCursor: "b" }));
    const value = values.shift() ?? "1";
    return found(value, { etag: `"${value}"` });
  });
  const skipped: unknown[] = [];
  const bucket = client.jsonBucket("b", { onInvalid: (_, key) => skipped.push(key) });
  await expect(bucket.get("k")).rejects.toThrow("is not JSON");
  expect(await take(bucket.watch("k"), 1)).toEqual([1]);
  expect(await take(bucket.changes(), 1)).toMatchObject([{ key: "good" }]);
  expect(await take(bucket.listEntries(), 1)).toMatchObject([{ key: "good" }]);
  expect((await bucket.listPage()).entries).toHaveLength(1);
  expect(skipped).toEqual(["k", "bad", "bad", "bad"]);
});
