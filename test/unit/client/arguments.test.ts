import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import type { PutOptions } from "../../../src/client/client.ts";
import { FakeNode, WRITTEN, found } from "../../support/fakes/fake-node.ts";

/** What reaches the client from programs without types, and from JSON. */
function given(json: string): never {
  return JSON.parse(json) as never;
}

/** The message of the TypeError that the call ends with. */
async function wrongness(call: () => unknown): Promise<string> {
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
])("new KvClient(%j) names what is wrong", async (options, message) => {
  expect(await wrongness(() => new KvClient(options as never))).toContain(message);
});

test("every method names an unknown option and sends nothing", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ endpoints: node.url });
  const wrong = given('{ "ttl": 60 }');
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
    () => client.buckets(wrong),
    () => client.bucket("b", wrong),
    () => client.putBucket("b", {}, wrong),
    () => client.removeBucket("b", wrong),
    () => client.members(wrong),
    () => client.addMember("n", { address: "h:1" }, wrong),
    () => client.removeMember("n", wrong),
    () => client.cluster(node.url, wrong),
    () => client.ready(node.url, wrong),
  ];
  for (const call of calls)
    expect(await wrongness(call)).toContain("no option 'ttl': did you mean ttlSeconds?");
  expect(node.requests).toEqual([]);
});

test("wrong keys, values and names are named, and nothing is written", async () => {
  await using node = await FakeNode.open(() => found("v"));
  await using client = new KvClient({ endpoints: node.url });
  for (const [json, shown] of [
    ["7", "the number 7"],
    ["null", "null"],
    ["true", "the boolean true"],
  ] as const) {
    expect(await wrongness(() => client.put("k", given(json)))).toContain(`not ${shown}`);
    expect(await wrongness(() => client.get(given(json)))).toContain(
      `a key must be a string or bytes, not ${shown}`,
    );
    expect(await wrongness(() => client.update("k", () => given("7")))).toContain(
      "not the number 7",
    );
  }
  expect(await wrongness(() => client.put("k", new Map()))).toContain("not an object of type Map");
  expect(await wrongness(() => client.put("k", Promise.resolve("v")))).toContain(
    "not an object of type Promise",
  );
  expect(await wrongness(() => client.put("k", { n: 1n }))).toContain("cannot be written as JSON");
  expect(await wrongness(() => client.put("k", "v", "bucket" as never))).toContain(
    "not the string 'bucket'",
  );
  expect(await wrongness(() => client.put("k", "v", { ifAbsent: given("1") }))).toContain(
    "ifAbsent takes true or",
  );
  expect(await wrongness(() => client.get("k", { timeoutMs: given('"9"') }))).toContain(
    "timeoutMs takes a number",
  );
  expect(await wrongness(() => client.batch(given("{}")))).toContain("a list of operations");
  expect(
    await wrongness(() => client.batch([{ op: "set" as "put", key: "k", value: "" }])),
  ).toContain("'set'");
  expect(await wrongness(() => client.removeBucket(given('{"a":1}')))).toContain(
    "a bucket's name must be a string",
  );
  expect(await wrongness(() => client.removeMember(undefined as never))).toContain(
    "a member's id must be a string",
  );
  expect(node.requests.filter(({ method }) => method !== "GET")).toEqual([]);
});

test("a condition that a method cannot check is refused, not ignored", async () => {
  await using client = new KvClient({ endpoints: "127.0.0.1:1" });
  const options: PutOptions = { ifAbsent: true };
  const refused = "does not take the option ifAbsent";
  expect(await wrongness(() => client.delete("k", options))).toContain(refused);
  expect(await wrongness(() => client.update("k", () => "v", options))).toContain(refused);
});

test("what programs without types could pass keeps working", async () => {
  await using node = await FakeNode.open(
    () => WRITTEN,
    () => found("v"),
  );
  // Settings from the environment are text, and one object of options serves all calls.
  const limits = given('{ "attemptsMax": "2", "timeoutMs": "5000", "retryBurst": null }');
  await using client = new KvClient({ endpoints: [new URL(node.url) as never], ...(limits as {}) });
  const options = given(
    '{ "ttlSeconds": "60", "w": "2", "bucket": 5, "writeId": 17, "ifAbsent": null }',
  ) as object;
  await client.put("k", "v", options);
  expect((await client.get("k", options)).kind).toBe("value");
  const [put] = node.requests;
  expect(put?.search).toContain("w=2&ttl=60");
  expect(put?.headers["kv-write-id"]).toBe("17");
  expect(put?.path).toContain("/5/");
});
