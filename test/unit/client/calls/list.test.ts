// In a page, `key64` and `value64` hold binary data in base64: "AP8" is [0, 255], "/w==" is [255].
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response.
import { describe, expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { FakeNode, found, problem, type Reply } from "../../../support/fakes/fake-node.ts";
import { take } from "../support.ts";

function page(keys: readonly object[], cursor: string | null): Reply {
  return found(JSON.stringify({ keys, cursor }), { "content-type": "application/json" });
}

describe("client.list()", () => {
  test("fetches pages until there is no cursor, continuing past an empty page", async () => {
    await using node = await FakeNode.open(
      () => page([{ key: "a" }, { key64: "AP8" }], "c1"),
      () => page([], "c2"),
      () => page([{ key: "ü" }], null),
    );
    await using client = new KvClient({ endpoints: [node.url] });
    const pages = await take(client.list({ bucket: "b.1", prefix: "x", pageLimit: 2, r: "all" }));
    expect(pages.map(({ keys }) => keys)).toEqual([["a", Buffer.from([0, 255])], [], ["ü"]]);
    expect(pages.map(({ cursor }) => cursor)).toEqual(["c1", "c2", undefined]);
    expect(pages[0]?.quorum).toEqual({ needed: 2, acked: 3, epoch: 1 });
    const sent = node.requests.map(({ path, query }) => [
      path,
      query.get("prefix"),
      query.get("limit"),
      query.get("cursor"),
      query.get("r"),
    ]);
    expect(sent).toEqual([
      ["/v1/kv/b.1/", "x", "2", null, "all"],
      ["/v1/kv/b.1/", "x", "2", "c1", "all"],
      ["/v1/kv/b.1/", "x", "2", "c2", "all"],
    ]);
  });

  test("returns each key's value or siblings with values: true", async () => {
    const siblings = [
      { version: "v1", value: "eA==", lastModified: "2026-01-01T00:00:00Z", writeId: "w1" },
      { version: "v2", value: "", lastModified: "2026-01-01T00:00:00Z", writeId: "w2" },
    ];
    await using node = await FakeNode.open(() =>
      page(
        [
          { key: "a", value: '{"b":1}', contentType: "application/json", etag: '"e"' },
          { key64: "AP8", value64: "/w==", expiresAt: "2027-01-01T00:00:00.000Z" },
          { key: "c", siblings, context: "seen" },
        ],
        null,
      ),
    );
    await using client = new KvClient({ endpoints: [node.url] });
    const { entries, keys } = await client.listPage({ prefix: "x", values: true });
    expect(node.requests.map(({ search }) => search.replace(/&timeout=\d+/, ""))).toEqual([
      "?prefix=x&values=",
    ]);
    expect(keys).toEqual(["a", Buffer.from([0, 255]), "c"]);
    const [json, bytes, several] = entries;
    expect([json?.key, json?.kind, json?.json()]).toEqual(["a", "value", { b: 1 }]);
    expect(bytes).toMatchObject({
      value: Buffer.from([255]),
      contentType: "application/octet-stream",
      expiresAt: "2027-01-01T00:00:00.000Z",
    });
    expect(several).toMatchObject({ key: "c", kind: "siblings", context: "seen" });
    expect(several?.kind === "siblings" && several.siblings[0]?.text()).toBe("x");
  });

  test("returns folders with a delimiter, and counts them towards the limit", async () => {
    const folders = [{ prefix: "b/" }, { prefix64: "_y8" }];
    await using node = await FakeNode.open(() =>
      found(JSON.stringify({ keys: [{ key: "a" }], folders, cursor: "c" })),
    );
    await using client = new KvClient({ endpoints: [node.url] });
    const pages = await take(client.list({ delimiter: "/", limit: 3 }));
    expect(pages.map((it) => it.folders)).toEqual([["b/", Buffer.from([0xff, 0x2f])]]);
    expect(node.requests[0]?.query.get("delimiter")).toBe("/");
    // These would silently leave out the folders, or ignore the option.
    const options = { prefix: "", delimiter: "/" };
    const calls = [take(client.listKeys(options)), take(client.listEntries(options))];
    for (const call of [
      ...calls,
      client.countKeys(options),
      client.deletePrefix("a", options as {}),
    ])
      await expect(call).rejects.toThrow(TypeError);
  });

  test("rejects a page that lacks the requested values as answer-invalid", async () => {
    await using node = await FakeNode.open(() => page([{ key: "a" }], null));
    await using client = new KvClient({ endpoints: [node.url], attemptsMax: 1 });
    await expect(client.listPage({ values: true })).rejects.toMatchObject({
      code: "answer-invalid",
    });
  });

  test("percent-encodes a binary prefix and resumes from a cursor", async () => {
    await using node = await FakeNode.open(() => page([], null));
    await using client = new KvClient({ endpoints: [node.url] });
    await take(
      client.list({ prefix: new Uint8Array([0x61, 0x2b, 0x20, 0x26, 0xff]), cursor: "c" }),
    );
    await take(client.list({ prefix: "ü%" }));
    await take(client.list());
    expect(node.requests.map(({ search }) => search.replace(/&?timeout=\d+/, ""))).toEqual([
      "?prefix=a%2b%20%26%ff&cursor=c",
      "?prefix=%c3%bc%25",
      "?prefix=",
    ]);
  });

  test("retries a page after a transient error, and throws on a permanent one", async () => {
    await using node = await FakeNode.open(
      () => page([{ key: "a" }], "c"),
      () => problem("read-unavailable"),
      () => page([{ key: "b" }], null),
    );
    await using client = new KvClient({ endpoints: [node.url], backoffMs: 1 });
    const pages = await take(client.list());
    expect(pages.flatMap(({ keys }) => keys)).toEqual(["a", "b"]);
    await using refusing = await FakeNode.open(() => problem("cursor-invalid"));
    await using other = new KvClient({ endpoints: [refusing.url] });
    await expect(take(other.list({ cursor: "x" }))).rejects.toMatchObject({
      code: "cursor-invalid",
    });
    expect(refusing.requests).toHaveLength(1);
  });

  test.each([
    ["no JSON", "keys"],
    ["no keys", '{"cursor":null}'],
    ["a key of an unknown form", '{"keys":[{"key65":"a"}],"cursor":null}'],
    ["a number for a cursor", '{"keys":[],"cursor":1}'],
    ["no cursor", '{"keys":[]}'],
  ])("rejects a response with %s as answer-invalid", async (_what, body) => {
    await using node = await FakeNode.open(() => found(body));
    await using client = new KvClient({ endpoints: [node.url] });
    await expect(client.listPage()).rejects.toMatchObject({ code: "answer-invalid" });
  });
});

test("listKeys and listEntries yield single items across pages, and fetch a page only when it is needed", async () => {
  await using node = await FakeNode.open(({ query }) =>
    query.has("cursor")
      ? page([{ key: "b", value: "2" }], null)
      : page([{ key: "a", value: "1" }], "c"),
  );
  await using client = new KvClient({ endpoints: [node.url] });
  expect(await take(client.listKeys(), 1)).toEqual(["a"]);
  expect(node.requests).toHaveLength(1);
  expect(await take(client.listKeys())).toEqual(["a", "b"]);
  const entries = await take(client.listEntries());
  expect(entries.map((entry) => `${String(entry.key)}=${entry.text()}`)).toEqual(["a=1", "b=2"]);
});

describe("client.countKeys()", () => {
  const counted = (count: number, cursor: string | null) => (): Reply =>
    found(JSON.stringify({ count, cursor }));
  const sentTo = ({ requests }: FakeNode) =>
    requests.map(({ query }) => [query.has("count"), query.get("cursor"), query.get("limit")]);

  test("adds up the pages, and lists the rest once a node cannot count", async () => {
    await using node = await FakeNode.open(
      counted(5_000, "c1"),
      () => problem("parameter-invalid"),
      () => page([{ key: "a" }], "c2"),
      () => page([{ key: "b" }], null),
    );
    await using client = new KvClient({ endpoints: [node.url] });
    expect(await client.countKeys()).toBe(5_002);
    expect(sentTo(node)).toEqual([
      [true, null, null],
      [true, "c1", null],
      [false, "c1", null],
      [false, "c2", null],
    ]);
  });

  test("stops at the limit, and lists if that is near", async () => {
    await using node = await FakeNode.open(counted(50_000, "c1"), counted(50_000, "c1"), () =>
      page([{ key: "a" }], "c2"),
    );
    await using client = new KvClient({ endpoints: [node.url] });
    expect(await client.countKeys({ limit: 40_000 })).toBe(40_000);
    expect(await client.countKeys({ limit: 50_001 })).toBe(50_001);
    expect(sentTo(node).at(-1)).toEqual([false, "c1", "1"]);
  });

  test("starts again if another site rejects the cursor", async () => {
    await using node = await FakeNode.open(
      counted(5, "c1"),
      () => problem("cursor-invalid"),
      () => problem("cursor-invalid"),
      counted(7, null),
    );
    await using client = new KvClient({ endpoints: [node.url] });
    expect(await client.countKeys()).toBe(7);
  });
});
