import { Socket } from "node:net";
import { expect, test } from "vitest";
import { utf8, utf8Text } from "../../../../../src/core/encoding/bytes.ts";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import type { Mirror } from "../../../../../src/core/mirror/mirror.ts";
import type {
  AgreedWriteId,
  WriteIdLookup,
  WriteRequest,
} from "../../../../../src/ports/operations.ts";
import { conditionOf } from "../../../../../src/node/http/request/conditions.ts";
import { IdempotencyKey } from "../../../../../src/node/http/request/idempotency-key.ts";
import { parseQuery } from "../../../../../src/node/http/request/parameters.ts";
import { parseKeyTarget } from "../../../../../src/node/http/request/target.ts";
import { parseOperations } from "../../../../../src/node/http/request/transaction-items.ts";
import { INITIAL_CONFIG } from "../api.ts";

const UUID = "7f3c2a10-5b1e-4c7d-9a44-0e8f6d2b1c55";
const VERBATIM_ID = "idem.7a8c529ac1a67daba3ffc8b459264c89";

function finalisedAt(release: string, upgradedAtMs = 0): ClusterConfig {
  return {
    ...INITIAL_CONFIG,
    finalisation: { release, identity: "0123456789abcdef", upgradedAtMs },
  };
}

/** Its coordinator prefers any verbatim id that it is asked about. */
function received({
  key = "payment-17",
  user = "ann",
  url = "/v1/kv/b/k?ttl=5&lease",
  more = {},
  clusterConfig = finalisedAt("0.10.0"),
  delayMs = 0,
  hasCurrentConfig = true,
  agreeOnWriteId = async ({ verbatimId }: WriteIdLookup): Promise<AgreedWriteId> => ({
    writeId: verbatimId,
    isStored: false,
  }),
} = {}) {
  const sent = Object.entries<string>({ "Idempotency-Key": key, ...more });
  const headers = Object.fromEntries(sent.map(([name, value]) => [name.toLowerCase(), value]));
  const head = { method: "PUT", url, headers, rawHeaders: sent.flat(), httpVersion: "1.1" };
  const request = { ...head, socket: new Socket() };
  const upgrade = { releases: [], finalAtMs: undefined };
  const modules = {
    operations: { agreeOnWriteId, hasCurrentConfig: () => hasCurrentConfig },
    view: { clusterConfig, upgrade },
  };
  return {
    request,
    idempotencyKey: IdempotencyKey.of(
      { request, user, sentAfter: 0, receivedAt: delayMs },
      modules,
    ),
  };
}

async function idOf(change: Parameters<typeof received>[0] & { body?: string } = {}) {
  const { request, idempotencyKey } = received(change);
  const { bucket, key, query } = parseKeyTarget(request.url);
  const { ttlSeconds, lease, w, timeoutMs, durability } = parseQuery(query, "put");
  const contentType = request.headers["content-type"];
  const content = { value: utf8(change.body ?? "v"), contentType, contentEncoding: undefined };
  const options = { ttlSeconds, lease, w, timeoutMs, durability, condition: conditionOf(request) };
  const write: WriteRequest = { bucket, key, content, ...options, writeId: undefined, attempt: 1 };
  return idempotencyKey?.idOfWrite(write);
}

async function idOfTransaction(...operations: object[]) {
  const { idempotencyKey } = received();
  const request = { attempt: 1, timeoutMs: undefined };
  return idempotencyKey?.idOfTransaction(parseOperations(operations), utf8(""), request);
}

test("derived ids never change, because a retry may reach another release", async () => {
  expect(await idOf({ clusterConfig: finalisedAt("0.9.0") })).toBe(VERBATIM_ID);
  expect(await idOf()).toMatchInlineSnapshot(`"idem.c.a2a3b060ad844bbcb44f17b9d815e995"`);
  const operations = [
    { op: "increment", key: "a", by: 2, min: 0, max: 9, ttl: 5 },
    { op: "put", key: "b", value: "v", contentType: "text/plain", keepTtl: true },
    { op: "delete", key: "c", ifMatch: '"1"' },
    { op: "check", key: "d", ifNoneMatch: "*" },
  ];
  expect(await idOfTransaction(...operations)).toMatchInlineSnapshot(
    `"idem.c.2cc012d6ac50d86ffa0fc3db998e5200"`,
  );
});

test("the verbatim id is considered only while a write from before finalisation may be repeated", async () => {
  const idAfter = (minutes: number) =>
    idOf({ clusterConfig: finalisedAt("0.10.0", Date.now() - minutes * 60_000) });
  expect([await idAfter(19), await idAfter(21)]).toEqual([VERBATIM_ID, await idOf()]);
  // A frozen node may have held the attempt since then.
  expect(await idOf({ delayMs: 3 * 60_000 })).toBe(VERBATIM_ID);
});

