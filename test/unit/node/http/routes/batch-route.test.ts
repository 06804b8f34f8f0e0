// The batch route with a stubbed coordinator, which records its `requests` and returns the `results` that a test
// supplies.
// Binary data goes in `key64` (base64url) and `value64` (base64).
import { createHash } from "node:crypto";
import { afterEach, describe, expect, test } from "vitest";
import { utf8, utf8Text } from "../../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import type { BatchRequest, BatchResult } from "../../../../../src/ports/operations.ts";
import { fetchFrom, startApi } from "../api.ts";

const quorum = { needed: 2, acked: 3, epoch: 1 };
const identity = { timestamp: timestampOfMs(1_700_000_000_000), writeId: parseWriteId("w-1") };
const actor = parseActorId("a".repeat(24));

function found(value: Uint8Array): BatchResult {
  const content = { value, contentType: "text/x", contentEncoding: undefined };
  const version = { ...identity, actor, content, expiresAt: undefined };
  return {
    kind: "read",
    result: { version, expired: false, siblings: [], context: undefined, quorum },
  };
}

const WRITTEN: BatchResult = {
  kind: "write",
  result: { version: identity, context: "c", quorum, fencingToken: 7 },
};
const ABSENT: BatchResult = {
  kind: "read",
  result: { version: undefined, expired: false, siblings: [], context: undefined, quorum },
};

let api: HttpApi | undefined;
const requests: BatchRequest[] = [];

afterEach(async () => {
  requests.length = 0;
  await api?.drain();
});

async function post(
  body: unknown,
  {
    results = [],
    query = "",
    ...init
  }: RequestInit & { results?: BatchResult[]; query?: string } = {},
): Promise<Response> {
  api = await startApi({
    operations: {
      batch: async (request) => {
        requests.push(request);
        return results;
      },
    },
  });
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return fetchFrom(api, `/v1/batch${query}`, { method: "POST", body: text, ...init });
}

async function resultsOf(response: Response): Promise<Record<string, unknown>[]> {
  expect(response.status).toBe(207);
  expect(response.headers.get("kv-batch-concurrency")).toBe("256");
  return ((await response.json()) as { results: Record<string, unknown>[] }).results;
}

