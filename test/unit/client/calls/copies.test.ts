// A call uses its arguments as they were when it was made, and a caller may modify a result.
import { describe, expect, test } from "vitest";
import { quorateDriver } from "../../../../src/client/adapters/unstorage.ts";
import { copyOfBytes } from "../../../../src/client/calls/copies.ts";
import { KvClient, type BatchOperation } from "../../../../src/client/client.ts";
import { credentialsOf } from "../../../../src/client/options.ts";
import {
  FakeNode,
  found,
  problem,
  storesValues,
  WRITTEN,
  type Reply,
} from "../../../support/fakes/fake-node.ts";
import { recordedSleeps } from "../support.ts";

const json = (body: object, status = 200): Reply => ({ ...found(JSON.stringify(body)), status });
const bodiesOf = ({ requests }: FakeNode) =>
  requests.filter(({ method }) => method === "PUT").map(({ body }) => body.toString());

describe.each([1, 5_000])("a value of %i bytes", (size) => {
  test.each([
    ["a Buffer", (bytes: Buffer) => bytes],
    ["an ArrayBuffer", (bytes: Buffer) => bytes.buffer],
    ["a DataView", (bytes: Buffer) => new DataView(bytes.buffer)],
  ])("in %s is sent and retried as it was at the call", async (_, viewOf) => {
    await using node = await FakeNode.open(
      () => "reset",
      () => WRITTEN,
    );
    await using client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
    const bytes = Buffer.alloc(size, "a");
    const written = client.put("k", viewOf(bytes));
    bytes.fill("-");
    await written;
    expect(bodiesOf(node)).toEqual(["a".repeat(size), "a".repeat(size)]);
  });

  test.each([{}, { ifAbsent: true, wait: true }])(
    "may be refilled for each put with %o",
    async (options) => {
      await using node = await FakeNode.open(() => WRITTEN);
      await using client = new KvClient({ endpoints: [node.url], autoBatch: false });
      const scratch = Buffer.alloc(size);
      await Promise.all(["a", "b"].map((key) => client.put(key, scratch.fill(key), options)));
      expect(bodiesOf(node).toSorted()).toEqual(["a".repeat(size), "b".repeat(size)]);
    },
  );
});

test("calls share the copy of a large buffer while it is unchanged, and no copy is copied again", () => {
  const bytes = Buffer.alloc(5_000);
  const copy = copyOfBytes(bytes);
  const isCopy = (other: Uint8Array) => other === copy;
  expect([bytes, copyOfBytes(bytes), copyOfBytes(copy)].map(isCopy)).toEqual([false, true, true]);
  expect(copyOfBytes(bytes.fill(1))[0]).toBe(1);
  expect(copy[0]).toBe(0);
});

test("a stream may refill one buffer for each chunk", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ endpoints: [node.url] });
  async function* chunks() {
    const chunk = Buffer.alloc(2);
    for (const letter of "abc") yield chunk.fill(letter);
  }
  await client.put("k", chunks());
  expect(bodiesOf(node)).toEqual(["aabbcc"]);
});

describe("an update", () => {
  test("reads and writes the key as it was at the call", async () => {
    await using node = await FakeNode.open(storesValues());
    await using client = new KvClient({ endpoints: [node.url] });
    const key = Buffer.from("a");
    const updated = client.update(key, () => "v");
    key.fill("b");
    await updated;
    expect(node.requests.map(({ path }) => path.split("/").at(-1))).toEqual(["YQ", "YQ"]);
  });

  test("writes an object as it was when the merge returned it, as JSON", async () => {
    await using node = await FakeNode.open(storesValues());
    await using client = new KvClient({ endpoints: [node.url] });
    const merge = () => {
      const shared = { n: 1 };
      queueMicrotask(() => (shared.n = 2));
      return shared;
    };
    await client.update("a", merge);
    await client.jsonBucket("b").update("a", merge);
    expect(bodiesOf(node)).toEqual(['{"n":1}', '{"n":1}']);
    expect(node.requests[1]?.headers["content-type"]).toBe("application/json");
  });
});

