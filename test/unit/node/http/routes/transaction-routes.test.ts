// The transaction routes with a stubbed coordinator. openapi.ci.test.ts runs them on a real node.
import { expect, test } from "vitest";
import { utf8Text } from "../../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseWriteId } from "../../../../../src/core/ids.ts";
import { etagOf } from "../../../../../src/core/version/etag.ts";
import type { TransactionRequest } from "../../../../../src/ports/operations.ts";
import { fetchFrom, startApi } from "../api.ts";

const writeId = parseWriteId("w");
const version = { timestamp: timestampOfMs(1_700_000_000_000), writeId };
const DELETE = { op: "delete", key: "a" };
const INCREMENT = { op: "increment", key: "a" };

async function post(
  body: object,
  { path = "", headers = {}, error }: { path?: string; headers?: object; error?: KvError } = {},
) {
  let request: TransactionRequest | undefined;
  const transact = async (received: TransactionRequest) => {
    request = received;
    if (error !== undefined) throw error;
    return { writeId, version, isRepeated: false };
  };
  const api = await startApi({ operations: { transact } });
  const init = { method: "POST", headers: { ...headers }, body: JSON.stringify(body) };
  const json: unknown = await (await fetchFrom(api, `/v1/transaction${path}`, init)).json();
  return { json, request };
}

test("passes on each kind of operation with the timeout and the send time", async () => {
  const operations = [
    { op: "check", bucket: "b", key: "a", ifNoneMatch: "*" },
    { op: "put", key64: "Yg", value: "v", contentType: "text/x", ttl: 5, ifMatch: '"e"' },
    { op: "delete", key: "c" },
    { op: "increment", key: "d", by: -2, min: 0, max: 9, ttl: 1 },
  ];
  const { json, request } = await post({ operations }, { path: "?timeout=900" });
  expect(json).toEqual({ writeId, etag: etagOf(version), fencingToken: version.timestamp });
  expect(request?.timeoutMs).toBe(900);
  expect(request?.sentAfter).toBeLessThanOrEqual(request?.arrival?.receivedAt ?? NaN);
  expect(request?.operations.map((one) => ({ ...one, key: utf8Text(one.key) }))).toEqual([
    { bucket: "b", key: "a", condition: { ifNoneMatch: ["*"] } },
    {
      bucket: "default",
      key: "b",
      condition: { ifMatch: ['"e"'] },
      write: {
        kind: "put",
        content: { value: Buffer.from("v"), contentType: "text/x" },
        ttlSeconds: 5,
      },
    },
    { bucket: "default", key: "c", write: { kind: "delete" } },
    {
      bucket: "default",
      key: "d",
      write: { kind: "increment", delta: -2, min: 0, max: 9, ttlSeconds: 1 },
    },
  ]);
});

test.each([
  [INCREMENT, {}, 1],
  [INCREMENT, { "kv-write-id": "w", "kv-attempt": "1" }, 1],
  [INCREMENT, { "kv-write-id": "w" }, 2],
  [DELETE, { "kv-write-id": "w" }, 1],
  [DELETE, { "kv-write-id": "w", "kv-attempt": "3" }, 3],
  [DELETE, { "kv-attempt": "2" }, undefined],
])("%j with the headers %j runs as attempt %s", async (operation, headers, attempt) => {
  expect((await post({ operations: [operation] }, { headers })).request?.attempt).toBe(attempt);
});

test.each([
  [{ key: "ü" }, { bucket: "default", key: "ü" }],
  [
    { bucket: "b", key64: "_w" },
    { bucket: "b", key64: "_w" },
  ],
])("a rejection of %j names it, and is not-applied even in a retry", async (key, named) => {
  const error = new KvError("counter-limit", "too low", { index: 1, value: 0 });
  const headers = { "kv-write-id": "w", "kv-attempt": "2" };
  const operations = [DELETE, { op: "increment", ...key }];
  const { json } = await post({ operations }, { headers, error });
  expect(json).toMatchObject({ ...named, index: 1, value: 0, outcome: "not-applied" });
});

test.each([
  [{ op: "get", key: "k" }, "use POST /v1/transaction/read"],
  [{ op: "touch", key: "k" }, "must be check, put, delete or increment"],
  [{ op: "check", key: "k" }, "a check needs ifMatch"],
  [{ op: "check", key: "k", value: "v" }, "'value' is not accepted: op 'check' takes"],
  [{ op: "put", key: "k", value: "v", lease: true }, "'lease' is not accepted"],
  [{ ...DELETE, writeId: "w" }, "in the header KV-Write-Id"],
  [{ ...DELETE, ifMatch: "unquoted" }, "quoted ETags"],
  [{ ...INCREMENT, min: 2, max: 1 }, "min (2) is above max (1)"],
  [{ op: "put", key: "k" }, "'value' and 'value64'"],
  ["k", "must be a JSON object"],
])("%j fails the whole request, and the error names its position", async (invalid, detail) => {
  const { json, request } = await post({ operations: [DELETE, invalid] });
  expect(request).toBeUndefined();
  expect(json).toMatchObject({ status: 400, detail: expect.stringMatching(/^operation 1: /) });
  expect(json).toMatchObject({ detail: expect.stringContaining(detail) });
  expect(json).not.toHaveProperty("index");
});

test.each([
  [{ keys: [{ key: "a", r: 1 }] }, "key 0: the field 'r' is not accepted"],
  [{ operations: [] }, 'the form {"keys": [...]}'],
])("an atomic read of %j is rejected", async (body, detail) => {
  const { json } = await post(body, { path: "/read" });
  expect(json).toMatchObject({ status: 400, detail: expect.stringContaining(detail) });
});
