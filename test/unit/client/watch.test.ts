import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import type { Reading } from "../../../src/client/client.ts";
import { FakeNode, found, problem, siblings } from "../../support/fakes/fake-node.ts";
import { errorOf, instant } from "./support.ts";
import { eventually } from "../../support/eventually.ts";
import { manualClock } from "../../support/manual-clock.ts";

const SIBLINGS = [1, 2].map((n) => ({
  version: `v${n}`,
  value: "YQ==",
  lastModified: "2026-01-01T00:00:00.000Z",
  writeId: `w${n}`,
}));

function textOf(reading: Reading): string {
  return reading.kind === "value" ? new TextDecoder().decode(reading.value) : reading.kind;
}

test("watch tells what is there, then each change, and asks for what it does not have", async () => {
  const unchanged = () => ({ status: 304 });
  const absent = () => problem("key-not-found");
  await using node = await FakeNode.open(
    () => found("a"),
    unchanged,
    () => found("b", { etag: '"e2"' }),
    () => siblings("c", SIBLINGS),
    absent,
    absent,
    () => found("a"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const told: string[] = [];
  for await (const reading of client.watch("k", { r: 2 })) {
    told.push(textOf(reading));
    if (told.length === 5) break;
  }
  expect(told).toEqual(["a", "b", "siblings", "absent", "a"]);
  const [first, ...others] = node.requests;
  expect(first?.query.has("wait")).toBe(false);
  expect(others.map(({ query }) => [query.get("wait"), query.get("r")])).toEqual(
    others.map(() => ["", "2"]),
  );
  const known = others.map(({ headers }) => headers["if-none-match"]);
  expect(known).toEqual(['"e1"', '"e1"', '"e2"', '"s"', undefined, undefined]);
  expect(Number(others[0]?.query.get("timeout"))).toBeGreaterThan(10_000);
});

test("watch goes on after failures for as long as one question may take, whatever other calls have retried", async () => {
  const failures = Array.from({ length: 8 }, () => () => problem("read-unavailable"));
  await using node = await FakeNode.open(
    () => found("a"),
    ...failures,
    () => found("b"),
  );
  const options = { endpoints: [node.url], retryBurst: 2 };
  await using client = new KvClient(options, instant().modules);
  const watching = client.watch("k", { timeoutMs: undefined });
  const told = [await watching.next(), await watching.next()];
  expect(told.map(({ value }) => textOf(value))).toEqual(["a", "b"]);
});

test("watch pauses while two nodes that cannot reach each other show different versions", async () => {
  const old = () => found("old", { etag: '"e1"' });
  const now = () => found("now", { etag: '"e2"' });
  await using node = await FakeNode.open(old, now, old, now, old);
  const { modules, slept } = instant();
  await using client = new KvClient({ endpoints: [node.url] }, modules);
  const told: string[] = [];
  for await (const reading of client.watch("k", { r: 1 })) {
    told.push(textOf(reading));
    if (told.length === 5) break;
  }
  expect(told).toEqual(["old", "now", "old", "now", "old"]);
  expect(slept).toEqual([1_000, 1_000, 1_000]);
});

test.each([
  ["its own", { timeoutMs: 50 }, {}],
  ["that of an attempt", {}, { attemptTimeoutMs: 50 }],
])("watch gives a node time to wait, however short %s is", async (_, call, options) => {
  await manualClock();
  await using node = await FakeNode.open(
    () => found("a"),
    () => found("b", { etag: '"e2"' }),
  );
  await using client = new KvClient({ endpoints: [node.url], ...options });
  const watching = client.watch("k", call);
  for (const value of ["a", "b"]) {
    expect(textOf((await watching.next()).value)).toBe(value);
  }
  expect(Number(node.requests[1]?.query.get("timeout"))).toBeGreaterThan(500);
});

test("watch does not ask again and again for a value whose ETag got lost on its way", async () => {
  const found200 = found("a");
  const { etag: _, ...headers } = found200.headers ?? {};
  await using node = await FakeNode.open(() => ({ ...found200, headers }));
  await using client = new KvClient({ endpoints: [node.url] });
  const watching = client.watch("k");
  await watching.next();
  await expect(watching.next()).rejects.toMatchObject({ code: "answer-invalid" });
  expect(node.requests).toHaveLength(1);
});

test("watch ends with its signal, and with an error that lasts", async () => {
  await using node = await FakeNode.open(
    () => found("a"),
    () => problem("request-invalid"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const watching = client.watch("k");
  expect(await watching.next()).toMatchObject({ value: { kind: "value" } });
  await expect(watching.next()).rejects.toMatchObject({ code: "request-invalid" });
  const aborted = client.watch("k", { signal: AbortSignal.abort(new Error("enough")) });
  await expect(aborted.next()).rejects.toThrow("enough");
});

test("close ends a watch that waits for news", async () => {
  // No timer fires, so only `close` can end the request.
  await manualClock();
  await using node = await FakeNode.open(
    () => found("a"),
    () => "hang",
  );
  const client = new KvClient({ endpoints: [node.url] });
  const watching = client.watch("k");
  await watching.next();
  const ended = errorOf(watching.next());
  await eventually(() => expect(node.requests).toHaveLength(2));
  await client.close();
  expect((await ended).code).toBe("unreachable");
});
