// A write id is an idempotency key. To help a node detect a duplicate, an increment sends
// KV-Attempt and KV-After, an ETag of the counter from before its first attempt.
// `exclusiveWriteIds` declares that no other client uses the same write ids.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response.
// `recordedSleeps` records backoffs instead of waiting.
import { describe, expect, test } from "vitest";
import {
  ACKNOWLEDGED_MAX,
  IncrementHistory,
} from "../../../../src/client/calls/increment-history.ts";
import { KvClient } from "../../../../src/client/client.ts";
import {
  FakeNode,
  found,
  problem,
  type Behaviour,
  type SeenRequest,
} from "../../../support/fakes/fake-node.ts";
import { errorOf, recordedSleeps } from "../support.ts";

// A successful increment, whose ETag is "e" followed by the new value.
const counted =
  (value: number): Behaviour =>
  () =>
    found(String(value), { etag: `"e${value}"` });
const writeUnknown: Behaviour = () => problem("write-unknown");
const attemptAndEtagOf = ({ headers }: SeenRequest) => [headers["kv-attempt"], headers["kv-after"]];

describe("an increment", () => {
  test("sends its attempt number and the last ETag seen before its first attempt", async () => {
    // Another increment completes before this attempt fails. The retry must still send "e1".
    const overtaken: Behaviour = async () => {
      await client.increment("k");
      return problem("write-unknown");
    };
    await using node = await FakeNode.open(counted(1), overtaken, counted(3), counted(2));
    await using client: KvClient = new KvClient(
      { endpoints: [node.url], ordered: false },
      recordedSleeps().modules,
    );
    await client.increment("k");
    expect(await client.increment("k")).toMatchObject({ kind: "counted", value: 2, attempts: 2 });
    await client.increment("k", { bucket: "other" });
    // The first increment, the failing attempt, the overtaking increment, the retry, the other
    // bucket.
    expect(node.requests.map(attemptAndEtagOf)).toEqual([
      ["1", undefined],
      ["1", '"e1"'],
      ["1", '"e1"'],
      ["2", '"e1"'],
      ["1", undefined],
    ]);
  });

  test("is marked as a retry if the caller supplies the write id, unless isRetry is false", async () => {
    await using node = await FakeNode.open(counted(1));
    await using client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
    await client.increment("k");
    await client.increment("k", { writeId: "a" });
    await client.increment("k", { writeId: "b", isRetry: false });
    expect(node.requests.slice(1).map(attemptAndEtagOf)).toEqual([
      ["2", undefined],
      ["1", '"e1"'],
    ]);
    const increment = { op: "increment", key: "k" } as const;
    // The fake node's response is invalid for a batch. Only the request matters here.
    await errorOf(client.batch([increment, { ...increment, writeId: "c" }]));
    const { operations } = JSON.parse(String(node.requests.at(-1)?.body));
    expect(operations).toMatchObject([{ attempt: 1, after: '"e1"' }, { attempt: 2 }]);
    expect(operations[1]).not.toHaveProperty("after");
  });

  test("with a write id that no other client uses is marked as a retry only if resent or if isRetry is true", async () => {
    await using node = await FakeNode.open(counted(1), counted(2));
    await using client = new KvClient(
      { endpoints: [node.url], exclusiveWriteIds: true },
      recordedSleeps().modules,
    );
    await client.increment("k");
    await client.increment("k", { writeId: "a" });
    await client.increment("k", { writeId: "a", bucket: "default" });
    await client.increment("k", { writeId: "b", isRetry: true });
    await client.increment("other", { writeId: "a" });
    expect(node.requests.slice(1).map(attemptAndEtagOf)).toEqual([
      ["1", '"e1"'],
      ["2", '"e1"'],
      ["2", undefined],
      ["1", undefined],
    ]);
    await errorOf(
      client.batch(
        ["a", "c", "c"].map((writeId) => ({ op: "increment" as const, key: "k", writeId })),
      ),
    );
    expect(JSON.parse(String(node.requests[5]?.body)).operations).toMatchObject([
      { attempt: 2, after: '"e1"' },
      { attempt: 1, after: '"e2"' },
      { attempt: 2, after: '"e2"' },
    ]);
  });

  test.each([
    ["write-unknown", ["1", "2", "2"]],
    ["write-unavailable", ["1", "1", "1"]],
  ] as const)(
    "is marked as a retry when the caller resends it only if it may have been applied (after %s: attempts %j)",
    async (code, attempts) => {
      await using node = await FakeNode.open(
        () => problem(code),
        () => problem("write-unavailable"),
      );
      await using client = new KvClient(
        { endpoints: [node.url], attemptsMax: 1, exclusiveWriteIds: true },
        recordedSleeps().modules,
      );
      const { writeId } = (await errorOf(client.increment("k"))).data;
      for (let i = 0; i < 2; i++) await errorOf(client.increment("k", { writeId }));
      expect(node.requests.map(({ headers }) => headers["kv-attempt"])).toEqual(attempts);
    },
  );

  test("stays in the client's write id history longer if its outcome is unknown than if it was acknowledged", async () => {
    const history = new IncrementHistory({ exclusiveWriteIds: true });
    // Records an increment with this result, and returns whether its write id was already known.
    const isRetry = (writeId: string, kind = "counted"): Promise<boolean> =>
      history.track(
        async (begin) => begin({ key: "k" }, writeId).isRetry,
        () => [{ kind }],
      );
    await isRetry("lost", "failed");
    // One more than the history holds, which evicts w0.
    for (let i = 0; i <= ACKNOWLEDGED_MAX; i++) await isRetry(`w${i}`);
    expect([await isRetry("w1"), await isRetry("w0"), await isRetry("lost")]).toEqual([
      true,
      false,
      true,
    ]);
  });

  test("is not retried after the error increment-unknown", async () => {
    await using node = await FakeNode.open(writeUnknown, () => problem("increment-unknown"));
    await using client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
    const { code, outcome } = await errorOf(client.increment("k"));
    expect([code, outcome, node.requests.length]).toEqual(["increment-unknown", "unknown", 2]);
  });
});

test("the client rejects touch() without a finite TTL, and put() with the counter option max, without sending a request", async () => {
  await using node = await FakeNode.open(writeUnknown);
  await using client = new KvClient({ endpoints: [node.url] });
  for (const ttlSeconds of [undefined as never, Infinity]) {
    await expect(client.touch("k", { ttlSeconds })).rejects.toThrow("the option ttlSeconds");
    await expect(client.batch([{ op: "touch", key: "k", ttlSeconds }])).rejects.toThrow(TypeError);
  }
  await expect(client.put("k", "1", { max: 1 } as object)).rejects.toThrow("option max");
  expect(node.requests).toEqual([]);
});
