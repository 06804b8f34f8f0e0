// Key listings, with a stubbed coordinator that records its `requests` and returns PAGE by default.
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { request as sendBare } from "undici";
import { afterEach, describe, expect, test } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseKey, parseWriteId } from "../../../../../src/core/ids.ts";
import type { Version } from "../../../../../src/core/version/version.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import type { ListRequest, ListResult, ReadResult } from "../../../../../src/ports/operations.ts";
import { fetchFrom, startApi } from "../api.ts";

const PAGE: ListResult = {
  keys: [Buffer.from("a b/ü"), Buffer.from([0]), Buffer.from([0xff, 0x61])].map(parseKey),
  cursor: "the-cursor",
  quorum: { needed: 2, acked: 3, epoch: 1 },
};

let api: HttpApi | undefined;
const requests: ListRequest[] = [];

afterEach(async () => {
  requests.length = 0;
  await api?.drain();
});

async function sendRequest(
  path: string,
  init: RequestInit = {},
  response: () => ListResult = () => PAGE,
): Promise<Response> {
  api = await startApi({
    operations: {
      list: async (request) => {
        requests.push(request);
        return response();
      },
    },
  });
  return fetchFrom(api, path, init);
}

async function codeOf(path: string, init: RequestInit = {}): Promise<unknown> {
  const response = await sendRequest(path, init);
  const { code } = (await response.json()) as { code: string };
  return [response.status, code];
}

