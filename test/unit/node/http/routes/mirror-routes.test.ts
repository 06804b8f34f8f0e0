// The routes that manage mirrors (replication of a bucket to another cluster), and their access control.
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { ClusterSecret } from "../../../../../src/core/access/cluster-secret.ts";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseBucketName, parseKey } from "../../../../../src/core/ids.ts";
import type { Mirror } from "../../../../../src/core/mirror/mirror.ts";
import type { MirrorStatus } from "../../../../../src/core/mirror/status.ts";
import type { KvRecord } from "../../../../../src/core/version/record.ts";
import { KnownUsers } from "../../../../../src/node/http/access/known-users.ts";
import { systemClock } from "../../../../../src/node/io/system-clock.ts";
import type { Mirrors } from "../../../../../src/ports/mirrors.ts";
import type { ReadResult } from "../../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { send } from "../../../../support/http/raw-http.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";
import { fetchFrom, INITIAL_CONFIG, startApi } from "../api.ts";

const VERSION = {
  timestamp: 5,
  writeId: "w",
  actor: "a".repeat(24),
  content: { value: utf8("v") },
};
const statusOf = (bucket: string) => ({ bucket }) as MirrorStatus;

/** Each role has a user, whose name and token are the role. Only the operator has a bucket other than `carts`. */
async function open(mirrors: Partial<Mirrors> = {}) {
  const file = join(temporaryFolder(), "users.json");
  const entries = ["reader", "writer", "operator"].map((role) => {
    const tokenSha256 = createHash("sha256").update(role).digest("hex");
    return [role, { role, tokenSha256, buckets: role === "operator" ? undefined : ["carts"] }];
  });
  writeFileSync(file, JSON.stringify({ users: Object.fromEntries(entries) }));
  const telemetry = new RecordingTelemetry();
  const users = await KnownUsers.open(file, {
    clock: systemClock,
    telemetry,
    secret: new ClusterSecret("s3cret"),
  });
  const api = await startApi({ mirrors, telemetry, users });
  onTestFinished(() => api.drain());
  telemetry.lines.length = 0;
  const call = (role: string, method: string, path: string, json?: unknown) =>
    send({
      port: api.address.port,
      method,
      target: `/v1/mirrors${path}`,
      headers: { authorization: `Bearer ${role}` },
      ...(json !== undefined && { body: JSON.stringify(json) }),
    });
  return { call, lines: telemetry.lines, users };
}

test("a user with the writer role can list the mirrors of its own buckets, but not manage or compare them", async () => {
  const { call } = await open({ list: async () => ["carts", "orders"].map(statusOf) });
  for (const [method, path] of [
    ["POST", "/carts"],
    ["DELETE", "/carts"],
    ["GET", "/carts/differences"],
    ["GET", "/carts/recent"],
    ["GET", "/orders"],
    ["POST", "/orders/replication"],
  ] as const)
    expect((await call("writer", method, path)).status, `${method} ${path}`).toBe(403);
  expect(JSON.parse((await call("writer", "GET", "")).body)).toEqual({
    mirrors: [{ bucket: "carts" }],
  });
});

test("a mirror's request for records to replicate needs only the reader role, and is not logged", async () => {
  // The stub echoes the request body.
  const { call, lines } = await open({ serve: async (_, request) => request });
  expect(await call("reader", "POST", "/carts/replication", 7)).toMatchObject({
    status: 200,
    body: "7",
  });
  expect(lines).toEqual([]);
});

test("a reader can check only its own buckets for a mirror", async () => {
  const { call } = await open();
  const own = await call("reader", "GET", "/carts/replication");
  expect(JSON.parse(own.body)).toEqual({ cluster: expect.any(String), local: false });
  expect((await call("reader", "GET", "/orders/replication")).status).toBe(403);
});

test.each([
  ["a value", { version: VERSION }],
  ["no value", { version: undefined }],
])("a read of %s is refused if the node learns of the failover meanwhile", async (_, found) => {
  let config = INITIAL_CONFIG;
  const read = async () => {
    const target = { id: "0123", role: "target", phase: "active", epoch: 2 } as Mirror;
    config = { ...config, mirrors: new Map([[parseBucketName("default"), target]]) };
    const quorum = { needed: 2, acked: 2, epoch: 1 };
    return { ...found, expired: false, siblings: [], quorum } as unknown as ReadResult;
  };
  const batch = async () => [{ kind: "read", result: await read() }] as never;
  const api = await startApi({ clusterConfig: () => config, operations: { read, batch } });
  onTestFinished(() => api.drain());
  const headers = { "quorate-mirror": "default - 0", "content-type": "application/json" };
  const single = await fetchFrom(api, "/v1/kv/default/k", { headers });
  expect(await single.json()).toMatchObject({ code: "bucket-read-only" });
  config = INITIAL_CONFIG;
  const body = JSON.stringify({ operations: [{ op: "get", key: "k" }] });
  const batched = await fetchFrom(api, "/v1/batch", { method: "POST", headers, body });
  expect(await batched.json()).toMatchObject({
    results: [{ error: { code: "bucket-read-only" } }],
  });
});

