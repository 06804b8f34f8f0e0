// A call that waits behind a thousand others must behave as any other.
import { context, ROOT_CONTEXT, trace } from "@opentelemetry/api";
import { StackContextManager } from "@opentelemetry/sdk-trace";
import { expect, onTestFinished, test } from "vitest";
import { KvClient, Session } from "../../../../src/client/client.ts";
import { FakeNode, WRITTEN, storesValues } from "../../../support/fakes/fake-node.ts";
import { manualClock } from "../../../support/manual-clock.ts";
import { errorOf } from "../support.ts";

const READY = 1_024;
/** One request at a time, in the order of the queue. */
const SERIAL = { connectionsMax: 1, autoBatch: false, timeoutMs: 600_000 };

/** Puts one call in flight, and makes 1,024 wait. */
function fill(client: KvClient, options = {}): Promise<PromiseSettledResult<unknown>[]> {
  const puts = Array.from({ length: READY + 1 }, (_, nth) => client.put(`f${nth}`, "v", options));
  return Promise.allSettled(puts);
}

function keysOf({ requests }: FakeNode): readonly string[] {
  return requests.map(({ path }) =>
    Buffer.from(path.split("/").at(-1) ?? "", "base64url").toString(),
  );
}

test("a long queue sends all calls in order, even after close()", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  const client = new KvClient({ ...SERIAL, endpoints: node.url });
  const keys = Array.from({ length: 1_500 }, (_, nth) => `k${nth}`);
  const puts = Promise.all(keys.map((key) => client.put(key, "v")));
  const closed = client.close();
  await expect(client.put("late", "v")).rejects.toThrow("closed");
  await closed;
  expect(keysOf(node)).toEqual(keys);
  expect((await puts).length).toBe(keys.length);
});

test("a queued call uses its arguments and span as they were at the call", async () => {
  await using node = await FakeNode.open(storesValues());
  await using client = new KvClient({ ...SERIAL, endpoints: node.url });
  context.setGlobalContextManager(new StackContextManager().enable());
  onTestFinished(() => context.disable());
  const span = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceFlags: 1 };
  const [key, bytes, json, options] = [
    Buffer.from("a"),
    Buffer.from("1"),
    { n: 1 },
    { bucket: "x" },
  ];
  void fill(client);
  const calls = [
    client.put(key, bytes, options),
    client.put("b", json),
    context.with(trace.setSpanContext(ROOT_CONTEXT, span), () => client.get(key, options)),
    client.delete(key, options),
  ];
  key.fill("z");
  bytes.fill("2");
  json.n = 2;
  options.bucket = "y";
  await Promise.all(calls);
  const sent = node.requests
    .slice(-4)
    .map(({ method, path, body, headers }) =>
      [method, path, String(body), headers["content-type"], headers["traceparent"]]
        .join(" ")
        .trim(),
    );
  expect(sent).toEqual([
    "PUT /v1/kv64/x/YQ 1",
    'PUT /v1/kv64/default/Yg {"n":1} application/json',
    `GET /v1/kv64/x/YQ   00-${span.traceId}-${span.spanId}-01`,
    "DELETE /v1/kv64/x/YQ",
  ]);
});

