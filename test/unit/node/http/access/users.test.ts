// Authentication, roles and per-user rate limits of the HTTP API.
import { chmod, mkdtemp, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { ClusterSecret } from "../../../../../src/core/access/cluster-secret.ts";
import { defaultBucketProperties } from "../../../../../src/core/buckets/bucket-properties.ts";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseBucketName, parseNodeId } from "../../../../../src/core/ids.ts";
import { changedConfig, type ConfigChange } from "../../../../../src/core/layout/config-change.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { KnownUsers } from "../../../../../src/node/http/access/known-users.ts";
import { ROUTES } from "../../../../../src/node/http/routes/routes.ts";
import { systemClock } from "../../../../../src/node/io/system-clock.ts";
import type { Clock } from "../../../../../src/ports/clock.ts";
import type { ListResult } from "../../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { send } from "../../../../support/http/raw-http.ts";
import { mirrorStatusOf } from "../../../../support/processes/cluster-status.ts";
import { waitFor } from "../../../../support/processes/real-kv.ts";
import { kv } from "../../../../support/processes/shell.ts";
import { inMemoryConfigChanges, fetchFrom, INITIAL_CONFIG, startApi, problemOf } from "../api.ts";

let folder: string;
let file: string;
let telemetry: RecordingTelemetry;
let users: KnownUsers;
let api: HttpApi;
let polls = 0;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorate-users-"));
  file = join(folder, "users.json");
  await writeFile(file, '{"users": {}}');
  telemetry = new RecordingTelemetry();
  // Poll the file every millisecond instead of every few seconds.
  const after: Clock["after"] = (_ms, poll) => {
    polls += 1;
    return systemClock.after(1, poll);
  };
  const clock = { ...systemClock, after };
  users = await KnownUsers.open(file, { clock, telemetry, secret: new ClusterSecret("s3cret") });
  users.watch();
  api = await startApi({
    telemetry,
    users,
    change: inMemoryConfigChanges(),
    view: { bucket: () => defaultBucketProperties(3), clusterConfig: CLUSTER_CONFIG },
    operations: {
      batch: async ({ items }) => items.map(() => ({ kind: "failed", error: NOT_EXECUTED })),
    },
  });
});
afterEach(async () => {
  users.close();
  await api.drain();
  await rm(folder, { recursive: true, force: true });
});

/** With the buckets default and carts, and one that was removed. */
const CHANGES: readonly ConfigChange[] = [
  { kind: "put", name: parseBucketName("carts"), properties: {}, expect: "any" },
  { kind: "put", name: parseBucketName("gone"), properties: {}, expect: "any" },
  { kind: "remove", name: parseBucketName("gone") },
];
const CLUSTER_CONFIG = CHANGES.reduce(
  (clusterConfig, change) => changedConfig(clusterConfig, change),
  INITIAL_CONFIG,
);

const NOT_EXECUTED = new KvError("internal", "authorised, but the stub executes nothing");

/** Adds a user with `kv user add` and waits for the reload. @returns the user's token */
async function addUser(name: string, ...flags: readonly string[]): Promise<string> {
  const linesBefore = telemetry.lines.length;
  const { stdout, stderr, exitCode } = await kv(["user", "add", name, ...flags, "--users", file]);
  expect([exitCode, stderr]).toEqual([0, expect.stringContaining(`'${name}' is a`)]);
  await waitFor(
    "the users file is reloaded",
    () => telemetry.lines.length > linesBefore || undefined,
  );
  return stdout.toString().trim();
}

/** Returns the response's status. Only 401 and 403 mean that access was denied. */
async function statusFor(
  token: string | undefined,
  request: string,
  body?: string,
): Promise<number> {
  const [method = "", path = ""] = request.split(" ");
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const init = { method, headers, ...(body !== undefined && { body }) };
  const { status } = await fetchFrom(api, path, init);
  return status;
}

const REQUESTS = [
  "GET /v1/kv/carts/k",
  "HEAD /v1/kv64/carts/aw",
  "GET /v1/kv/carts/?prefix=",
  "PUT /v1/kv/carts/k",
  "DELETE /v1/kv64/carts/aw",
  "PATCH /v1/kv/carts/k?ttl=1",
  "POST /v1/kv64/carts/aw?increment=1",
  "GET /v1/kv/orders/k",
  "GET /v1/kv/orders/?prefix=",
  "PUT /v1/kv/orders/k",
  "GET /v1/kv/carts/k?explain",
  "GET /v1/buckets",
  "GET /v1/members",
  "GET /v1/cluster",
  "GET /metrics",
  "PUT /v1/buckets/carts",
  "DELETE /v1/buckets/carts",
  "PUT /v1/members/n4",
  "DELETE /v1/members/n4",
  "GET /v1/plan",
  "POST /v1/plan",
  "DELETE /v1/plan",
  "PUT /v1/plan/limit",
  "POST /v1/dev/n1",
] as const;