describe("POST /v1/batch", () => {
  test("passes each operation's parameters to the coordinator, with one timeout for the batch", async () => {
    const results = [found(utf8("v")), WRITTEN, WRITTEN];
    const operations = [
      { op: "get", bucket: "b.1", key: "a/ü", r: "all" },
      {
        op: "put",
        key64: "AP8",
        value64: "AP+A",
        contentType: "text/x",
        ttl: 60,
        w: 2,
        durability: "async",
        writeId: "w-1",
        attempt: 2,
        context: "seen",
      },
      { op: "delete", key: "k" },
    ];
    await post({ operations }, { results, query: "?timeout=700" });
    expect(requests[0]?.timeoutMs).toBe(700);
    expect(requests[0]?.items).toMatchObject([
      { kind: "read", bucket: "b.1", r: "all" },
      {
        kind: "write",
        bucket: "default",
        content: { contentType: "text/x", contentEncoding: undefined },
        ttlSeconds: 60,
        w: 2,
        durability: "async",
        writeId: "w-1",
        attempt: 2,
        context: "seen",
      },
      { kind: "write", content: undefined, attempt: 1, writeId: undefined, w: undefined },
    ]);
    const [get, put] = requests[0]?.items ?? [];
    expect(get && utf8Text(get.key)).toBe("a/ü");
    expect(put && Buffer.from(put.key)).toEqual(Buffer.from([0, 255]));
    const value = put?.kind === "write" ? put.content?.value : undefined;
    expect(value && Buffer.from(value)).toEqual(Buffer.from([0, 255, 128]));
  });

  test("passes each write's condition to the coordinator, and returns the current ETag if it is not met", async () => {
    const facts = { writeId: "w-2", etag: '"a-b"' };
    const unmet = new KvError("condition-unmet", "the key holds another", facts);
    const operations = [
      { op: "put", key: "k", value: "v", ifNoneMatch: "*" },
      { op: "delete", key: "k", ifMatch: '"a-a"' },
    ];
    const response = await post(
      { operations },
      { results: [WRITTEN, { kind: "failed", error: unmet }] },
    );
    expect(requests[0]?.items).toMatchObject([
      { condition: { ifNoneMatch: ["*"] } },
      { condition: { ifMatch: ['"a-a"'] } },
    ]);
    expect(await resultsOf(response)).toMatchObject([
      { status: 204 },
      { status: 412, error: { code: "condition-unmet", outcome: "not-applied", ...facts } },
    ]);
  });

  test("returns 207 with one result per operation, in order, each with its own status and error", async () => {
    const error = new KvError("write-unknown", "one of two", {
      outcome: "unknown",
      writeId: "w-2",
      needed: 2,
      acked: 1,
    });
    const results = [
      found(utf8("text")),
      found(Uint8Array.of(0xff)),
      ABSENT,
      WRITTEN,
      { kind: "failed", error } as const,
    ];
    const get = { op: "get", key: "k" };
    const put = { op: "put", key: "k", value: "v" };
    const response = await post({ operations: [get, get, get, put, put] }, { results });
    const etag = expect.stringMatching(/^"[0-9a-z]+-[0-9a-z]+"$/) as string;
    const lastModified = "2023-11-14T22:13:20.000Z";
    const value = {
      status: 200,
      contentType: "text/x",
      etag,
      writeId: "w-1",
      lastModified,
      quorum,
    };
    expect(await resultsOf(response)).toEqual([
      { ...value, value: "text" },
      { ...value, value64: "/w==" },
      {
        status: 404,
        error: expect.objectContaining({ code: "key-not-found", deleted: false, acked: 3 }),
      },
      { status: 204, writeId: "w-1", etag, context: "c", quorum, fencingToken: 7 },
      {
        status: 504,
        error: expect.objectContaining({
          code: "write-unknown",
          outcome: "unknown",
          retry: "same-write-id",
          writeId: "w-2",
        }),
      },
    ]);
  });

  test("reports whether a key without a value has expired or was deleted", async () => {
    const { result } = found(utf8("v")) as Extract<BatchResult, { kind: "read" }>;
    const expired = { ...result, expired: true };
    const deleted = { ...result, version: { ...identity, actor, content: undefined } };
    const get = { op: "get", key: "k" };
    const results = [expired, deleted].map((it) => ({ kind: "read", result: it }) as BatchResult);
    const response = await post({ operations: [get, get] }, { results });
    expect(await resultsOf(response)).toMatchObject([
      { status: 404, error: { detail: expect.stringContaining("expired"), deleted: false } },
      { status: 404, error: { detail: expect.stringContaining("deleted"), writeId: "w-1" } },
    ]);
  });

  test.each([
    [{ op: "steal", key: "k" }, 400, "request-invalid"],
    [{ key: "k" }, 400, "request-invalid"],
    ["get k", 400, "request-invalid"],
    [null, 400, "request-invalid"],
    [{ op: "get" }, 400, "request-invalid"],
    [{ op: "get", key: "a", key64: "YQ" }, 400, "request-invalid"],
    [{ op: "get", key64: "YQ==" }, 400, "request-invalid"],
    [{ op: "get", key: "\ud800" }, 400, "request-invalid"],
    [{ op: "get", key: "" }, 400, "key-invalid"],
    [{ op: "get", key: "a".repeat(1_025) }, 400, "key-invalid"],
    [{ op: "get", key: "k", bucket: "-" }, 400, "bucket-name-invalid"],
    [{ op: "get", key: "k", w: 1 }, 400, "parameter-invalid"],
    [{ op: "get", key: "k", r: "2&explain" }, 400, "parameter-invalid"],
    [{ op: "get", key: "k", r: 0 }, 400, "parameter-invalid"],
    [{ op: "get", key: "k", value: "v" }, 400, "parameter-invalid"],
    [{ op: "get", key: "k", timeout: 1 }, 400, "parameter-invalid"],
    [{ op: "put", key: "k" }, 400, "request-invalid"],
    [{ op: "put", key: "k", value64: "AP8" }, 400, "request-invalid"],
    [{ op: "put", key: "k", value: "v", ttl: 0 }, 400, "parameter-invalid"],
    [{ op: "increment", key: "k", ttl: null }, 400, "parameter-invalid"],
    [{ op: "put", key: "k", value: "v", contentType: "a\nb" }, 400, "header-invalid"],
    [{ op: "put", key: "k", value: "v", writeId: "a b" }, 400, "header-invalid"],
    [{ op: "put", key: "k", value: "v", attempt: 0 }, 400, "header-invalid"],
    [{ op: "delete", key: "k", ttl: 1 }, 400, "parameter-invalid"],
    [{ op: "delete", key: "k", ifMatch: "a" }, 400, "header-invalid"],
    [{ op: "put", key: "k", value: "v", ifNoneMatch: "" }, 400, "header-invalid"],
    [{ op: "put", key: "k", value: "v", ifMatch: '"a",'.repeat(10_000) }, 400, "header-invalid"],
    [{ op: "get", key: "k", ifNoneMatch: "*" }, 400, "parameter-invalid"],
  ])(
    "rejects the invalid operation %j without affecting the others",
    async (invalid, status, code) => {
      const get = { op: "get", key: "k" };
      const response = await post(
        { operations: [get, invalid, get] },
        { results: [found(utf8("first")), found(utf8("last"))] },
      );
      expect(await resultsOf(response)).toMatchObject([
        { status: 200, value: "first" },
        { status, error: { code, outcome: "not-applied" } },
        { status: 200, value: "last" },
      ]);
      expect(requests[0]?.items).toHaveLength(2);
    },
  );

  const JSON_VALUES: readonly unknown[] = [
    null,
    true,
    2,
    "2",
    [],
    [2],
    {},
    { valueOf: 1, toString: 1 },
    { toJSON: 1 },
  ];
  const FIELDS =
    "op bucket key key64 value64 writeId attempt context ifMatch ttl w durability __proto__";

  test.each(FIELDS.split(" "))(
    "causes no internal error, whichever JSON type the field '%s' has",
    async (field) => {
      const malformed = JSON_VALUES.map(
        (shape) => `{"op":"put","key":"k","value":"v","${field}":${JSON.stringify(shape)}}`,
      );
      const response = await post(`{"operations":[${malformed.join()},{"op":"get","key":"k"}]}`, {
        results: Array<BatchResult>(malformed.length + 1).fill(WRITTEN),
      });
      const results = await resultsOf(response);
      expect(results).toHaveLength(malformed.length + 1);
      expect(results.at(-1)).toMatchObject({ status: 204 });
      expect(JSON.stringify(results)).not.toContain("internal");
    },
  );

  test("reports outcome 'unknown' for an invalid write that is a retry", async () => {
    const invalid = { op: "put", key: "k", value: "v", ttl: 0 };
    const operations = [invalid, { ...invalid, attempt: 1 }, { ...invalid, attempt: 2 }];
    expect(await resultsOf(await post({ operations }))).toMatchObject(
      ["not-applied", "not-applied", "unknown"].map((outcome) => ({ error: { outcome } })),
    );
  });

  test("raises each write's attempt number to at least that in the KV-Attempt header", async () => {
    const headers = { "KV-Attempt": "3" };
    const invalid = { op: "put", key: "k", value: "v", ttl: 0 };
    const put = { op: "put", key: "k", value: "v" };
    const operations = [invalid, { ...put, attempt: 2 }, { ...put, attempt: 4 }];
    const [refused] = (await resultsOf(
      await post({ operations }, { headers, results: [WRITTEN, WRITTEN] }),
    )) as unknown[];
    expect(refused).toMatchObject({ error: { outcome: "unknown" } });
    expect(requests[0]?.items).toMatchObject([{ attempt: 3 }, { attempt: 4 }]);
  });

  test("returns no results for an empty batch", async () => {
    expect(await resultsOf(await post({ operations: [] }))).toEqual([]);
  });

  test.each([
    ["invalid JSON", "{", {}, 400, "request-invalid"],
    ["operations that are not a list", { operations: {} }, {}, 400, "request-invalid"],
    ["a null body", "null", {}, 400, "request-invalid"],
    ["an unknown field", { operations: [], atomic: true }, {}, 400, "request-invalid"],
    ["more than 256 operations", { operations: Array(257).fill(1) }, {}, 413, "batch-too-large"],
    [
      // The JSON is unterminated, so parsing it would give a 400.
      "far too many operations, without parsing them",
      `{"operations":[${"{},".repeat(1_390_000)}{}`,
      {},
      413,
      "batch-too-large",
    ],
    [
      "a string instead of an object",
      JSON.stringify("a".repeat(1_000)),
      {},
      400,
      "request-invalid",
    ],
    ["more than 4 MiB", " ".repeat(4 * 1024 * 1024 + 1), {}, 413, "batch-too-large"],
    ["an unknown parameter", { operations: [] }, { query: "?w=1" }, 400, "parameter-invalid"],
    [
      "an invalid write id",
      { operations: [] },
      { headers: { "KV-Write-Id": "w w" } },
      400,
      "header-invalid",
    ],
    ["PUT", { operations: [] }, { method: "PUT" }, 405, "method-not-allowed"],
  ] as const)("rejects the whole batch for %s", async (_what, body, init, status, code) => {
    const response = await post(body, init);
    expect([response.status, await response.json()]).toMatchObject([status, { code }]);
    expect(requests).toEqual([]);
  });
});

