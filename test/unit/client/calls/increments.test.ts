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

const counted =
  (value: number): Behaviour =>
  () =>
    found(String(value), { etag: `"e${value}"` });
const writeUnknown: Behaviour = () => problem("write-unknown");
const attemptOf = ({ headers }: SeenRequest) => [headers["kv-attempt"], headers["kv-after"]];

describe("an increment", () => {
  test("sends its attempt number and the last ETag seen before its first attempt", async () => {
    const overtaken: Behaviour = async () => {
      await client.increment("k");
      return problem("write-unknown");
    };
    await using node = await FakeNode.open(counted(1), overtaken, counted(3), counted(2));
    await using client: KvClient = new KvClient(
      { endpoints: [node.url] },
      recordedSleeps().modules,
    );
    await client.increment("k");
    expect(await client.increment("k")).toMatchObject({ kind: "counted", value: 2, attempts: 2 });
    await client.increment("k", { bucket: "other" });
    expect(node.requests.map(attemptOf)).toEqual([
      ["1", undefined],
      ["1", '"e1"'],
      ["1", '"e1"'],
      ["2", '"e1"'],
      ["1", undefined],
    ]);
  });

  test("with a caller-supplied write id is sent as a retry without an ETag, unless isRetry is false", async () => {
    await using node = await FakeNode.open(counted(1));
    await using client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
    await client.increment("k");
    await client.increment("k", { writeId: "a" });
    await client.increment("k", { writeId: "b", isRetry: false });
    expect(node.requests.slice(1).map(attemptOf)).toEqual([
      ["2", undefined],
      ["1", '"e1"'],
    ]);
    const increment = { op: "increment", key: "k" } as const;
    await errorOf(client.batch([increment, { ...increment, writeId: "c" }]));
    const { operations } = JSON.parse(String(node.requests.at(-1)?.body));
    expect(operations).toMatchObject([{ attempt: 1, after: '"e1"' }, { attempt: 2 }]);
    expect(operations[1]).not.toHaveProperty("after");
  });

  test("with exclusiveWriteIds is sent as a retry only if the id was sent before or isRetry is true", async () => {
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
    expect(node.requests.slice(1).map(attemptOf)).toEqual([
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
  ] as const)("that is called again after %s is sent as attempts %j", async (code, attempts) => {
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
  });

  test("with an unknown outcome is remembered longer than an acknowledged one", async () => {
    const history = new IncrementHistory({ exclusiveWriteIds: true });
    const isRetry = (writeId: string, kind = "counted"): Promise<boolean> =>
      history.track(
        async (begin) => begin({ key: "k" }, writeId).isRetry,
        () => [{ kind }],
      );
    await isRetry("lost", "failed");
    for (let i = 0; i <= ACKNOWLEDGED_MAX; i++) await isRetry(`w${i}`);
    expect([await isRetry("w1"), await isRetry("w0"), await isRetry("lost")]).toEqual([
      true,
      false,
      true,
    ]);
  });

  test("is not retried after increment-unknown", async () => {
    await using node = await FakeNode.open(writeUnknown, () => problem("increment-unknown"));
    await using client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
    const { code, outcome } = await errorOf(client.increment("k"));
    expect([code, outcome, node.requests.length]).toEqual(["increment-unknown", "unknown", 2]);
  });
});

test("a touch without a finite TTL, or a put with max, is rejected before it is sent", async () => {
  await using node = await FakeNode.open(writeUnknown);
  await using client = new KvClient({ endpoints: [node.url] });
  for (const ttlSeconds of [undefined as never, Infinity]) {
    await expect(client.touch("k", { ttlSeconds })).rejects.toThrow("needs the option ttlSeconds");
    await expect(client.batch([{ op: "touch", key: "k", ttlSeconds }])).rejects.toThrow(TypeError);
  }
  await expect(client.put("k", "1", { max: 1 } as object)).rejects.toThrow("option max");
  expect(node.requests).toEqual([]);
});
