import { expect, test } from "vitest";
import { KvClient, type ReadResult } from "../../../../src/client/client.ts";
import { FakeNode, found, problem, siblings } from "../../../support/fakes/fake-node.ts";
import { errorOf, recordedSleeps } from "../support.ts";
import { eventually } from "../../../support/eventually.ts";
import { manualClock } from "../../../support/manual-clock.ts";

const SIBLINGS = [1, 2].map((n) => ({
  version: `v${n}`,
  value: "YQ==",
  lastModified: "2026-01-01T00:00:00.000Z",
  writeId: `w${n}`,
}));

function textOf(reading: ReadResult): string {
  return reading.kind === "value" ? new TextDecoder().decode(reading.value) : reading.kind;
}

test("watch yields the current value, then long-polls with If-None-Match and yields each change", async () => {
  const unchanged = () => ({ status: 304 });
  const absent = () => problem("key-not-found");
  // The fake node uses one handler per request, in order, and repeats the last.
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
  const yielded: string[] = [];
  for await (const reading of client.watch("k", { r: 2 })) {
    yielded.push(textOf(reading));
    if (yielded.length === 5) break;
  }
  expect(yielded).toEqual(["a", "b", "siblings", "absent", "a"]);
  const [first, ...others] = node.requests;
  expect(first?.query.has("wait")).toBe(false);
  expect(others.map(({ query }) => [query.get("wait"), query.get("r")])).toEqual(
    others.map(() => ["", "2"]),
  );
  const known = others.map(({ headers }) => headers["if-none-match"]);
  // The fake node's default ETags are "e1" for a value and "s" for siblings.
  expect(known).toEqual(['"e1"', '"e1"', '"e2"', '"s"', undefined, undefined]);
  expect(Number(others[0]?.query.get("timeout"))).toBeGreaterThan(10_000);
});

test("watch keeps retrying transient errors beyond the retry budget", async () => {
  const failures = Array.from({ length: 8 }, () => () => problem("read-unavailable"));
  await using node = await FakeNode.open(
    () => found("a"),
    ...failures,
    () => found("b"),
  );
  const options = { endpoints: [node.url], retryBurst: 2 };
  await using client = new KvClient(options, recordedSleeps().modules);
  const watching = client.watch("k", { timeoutMs: undefined });
  const yielded = [await watching.next(), await watching.next()];
  expect(yielded.map(({ value }) => textOf(value))).toEqual(["a", "b"]);
});

test("watch backs off while responses alternate between two versions", async () => {
  const old = () => found("old", { etag: '"e1"' });
  const now = () => found("now", { etag: '"e2"' });
  await using node = await FakeNode.open(old, now, old, now, old);
  const { modules, slept } = recordedSleeps();
  await using client = new KvClient({ endpoints: [node.url] }, modules);
  const yielded: string[] = [];
  for await (const reading of client.watch("k", { r: 1 })) {
    yielded.push(textOf(reading));
    if (yielded.length === 5) break;
  }
  expect(yielded).toEqual(["old", "now", "old", "now", "old"]);
  // Each return to a version that was already seen causes a pause of 1 s.
  expect(slept).toEqual([1_000, 1_000, 1_000]);
});

test.each([
  ["the call's timeout", { timeoutMs: 50 }, {}],
  ["the attempt timeout", {}, { attemptTimeoutMs: 50 }],
])("watch long-polls for more than 500 ms even if %s is 50 ms", async (_, call, options) => {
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

test("watch fails with answer-invalid instead of busy-polling if a value has no ETag", async () => {
  const found200 = found("a");
  const { etag: _, ...headers } = found200.headers ?? {};
  await using node = await FakeNode.open(() => ({ ...found200, headers }));
  await using client = new KvClient({ endpoints: [node.url] });
  const watching = client.watch("k");
  await watching.next();
  await expect(watching.next()).rejects.toMatchObject({ code: "answer-invalid" });
  expect(node.requests).toHaveLength(1);
});

test("watch throws on a permanent error or an abort signal", async () => {
  await using node = await FakeNode.open(
    () => found("a"),
    () => problem("request-invalid"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const watching = client.watch("k");
  expect(await watching.next()).toMatchObject({ value: { kind: "value" } });
  await expect(watching.next()).rejects.toMatchObject({ code: "request-invalid" });
  const aborted = client.watch("k", { signal: AbortSignal.abort(new Error("cancelled")) });
  await expect(aborted.next()).rejects.toThrow("cancelled");
});

test("close() ends a watch during its long poll", async () => {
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