describe("POST /v1/batch with KV-Write-Id", () => {
  const get = { op: "get", key: "k" };
  const put = { op: "put", key: "k", value: "v" };
  const increment = { op: "increment", key: "k" };
  const headers = { "KV-Write-Id": "b", "KV-Attempt": "1" };
  const failed = (...args: ConstructorParameters<typeof KvError>): BatchResult => ({
    kind: "failed",
    error: new KvError(...args),
  });
  const draining = failed("starting-or-draining", "draining", { reason: "draining", writeId: "w" });
  const paused = failed("starting-or-draining", "paused", { outcome: "unknown" });
  const timedOut = failed("read-timeout", "late");

  // A write id has at most 64 characters, so a batch id of more than 60 is hashed.
  test.each([
    ["b", "b"],
    ["x".repeat(60), "x".repeat(60)],
    ["x".repeat(61), createHash("sha256").update("x".repeat(61)).digest("hex").slice(0, 16)],
  ])(
    "derives missing write ids from the batch id %s and each operation's index",
    async (id, prefix) => {
      // The invalid operation (null) never reaches the coordinator, but takes up index 0.
      const operations = [null, put, { ...put, writeId: "own" }, put];
      const results = [WRITTEN, WRITTEN, WRITTEN];
      await post({ operations }, { headers: { "KV-Write-Id": id }, results });
      expect(requests[0]?.items).toMatchObject(
        [`${prefix}:1`, "own", `${prefix}:3`].map((writeId) => ({ writeId })),
      );
    },
  );

  // "unmarked": the client chose the write id, but did not say whether this is a retry.
  test.each([
    ["1", ["first", "unmarked", "first"]],
    ["2", ["retry", "retry", "retry"]],
  ])(
    "with KV-Attempt: %s, classifies each increment as a first attempt or a retry: %j",
    async (attempt, kinds) => {
      const own = { ...increment, writeId: "own" };
      const operations = [increment, own, { ...own, attempt: 1 }, { ...increment, attempt: 2 }];
      const response = await post(
        { operations },
        { headers: { ...headers, "KV-Attempt": attempt }, results: [WRITTEN, WRITTEN, WRITTEN] },
      );
      expect(requests[0]?.items).toMatchObject(
        kinds.map((kind) => ({ update: { attempt: kind } })),
      );
      // The fourth increment is invalid: it has its own attempt number, but no write id of its own.
      expect((await resultsOf(response))[3]).toMatchObject({
        error: { code: "header-invalid", outcome: "unknown" },
      });
    },
  );

  test.each([
    // Columns: the operations (null is invalid), the results of the valid ones, and the expected error.
    [[put, null, get], [draining, timedOut], { reason: "draining", outcome: "not-applied" }],
    [[{ ...put, attempt: 2 }], [paused], { code: "starting-or-draining", outcome: "unknown" }],
    [[get], [timedOut], { code: "read-unavailable", outcome: "not-applied" }],
  ])(
    "returns a single 503 if every operation failed and can be retried on another node: %j",
    async (operations, results, problem) => {
      const response = await post({ operations }, { headers, results });
      const body: unknown = await response.json();
      expect([response.status, body]).toMatchObject([503, problem]);
      expect(body).not.toHaveProperty("writeId");
    },
  );

  test.each([
    ["a write succeeded", headers, [draining, WRITTEN]],
    ["a first attempt has an unknown outcome", headers, [draining, paused]],
    ["a write timed out", headers, [draining, failed("write-unknown", "late")]],
    ["KV-Write-Id is absent", {}, [draining, draining]],
  ])(
    "returns 207 with per-operation results instead of a single 503 if %s",
    async (_why, sent, results) => {
      const response = await post({ operations: [put, put] }, { headers: sent, results });
      expect(await resultsOf(response)).toHaveLength(2);
    },
  );
});
