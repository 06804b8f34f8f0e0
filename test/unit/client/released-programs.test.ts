// Programs as they were written against released versions. `npm run types` checks that they still compile.
import assert from "node:assert/strict";
import { inspect } from "node:util";
import { expect, expectTypeOf, test, vi } from "vitest";
import {
  KvClient,
  type BatchOperation,
  type BatchResult,
  type BatchUpdateResult,
  type BucketGiven,
  type Change,
  type ClientOptions,
  type Followed,
  type PlanGiven,
  type Reading,
  type Written,
  type Merge,
  type Readiness,
} from "../../../src/client/client.ts";
import { FakeNode, WRITTEN, found, problem } from "../../support/fakes/fake-node.ts";

const namesOf = ({ endpoints }: ClientOptions): string => endpoints.join(", ");
const sizeOf = (operation: BatchOperation): number =>
  operation.op === "put" ? operation.value.length : 0;
const READY: Readiness = { ready: true, detail: "" };

/** Wraps a merge function to report the length of its result. */
function reportingLength(merge: Merge, report: (length: number) => void): Merge {
  return async (siblings) => {
    const merged = await merge(siblings);
    report(merged?.length ?? 0);
    return merged;
  };
}

test("programs can still use the ClientOptions, BatchOperation and Merge types as in earlier releases", async () => {
  await using node = await FakeNode.open(({ method }) => (method === "GET" ? found("v") : WRITTEN));
  const options: ClientOptions = { endpoints: [node.url] };
  await using client = new KvClient(options);
  const lengths = [sizeOf({ op: "put", key: "k", value: "four" })];
  const merge = reportingLength(
    () => "three",
    (length) => lengths.push(length),
  );
  await client.update("k", merge);
  expect(lengths).toEqual([4, 5]);
  expect([namesOf(options), READY.ready]).toEqual([node.url, true]);
});

test("a null contentType or contentEncoding sends no header", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ endpoints: [node.url] });
  // A program that forwards the headers of a fetch response gets null for each missing one.
  const { headers } = new Response();
  const contentOptions = {
    contentType: headers.get("content-type"),
    contentEncoding: headers.get("content-encoding"),
  } as object;
  await client.put("k", new Uint8Array([1]), contentOptions);
  const [request] = node.requests;
  expect(request?.headers).not.toHaveProperty("content-type");
  expect(request?.headers).not.toHaveProperty("content-encoding");
});

test("a read result prints and compares like a plain object, and its text property can be overwritten", async () => {
  await using node = await FakeNode.open(() => found("v"));
  await using client = new KvClient({ endpoints: [node.url] });
  const reading = await client.get("k");
  assert.deepEqual(reading, { ...reading });
  expect(inspect(reading)).toBe(inspect({ ...reading }));
  Object.assign(reading, { text: "v" });
  expect(JSON.parse(JSON.stringify(reading))).toMatchObject({ text: "v" });
});

type BatchArguments = Parameters<KvClient["batch"]>;
type AllResults = readonly (BatchResult | BatchUpdateResult)[];

// Wrappers as users wrote them for 0.5.0 and for 0.6.0.
const batchOf050 = (kv: KvClient, ...args: BatchArguments): Promise<readonly BatchResult[]> =>
  kv.batch(...args);
const batchOf060 = (kv: KvClient, ...args: BatchArguments) => kv.batch(...args);
const directBatches = async (kv: KvClient) => {
  const [read] = await kv.batch([{ op: "get", key: "k" }]);
  const [counted] = await kv.batch([{ op: "increment", key: "k" }]);
  const wrapped = await batchOf060(kv, [{ op: "increment", key: "k" }]);
  return { read, counted, wrapped };
};

test("calls and wrappers of batch() keep the types that they had in 0.5.0 and 0.6.0", () => {
  expectTypeOf(batchOf050).returns.resolves.toEqualTypeOf<readonly BatchResult[]>();
  expectTypeOf<Awaited<ReturnType<KvClient["batch"]>>>().toEqualTypeOf<AllResults>();
  expectTypeOf(directBatches).returns.resolves.toEqualTypeOf<{
    read: BatchResult | undefined;
    counted: AllResults[number] | undefined;
    wrapped: AllResults;
  }>();
});

