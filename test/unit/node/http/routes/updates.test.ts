// Parsing of increments (POST) and TTL updates (PATCH).
import { afterEach, describe, expect, test } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseWriteId } from "../../../../../src/core/ids.ts";
import { etagOf } from "../../../../../src/core/version/etag.ts";
import { ttlSecondsOf } from "../../../../../src/core/version/ttl-text.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { BatchItemParser } from "../../../../../src/node/http/request/batch-items.ts";
import type { WriteRequest } from "../../../../../src/ports/operations.ts";
import { send, type RawRequest } from "../../../../support/http/raw-http.ts";
import { startApi } from "../api.ts";

function parseBatchItem(item: unknown, attempt?: number): unknown {
  return new BatchItemParser({ writeId: undefined, attempt }, {}).parse(item, 0);
}

const version = { timestamp: timestampOfMs(1_700_000_000_000), writeId: parseWriteId("w") };
const quorum = { needed: 2, acked: 2, epoch: 1 };

let api: HttpApi | undefined;
afterEach(async () => {
  await api?.drain();
  api = undefined;
});

/**
 * Sends a request (by default a POST) to a stub that throws `error` or reports the counter value -7. `written` is
 * the parsed write that reached the stub.
 */
async function request(query: string, overrides: Partial<RawRequest> = {}, error?: KvError) {
  let written: WriteRequest | undefined;
  const write = async (requested: WriteRequest) => {
    written = requested;
    if (error !== undefined) throw error;
    return { version, quorum, context: undefined, counter: -7 };
  };
  api = await startApi({ operations: { write } });
  const target = `/v1/kv/b/k${query}`;
  const response = await send({ port: api.address.port, method: "POST", target, ...overrides });
  return { ...response, written };
}

describe("an increment", () => {
  // "unmarked": the client chose the write id, but did not say whether this is a retry.
  test.each([
    [undefined, undefined, "first"],
    ["w", 1, "first"],
    ["w", 2, "retry"],
    ["w", undefined, "unmarked"],
  ])(
    "with write id %s and attempt number %s is parsed with the retry status '%s', alone and in a batch",
    async (writeId, attempt, kind) => {
      // KV-After names a version that the client saw before its first attempt.
      const after = etagOf(version);
      const headers = {
        "KV-After": after,
        ...(writeId !== undefined && { "KV-Write-Id": writeId }),
        ...(attempt !== undefined && { "KV-Attempt": String(attempt) }),
      };
      const update = {
        kind: "increment",
        delta: -3,
        min: -9,
        attempt: kind,
        after: version.timestamp,
      };
      const response = await request("?increment=-3&min=-9", { headers });
      expect(response).toMatchObject({ status: 200, body: "-7", written: { update } });
      const item = {
        op: "increment",
        key: "k",
        by: -3,
        min: -9,
        after,
        ...(writeId && { writeId }),
      };
      expect(parseBatchItem(item, attempt)).toMatchObject({ update });
      expect(parseBatchItem({ ...item, attempt })).toMatchObject({ update });
    },
  );

  test("may have an empty chunked body", async () => {
    const headers = { "Transfer-Encoding": "chunked" };
    expect(await request("?increment=1", { headers })).toMatchObject({ status: 200 });
  });
});

test.each([
  ["POST", "?increment=1", "not-applied", 503],
  ["POST", "?increment=1", "unknown", 504],
  ["PUT", "", "unknown", 504],
  ["DELETE", "", "unknown", 504],
  ["PATCH", "?ttl=1", "unknown", 504],
] as const)(
  "a %s%s that fails on a paused node with outcome '%s' returns %i",
  async (method, query, outcome, status) => {
    const error = new KvError("starting-or-draining", "paused", { outcome });
    expect(await request(query, { method }, error)).toMatchObject({ status });
  },
);

test.each<[string, Partial<RawRequest>, string]>([
  ["", {}, "needs ?increment=N"],
  ["?increment=1.5", {}, "increment must be an integer"],
  ["?increment=9007199254740992", {}, "increment must be an integer"],
  ["?increment=1&min=2&max=1", {}, "min (2) is above max (1)"],
  ["?increment=1&ttl=none", {}, "ttl must be"],
  ["?increment=1", { body: "5" }, "takes no body"],
  ["?increment=1", { headers: { "KV-Attempt": "2" } }, "needs the write id"],
  ["?increment=1", { headers: { "KV-After": "x" } }, "KV-After must be an ETag"],
  ["", { method: "PATCH" }, "needs ttl"],
  ["?ttl=1", { method: "PATCH", body: "v" }, "must not have a body"],
  ["?ttl=none&lease", { method: "PUT", body: "v" }, "lease cannot be combined with ttl=none"],
])(
  "an invalid increment or TTL update returns 400 (query %j, request %j): %s",
  async (query, overrides, detail) => {
    const { status, body, written } = await request(query, overrides);
    expect([status, written]).toEqual([400, undefined]);
    expect(body).toContain(detail);
  },
);

test("a PUT with ttl=none is permanent, and so is a put in a batch with a ttl of null", async () => {
  const { written } = await request("?ttl=none", { method: "PUT", body: "v" });
  expect(written).toMatchObject({ isPermanent: true, ttlSeconds: undefined });
  const item = parseBatchItem({ op: "put", key: "k", value: "v", ttl: null });
  expect(item).toMatchObject({ isPermanent: true, ttlSeconds: undefined });
});

test("a TTL in seconds is rounded up to whole milliseconds, and is invalid below 1 ms", () => {
  const texts = ["1.1", "0.5", "0.0011", "0.30000000000000004", "2.0000", "0.0009"];
  expect(texts.map(ttlSecondsOf)).toEqual([1.1, 0.5, 0.002, 0.301, 2, undefined]);
});

test("a put in a batch asks for a lease under the rules of a single request", () => {
  const put = { op: "put", key: "k", value: "v", ifNoneMatch: "*", ttl: 60, lease: true };
  expect(parseBatchItem(put)).toMatchObject({ lease: true, condition: { ifNoneMatch: ["*"] } });
  expect(parseBatchItem({ ...put, lease: false, ttl: 61 })).toMatchObject({ lease: false });
  expect(parseBatchItem({ ...put, ttl: 61 })).toMatchObject({ lease: true });
  expect(() => parseBatchItem({ ...put, ifNoneMatch: undefined })).toThrow("needs a condition");
  expect(() => parseBatchItem({ ...put, lease: null })).toThrow("must be true or false");
  expect(() => parseBatchItem({ op: "delete", key: "k", lease: true })).toThrow("not accepted");
});