async function deniedRequests(token: string | undefined): Promise<readonly string[]> {
  const requests = REQUESTS.map(
    async (request) => [request, await statusFor(token, request)] as const,
  );
  return (await Promise.all(requests))
    .filter(([, it]) => it === 401 || it === 403)
    .map(([it]) => it);
}

test.each([0o600, 0o664])(
  "`kv user add` preserves the permissions of the users file: mode %o",
  async (mode) => {
    await chmod(file, mode);
    await addUser("ada", "--role", "reader", "--all-buckets");
    expect((await stat(file)).mode & 0o777).toBe(mode);
  },
);

describe("a node with a users file", () => {
  test("returns 401 with WWW-Authenticate if there is no token, except on public routes", async () => {
    const reply = await fetchFrom(api, "/v1/kv/default/k");
    expect(reply.headers.get("www-authenticate")).toBe('Bearer realm="quorate"');
    expect(await problemOf(reply)).toMatchObject({
      status: 401,
      code: "unauthenticated",
      outcome: "not-applied",
      detail: "no token was sent",
    });
    for (const { path, methods, isOpen = false } of ROUTES) {
      const target = path.replace("{code}", "forbidden").replace(/\{\w+\}/g, "n1");
      expect([path, await statusFor(undefined, `${methods[0]} ${target}`)]).toEqual([
        path,
        isOpen ? 200 : 401,
      ]);
    }
  });

  test("lets a reader read only its own buckets and the cluster status", async () => {
    expect(
      await deniedRequests(await addUser("r", "--role", "reader", "--buckets", "carts")),
    ).toEqual([
      "PUT /v1/kv/carts/k",
      "DELETE /v1/kv64/carts/aw",
      "PATCH /v1/kv/carts/k?ttl=1",
      "POST /v1/kv64/carts/aw?increment=1",
      "GET /v1/kv/orders/k",
      "GET /v1/kv/orders/?prefix=",
      "PUT /v1/kv/orders/k",
      "GET /v1/kv/carts/k?explain",
      "PUT /v1/buckets/carts",
      "DELETE /v1/buckets/carts",
      "PUT /v1/members/n4",
      "DELETE /v1/members/n4",
      "GET /v1/plan",
      "POST /v1/plan",
      "DELETE /v1/plan",
      "PUT /v1/plan/limit",
      "POST /v1/dev/n1",
    ]);
  });

  test("does not reveal to a restricted reader whether other buckets exist", async () => {
    const token = await addUser("r", "--role", "reader", "--buckets", "default");
    // Returns [existing buckets, removed buckets].
    const namesFor = async (path: string, headers = { authorization: `Bearer ${token}` }) => {
      const { buckets, ...others } = (await (await fetchFrom(api, path, { headers })).json()) as {
        readonly buckets: readonly { readonly name: string }[];
        readonly removed?: readonly string[];
      };
      return [buckets.map(({ name }) => name), others.removed];
    };
    expect(await namesFor("/v1/buckets")).toEqual([["default"], []]);
    expect(await namesFor("/v1/cluster")).toEqual([["default"], undefined]);
    const all = { authorization: `Bearer ${await addUser("o", "--role", "operator")}` };
    expect(await namesFor("/v1/buckets", all)).toEqual([["carts", "default"], ["gone"]]);
    expect(await namesFor("/v1/cluster", all)).toEqual([["default", "carts"], undefined]);
    for (const name of ["carts", "gone", "never"]) {
      expect(await statusFor(token, `GET /v1/buckets/${name}`)).toBe(403);
    }
    expect(await statusFor(token, "GET /v1/buckets/default")).toBe(200);
  });

  test("lets a writer see the repair status, but only an operator start a repair", async () => {
    const writer = await addUser("w", "--role", "writer", "--all-buckets");
    expect(await statusFor(writer, "GET /v1/repair")).toBe(200);
    expect(await statusFor(writer, "POST /v1/repair")).toBe(403);
    expect(await statusFor(writer, "GET /v1/compaction")).toBe(403);
    expect(await statusFor(writer, "POST /v1/compaction")).toBe(403);
    expect(await statusFor(writer, "POST /v1/pause")).toBe(403);
    expect(await statusFor(writer, "DELETE /v1/pause")).toBe(403);
    expect(await statusFor(writer, "POST /v1/pause/keys")).toBe(403);
    expect(await statusFor(writer, "POST /v1/pause/changes")).toBe(403);
    expect(await statusFor(await addUser("o", "--role", "operator"), "POST /v1/repair")).toBe(200);
  });

  test("denies administration to a writer, and allows an operator everything", async () => {
    expect(await deniedRequests(await addUser("w", "--role", "writer", "--all-buckets"))).toEqual([
      "GET /v1/kv/carts/k?explain",
      "PUT /v1/buckets/carts",
      "DELETE /v1/buckets/carts",
      "PUT /v1/members/n4",
      "DELETE /v1/members/n4",
      "GET /v1/plan",
      "POST /v1/plan",
      "DELETE /v1/plan",
      "PUT /v1/plan/limit",
      "POST /v1/dev/n1",
    ]);
    expect(await deniedRequests(await addUser("o", "--role", "operator"))).toEqual([]);
  });

  test("logs which operator changed the cluster configuration", async () => {
    const token = await addUser("o", "--role", "operator");
    expect(await statusFor(token, "PUT /v1/buckets/carts", "{}")).toBe(200);
    expect(telemetry.lines.at(-1)).toMatchObject({
      message: "a user changed the cluster configuration",
      fields: { user: "o", change: { kind: "put", name: "carts" }, configVersion: 2 },
    });
  });

  test("authorises each operation of a batch separately", async () => {
    const token = await addUser("r", "--role", "reader", "--buckets", "carts");
    const operations = [
      { op: "get", bucket: "carts", key: "k" },
      { op: "put", bucket: "carts", key: "k", value: "v" },
      { op: "get", key: "k" },
      { op: "increment", bucket: "carts", key: "k" },
    ];
    const reply = await fetchFrom(api, "/v1/batch", {
      method: "POST",
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify({ operations }),
    });
    const { results } = (await reply.json()) as { results: { error: { detail: string } }[] };
    expect(results.map(({ error }) => error.detail)).toEqual([
      NOT_EXECUTED.message,
      "user 'r' has the role reader, but this request needs writer",
      "user 'r' has no access to bucket 'default'",
      "user 'r' has the role reader, but this request needs writer",
    ]);
  });

  test.each(["r", "o", ""])(
    "takes a token as the Basic password, and its own user's role, with the user name '%s'",
    async (name) => {
      await addUser("o", "--role", "operator");
      const token = await addUser("r", "--role", "reader", "--all-buckets");
      const headers = { authorization: `Basic ${btoa(`${name}:${token}`)}` };
      expect((await fetchFrom(api, "/metrics", { headers })).status).toBe(200);
      const write = await fetchFrom(api, "/v1/kv/default/k", { method: "PUT", headers });
      expect(await problemOf(write)).toMatchObject({
        status: 403,
        detail: expect.stringContaining("user 'r'"),
      });
    },
  );

  test("offers Basic authentication, except to a browser", async () => {
    const challengeFor = async (headers: Record<string, string>): Promise<unknown> =>
      (await send({ port: api.address.port, target: "/metrics", headers })).headers[
        "www-authenticate"
      ];
    expect(await challengeFor({})).toBe('Bearer realm="quorate", Basic realm="quorate"');
    expect(await challengeFor({ "accept-language": "en" })).toBe('Bearer realm="quorate"');
  });

  const MALFORMED =
    "the Authorization header must be `Bearer TOKEN`, or Basic with the token as the password";
  test.each([
    [`Basic ${btoa("o:other")}`, "the token belongs to no user in this node's users file"],
    [`Basic ${btoa("o:")}`, MALFORMED],
    [`Basic ${btoa("o")}`, MALFORMED],
    [`Digest ${btoa("o:other")}`, MALFORMED],
    ["Bearer", MALFORMED],
    ["Bearer other", "the token belongs to no user in this node's users file"],
  ])("returns 401 for 'Authorization: %s': %s", async (authorization, detail) => {
    await addUser("o", "--role", "operator");
    const reply = await fetchFrom(api, "/metrics", { headers: { authorization } });
    expect(await problemOf(reply)).toMatchObject({ status: 401, detail });
  });
});

