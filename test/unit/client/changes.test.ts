import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { FakeNode, found, problem } from "../../support/fakes/fake-node.ts";
import type { Reply } from "../../support/fakes/fake-node.ts";
import { errorOf, instant } from "./support.ts";
import { eventually } from "../../support/eventually.ts";

/** An answer without a quorum, as nodes give it. */
function page(changes: readonly object[], cursor: string, current = true): Reply {
  const headers = { "content-type": "application/json" };
  return { status: 200, headers, body: JSON.stringify({ changes, cursor, current }) };
}

async function some<T>(items: AsyncIterable<T>, count: number): Promise<readonly T[]> {
  const first: T[] = [];
  for await (const item of items) {
    first.push(item);
    if (first.length === count) break;
  }
  return first;
}

test("a page tells keys, where to go on, and whether anything else had changed", async () => {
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
  const told = await client.changesPage("b.1", options);
  expect(told).toEqual({
    changes: [
      { key: "a", etag: '"1"', deleted: false, expired: false },
      { key: Buffer.from([0xff]), etag: '"2"', deleted: true, expired: false },
      { key: "ü", etag: '"3"', deleted: false, expired: true },
    ],
    cursor: "c1",
    isCurrent: false,
  });
  expect(node.requests[0]?.path).toBe("/v1/changes/b.1");
  expect(node.requests[0]?.search).toMatch(/^\?prefix=a%ff&since=c0&limit=3&timeout=\d+$/);
});

test("with values a change has what the key holds, read like any value", async () => {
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
])("an answer with %s is refused, never read in part", async (_what, body) => {
  await using node = await FakeNode.open(() => found(JSON.stringify(body)));
  await using client = new KvClient({ endpoints: [node.url] });
  const asked = client.changesPage("b", { values: true });
  await expect(asked).rejects.toMatchObject({ code: "answer-invalid" });
});

test("a node is asked to wait as long as the caller says, and is given the time for it", async () => {
  await using node = await FakeNode.open(() => page([], "c1"));
  await using client = new KvClient({ endpoints: [node.url], timeoutMs: 1_000 });
  await client.changesPage("b", { waitMs: 20_000 });
  const [{ query } = { query: new URLSearchParams() }] = node.requests;
  expect([query.get("wait"), query.get("timeout")]).toEqual(["", "20250"]);
});

test("changes come one after the other, each with a cursor behind which nothing is missed", async () => {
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
  const told = await some(client.changes("b"), 4);
  expect(told.map(({ key, cursor }) => [key, cursor])).toEqual([
    ["a", undefined],
    ["b", "c1"],
    ["c", "c2"],
    ["a", "c3"],
  ]);
  expect(node.requests.map(({ query }) => query.get("since"))).toEqual([null, "c1", "c2"]);
});

test("changes of the first page have the start cursor, so an interrupted subscriber can resume", async () => {
  const body = { changes: [{ key: "a" }, { key: "b" }], cursor: "c1", startCursor: "c0" };
  await using node = await FakeNode.open(() => ({ ...page([], ""), body: JSON.stringify(body) }));
  await using client = new KvClient({ endpoints: [node.url] });
  const changes = await some(client.changes("b"), 2);
  expect(changes.map(({ cursor }) => cursor)).toEqual(["c0", "c1"]);
});

test("what was told last of a key is not told again, but its end is", async () => {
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
  const told = await some(client.changes("b", { since: "c0" }), 4);
  expect(told.map(({ key, expired, cursor }) => [key, expired, cursor])).toEqual([
    ["a", false, "c0"],
    ["b", false, "c1"],
    // What follows it in its page is known already.
    ["a", true, "c2"],
    ["a", false, "c3"],
  ]);
});

test("'now' is made a cursor at once: a change has none that means another moment", async () => {
  await using node = await FakeNode.open(
    () => page([], "c1"),
    () => page([{ key: "a" }, { key: "b" }], "c2"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  const told = await some(client.changes("b", { since: "now" }), 2);
  expect(told.map(({ cursor }) => cursor)).toEqual(["c1", "c2"]);
  expect(node.requests.map(({ query }) => query.get("wait"))).toEqual([null, ""]);
});

test("changes outlive whatever passes, with pauses, longer than any other call would", async () => {
  const troubles = [
    () => problem("read-unavailable"),
    () => problem("overloaded", { retryAfterMs: 700 }),
    () => problem("starting-or-draining"),
    () => "reset" as const,
    () => ({ status: 502, headers: { "content-type": "text/html" }, body: "<h1>Bad Gateway</h1>" }),
  ];
  const failures = Array.from({ length: 10 }, () => troubles).flat();
  await using node = await FakeNode.open(
    () => page([{ key: "a" }], "c1"),
    ...failures,
    () => page([{ key: "b" }], "c2"),
  );
  const { modules, slept } = instant();
  await using client = new KvClient({ endpoints: [node.url], retryBurst: 2 }, modules);
  const told = await some(client.changes("b"), 2);
  expect(told.map(({ key }) => key)).toEqual(["a", "b"]);
  expect(new Set(node.requests.slice(1).map(({ query }) => query.get("since")))).toEqual(
    new Set(["c1"]),
  );
  expect(slept.length).toBeGreaterThanOrEqual(failures.length);
  expect(slept).toContain(700);
});

test.each(["cursor-too-old", "cursor-invalid", "changes-off", "forbidden"] as const)(
  "%s ends them: it does not pass by itself",
  async (code) => {
    await using node = await FakeNode.open(() => problem(code));
    await using client = new KvClient({ endpoints: [node.url] });
    await expect(client.changes("b").next()).rejects.toMatchObject({ code });
    expect(node.requests).toHaveLength(1);
  },
);

test("a signal and the end of the client end them while a node waits", async () => {
  await using node = await FakeNode.open(() => "hang");
  const client = new KvClient({ endpoints: [node.url] });
  const enough = new AbortController();
  const one = client.changes("b", { signal: enough.signal }).next();
  const other = errorOf(client.changes("b").next());
  await eventually(() => expect(node.requests).toHaveLength(2));
  enough.abort(new Error("enough"));
  await expect(one).rejects.toThrow("enough");
  await client.close();
  expect((await other).code).toBe("unreachable");
});

test("a wrong option is a TypeError that names it", async () => {
  await using client = new KvClient({ endpoints: ["http://127.0.0.1:1"] });
  const wrong = { sinc: "c" } as object;
  await expect(client.changesPage("b", wrong)).rejects.toThrow("did you mean since?");
  await expect(client.changes("b", wrong).next()).rejects.toThrow("did you mean since?");
  await expect(client.changesPage(7 as never, { limit: 1 } as object)).rejects.toThrow(TypeError);
});
