// Access that is revoked while a request is in flight, and the audit log.
// Requests come from the user ada, who starts as an operator. `?wait` makes a request a long poll.
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { request } from "node:http";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { ClusterSecret } from "../../../../../src/core/access/cluster-secret.ts";
import { defaultBucketProperties } from "../../../../../src/core/buckets/bucket-properties.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { KnownUsers } from "../../../../../src/node/http/access/known-users.ts";
import { systemClock } from "../../../../../src/node/io/system-clock.ts";
import type { Clock } from "../../../../../src/ports/clock.ts";
import type { Operations } from "../../../../../src/ports/operations.ts";
import type { LogFields } from "../../../../../src/ports/telemetry.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { waitFor } from "../../../../support/processes/real-kv.ts";
import { inMemoryConfigChanges, fetchFrom, startApi } from "../api.ts";

const TOKEN = "token-of-ada";
const AUTHORIZED = { authorization: `Bearer ${TOKEN}` };
const ADA = { role: "operator", tokenSha256: createHash("sha256").update(TOKEN).digest("hex") };
const SIZE_METRICS = 'kv_bucket_keys{bucket="app"} 1\nkv_stored_keys 1\n';
/** The error of every operation that passes access control. */
const EXECUTED = new KvError("condition-unmet", "the operation was executed");

let file: string;
let telemetry: RecordingTelemetry;
let users: KnownUsers;
let api: HttpApi;
/** Runs in the middle of each stubbed operation. */
let duringWait: () => Promise<void>;

const operations: Partial<Operations> = {
  caughtUp: () => duringWait(),
  watch: async () => {
    await duringWait();
    const quorum = { needed: 2, acked: 2, epoch: 1 };
    return { version: undefined, expired: false, siblings: [], context: undefined, quorum };
  },
  changes: async () => {
    await duringWait();
    return { changes: [], cursor: "c", isCurrent: true };
  },
  write: async ({ wait }) => {
    await duringWait();
    wait?.checkAccess?.();
    throw EXECUTED;
  },
  batch: async ({ items }) => {
    await duringWait();
    return items.map(() => ({ kind: "failed", error: EXECUTED }));
  },
  transact: () => Promise.reject(EXECUTED),
  readAtomically: async () => {
    await duringWait();
    return [];
  },
};

beforeEach(async () => {
  file = join(await mkdtemp(join(tmpdir(), "quorate-access-")), "users.json");
  await writeFile(file, JSON.stringify({ users: { ada: ADA } }));
  telemetry = new RecordingTelemetry();
  // Polls the users file every 10 ms.
  const clock: Clock = { ...systemClock, after: (_ms, poll) => systemClock.after(10, poll) };
  users = await KnownUsers.open(file, { clock, telemetry, secret: new ClusterSecret("s3cret") });
  users.watch();
  duringWait = async () => {};
  const scrape = async () => ({ body: SIZE_METRICS, contentType: "text/plain" });
  const view = { bucket: () => ({ ...defaultBucketProperties(3), mode: "strong" as const }) };
  api = await startApi({
    view,
    telemetry,
    users,
    operations,
    scrape,
    change: inMemoryConfigChanges(),
  });
});
afterEach(async () => {
  users.close();
  await api.drain();
  await rm(join(file, ".."), { recursive: true });
});

async function setUsers(all: object): Promise<void> {
  const { mark: fingerprint } = users;
  await writeFile(file, JSON.stringify({ users: all }));
  await waitFor("the file is reloaded", () => users.mark !== fingerprint || undefined);
}

function send(line: string, init: RequestInit = {}): Promise<Response> {
  const [method = "", path = ""] = line.split(" ");
  return fetchFrom(api, path, { method, headers: AUTHORIZED, ...init });
}

async function statusOn(socket: Socket, token: string): Promise<number> {
  socket.write(
    `DELETE /v1/kv/app/k HTTP/1.1\r\nHost: n1\r\nAuthorization: Bearer ${token}\r\n\r\n`,
  );
  return Number(String(await once(socket, "data")).split(" ")[1]);
}

function audited(event: string): readonly LogFields[] {
  return telemetry.lines.map(({ fields }) => fields).filter(({ audit }) => audit === event);
}