describe("the users file", () => {
  test("is reloaded, so that a removed user is rejected", async () => {
    const token = await addUser("o", "--role", "operator");
    expect(await statusFor(token, "GET /metrics")).toBe(200);
    expect((await kv(["user", "rm", "o", "--users", file])).exitCode).toBe(0);
    await waitFor(
      "o is refused",
      async () => (await statusFor(token, "GET /metrics")) === 401 || undefined,
    );
  });

  test("is ignored while it is invalid: the old users stay, and the error is logged once", async () => {
    const token = await addUser("o", "--role", "operator");
    const valid = await readFile(file);
    const unusable = () => telemetry.gauge("unusableFiles", "users");
    expect(unusable()).toBe(0);
    const errorLines = () => telemetry.lines.filter(({ level }) => level === "error");
    // Replace the file atomically, because a half-written one would log a second error.
    await writeFile(`${file}.new`, "{");
    await rename(`${file}.new`, file);
    await waitFor("the error is logged", () => errorLines().length > 0 || undefined);
    const pollsBefore = polls;
    await waitFor("the file is polled again", () => polls > pollsBefore + 2 || undefined);
    expect(await statusFor(token, "GET /metrics")).toBe(200);
    expect(errorLines()).toHaveLength(1);
    expect(errorLines()[0]?.message).toBe("the new users cannot be used; the old ones stay in use");
    expect(unusable()).toBe(1);
    await writeFile(`${file}.new`, valid);
    await rename(`${file}.new`, file);
    await waitFor("the file can be used again", () => unusable() === 0 || undefined);
  });

  test("prevents startup if it is missing or invalid", async () => {
    const open = (name: string) =>
      KnownUsers.open(name, {
        clock: systemClock,
        telemetry,
        secret: new ClusterSecret(undefined),
      });
    await expect(open(join(folder, "none"))).rejects.toThrow(/--users .*none: ENOENT/);
    await writeFile(file, '{"users": {"a": {"role": "root"}}}');
    await expect(open(file)).rejects.toThrow(
      "the role of 'a' must be one of reader, writer, operator",
    );
  });
});

