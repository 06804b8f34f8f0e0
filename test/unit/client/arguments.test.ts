// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
import { expect, test } from "vitest";
import { KvClient, type PutOptions } from "../../../src/client/client.ts";
import { FakeNode, WRITTEN, found } from "../../support/fakes/fake-node.ts";

/** Parses JSON into a value that bypasses type checking, as a JavaScript caller's would. */
function untyped(json: string): never {
  return JSON.parse(json) as never;
}

/** The message of the TypeError that the call throws. */
async function typeErrorOf(call: () => unknown): Promise<string> {
  const error: unknown = await Promise.resolve()
    .then(call)
    .catch((reason: unknown) => reason);
  return error instanceof TypeError ? error.message : `no TypeError, but ${String(error)}`;
}

test.each([
  [undefined, "a client needs endpoints"],
  ["http://127.0.0.1:7080", "a client needs endpoints"],
  [{ endpoints: 7080 }, "not the number 7080"],
  [{ endpoints: [7080] }, "not the number 7080"],
  [{ endpoints: "127.0.0.1:7080", timeout: 5 }, "no option 'timeout': did you mean timeoutMs?"],
  [{ endpoints: "127.0.0.1:7080", timeoutMs: "soon" }, "timeoutMs takes a number"],
])("new KvClient(%j) throws a TypeError that describes the mistake", async (options, message) => {
  expect(await typeErrorOf(() => new KvClient(options as never))).toContain(message);
});

test("a connection string is no list of endpoints, and its password is not shown", () => {
  const open = () => new KvClient({ endpoints: "127.0.0.1:1,password=hunter2" });
  expect(open).toThrow(/^(?!.*hunter2).*is not an endpoint/);
});

test("every method rejects an unknown option by name and sends nothing", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ endpoints: node.url });
  const wrong = untyped('{ "ttl": 60 }');
  const calls: readonly (() => unknown)[] = [
    () => client.get("k", wrong),
    () => client.put("k", "v", wrong),
    () => client.delete("k", wrong),
    () => client.update("k", () => "v", wrong),
    () => client.batch([], wrong),
    () => client.batch([{ op: "put", key: "k", value: "v", ...(wrong as object) }]),
    () => client.watch("k", wrong).next(),
    () => client.list(wrong).next(),
    () => client.listPage(wrong),
    () => client.repair("k", wrong),
    () => client.explain("k", wrong),
    () => client.locate("k", wrong),
    () => client.admin.buckets(wrong),
    () => client.admin.bucket("b", wrong),
    () => client.admin.putBucket("b", {}, wrong),
    () => client.admin.removeBucket("b", wrong),
    () => client.admin.members(wrong),
    () => client.admin.addMember("n", { address: "h:1" }, wrong),
    () => client.admin.removeMember("n", wrong),
    () => client.admin.cluster(node.url, wrong),
    () => client.admin.ready(node.url, wrong),
  ];
  for (const call of calls) expect(await typeErrorOf(call)).toContain("no option 'ttl': ");
  expect(await typeErrorOf(calls[1] as () => unknown)).toContain("did you mean ttlSeconds?");
  expect(node.requests).toEqual([]);
});