describe.each([
  ["is removed", {}, 401],
  ["gets another token", { ada: { ...ADA, tokenSha256: "0".repeat(64) } }, 401],
  ["loses access to the bucket", { ada: { ...ADA, role: "writer", buckets: ["other"] } }, 403],
])("when the user %s", (_, changed, status) => {
  test("the next request on a kept-alive connection is denied", async () => {
    const socket = connect(api.address);
    expect(await statusOn(socket, TOKEN)).toBe(EXECUTED.status);
    await setUsers(changed);
    expect(await statusOn(socket, TOKEN)).toBe(status);
  });

  test.each([
    "GET /v1/kv/app/k?wait",
    "GET /v1/changes/app?wait",
    "PUT /v1/kv/app/k?wait",
    "GET /v1/plan",
  ])("while %s is in flight, the request is denied and logged", async (line) => {
    duringWait = () => setUsers(changed);
    expect((await send(line)).status).toBe(status);
    expect(audited("denied")).toMatchObject([{ user: "ada" }]);
  });

  test.each(["/v1/kv/app/k", "/v1/buckets/app"])(
    "before the body of PUT %s arrives, the request is denied",
    async (path) => {
      const headers = { ...AUTHORIZED, expect: "100-continue" };
      const upload = request({ ...api.address, method: "PUT", path, headers, agent: false });
      await once(upload, "continue");
      await setUsers(changed);
      const [response] = await once(upload.end("{}"), "response");
      expect(response.resume().statusCode).toBe(status);
    },
  );

  test("while a batch runs, the batch's reads are denied but its writes report their results", async () => {
    duringWait = () => setUsers(changed);
    const body = JSON.stringify({ operations: ["get", "delete"].map((op) => ({ op, key: op })) });
    expect(await (await send("POST /v1/batch", { body })).json()).toMatchObject({
      results: [{ status }, { status: EXECUTED.status }],
    });
  });

  test("while an atomic read runs, it is denied", async () => {
    duringWait = () => setUsers(changed);
    const body = '{"keys": [{"key": "a"}, {"bucket": "other", "key": "b"}]}';
    expect((await send("POST /v1/transaction/read", { body })).status).toBe(status);
  });
});

test.each([
  ["reader", { op: "check", bucket: "app" }, EXECUTED.status],
  ["reader", { op: "delete", bucket: "app" }, 403],
  ["writer", { op: "delete", bucket: "app" }, EXECUTED.status],
  ["writer", { op: "check", bucket: "other" }, 403],
])("a %s of bucket app that ends a transaction with %j gets %i", async (role, last, status) => {
  await setUsers({ ada: { ...ADA, role, buckets: ["app"] } });
  const both = [
    { op: "check", bucket: "app", key: "a", ifMatch: "*" },
    { ...last, key: "b", ifMatch: "*" },
  ];
  const body = JSON.stringify({ operations: both });
  expect((await send("POST /v1/transaction", { body })).status).toBe(status);
  expect(audited("denied")).toMatchObject(status === 403 ? [{ bucket: last.bucket }] : []);
});

test.each([
  ["/v1/transaction", "operations", { op: "delete" }, "unknown"],
  ["/v1/transaction/read", "keys", {}, "not-applied"],
])("each key of %s counts towards the rate limit", async (path, field, fields, outcome) => {
  await setUsers({ ada: { ...ADA, requestsPerSecond: 1 } });
  const items = Array.from({ length: 100 }, (_, at) => ({ ...fields, key: `k${at}` }));
  const body = JSON.stringify({ [field]: items });
  expect((await send(`POST ${path}`, { body })).status).not.toBe(429);
  const headers = { ...AUTHORIZED, "kv-write-id": "w", "kv-attempt": "2" };
  const retry = await send(`POST ${path}`, { body, headers });
  expect(await retry.json()).toMatchObject({ code: "rate-limited", outcome });
  expect(Number(retry.headers.get("retry-after"))).toBeGreaterThan(50);
});

test.each([
  ["PUT /v1/kv/app/k?wait", 403],
  ["GET /v1/changes/app?wait", 200],
])(
  "if a user is demoted to reader while %s is in flight, the status is %i",
  async (line, status) => {
    duringWait = () => setUsers({ ada: { ...ADA, role: "reader" } });
    expect((await send(line)).status).toBe(status);
  },
);