test("an unauthenticated request that is meant for another cluster gets a 503 instead of a 401", async () => {
  const response = await fetchFrom(api, "/v1/kv/default/k", {
    headers: { "quorate-cluster": "other" },
  });
  expect(await response.json()).toMatchObject({ status: 503, reason: "other-cluster" });
});

// A lease is a key with a TTL. A conditional write with a TTL renews it, and a conditional delete releases it.
test.for([
  ["PUT", "?ttl=10", false],
  ["PATCH", "?ttl=10", false],
  ["DELETE", "", false],
  ["PUT", "", true],
] as const)(
  "the rate limit exempts lease renewals and releases, but not other writes (%s k%s with If-Match, limited: %s)",
  async ([method, query, isLimited]) => {
    const token = await addUser(
      "holder",
      "--role",
      "writer",
      "--all-buckets",
      "--requests-per-second",
      "1",
    );
    const authorization = `Bearer ${token}`;
    // At one request per second, this batch exhausts the limit for minutes.
    const operations = Array.from({ length: 256 }, () => ({
      op: "get",
      bucket: "default",
      key: "k",
    }));
    const body = JSON.stringify({ operations });
    await fetchFrom(api, "/v1/batch", { method: "POST", headers: { authorization }, body });
    const headers = { authorization, "if-match": '"a"' };
    const { status } = await fetchFrom(api, `/v1/kv/default/k${query}`, { method, headers });
    expect(status === 429).toBe(isLimited);
  },
);

test.for([
  ["a client's renewal", "PUT", "?ttl=10", "text/plain; lease=10; token=7", "PUT"],
  ["a renewal with ?lease", "PUT", "?ttl=10&lease", "text/plain", "PUT"],
  ["a client's release", "DELETE", "", "text/plain; lease=10", "DELETE"],
  ["a conditional touch", "PATCH", "?ttl=10", "text/plain", "DELETE"],
] as const)(
  "a flood of other conditional writes leaves room for %s",
  async ([, method, query, type, floodMethod]) => {
    const token = await addUser(
      "holder",
      "--role",
      "writer",
      "--all-buckets",
      "--requests-per-second",
      "1",
    );
    const headers = { authorization: `Bearer ${token}`, "if-match": '"a"' };
    const flooded = `/v1/kv/default/old${floodMethod === "PUT" ? "?ttl=10" : ""}`;
    while ((await fetchFrom(api, flooded, { method: floodMethod, headers })).status !== 429);
    const lease = { method, headers: { ...headers, "content-type": type } };
    expect((await fetchFrom(api, `/v1/kv/default/lock${query}`, lease)).status).not.toBe(429);
  },
);