test("the deprecated type names still describe the client's arguments and results", () => {
  expectTypeOf<KvClient["get"]>().returns.resolves.toEqualTypeOf<Reading>();
  expectTypeOf<KvClient["put"]>().returns.resolves.toEqualTypeOf<Written>();
  expectTypeOf<KvClient["putBucket"]>().parameter(1).toEqualTypeOf<BucketGiven>();
  expectTypeOf<KvClient["makePlan"]>().parameter(0).toEqualTypeOf<PlanGiven>();
  expectTypeOf<KvClient["changes"]>().returns.toExtend<AsyncIterable<Followed<Change>>>();
});

test.for([
  { options: { repeats: true }, isRetry: true },
  { options: { repeats: false }, isRetry: false },
  { options: { repeats: true, isRetry: false }, isRetry: true },
  { options: { repeats: false, isRetry: true }, isRetry: true },
])(
  "every kind of write accepts the older option name `repeats` ($options means isRetry: $isRetry)",
  async ({ options, isRetry }) => {
    await using node = await FakeNode.open(() => problem("forbidden"));
    await using client = new KvClient({ endpoints: [node.url] });
    const write = { ...options, writeId: "w" };
    const calls = [
      // Enough concurrent puts to be batched automatically, unless they are retries.
      ...["a", "b", "c", "d"].map((key) => client.put(key, "v", write)),
      client.delete("e", write),
      client.touch("f", { ...write, ttlSeconds: 1 }),
      client.increment("g", write),
      client.batch([{ op: "delete", key: "h", ...write }]),
      client.batch([{ op: "increment", key: "i", ...write }]),
    ];
    await Promise.allSettled(calls);
    const marked = node.requests.filter(
      ({ headers, body }) => headers["kv-attempt"] === "2" || body.includes('"attempt":2'),
    );
    expect(marked).toHaveLength(isRetry ? calls.length : 0);
  },
);

test("the older option name answerBytesMax still limits the size of a response", async () => {
  await using node = await FakeNode.open(() => found("x".repeat(10_000)));
  await using client = new KvClient({ endpoints: node.url, answerBytesMax: 1_000, attemptsMax: 1 });
  await expect(client.get("k")).rejects.toThrow("exceeded max size");
});

test("every client.admin method of 0.7.0 can still be called directly on the client", async () => {
  await using client = new KvClient({ endpoints: await FakeNode.closedUrl() });
  // The first name is "constructor".
  const [, ...all] = Object.getOwnPropertyNames(Object.getPrototypeOf(client.admin));
  const later = ["startCompaction", "compactionStatus", "users", "exportUsers", "replaceUsers"];
  const names = all.filter((name) => !later.includes(name));
  expect(names).toContain("putBucket");
  for (const name of names as "putBucket"[]) {
    const spy = vi.spyOn(client.admin, name).mockResolvedValue(name as never);
    expect(await client[name]("b", { n: 1 }, { timeoutMs: 1 })).toBe(name);
    expect(spy).toHaveBeenCalledWith("b", { n: 1 }, { timeoutMs: 1 });
  }
});

test("a subclass can override an administrative method and call super", async () => {
  class Prefixing extends KvClient {
    override putBucket(name: string, settings: BucketGiven) {
      return super.putBucket(`app-${name}`, settings);
    }
  }
  await using node = await FakeNode.open(() => found('{"mode":"lww"}'));
  await using client = new Prefixing({ endpoints: [node.url] });
  await client.putBucket("b", {});
  expect(node.requests[0]?.path).toBe("/v1/buckets/app-b");
});

test("client.bucket() can be spied on through the prototype, and works if a program overwrites client.admin", async () => {
  await using node = await FakeNode.open(() => found('{"mode":"lww"}'));
  using spy = vi.spyOn(KvClient.prototype, "bucket");
  await using client = Object.assign(new KvClient({ endpoints: [node.url] }), { admin: "ada" });
  expect(await client.bucket("b")).toEqual({ mode: "lww" });
  expect(spy.mock.calls).toEqual([["b"]]);
  expect(client.admin).toBe("ada");
});
