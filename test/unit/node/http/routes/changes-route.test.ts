// The change feed as JSON pages, with a stubbed feed that records its `requests`. `isCurrent` means that the
// subscriber has caught up. Keys and values that are not UTF-8 are returned as `key64` and `value64`.
import { afterEach, describe, expect, test } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseKey } from "../../../../../src/core/ids.ts";
import type { Version } from "../../../../../src/core/version/version.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import type { Change, ChangesRequest, ChangesResult } from "../../../../../src/ports/operations.ts";
import { longestChangesRequest } from "../../../../support/longest-changes-request.ts";
import { fetchFrom, startApi, problemOf } from "../api.ts";

const TIMESTAMP = timestampOfMs(1_700_000_000_000);

// The version written by the nth write. Without a text, it is a tombstone.
function version(text: string | Uint8Array | undefined, n = 0): Version {
  const value = typeof text === "string" ? Buffer.from(text) : text;
  const content = value && { value, contentType: "a/b", contentEncoding: undefined };
  return { timestamp: TIMESTAMP + n, actor: 1, writeId: `w${n}`, content } as unknown as Version;
}

function change(key: string | Uint8Array, fields: Partial<Change> = {}): Change {
  const name = parseKey(typeof key === "string" ? Buffer.from(key) : key);
  return { key: name, version: version(""), expired: false, siblings: [], ...fields };
}

const PAGE: ChangesResult = { changes: [change("a")], cursor: "c1", isCurrent: true };

describe("GET /v1/changes/{bucket}", () => {
  let api: HttpApi | undefined;
  afterEach(() => api?.drain());

  const requests: ChangesRequest[] = [];
  async function sendRequest(query: string, page = PAGE, headers = {}): Promise<Response> {
    requests.length = 0;
    await api?.drain();
    api = await startApi({
      operations: {
        changes: (request) => {
          requests.push(request);
          return Promise.resolve(page);
        },
      },
    });
    return fetchFrom(api, `/v1/changes/b${query}`, { headers });
  }

  test("accepts a prefix and a cursor of maximum length, and returns startCursor", async () => {
    const { target, cursor } = longestChangesRequest();
    const response = await sendRequest(target.slice(target.indexOf("?")), {
      ...PAGE,
      startCursor: "c0",
    });
    expect(await response.json()).toMatchObject({ cursor: "c1", startCursor: "c0" });
    expect(requests[0]?.since).toBe(cursor);
  });

  test("returns each changed key with its state, and the next cursor", async () => {
    const both = [version("x", 1), version("y", 2)];
    const changes = [
      change("ü"),
      change(Buffer.from([0xff]), { version: version(undefined, 1) }),
      change("late", { version: version("", 2), expired: true }),
      change("both", { version: undefined, siblings: both }),
      change("garbage-collected", { version: undefined }),
    ];
    const response = await sendRequest("", { changes, cursor: "c1", isCurrent: false });
    expect([response.status, response.headers.get("cache-control")]).toEqual([200, "no-store"]);
    const fields = { lastModified: "2023-11-14T22:13:20.000Z", etag: expect.stringContaining("-") };
    expect(await response.json()).toEqual({
      changes: [
        { key: "ü", ...fields, writeId: "w0" },
        { key64: "_w", ...fields, writeId: "w1", deleted: true },
        { key: "late", ...fields, writeId: "w2", expired: true },
        { key: "both", etag: expect.stringMatching(/^"\w+"$/) },
        { key: "garbage-collected", deleted: true },
      ],
      cursor: "c1",
      current: false,
    });
  });

  test("marks a partial page", async () => {
    const response = await sendRequest("?wait", {
      ...PAGE,
      isCurrent: false,
      partial: { isAtEnd: true },
    });
    expect(await response.json()).toMatchObject({ current: false, partial: true });
    expect(requests).toMatchObject([{ acceptsPartial: true }]);
  });

  test.each([
    [{}, false],
    [{ prefer: "return=partial" }, false],
    [{ prefer: "partial" }, true],
    [{ prefer: "respond-async, Partial" }, true],
  ])(
    "without wait, a request with %j accepts partial pages: %s",
    async (headers, acceptsPartial) => {
      await sendRequest("?since=c0", PAGE, headers);
      expect(requests).toMatchObject([{ acceptsPartial, waitMs: 0 }]);
    },
  );

  test("?values returns values in the same format as a batch", async () => {
    const changes = [
      change("text", { version: version("ü") }),
      change("bytes", { version: version(Buffer.from([0xff])) }),
      change("both", { version: undefined, siblings: [version("x", 1), version("y", 2)] }),
      change("gone", { version: version(undefined) }),
    ];
    const response = await sendRequest("?values", { ...PAGE, changes });
    expect(requests).toMatchObject([{ withValues: true }]);
    expect(await response.json()).toMatchObject({
      changes: [
        { key: "text", value: "ü", contentType: "a/b" },
        { key: "bytes", value64: "/w==" },
        { key: "both", siblings: [{ value: "eA==" }, { value: "eQ==" }] },
        { key: "gone", deleted: true },
      ],
    });
  });

  test("passes its query parameters to the change feed, and does not long-poll by default", async () => {
    await sendRequest("");
    expect(requests).toMatchObject([
      { bucket: "b", since: undefined, limit: 1_000, waitMs: 0, timeoutMs: undefined },
    ]);
    await sendRequest("?prefix=a%ff&since=c0&limit=7&timeout=900");
    const prefix = new Uint8Array([0x61, 0xff]);
    expect(requests).toMatchObject([
      { prefix, since: "c0", limit: 7, waitMs: 0, timeoutMs: 900, withValues: false },
    ]);
  });

  // The wait ends 250 ms before the timeout, which is 2 s by default and at most 30 s.
  test.each([
    // Columns: the query, the wait, and the timeout for reading the feed (at most 2 s).
    ["?wait", 1_750, 2_000],
    ["?wait&timeout=20000", 19_750, 2_000],
    ["?wait&timeout=500", 250, 500],
    ["?wait&timeout=100", 0, 100],
    ["?wait&timeout=999999", 29_750, 2_000],
  ])(
    "with %s, waits up to %i ms for changes, so that it can respond before the timeout",
    async (query, waitMs, timeoutMs) => {
      await sendRequest(query);
      expect(requests).toMatchObject([{ waitMs, timeoutMs }]);
    },
  );

  test.each(["cursor=c", "wait=5", "values=1", "limit=0", "limit=1001", "r=1", "since=a&since=b"])(
    "rejects %s without reading the feed",
    async (query) => {
      expect(await problemOf(await sendRequest(`?${query}`))).toMatchObject({ status: 400 });
      expect(requests).toEqual([]);
    },
  );

  test("returns 410 if the cursor is too old", async () => {
    const changes = () => Promise.reject(new KvError("cursor-too-old", "take a new snapshot"));
    api = await startApi({ operations: { changes } });
    const response = await problemOf(await fetchFrom(api, "/v1/changes/b?since=x"));
    expect(response).toMatchObject({ status: 410, code: "cursor-too-old" });
  });
});