describe("GET /v1/kv/{bucket}/", () => {
  test("with count, returns only the number and the cursor", async () => {
    const response = await sendRequest("/v1/kv/default/?count", {}, () => ({ ...PAGE, count: 0 }));
    expect(await response.json()).toEqual({ count: 0, cursor: "the-cursor" });
    expect(requests.map(({ countsOnly, hasLeft }) => [countsOnly, hasLeft?.()])).toEqual([
      [true, expect.any(Boolean)],
    ]);
  });

  test.each(["values", "metadata", "delimiter=/", "limit=5"])(
    "refuses count with %s",
    async (other) => {
      expect(await codeOf(`/v1/kv/default/?count&${other}`)).toEqual([400, "parameter-invalid"]);
    },
  );

  test("returns a page of keys as UTF-8 text or base64url, with the cursor and quorum", async () => {
    const response = await sendRequest("/v1/kv/default/?limit=1000");
    expect(response.status).toBe(200);
    expect(response.headers.get("content-type")).toBe("application/json");
    expect(response.headers.get("kv-quorum")).toBe("needed=2, acked=3, epoch=1");
    expect(await response.json()).toEqual({
      keys: [{ key: "a b/ü" }, { key: "\0" }, { key64: "_2E" }],
      cursor: "the-cursor",
    });
    expect(requests).toMatchObject([
      {
        bucket: "default",
        prefix: new Uint8Array(0),
        cursor: undefined,
        limit: 1_000,
        r: undefined,
        timeoutMs: undefined,
      },
    ]);
  });

  test("?delimiter adds the folders as UTF-8 text or base64url", async () => {
    const folders = [Uint8Array.of(0x61, 0x2f), Uint8Array.of(0xff, 0x2f)];
    const response = await sendRequest("/v1/kv/default/?delimiter=%2f", {}, () => ({
      ...PAGE,
      folders,
    }));
    expect(await response.json()).toMatchObject({
      folders: [{ prefix: "a/" }, { prefix64: "_y8" }],
    });
    expect([...(requests[0]?.delimiter ?? [])]).toEqual([0x2f]);
  });

  test.each(["delimiter=", `delimiter=${"x".repeat(65)}`, "delimiter=/&segment=0/2"])(
    "rejects ?%s",
    async (query) => {
      expect(await codeOf(`/v1/kv/default/?${query}`)).toEqual([400, "parameter-invalid"]);
    },
  );

  test("?values returns values in the same format as a batch", async () => {
    const version = (value: Uint8Array | undefined, expiresAt?: number): Version => ({
      timestamp: timestampOfMs(1_700_000_000_000),
      actor: parseActorId("1".repeat(24)),
      writeId: parseWriteId("w"),
      expiresAt,
      content: value && { value, contentType: "a/b", contentEncoding: undefined },
    });
    const { quorum } = PAGE;
    const found = { expired: false, siblings: [], context: undefined, quorum };
    const values: readonly ReadResult[] = [
      { ...found, version: version(Buffer.from("ü"), 1_800_000_000_000) },
      { ...found, version: version(Buffer.from([0xff])) },
      {
        ...found,
        version: undefined,
        siblings: [version(Buffer.from("x")), version(undefined)],
        context: "seen",
      },
    ];
    const response = await sendRequest("/v1/kv/default/?values", {}, () => ({ ...PAGE, values }));
    expect(requests).toMatchObject([{ withValues: true }]);
    expect(await response.json()).toMatchObject({
      keys: [
        { key: "a b/ü", value: "ü", contentType: "a/b", expiresAt: "2027-01-15T08:00:00.000Z" },
        { key: "\0", value64: "/w==", etag: expect.stringContaining("-") },
        { key64: "_2E", siblings: [{ value: "eA==" }, { value: null }], context: "seen" },
      ],
      cursor: "the-cursor",
    });
  });

  test("returns a null cursor on the last page", async () => {
    const response = await sendRequest("/v1/kv/default/?prefix=", {}, () => ({
      ...PAGE,
      keys: [],
      cursor: undefined,
    }));
    expect(await response.json()).toEqual({ keys: [], cursor: null });
  });

  test("accepts a binary prefix, a limit, a cursor, r and a timeout", async () => {
    await sendRequest("/v1/kv/b-1/?prefix=a%2Fb%00%ff+c&limit=7&cursor=x-y_z&r=all&timeout=500");
    expect(requests).toMatchObject([
      {
        bucket: "b-1",
        prefix: Uint8Array.from([0x61, 0x2f, 0x62, 0, 0xff, 0x20, 0x63]),
        cursor: "x-y_z",
        limit: 7,
        r: "all",
        timeoutMs: 500,
      },
    ]);
  });

  test.each([
    [new URLSearchParams({ prefix: "New York/+", from: "New York/+1 =" }).toString()],
    ["prefix=New%20York/%2b&from=New%20York/%2b1%20%3d"],
  ])("decodes the standard URL encoding %s", async (query) => {
    await sendRequest(`/v1/kv/default/?${query}`);
    const bytes = new TextEncoder();
    expect(requests).toMatchObject([
      { prefix: bytes.encode("New York/+"), start: bytes.encode("New York/+1 =") },
    ]);
  });

  test("?from sets the start key within the prefix", async () => {
    await sendRequest("/v1/kv/default/?prefix=a%2F&from=a%2F%ff");
    expect(requests).toMatchObject([
      { start: Uint8Array.from([0x61, 0x2f, 0xff]), cursor: undefined },
    ]);
  });

  test("HEAD returns only the headers", async () => {
    const response = await sendRequest("/v1/kv/default/?prefix=", { method: "HEAD" });
    expect([response.status, await response.text()]).toEqual([200, ""]);
    expect(Number(response.headers.get("content-length"))).toBeGreaterThan(50);
  });

  test.each([
    "limit=0",
    "limit=1001",
    "limit=-1",
    "limit=1e2",
    "limit=",
    "prefix=%f",
    "prefix=%zz",
    `prefix=${"a".repeat(1_025)}`,
    "prefix=a&prefix=b",
    "from=",
    "from=%f",
    `from=${"a".repeat(1_025)}`,
    "prefix=b&from=a",
    "from=a&cursor=x",
    "start=b&end=a",
    "prefix=a&start=b",
    "prefix=a&end=b",
    "end=",
    "from=a&start=a",
    "from=a&reverse",
    "reverse=yes",
    "include=value",
    "values=yes",
    "w=1",
    "explain",
  ])("rejects %s with 400 without querying replicas", async (query) => {
    expect(await codeOf(`/v1/kv/default/?${query}`)).toEqual([400, "parameter-invalid"]);
    expect(requests).toEqual([]);
  });

  test("accepts a percent-encoded prefix of 1,024 bytes", async () => {
    const response = await sendRequest(`/v1/kv/default/?prefix=${"%ff".repeat(1_024)}`);
    expect([response.status, requests[0]?.prefix.byteLength]).toEqual([200, 1_024]);
  });

  test.each(["", ".", "?", "?r=2&timeout=500"])(
    "refuses '%s', which may be a read of the empty key",
    async (rest) => {
      expect(await codeOf(`/v1/kv/default/${rest}`)).toEqual([400, "key-invalid"]);
      expect(requests).toEqual([]);
    },
  );

  test("accepts the listing of a whole bucket as the client of 0.12.0 sends it", async () => {
    await sendRequest("/v1/kv/default/?limit=1");
    const statusOf = async (query: string): Promise<number> => {
      const url = `http://${api?.address.host}:${api?.address.port}/v1/kv/default/${query}`;
      const { statusCode, body } = await sendBare(url, { reset: true });
      await body.dump();
      return statusCode;
    };
    expect(await Promise.all(["?r=2&timeout=500", "?r=2", ""].map(statusOf))).toEqual([
      200, 400, 400,
    ]);
    expect(requests.map(({ onlyCursor }) => onlyCursor)).toEqual([false, true]);
  });

  test.each([
    ["node:http", {}, 400],
    ["Python's http.client behind a proxy", { Via: "p", "Accept-Encoding": "identity" }, 400],
    ["the client of 0.12.0 behind a proxy", { Via: "p" }, 200],
  ])("with only a timeout, and the headers of %s", async (_, headers, status) => {
    await sendRequest("/v1/kv/default/?limit=1");
    const request = get({ ...api?.address, path: "/v1/kv/default/?timeout=500", headers });
    const [response] = (await once(request, "response")) as [IncomingMessage];
    response.destroy();
    expect(response.statusCode).toBe(status);
  });

  test("rejects unknown KV headers, If-Match and invalid bucket names", async () => {
    expect(await codeOf("/v1/kv/default/", { headers: { "KV-Nonsense": "x" } })).toEqual([
      400,
      "header-invalid",
    ]);
    expect(await codeOf("/v1/kv/default/", { headers: { "If-Match": "x" } })).toEqual([
      409,
      "conditional-needs-strong-bucket",
    ]);
    expect(await codeOf("/v1/kv/-/")).toEqual([400, "bucket-name-invalid"]);
    expect(await codeOf("/v1/kv//")).toEqual([400, "bucket-name-invalid"]);
  });

  test.each(["PUT", "DELETE"])("returns 405 for %s", async (method) => {
    expect(await codeOf("/v1/kv/default/", { method })).toEqual([405, "method-not-allowed"]);
  });

  test("returns 503 instead of a page if too few replicas respond", async () => {
    const response = await sendRequest("/v1/kv/default/?prefix=", {}, () => {
      throw new KvError("read-unavailable", "1 of 2", { needed: 2, acked: 1 });
    });
    expect(response.status).toBe(503);
    expect(await response.json()).toMatchObject({ code: "read-unavailable", retry: "after" });
  });
});