test("a batch's array may be reused while the batch is in flight", async () => {
  const quorum = { needed: 2, acked: 2, epoch: 1 };
  await using node = await FakeNode.open(() =>
    json({ results: [{ status: 204, writeId: "w", quorum }] }, 207),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const operations: BatchOperation[] = [{ op: "put", key: "k", value: "v" }];
  const results = client.batch(operations);
  operations.length = 0;
  expect(await results).toMatchObject([{ kind: "written" }]);
});

type Iterate = (
  client: KvClient,
  bytes: Buffer,
  options: { prefix: Buffer; pageLimit: number },
) => AsyncIterator<unknown>;

test.each<[string, Iterate]>([
  ["list", (client, _, options) => client.list(options)],
  ["listKeys", (client, _, options) => client.listKeys(options)],
  ["listEntries", (client, _, options) => client.listEntries(options)],
  ["changes", (client, _, options) => client.changes("b", options)],
  ["watch", (client, key) => client.watch(key)],
  ["a JSON bucket's listKeys", (client, _, options) => client.jsonBucket("b").listKeys(options)],
  [
    "a JSON bucket's listEntries",
    (client, _, options) => client.jsonBucket("b").listEntries(options),
  ],
  ["a JSON bucket's changes", (client, _, options) => client.jsonBucket("b").changes(options)],
  ["a JSON bucket's watch", (client, key) => client.jsonBucket("b").watch(key)],
])(
  "%s uses its arguments as they were at the call, not at the first iteration",
  async (name, iterate) => {
    await using node = await FakeNode.open(() => problem("forbidden"));
    await using client = new KvClient({ endpoints: [node.url] });
    const options = { prefix: Buffer.from("a"), pageLimit: 1 };
    const iterator = iterate(client, options.prefix, options);
    options.prefix.fill("z");
    options.pageLimit = 2;
    await expect(iterator.next()).rejects.toMatchObject({ code: "forbidden" });
    const [request] = node.requests;
    expect(`${request?.path}${request?.search}`).toContain(
      name.endsWith("watch") ? "/YQ?" : "?prefix=a&limit=1",
    );
  },
);

test("an iterator honours inherited options, and reports invalid ones when it is iterated", async () => {
  await using node = await FakeNode.open(() => found("v"));
  await using client = new KvClient({ endpoints: [node.url] });
  await client.watch("a", Object.create({ bucket: "b" })).next();
  expect(node.requests[0]?.path).toBe("/v1/kv64/b/YQ");
  await expect(client.listKeys("b" as never).next()).rejects.toThrow("options must be an object");
});

const inherited = (options: object): never => Object.create(options) as never;
const IN_B = inherited({ bucket: "b" });
const W_3 = inherited({ w: 3 });

test.each<[string, (client: KvClient) => Promise<unknown>, string]>([
  ["update", (kv) => kv.update("a", () => "v", IN_B), "/b"],
  ["refund", (kv) => kv.refund("a", IN_B), "/b"],
  ["tryLock", (kv) => kv.tryLock("a", IN_B), "/b"],
  ["elect", (kv) => kv.elect("a", "v", IN_B), "/b"],
  ["register", (kv) => kv.register("s", "a", "v", IN_B), "/b"],
  ["a transaction", (kv) => kv.transaction().put("a", "v", IN_B).commit(), '"bucket":"b"'],
  ["a JSON bucket's put", (kv) => kv.jsonBucket("b").put("a", 1, W_3), "w=3"],
  ["putIfUnchanged", (kv) => kv.jsonBucket("b").putIfUnchanged("a", 1, undefined, W_3), "w=3"],
])("%s honours inherited options", async (_, call, expected) => {
  await using node = await FakeNode.open(() => problem("bucket-not-found"));
  await using client = new KvClient({ endpoints: [node.url] });
  await expect(call(client)).rejects.toMatchObject({ code: "bucket-not-found" });
  const [request] = node.requests;
  expect(`${request?.path}${request?.search} ${request?.body.toString()}`).toContain(expected);
});

test("an administrative call honours an inherited signal", async () => {
  await using node = await FakeNode.open(() => problem("member-not-found"));
  await using client = new KvClient({ endpoints: [node.url] });
  const options = inherited({ signal: AbortSignal.abort() });
  await expect(client.admin.removeMember("n1", options)).rejects.toThrow("aborted");
  expect(node.requests).toEqual([]);
});

test("modifying a discovered instance does not change the next list", async () => {
  const page = (key: string) => () =>
    json({ changes: [{ key, value: "v" }], cursor: "c", current: true });
  await using node = await FakeNode.open(() => json({ mode: "strong" }), page("s/a"), page("s/b"));
  await using client = new KvClient({ endpoints: [node.url] });
  const lists = client.discover("s");
  (await lists.next()).value[0]?.value.fill(0);
  expect((await lists.next()).value.map((instance) => instance.text())).toEqual(["v", "v"]);
});

test("unstorage's raw values are copied before they wait for earlier writes of the key", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ endpoints: [node.url] });
  const { setItemRaw } = quorateDriver({ client, bucket: "b" });
  const scratch = Buffer.alloc(1);
  const sets = ["a", "b", "c"].map((letter) => setItemRaw("k", scratch.fill(letter)));
  scratch.fill("z");
  await Promise.all(sets);
  expect(bodiesOf(node)).toEqual(["a", "c"]);
});

test("a private key in a buffer may be wiped once the client exists", () => {
  const pem = Buffer.from("secret");
  const { key, ca } = credentialsOf({ endpoints: [], key: pem as never, ca: [pem] as never });
  pem.fill(0);
  expect([String(key), String(ca)]).toEqual(["secret", "secret"]);
});