test("a long queue delays no abort or invalid argument, and ends at waitingMax", async () => {
  await using node = await FakeNode.open(() => "hang");
  await using client = new KvClient({ ...SERIAL, endpoints: node.url, waitingMax: READY + 2 });
  const [all, one] = [new AbortController(), new AbortController()];
  void fill(client, { signal: all.signal });
  await expect(client.put("k", new Map())).rejects.toThrow(TypeError);
  await expect(client.get("k", { ttl: 1 } as object)).rejects.toThrow(TypeError);
  expect((await errorOf(client.delete(""))).code).toBe("key-invalid");
  await expect(client.get("k", { signal: AbortSignal.abort("early") })).rejects.toBe("early");
  await expect(client.put("k", undefined as never)).rejects.toThrow(TypeError);
  await expect(client.delete("k", { ifAbsent: true } as object)).rejects.toThrow(TypeError);
  expect((await errorOf(client.get("k", { bucket: "a/b" }))).code).toBe("bucket-name-invalid");
  expect((await errorOf(client.put("k", "v", { writeId: "a b" }))).code).toBe("header-invalid");
  const kept = client.get("k", { signal: all.signal });
  const aborted = client.get("k", { signal: one.signal });
  const refusals = async (session?: Session) => {
    const write = { writeId: "w", session };
    const calls = [
      client.get("r", { session }),
      client.put("r", "v", write),
      client.delete("r", { ...write, isRetry: true }),
    ];
    const errors = await Promise.all(calls.map(errorOf));
    return errors.map(({ code, message, data }) => ({ code, message, data }));
  };
  expect(await refusals()).toEqual(await refusals(new Session()));
  expect((await errorOf(client.put("k", "v"))).message).toContain("waitingMax");
  one.abort("one");
  // The aborted call's place is free at once.
  const next = client.get("k", { signal: all.signal });
  await expect(aborted).rejects.toBe("one");
  all.abort("all");
  await expect(next).rejects.toBe("all");
  await expect(kept).rejects.toBe("all");
});

test("a queued call fails one timeout after the endpoints fell silent, and names its caller", async () => {
  const clock = await manualClock();
  await using node = await FakeNode.open(() => "hang");
  await using client = new KvClient({ ...SERIAL, endpoints: node.url });
  const all = new AbortController();
  void fill(client, { signal: all.signal });
  let isOver = false;
  async function registerUser(): Promise<void> {
    await client.put("k", "v", { timeoutMs: 1_000 }).finally(() => (isOver = true));
  }
  const failure = errorOf(registerUser());
  await clock.advance(999);
  expect(isOver).toBe(false);
  await clock.advance(11);
  await clock.advance(10);
  const error = await failure;
  expect(error).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
  expect(error.stack).toMatch(/KvClient\.put[^]*registerUser/);
  all.abort();
});

test("a steady stream of other calls does not starve a queued one", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ ...SERIAL, endpoints: node.url });
  const all = new AbortController();
  void fill(client);
  const queued = client.put("queued", "v");
  const options = { bucket: "s", signal: all.signal, ttlSeconds: 1 };
  const touch = async (): Promise<void> => {
    while (!all.signal.aborted) await client.touch("t", options).catch(() => undefined);
  };
  for (let nth = 0; nth < READY + 10; nth++) void touch();
  await queued;
  all.abort();
  expect(keysOf(node).indexOf("queued")).toBeLessThan(3 * READY);
});

test("small calls overtake any number of large writes", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ ...SERIAL, endpoints: node.url });
  const all = new AbortController();
  const large = new Uint8Array(100 * 1024);
  const puts = Array.from({ length: 1_100 }, () =>
    client.put("large", large, { signal: all.signal }),
  );
  const ended = Promise.allSettled(puts);
  await client.put("small", "v");
  all.abort();
  await ended;
  expect(keysOf(node).indexOf("small")).toBeLessThan(10);
});

test("close() waits for a queued call although all calls before it fail unsent", async () => {
  await using node = await FakeNode.open(() => WRITTEN);
  let minted = 0;
  const mintWriteId = (): string => (minted++ > READY ? "not valid" : "w");
  const client = new KvClient({ ...SERIAL, endpoints: node.url }, { mintWriteId });
  const all = new AbortController();
  void fill(client, { signal: all.signal });
  const invalid = Array.from({ length: 10_000 }, () => client.put("k", "v"));
  const calls = Promise.allSettled([...invalid, client.put("last", "v", { writeId: "w" })]);
  all.abort();
  await client.close();
  expect(keysOf(node).at(-1)).toBe("last");
  await calls;
});

test("get, put and delete are async functions, which libraries such as `async` check for", () => {
  for (const name of ["get", "put", "delete"] as const)
    expect(KvClient.prototype[name].constructor.name).toBe("AsyncFunction");
});