test.each([
  ["default 0123 1", 409, "close"],
  ["default", 400, "keep-alive"],
])(
  "without a mirror, a read with Quorate-Mirror: %s gets %i and Connection: %s",
  async (condition, status, connection) => {
    const api = await startApi({});
    onTestFinished(() => api.drain());
    const headers = { "quorate-mirror": condition, connection: "keep-alive" };
    const response = await fetchFrom(api, "/v1/kv/default/k", { headers });
    await response.text();
    expect([response.status, response.headers.get("connection")]).toEqual([status, connection]);
  },
);

test("a user who is removed during a replication request gets no records", async () => {
  const { call, users } = await open({
    serve: async () => {
      vi.spyOn(users, "isCurrent").mockReturnValue(false);
      vi.spyOn(users, "userOf").mockImplementation(() => {
        throw new KvError("unauthenticated", "removed");
      });
      return utf8("records");
    },
  });
  expect((await call("reader", "POST", "/carts/replication")).status).toBe(401);
});

test("POST /v1/mirrors/{bucket} applies and audits an action, even if the bucket is named 'replication'", async () => {
  const apply = vi.fn<Mirrors["apply"]>(async (bucket) => statusOf(bucket));
  const { call, lines } = await open({ apply });
  const change = { action: "promote", force: true };
  await call("operator", "POST", "/replication", change);
  expect(apply.mock.calls).toEqual([["replication", change]]);
  expect(lines.map(({ fields }) => fields)).toMatchObject([
    { audit: "allowed" },
    { audit: "mirror-changed", user: "operator", bucket: "replication", change },
  ]);
});

test("a malformed mirror action returns 400 and names the invalid field", async () => {
  const { call } = await open();
  for (const [json, detail] of [
    [null, "'action' is one of add"],
    [{ action: "constructor" }, "'action' is one of add"],
    [{ action: "promote", force: "false" }, "'force' must be true or false"],
    [{ action: "pause", force: true }, "'force' is not accepted"],
    [{ action: "reseed" }, "'revision' must be"],
    [{ action: "add", peerUrls: [] }, "'direction' must be"],
    [{ action: "set", peerUrls: [1] }, "'peerUrls' must be"],
    [{ action: "set", retainedBytesMax: null }, "'retainedBytesMax' must be"],
  ] as const) {
    const { status, body } = await call("operator", "POST", "/carts", json);
    expect([status, body]).toEqual([400, expect.stringContaining(detail)]);
  }
});

test("GET …/differences lists every version of a differing key, and tells empty values from tombstones", async () => {
  const content = { value: utf8(""), contentType: "a/b", contentEncoding: "gzip" };
  // An empty value, and a tombstone. An HLC timestamp has 2,048 ticks per ms, so these are from 1 and 2 ms.
  const versions = [
    { timestamp: 2_049, writeId: "a", content, expiresAt: 9 },
    { timestamp: 4_096, writeId: "b" },
  ];
  const difference = {
    // Not valid UTF-8. In base64 it is "/w==".
    key: parseKey(Uint8Array.of(255)),
    local: { versions } as unknown as KvRecord,
    peer: undefined,
  };
  const { call } = await open({
    compare: async (_, next) => ({ hidden: 2, compared: 3, next, differences: [difference] }),
  });
  const local = [
    {
      timestamp: 2_049,
      writtenAtMs: 1,
      writeId: "a",
      deleted: false,
      valueBase64: "",
      contentType: "a/b",
      contentEncoding: "gzip",
      expiresAtMs: 9,
      lease: false,
    },
    { timestamp: 4_096, writtenAtMs: 2, writeId: "b", deleted: true, lease: false },
  ];
  // `after` is a page cursor in base64url, which the stub echoes as `next`.
  const { body } = await call("operator", "GET", "/carts/differences?after=_g");
  expect(JSON.parse(body)).toEqual({
    compared: 3,
    hidden: 2,
    next: "_g",
    differences: [{ keyBase64: "/w==", local, peer: [] }],
  });
  expect((await call("operator", "GET", "/carts/differences?after=*")).status).toBe(400);
});