test("the verbatim id is considered after the bucket's promotion, and before the first finalisation", async () => {
  const idAfter = (minutes: number, bucket = "b") => {
    const mirror = { promotedAtMs: Date.now() - minutes * 60_000 } as Mirror;
    const mirrors = new Map([[parseBucketName(bucket), mirror]]);
    return idOf({ clusterConfig: { ...finalisedAt("0.10.0"), mirrors } });
  };
  expect(await idAfter(10)).toBe(VERBATIM_ID);
  expect([await idAfter(21), await idAfter(10, "other")]).toEqual([await idOf(), await idOf()]);
  expect(await idOf({ clusterConfig: INITIAL_CONFIG })).toBe(VERBATIM_ID);
});

test("a node whose configuration may be outdated leaves the choice of the id to the coordinator", async () => {
  expect(await idOf()).toMatch(/^idem\.c\./);
  expect(await idOf({ hasCurrentConfig: false })).toMatch(/^idem\.(?!c\.)/);
});

test("a transaction with a key that cannot tell fails, unless another key knows an id", async () => {
  const { idempotencyKey } = received({
    clusterConfig: finalisedAt("0.10.0", Date.now()),
    agreeOnWriteId: async ({ key, canonicalId, verbatimId }) => {
      if (utf8Text(key) === "busy") throw new Error("cannot tell");
      const isStored = utf8Text(key) === "knows";
      return { writeId: isStored ? verbatimId : canonicalId, isStored };
    },
  });
  const idWith = async (other: string) => {
    const operations = parseOperations(["busy", other].map((key) => ({ op: "delete", key })));
    const request = { attempt: 2, timeoutMs: undefined };
    return idempotencyKey?.idOfTransaction(operations, utf8("v"), request);
  };
  expect(await idWith("knows")).toBe(VERBATIM_ID);
  await expect(idWith("new")).rejects.toThrow("cannot tell");
});

test("the same key decides a transaction's id in any order of its operations", async () => {
  const { idempotencyKey } = received({
    clusterConfig: finalisedAt("0.10.0", Date.now()),
    agreeOnWriteId: async ({ key, canonicalId, verbatimId }) => ({
      writeId: utf8Text(key) === "a" ? verbatimId : canonicalId,
      isStored: false,
    }),
  });
  const operations = parseOperations(["b", "a"].map((key) => ({ op: "delete", key })));
  const request = { attempt: 1, timeoutMs: undefined };
  expect(await idempotencyKey?.idOfTransaction(operations, utf8("v"), request)).toBe(VERBATIM_ID);
});

test("transactions that differ in any field are different writes", async () => {
  const ids = await Promise.all(
    [
      ...[{}, { by: 2 }, { min: 0 }, { max: 0 }, { ttl: 1 }].map((it) => ({
        op: "increment",
        ...it,
      })),
      ...[{}, { value: "v" }, { keepTtl: true }, { ttl: 1 }, { contentEncoding: "br" }].map(
        (it) => ({ op: "put", value: "", ...it }),
      ),
      ...["check", "delete"].flatMap((op) => [
        { op, ifMatch: "*" },
        { op, ifNoneMatch: "*" },
      ]),
    ].map((fields) => idOfTransaction({ key: "k", ...fields })),
  );
  expect(new Set(ids).size).toBe(ids.length);
});

test.for([
  { key: '"payment-17"' },
  { url: "/v1/kv/b/k?lease&timeout=9&w=all&ttl=5" },
  { url: "/v1/kv/b/%6b?ttl=5.0&lease=true" },
  { url: "/v1/kv64/b/aw?ttl=5&lease" },
  { more: { "KV-Write-Id": "proxy.1", "KV-Attempt": "2" } },
])("%j is the same write", async (change) => {
  expect(await idOf(change)).toBe(await idOf());
});

test.for([
  { key: '"ä, '.repeat(1_000) },
  { user: "bob" },
  { url: "/v1/kv/b/other?ttl=5&lease" },
  { url: "/v1/kv/b/k?ttl=6&lease" },
  { body: "w" },
  { more: { "If-Match": '"1"' } },
  { more: { "Content-Type": "text/plain" } },
])("another key, user or request is another write (%#)", async (change) => {
  expect(await idOf(change)).toBeDefined();
  expect(await idOf(change)).not.toBe(await idOf());
});

test.for([
  { key: "" },
  { key: '""' },
  { more: { "KV-Write-Id": UUID } },
  { more: { "KV-Request-Id": "r", "KV-Write-Id": UUID } },
])("the header is ignored with %j", async (change) => {
  expect(await idOf(change)).toBeUndefined();
});

test("a proxy's id stays while nodes of an earlier release may use it", async () => {
  const clusterConfig = finalisedAt("0.7.0");
  expect(await idOf({ clusterConfig })).toBe(VERBATIM_ID);
  expect(await idOf({ clusterConfig, more: { "KV-Write-Id": "proxy.1" } })).toBeUndefined();
});
