// `manualClock` freezes timers until the test advances them.
import { PassThrough } from "node:stream";
import { expect, onTestFinished, test, vi } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { eventually } from "../../support/eventually.ts";
import { FakeNode, found, siblings, WRITTEN } from "../../support/fakes/fake-node.ts";
import { manualClock } from "../../support/manual-clock.ts";
import { errorOf } from "./support.ts";

test.each([{}, { ifAbsent: true, wait: true }])(
  "close() waits for a put whose value is a Blob (options %j)",
  async (options) => {
    await manualClock();
    await using node = await FakeNode.open(() => WRITTEN);
    const client = new KvClient({ endpoints: node.url });
    const put = client.put("k", new Blob(["v"]), options);
    await client.close();
    expect(node.requests.map(({ body }) => String(body))).toEqual(["v"]);
    await put;
  },
);

test("close() waits for running and queued update() calls, and new ones are rejected", async () => {
  await manualClock();
  const items = ["1", "2"].map((id) => ({ version: id, writeId: id, lastModified: "", value: "" }));
  await using node = await FakeNode.open(({ method }) =>
    method === "GET" ? siblings("context", items) : WRITTEN,
  );
  const client = new KvClient({ endpoints: node.url });
  const update = () => client.update("k", () => "merged");
  const [, , , late] = await Promise.all([update(), update(), client.close(), errorOf(update())]);
  expect(late.message).toMatch(/: the client is closed$/);
  expect(node.requests.map(({ method }) => method)).toEqual(["GET", "PUT", "GET", "PUT"]);
});

test("close() waits only until the call's timeout for a put whose value stream never ends", async () => {
  const clock = await manualClock();
  await using node = await FakeNode.open(() => WRITTEN);
  const client = new KvClient({ endpoints: node.url });
  const failed = errorOf(client.put("k", new PassThrough()));
  // 5 s is the default timeout.
  await Promise.all([client.close(), clock.advance(5_000)]);
  expect(await failed).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
});

test("a retry of an earlier write (isRetry) has an unknown outcome if a full queue or a closed client rejects it", async () => {
  await manualClock();
  await using node = await FakeNode.open(() => WRITTEN);
  const client = new KvClient({ endpoints: node.url, waitingMax: 1 });
  const repeat = () => errorOf(client.put("k", "v", { writeId: "w", isRetry: true }));
  // A key's writes run one at a time: the first put runs, and the second fills the queue.
  const puts = Promise.all([client.put("k", "1"), client.put("k", "2")]);
  expect(await repeat()).toMatchObject({ code: "overloaded", outcome: "unknown" });
  await Promise.all([puts, client.close()]);
  expect(await repeat()).toMatchObject({ code: "unreachable", outcome: "unknown" });
});

test("releasing a lock reuses the connection on which it was acquired", async () => {
  const clock = await manualClock();
  await using node = await FakeNode.open(() => ({
    ...WRITTEN,
    headers: { ...WRITTEN.headers, etag: '"a-1"' },
  }));
  await using client = new KvClient({ endpoints: node.url });
  const lease = await client.lock("job");
  await clock.advance(1);
  await lease.release();
  expect([node.requests.length, node.connections]).toEqual([2, 1]);
});

test("locks, renewals, health checks and writes proceed while long polls are at their limit (watchesMax)", async () => {
  const clock = await manualClock();
  await using node = await FakeNode.open(({ method, query }) => {
    // Long polls hang. A lock request, which also has `wait` but comes with a TTL, is granted.
    if (query.has("wait") && !query.has("ttl")) return "hang";
    return method === "GET"
      ? found("v")
      : { ...WRITTEN, headers: { ...WRITTEN.headers, etag: '"a-1"' } };
  });
  await using client = new KvClient({ endpoints: node.url, watchesMax: 1 });
  const control = new AbortController();
  const options = { signal: control.signal, timeoutMs: 600_000 };
  const watch = client.watch("k", options);
  await watch.next();
  const polls: Promise<unknown>[] = [watch.next()];
  const lease = await client.lock("job", { ttlSeconds: 300 });
  polls.push(client.put("k", "v", { ...options, ifAbsent: true, wait: true }));
  await client.put("k", "v");
  await client.admin.ready(node.url);
  // A third of the TTL, when the lease is renewed with If-Match.
  await clock.advance(100_000);
  await eventually(() =>
    expect(node.requests.some(({ headers }) => "if-match" in headers)).toBe(true),
  );
  expect(await lease.release()).toBe(true);
  control.abort();
  await Promise.allSettled(polls);
});

test("watches beyond watchesMax get one warning, and those within it none", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  await using node = await FakeNode.open(({ query }) => (query.has("wait") ? "hang" : found("v")));
  await using client = new KvClient({ endpoints: node.url, watchesMax: 2 });
  const warnings: number[] = [];
  for (const key of ["a", "b", "c", "d"]) {
    const watch = client.watch(key);
    await watch.next();
    void watch.next().catch(() => undefined);
    await client.get(key);
    warnings.push(warn.mock.calls.length);
  }
  expect(warnings).toEqual([0, 0, 1, 1]);
  expect(warn.mock.calls[0]?.[0]).toContain("watchesMax");
});