test.each([
  // A reader without any buckets is a monitoring account, which may see the sizes of all buckets.
  ["reader", [], SIZE_METRICS],
  ["reader", ["other"], ""],
  ["writer", [], ""],
])(
  "a %s limited to the buckets %j gets %j from /metrics, and 403 for a key of another bucket",
  async (role, buckets, sizes) => {
    await setUsers({ ada: { ...ADA, role, buckets } });
    expect(await (await send("GET /metrics")).text()).toBe(sizes);
    expect((await send("GET /v1/kv/app/k")).status).toBe(403);
  },
);

test("a valid token does not authenticate other tokens on its connection", async () => {
  const socket = connect(api.address);
  for (const other of [TOKEN.slice(0, -1), `${TOKEN.slice(0, -1)}~`, `${TOKEN}~`]) {
    expect(await statusOn(socket, TOKEN)).toBe(EXECUTED.status);
    expect(await statusOn(socket, other)).toBe(401);
  }
});

test("the user field of GET /v1/nodes has only the caller's name and role", async () => {
  expect(await (await send("GET /v1/nodes")).json()).toHaveProperty("user", {
    name: "ada",
    role: "operator",
  });
});

describe("the audit log", () => {
  test("records an operator's requests without keys or tokens, and omits status polls", async () => {
    for (const line of [
      "GET /v1/nodes",
      "GET /v1/debug/state",
      "DELETE /v1/kv/app/private-key",
      "DELETE /v1/plan",
    ])
      await send(line);
    expect(audited("allowed")).toMatchObject([
      { user: "ada", address: "127.0.0.1", route: "/v1/debug/state" },
      { method: "DELETE", bucket: "app", keyHash: expect.any(String) },
      { route: "/v1/plan" },
    ]);
    expect(JSON.stringify(telemetry.lines)).not.toMatch(/private-key|token-of-ada/);
  });

  test("names the users that were added, changed and removed, and no others", async () => {
    await setUsers({ ada: ADA, bob: { role: "writer" } });
    await setUsers({ bob: { role: "reader", buckets: ["app"] } });
    expect(audited("users-loaded")).toMatchObject([{ userNames: ["ada"] }]);
    expect(audited("user-added")).toMatchObject([{ user: "bob", role: "writer", buckets: ["*"] }]);
    expect(audited("user-changed")).toMatchObject([{ user: "bob", changed: ["role", "buckets"] }]);
    expect(audited("user-removed")).toMatchObject([{ user: "ada" }]);
    expect(JSON.stringify(telemetry.lines)).not.toContain(ADA.tokenSha256);
  });

  test("accounts for every line suppressed by its rate limit before the node shuts down", async () => {
    for (let count = 0; count < 30; count += 1) await send("DELETE /v1/kv/app/k");
    await api.drain();
    // Each line stands for one request, plus those that it reports as suppressed.
    expect(audited("allowed").reduce((sum, line) => sum + 1 + Number(line["suppressed"]), 0)).toBe(
      30,
    );
  });

  test("suppresses repeated denials, but never a cluster change or another user's denial", async () => {
    for (let count = 0; count < 30; count += 1) {
      // Denied without a token, then allowed with ada's.
      await send(`PUT /v1/buckets/b${count}`, { headers: {} });
      await send(`PUT /v1/buckets/b${count}`);
    }
    expect(audited("denied").length).toBeLessThan(30);
    expect(audited("allowed")).toHaveLength(30);
    await setUsers({ ada: { ...ADA, role: "writer" } });
    await send("PUT /v1/buckets/app");
    expect(audited("denied").at(-1)).toMatchObject({ user: "ada", code: "forbidden" });
  });
});

test("a cross-origin write gets a 403 and is recorded in the audit log", async () => {
  const headers = { ...AUTHORIZED, origin: "http://other.example" };
  expect((await send("PUT /v1/kv/app/k", { headers })).status).toBe(403);
  expect(audited("denied")).toMatchObject([{ user: "ada", code: "forbidden" }]);
});
