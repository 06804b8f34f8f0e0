// The change feed: `changesPage()` fetches one page, and `changes()` iterates over all pages.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response. "reset" drops the connection after the request arrives.
// `recordedSleeps` records backoffs instead of waiting.
import { getEventListeners } from "node:events";
import { expect, test } from "vitest";
import { KvClient, type FeedStatus } from "../../../../src/client/client.ts";
import { FakeNode, found, problem, type Reply } from "../../../support/fakes/fake-node.ts";
import { errorOf, recordedSleeps, take } from "../support.ts";
import { eventually } from "../../../support/eventually.ts";

/** A change feed response. Like a real one, it has no quorum header. */
function page(changes: readonly object[], cursor: string, current = true): Reply {
  const headers = { "content-type": "application/json" };
  return {
    status: 200,
    headers,
    body: JSON.stringify({ changes, cursor, startCursor: "c0", current }),
  };
}

test("changesPage returns the changed keys, the next cursor and whether the feed is caught up", async () => {
  await using node = await FakeNode.open(() =>
    page(
      [
        { key: "a", etag: '"1"' },
        { key64: "_w", etag: '"2"', deleted: true },
        { key: "ü", etag: '"3"', expired: true },
      ],
      "c1",
      false,
    ),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const options = { prefix: new Uint8Array([0x61, 0xff]), since: "c0", pageLimit: 3 };
  const received = await client.changesPage("b.1", options);
  expect(received).toEqual({
    changes: [
      { key: "a", etag: '"1"', deleted: false, expired: false },
      { key: Buffer.from([0xff]), etag: '"2"', deleted: true, expired: false },
      { key: "ü", etag: '"3"', deleted: false, expired: true },
    ],
    cursor: "c1",
    startCursor: "c0",
    isCurrent: false,
  });
  expect(node.requests[0]?.path).toBe("/v1/changes/b.1");
  // A backup relies on an error while the feed is partial.
  expect(node.requests[0]?.headers["prefer"]).toBeUndefined();
  expect(node.requests[0]?.search).toMatch(/^\?prefix=a%ff&since=c0&limit=3&timeout=\d+$/);
});

test("changesPage with values: true includes each key's value or siblings", async () => {
  const sibling = { value: "YQ==", lastModified: "2026-01-01T00:00:00.000Z", writeId: "w" };
  const siblings = ["v1", "v2"].map((version) => ({ ...sibling, version }));
  await using node = await FakeNode.open(() =>
    page(
      [
        { key: "text", value: '{"n":1}', etag: '"1"' },
        { key: "bytes", value64: "/w==", contentType: "image/png", etag: '"2"' },
        { key: "both", siblings, etag: '"3"' },
        { key: "none", deleted: true },
      ],
      "c1",
    ),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const { changes } = await client.changesPage("b", { values: true });
  const [text, bytes, both, none] = changes;
  expect(text?.json()).toEqual({ n: 1 });
  expect(bytes).toMatchObject({ value: Buffer.from([0xff]), contentType: "image/png" });
  expect(both).toMatchObject({
    kind: "siblings",
    siblings: [{ version: "v1" }, { version: "v2" }],
  });
  expect([none?.kind, none?.text(), none?.etag]).toEqual(["absent", undefined, undefined]);
  expect(node.requests[0]?.query.get("values")).toBe("");
});

test.each([
  ["a key of an unknown form", { changes: [{ key65: "a" }], cursor: "c" }],
  ["no cursor", { changes: [] }],
  ["a value of an unknown form", { changes: [{ key: "a", value65: "a" }], cursor: "c" }],
])("changesPage rejects a response with %s as answer-invalid", async (_what, body) => {
  await using node = await FakeNode.open(() => found(JSON.stringify(body)));
  await using client = new KvClient({ endpoints: [node.url] });
  const request = client.changesPage("b", { values: true });
  await expect(request).rejects.toMatchObject({ code: "answer-invalid" });
});

test("changesPage with waitMs sends a long poll, and extends the request timeout to cover it", async () => {
  await using node = await FakeNode.open(() => page([], "c1"));
  await using client = new KvClient({ endpoints: [node.url], timeoutMs: 1_000 });
  await client.changesPage("b", { waitMs: 20_000 });
  const [{ query } = { query: new URLSearchParams() }] = node.requests;
  // The node reserves 250 ms for its final read.
  expect([query.get("wait"), query.get("timeout")]).toEqual(["", "20250"]);
});

test("changes() yields changes in order, each with a cursor that is safe to resume from", async () => {
  await using node = await FakeNode.open(
    () =>
      page(
        [
          { key: "a", etag: "1" },
          { key: "b", etag: "1" },
        ],
        "c1",
        false,
      ),
    () => page([], "c2"),
    () =>
      page(
        [
          { key: "c", etag: "1" },
          { key: "a", etag: "2" },
        ],
        "c3",
      ),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const received = await take(client.changes("b"), 4);
  // Only the last change of a page has that page's cursor. The others have the previous cursor.
  expect(received.map(({ key, cursor }) => [key, cursor])).toEqual([
    ["a", "c0"],
    ["b", "c1"],
    ["c", "c2"],
    ["a", "c3"],
  ]);
  expect(node.requests.map(({ query }) => query.get("since"))).toEqual([null, "c1", "c2"]);
});

test("changes() skips a change that it receives twice, but yields the expiry of the same version", async () => {
  const a1 = { key: "a", etag: "1" };
  await using node = await FakeNode.open(
    () => page([a1, { key: "b", etag: "1" }], "c1"),
    () =>
      page(
        [
          { ...a1, expired: true },
          { key: "b", etag: "1" },
        ],
        "c2",
      ),
    () => page([a1], "c3"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const received = await take(client.changes("b", { since: "c0" }), 4);
  expect(received.map(({ key, expired, cursor }) => [key, expired, cursor])).toEqual([
    ["a", false, "c0"],
    ["b", false, "c1"],
    // The rest of the page is a duplicate, so this change gets the page's end cursor.
    ["a", true, "c2"],
    ["a", false, "c3"],
  ]);
});

test("changes() resolves since: 'now' to a fixed cursor before its first long poll", async () => {
  await using node = await FakeNode.open(
    () => page([], "c1"),
    () => page([{ key: "a" }, { key: "b" }], "c2"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const received = await take(client.changes("b", { since: "now" }), 2);
  expect(received.map(({ cursor }) => cursor)).toEqual(["c1", "c2"]);
  expect(node.requests.map(({ query }) => query.get("wait"))).toEqual([null, ""]);
});

test("changes() retries transient errors with backoff, beyond the usual retry limits", async () => {
  const transientErrors = [
    () => problem("read-unavailable"),
    () => problem("overloaded", { retryAfterMs: 700 }),
    () => problem("starting-or-draining"),
    () => "reset" as const,
    () => ({ status: 502, headers: { "content-type": "text/html" }, body: "<h1>Bad Gateway</h1>" }),
  ];
  const failures = Array.from({ length: 10 }, () => transientErrors).flat();
  await using node = await FakeNode.open(
    () => page([{ key: "a" }], "c1"),
    ...failures,
    () => page([{ key: "b" }], "c2"),
  );
  const { modules, slept } = recordedSleeps();
  await using client = new KvClient({ endpoints: [node.url], retryBurst: 2 }, modules);
  const received = await take(client.changes("b"), 2);
  expect(received.map(({ key }) => key)).toEqual(["a", "b"]);
  expect(new Set(node.requests.slice(1).map(({ query }) => query.get("since")))).toEqual(
    new Set(["c1"]),
  );
  expect(slept.length).toBeGreaterThanOrEqual(failures.length);
  expect(slept).toContain(700);
});

test("changes() reports each change of its state, and sends long polls only when it has nothing to catch up on", async () => {
  const partial = (cursor: string): Reply =>
    found(JSON.stringify({ changes: [], cursor, current: false, partial: true }));
  await using node = await FakeNode.open(
    () => page([{ key: "a" }], "c1", false),
    () => page([], "c2"),
    () => problem("read-unavailable"),
    () => problem("overloaded"),
    () => partial("c3"),
    () => problem("read-unavailable"),
    () => page([{ key: "b" }], "c4"),
    () => page([{ key: "c" }], "c5"),
  );
  await using client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
  const events: string[] = [];
  const onStatus = (status: FeedStatus): void =>
    void events.push(status.state === "retrying" ? status.error.code : status.state);
  for await (const { key } of client.changes("b", { onStatus })) {
    if (key === "c") break;
    events.push(String(key));
  }
  expect(events.join(" ")).toBe(
    "a behind current read-unavailable partial read-unavailable b current",
  );
  const waits = node.requests.map(({ query }) => Number(query.has("wait")));
  expect(waits).toEqual([0, 0, 1, 0, 0, 1, 0, 1]);
  // Without it, a request that does not wait would fail while the feed is partial.
  expect(node.requests.every(({ headers }) => headers["prefer"] === "partial")).toBe(true);
});

test("watch() reports that it is retrying, and at once that it is current again", async () => {
  await using node = await FakeNode.open(
    () => found("a"),
    () => problem("read-unavailable"),
    () => ({ status: 304, headers: {}, body: "" }),
    () => found("b", { etag: '"e2"' }),
  );
  await using client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
  const states: string[] = [];
  await take(client.watch("k", { onStatus: ({ state }) => void states.push(state) }), 2);
  expect(states).toEqual(["current", "retrying", "current"]);
  expect(node.requests.map(({ query }) => Number(query.has("wait")))).toEqual([0, 1, 0, 1]);
});

test.each(["cursor-too-old", "cursor-invalid", "changes-off", "forbidden"] as const)(
  "changes() throws %s without retrying",
  async (code) => {
    await using node = await FakeNode.open(() => problem(code));
    await using client = new KvClient({ endpoints: [node.url] });
    await expect(client.changes("b").next()).rejects.toMatchObject({ code });
    expect(node.requests).toHaveLength(1);
  },
);

test("an abort signal or close() ends changes() during a long poll", async () => {
  await using node = await FakeNode.open(() => "hang");
  const client = new KvClient({ endpoints: [node.url] });
  const controller = new AbortController();
  const one = client.changes("b", { signal: controller.signal }).next();
  const other = errorOf(client.changes("b").next());
  await eventually(() => expect(node.requests).toHaveLength(2));
  controller.abort(new Error("cancelled"));
  await expect(one).rejects.toThrow("cancelled");
  await client.close();
  expect((await other).code).toBe("unreachable");
});

test("an unknown option throws a TypeError that suggests the correct name", async () => {
  await using client = new KvClient({ endpoints: ["http://127.0.0.1:1"] });
  const wrong = { sinc: "c" } as object;
  await expect(client.changesPage("b", wrong)).rejects.toThrow("did you mean since?");
  await expect(client.changes("b", wrong).next()).rejects.toThrow("did you mean since?");
  await expect(client.changesPage(7 as never, { limit: 1 } as object)).rejects.toThrow(TypeError);
});

test("long polls leave nothing in a signal that outlives them", async () => {
  await using node = await FakeNode.open(
    () => found("a"),
    () => page([{ key: "a", etag: '"1"' }], "c1"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const { signal } = new AbortController();
  await take(client.watch("k", { signal }), 1);
  await take(client.changes("b", { signal }), 1);
  await client.changesPage("b", { signal, waitMs: 1_000 });
  expect(getEventListeners(signal, "abort")).toEqual([]);
});