test("the records that a listing scans delay the user's listings, but no other request", async () => {
  await api.drain();
  const page = { keys: [], cursor: undefined, quorum: { needed: 2, acked: 2, epoch: 1 } };
  // All 10 listings run before one pays, and each then pays one second of the rate.
  const listings: (() => void)[] = [];
  const list = (): Promise<ListResult> =>
    new Promise((resolve) => listings.push(() => resolve({ ...page, work: 50_000 })));
  api = await startApi({ users, operations: { list } });
  const token = await addUser(
    "consumer",
    "--role",
    "reader",
    "--all-buckets",
    "--requests-per-second",
    "20",
  );
  const poll = () =>
    fetchFrom(api, "/v1/kv/default/?prefix=", { headers: { authorization: `Bearer ${token}` } });
  const responses = Array.from({ length: 10 }, poll);
  await expect.poll(() => listings.length, { timeout: 60_000 }).toBe(10);
  for (const finish of listings) finish();
  await Promise.all(responses);
  const { status, headers } = await poll();
  expect([status, Number(headers.get("retry-after")) <= 11]).toEqual([429, true]);
  const read = { headers: { authorization: `Bearer ${token}` } };
  expect((await fetchFrom(api, "/v1/kv/default/k", read)).status).not.toBe(429);
});

test("each operation of a batch counts towards the user's rate limit, which blocks only that user's data requests", async () => {
  const other = await addUser("other", "--role", "writer", "--all-buckets");
  const shop = await addUser(
    "shop",
    "--role",
    "writer",
    "--all-buckets",
    "--requests-per-second",
    "1",
  );
  const send = (token: string, path: string, operations?: readonly object[]) =>
    fetchFrom(api, path, {
      headers: { authorization: `Bearer ${token}` },
      ...(operations && { method: "POST", body: JSON.stringify({ operations }) }),
    });
  const write = { op: "put", bucket: "default", key: "k", value: "v", writeId: "w" };
  expect(
    (
      await send(
        shop,
        "/v1/batch",
        Array.from({ length: 256 }, () => write),
      )
    ).status,
  ).toBe(207);
  for (const path of ["/v1/kv/default/k", "/v1/kv/default/?prefix=", "/v1/changes/default"]) {
    const { status, headers } = await send(shop, path);
    // At one request per second, the batch has used up several minutes of the limit.
    expect([status, Number(headers.get("retry-after")) > 100]).toEqual([429, true]);
  }
  // A rejected retry has an unknown outcome, because its first attempt may have been applied.
  for (const [attempt, outcome] of [
    [1, "not-applied"],
    [2, "unknown"],
  ]) {
    const response = await send(shop, "/v1/batch", [{ ...write, attempt }]);
    expect(await response.json()).toMatchObject({ code: "rate-limited", outcome });
  }
  expect((await send(shop, "/v1/buckets")).status).toBe(200);
  expect((await send(other, "/v1/batch", [write])).status).toBe(207);
  await kv(["user", "set", "shop", "--requests-per-second", "none", "--users", file]);
  await waitFor(
    "the limit to be lifted",
    async () => (await send(shop, "/v1/batch", [write])).ok || undefined,
  );
});

test("status reports, including those of peers, list only the mirrors of the buckets that the user may read in full", async () => {
  const mirrors = ["carts", "orders"].map((bucket) => mirrorStatusOf({ bucket }));
  const peer = { node: parseNodeId("n2"), report: utf8(JSON.stringify({ status: { mirrors } })) };
  await api.drain();
  api = await startApi({ users, view: { mirrors, reports: async () => [peer] } });
  const token = await addUser("shop", "--grant", "read:carts", "--grant", "read:orders/shop/");
  const bucketsIn = async (path: string): Promise<readonly string[] | null> => {
    const response = await fetchFrom(api, path, { headers: { authorization: `Bearer ${token}` } });
    return (await response.text()).match(/(?<="bucket": ?")\w+/g);
  };
  expect(await bucketsIn("/v1/cluster")).toEqual(["carts"]);
  // Once in this node's report, and once in n2's.
  expect(await bucketsIn("/v1/nodes")).toEqual(["carts", "carts"]);
});