test("a key, value, option or name of the wrong type throws a TypeError and writes nothing", async () => {
  await using node = await FakeNode.open(() => found("v"));
  await using client = new KvClient({ endpoints: node.url });
  for (const [json, shown] of [
    ["7", "the number 7"],
    ["null", "null"],
    ["true", "the boolean true"],
  ] as const) {
    expect(await typeErrorOf(() => client.put("k", untyped(json)))).toContain(`not ${shown}`);
    expect(await typeErrorOf(() => client.get(untyped(json)))).toContain(
      `a key must be a string or bytes, not ${shown}`,
    );
    expect(await typeErrorOf(() => client.update("k", () => untyped("7")))).toContain(
      "not the number 7",
    );
  }
  expect(await typeErrorOf(() => client.put("k", new Map()))).toContain(
    "not an object of type Map",
  );
  expect(await typeErrorOf(() => client.put("k", Promise.resolve("v")))).toContain(
    "not an object of type Promise",
  );
  expect(await typeErrorOf(() => client.put("k", { n: 1n }))).toContain(
    "cannot be written as JSON",
  );
  expect(await typeErrorOf(() => client.put("k", "v", "bucket" as never))).toContain(
    "not the string 'bucket'",
  );
  expect(await typeErrorOf(() => client.put("k", "v", { ifAbsent: untyped("1") }))).toContain(
    "ifAbsent takes true or",
  );
  expect(await typeErrorOf(() => client.get("k", { timeoutMs: untyped('"9"') }))).toContain(
    "timeoutMs takes a number",
  );
  expect(await typeErrorOf(() => client.batch(untyped("{}")))).toContain("a list of operations");
  expect(
    await typeErrorOf(() => client.batch([{ op: "set" as "put", key: "k", value: "" }])),
  ).toContain("'set'");
  expect(await typeErrorOf(() => client.admin.removeBucket(untyped('{"a":1}')))).toContain(
    "a bucket's name must be a string",
  );
  expect(await typeErrorOf(() => client.admin.removeMember(undefined as never))).toContain(
    "a member's id must be a string",
  );
  expect(node.requests.filter(({ method }) => method !== "GET")).toEqual([]);
});

test("delete and update reject the option ifAbsent instead of ignoring it", async () => {
  await using client = new KvClient({ endpoints: "127.0.0.1:1" });
  const options: PutOptions = { ifAbsent: true };
  const refused = "does not take the option ifAbsent";
  expect(await typeErrorOf(() => client.delete("k", options))).toContain(refused);
  expect(await typeErrorOf(() => client.update("k", () => "v", options))).toContain(refused);
});

test("a method rejects the options of others and lists its own, but reads and writes can share their quorums", async () => {
  await using node = await FakeNode.open(({ method }) => (method === "GET" ? found("v") : WRITTEN));
  await using client = new KvClient({ endpoints: node.url });
  const calls: readonly (readonly [object, (options: object) => unknown])[] = [
    [{ ttlSeconds: 5 }, (options) => client.get("k", options)],
    [{ ttlSeconds: 5 }, (options) => client.delete("k", options)],
    [{ ifMatch: "*" }, (options) => client.batch([{ op: "get", key: "k", ...options }])],
    [{ w: "all" }, (options) => client.batch([{ op: "delete", key: "k" }], options)],
    [{ since: "now" }, (options) => client.listPage(options)],
    [{ since: "now" }, (options) => client.countKeys(options)],
    [{ prefix: "a" }, (options) => client.watch("k", options).next()],
    [{ r: 1 }, (options) => client.changesPage("b", options)],
    [{ waitMs: 1 }, (options) => client.changes("b", options).next()],
    [{ prefix: "a" }, (options) => client.admin.buckets(options)],
  ];
  for (const [options, call] of calls) {
    const expected = `does not take the option ${Object.keys(options).join()}: its options are`;
    expect.soft(await typeErrorOf(() => call(options)), String(call)).toContain(expected);
  }
  expect(await typeErrorOf(() => client.changesPage("b", untyped('{ "nonsense": 1 }')))).toMatch(
    /the options are timeoutMs, signal, since, prefix, pageLimit, values, waitMs$/,
  );
  expect(node.requests).toEqual([]);
  const shared = { bucket: "b", r: "all", w: "all", durability: "sync" } as const;
  await client.put("k", "v", shared);
  expect((await client.get("k", shared)).text()).toBe("v");
});

