import { afterEach, describe, expect, test } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { changedConfig } from "../../../../../src/core/layout/config-change.ts";
import type { HttpApi } from "../../../../../src/node/io/http/http-api.ts";
import { changes, fetchFrom, FIRST, openApi, statusOf } from "../api.ts";

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** A node whose buckets are changed by nobody else. */
async function open(): Promise<(path: string, init?: RequestInit) => Promise<Response>> {
  const opened = await openApi({ change: changes() });
  api = opened;
  return (path, init) => fetchFrom(opened, path, init);
}

function put(body: unknown, headers: Record<string, string> = {}): RequestInit {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return { method: "PUT", body: text, headers };
}

describe("PUT /v1/buckets/{bucket}", () => {
  test("creates a bucket with what is given, and tells all its properties", async () => {
    const ask = await open();
    const answer = await ask("/v1/buckets/carts", put({ mode: "siblings", w: 3 }));
    expect(answer.status).toBe(200);
    expect(await answer.json()).toEqual({
      documentVersion: 2,
      name: "carts",
      mode: "siblings",
      n: 3,
      r: 2,
      w: 3,
      durability: "sync",
      readRepair: "blocking",
      ttlSeconds: null,
      valueBytesMax: 1024 * 1024,
      blindWrites: "overwrite",
      siblingsMax: 32,
      changes: "off",
      deletesKeptSeconds: 604_800,
    });
  });

  test("without a body creates one like 'default'", async () => {
    const ask = await open();
    expect((await ask("/v1/buckets/b", { method: "PUT" })).status).toBe(200);
  });

  test("with If-None-Match: * only creates, with If-Match: * only changes", async () => {
    const ask = await open();
    const absent = { "if-none-match": "*" };
    const present = { "if-match": "*" };
    const codes: unknown[] = [];
    for (const init of [
      put({}, present),
      put({}, absent),
      put({ r: 1 }, absent),
      put({ r: 1 }, present),
      put({ r: 1 }, { ...absent, ...present }),
      put({ r: 1 }, { "if-match": '"an-etag"' }),
    ]) {
      const { status, code } = await statusOf(await ask("/v1/buckets/b", init));
      codes.push([status, code]);
    }
    expect(codes).toEqual([
      [404, "bucket-not-found"],
      [200, undefined],
      [409, "bucket-exists"],
      [200, undefined],
      [400, "header-invalid"],
      [400, "header-invalid"],
    ]);
  });

  test.each([
    ["{", 400, "bucket-property-invalid", /JSON/],
    [{ r: 4 }, 400, "bucket-property-invalid", /^r: 4 replicas cannot/],
    [{ w: 4 }, 400, "bucket-property-invalid", /^w: 4 replicas cannot/],
    [{ n: 4 }, 400, "bucket-property-invalid", /^n: 4/],
    [{ consistency: 1 }, 400, "bucket-property-invalid", /^the property 'consistency'/],
    [`{"r":${"1".repeat(17_000)}}`, 413, "value-too-large", /16384/],
  ])("%j is refused by name", async (body, status, code, detail) => {
    const ask = await open();
    const answer = await statusOf(await ask("/v1/buckets/b", put(body)));
    expect(answer).toMatchObject({ status, code, detail: expect.stringMatching(detail) });
  });
});

test.each([
  ["GET", "/v1/buckets/none", 404, "bucket-not-found"],
  ["GET", "/v1/buckets/Upper", 400, "bucket-name-invalid"],
  ["GET", "/v1/buckets?limit=3", 400, "parameter-invalid"],
  ["POST", "/v1/buckets/b", 405, "method-not-allowed"],
  ["PUT", "/v1/buckets", 405, "method-not-allowed"],
  ["DELETE", "/v1/buckets/none", 404, "bucket-not-found"],
  ["DELETE", "/v1/buckets/default", 400, "bucket-property-invalid"],
])("%s %s is %i %s", async (method, path, status, code) => {
  const ask = await open();
  expect(await statusOf(await ask(path, { method }))).toMatchObject({ status, code });
});

test("DELETE takes no condition, rather than ignore one: what it removes does not come back", async () => {
  const ask = await open();
  await ask("/v1/buckets/carts", { method: "PUT" });
  const init = { method: "DELETE", headers: { "if-match": '"as-i-saw-it"' } };
  const refused = await statusOf(await ask("/v1/buckets/carts", init));
  expect(refused.code).toBe("conditional-needs-strong-bucket");
  expect((await ask("/v1/buckets/carts", put({}, { "if-match": "*" }))).status).toBe(200);
});

test.each(["/v1/buckets", "/v1/buckets/default", "/v1/members"])(
  "GET %s waits for news of the cluster no longer than it is asked to",
  async (path) => {
    const waits: unknown[] = [];
    const caughtUp = (_: unknown, timeoutMs?: number): undefined => {
      waits.push(timeoutMs);
    };
    api = await openApi({ operations: { caughtUp } });
    expect((await fetchFrom(api, `${path}?timeout=70`)).status).toBe(200);
    expect(waits).toEqual([70]);
  },
);

test("GET /v1/buckets lists them; HEAD has no body; what was removed is named", async () => {
  const removed = changedConfig(
    changedConfig(FIRST, {
      kind: "put",
      name: parseBucketName("gone"),
      given: {},
      expect: "any",
    }),
    { kind: "remove", name: parseBucketName("gone") },
  );
  api = await openApi({ view: { clusterConfig: removed } });
  const list: unknown = await (await fetchFrom(api, "/v1/buckets")).json();
  expect(list).toMatchObject({
    documentVersion: 3,
    buckets: [{ name: "default", mode: "lww" }],
    removed: ["gone"],
  });
  const head = await fetchFrom(api, "/v1/buckets/default", { method: "HEAD" });
  expect([head.status, await head.text()]).toEqual([200, ""]);
});

test("an error of the change keeps its outcome", async () => {
  const failed = new KvError("change-unknown", "missing: n3 (deadline)");
  api = await openApi({ change: () => Promise.reject(failed) });
  const answer = await statusOf(await fetchFrom(api, "/v1/buckets/b", put({})));
  expect(answer).toMatchObject({ status: 504, code: "change-unknown", outcome: "unknown" });
});