test("a write rejects a bucket that is undefined, but needs none, and neither does a read", async () => {
  await using node = await FakeNode.open(({ method }) => (method === "GET" ? found("v") : WRITTEN));
  await using client = new KvClient({ endpoints: node.url });
  const unset = { bucket: undefined };
  const writes: readonly (() => unknown)[] = [
    () => client.put("k", "v", unset),
    () => client.delete("k", unset),
    () => client.update("k", () => "v", unset),
    () => client.touch("k", { ...unset, ttlSeconds: 1 }),
    () => client.increment("k", unset),
    () => client.refund("k", unset),
    () => client.batch([{ op: "delete", key: "k", ...unset }]),
    () => client.transaction().delete("k", unset),
    () => client.transact((tx) => tx.put("k", "v", unset)),
    () => client.tryLock("k", unset),
    () => client.register("s", "i", "v", unset),
  ];
  for (const write of writes)
    expect.soft(await typeErrorOf(write), String(write)).toContain("bucket must not be undefined");
  expect(node.requests).toEqual([]);
  await client.update("k", () => "v");
  expect((await client.get("k", unset)).text()).toBe("v");
});

test("a write rejects a guard that it would ignore, and sends nothing", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ endpoints: node.url });
  const put = { op: "put", key: "k", value: "v" } as const;
  const ttl = { ttlSeconds: 1 };
  const writes: readonly (readonly [string, (guard: object) => unknown])[] = [
    ["version", (guard) => client.put("k", "v", guard)],
    ["version", (guard) => client.delete("k", guard)],
    ["version", (guard) => client.update("k", () => "v", guard)],
    ["version", (guard) => client.jsonBucket("b").put("k", 1, guard)],
    ["version context", (guard) => client.touch("k", { ...ttl, ...guard })],
    ["version context", (guard) => client.increment("k", guard)],
    ["version context", (guard) => client.refund("k", guard)],
    ["version", (guard) => client.batch([{ ...put, ...guard }])],
    ["version", (guard) => client.batch([{ op: "delete", key: "k", ...guard }])],
    ["version context", (guard) => client.batch([{ op: "touch", key: "k", ...ttl, ...guard }])],
    ["version context", (guard) => client.batch([{ op: "increment", key: "k", ...guard }])],
    ["version context ifMatch ifAbsent min max bucket", (guard) => client.batch([put], guard)],
    ["version ifMatch ifAbsent", (guard) => client.admin.putBucket("b", {}, guard)],
  ];
  for (const [names, write] of writes) {
    for (const name of names.split(" ")) {
      const message = await typeErrorOf(() => write({ [name]: name === "ifAbsent" || "1" }));
      expect.soft(message, String(write)).toContain(`does not take the option ${name}`);
    }
  }
  expect(node.requests).toEqual([]);
});

test("the client accepts loosely typed options from JavaScript callers, such as numeric strings and null", async () => {
  await using node = await FakeNode.open(
    () => WRITTEN,
    () => found("v"),
  );
  // Environment variables are strings.
  const limits = untyped('{ "attemptsMax": "2", "timeoutMs": "5000", "retryBurst": null }');
  await using client = new KvClient({ endpoints: [new URL(node.url) as never], ...(limits as {}) });
  const options = untyped(
    '{ "ttlSeconds": "60", "w": "2", "bucket": 5, "writeId": 17, "keepTtl": null }',
  ) as object;
  await client.put("k", "v", options);
  expect((await client.get("k", untyped('{ "bucket": 5, "keepTtl": null }'))).kind).toBe("value");
  const [put] = node.requests;
  expect(put?.search).toContain("w=2&ttl=60");
  expect(put?.headers["kv-write-id"]).toBe("17");
  expect(put?.path).toContain("/5/");
});

test("putBucket rejects an invalid expect, and accepts those that mean no condition", async () => {
  await using node = await FakeNode.open(() => ({ status: 200, body: '{"mode":"lww"}' }));
  await using client = new KvClient({ endpoints: [node.url] });
  const put = (value: unknown) => client.admin.putBucket("b", {}, { expect: value as never });
  for (const value of ["Absent", "exists", true])
    await expect(put(value)).rejects.toThrow(TypeError);
  expect(node.requests).toEqual([]);
  for (const value of [undefined, null, false, "", "any"]) await put(value);
  expect(node.requests).toHaveLength(5);
});
