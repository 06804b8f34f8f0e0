import assert from "node:assert/strict";
import {
  cursorText,
  identityOfCursor,
  parseCursor,
  type CursorScope,
} from "../../../../src/core/changes/change-cursor.ts";
import { base64url, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import { encodeSiteRequest } from "../../../../src/core/messages/mirror.ts";
import { FORMAT_RELEASE } from "../../../../src/core/releases/release.ts";
import { MODES, type Mode, type Tenant } from "./tenant.ts";

// How the property uses each path of docs/openapi.yaml, and what a user who is no operator may do there.

interface Call {
  readonly method: string;
  readonly path: string;
}

type RouteCase = (tenant: Tenant, call: Call) => Promise<unknown>;

interface Page {
  readonly keys?: readonly { readonly key: string }[];
  readonly versions?: readonly { readonly key: string }[];
  readonly folders?: readonly object[];
  readonly changes?: readonly { readonly key: string }[];
  readonly count?: number;
  readonly cursor: string | null;
  readonly current?: boolean;
}

const operatorOnly: RouteCase = (tenant, call) =>
  tenant.observe(false, filled(tenant, call).request);

export const ROUTE_CASES: Readonly<Record<string, RouteCase>> = {
  "/v1/kv/{bucket}/": times(12, list),
  "/v1/kv/{bucket}/{key}": times(4, useKey),
  "/v1/kv64/{bucket}/{key}": times(2, useKey),
  "/v1/batch": times(3, batch),
  "/v1/transaction": times(10, transact),
  "/v1/transaction/read": times(4, readAtomically),
  "/v1/changes/{bucket}": times(6, follow),
  "/v1/history/{bucket}": times(4, useHistory),
  "/v1/buckets": showsBuckets((tenant, mode) => tenant.mayUse(mode)),
  "/v1/buckets/{bucket}": ofBucket((tenant, mode, method) => isRead(method) && tenant.mayUse(mode)),
  "/v1/routing/{bucket}": ofBucket((tenant, mode) => tenant.mayUse(mode), { isRecorded: false }),
  "/v1/cluster": showsBuckets((tenant, mode) => tenant.mayUse(mode)),
  "/v1/nodes": showsBuckets((tenant, mode) => tenant.mayUse(mode)),
  "/v1/usage": showsBuckets((tenant, mode) => tenant.mayReadAll(mode)),
  "/metrics": showsBuckets((tenant, mode) => tenant.mayReadAll(mode), { mayLag: true }),
  "/v1/mirrors": anyoneReads,
  "/v1/mirrors/{bucket}": ofBucket(
    (tenant, mode, method) => isRead(method) && tenant.mayReadAll(mode),
  ),
  "/v1/mirrors/{bucket}/replication": ofBucket(
    (tenant, mode, method) => (isRead(method) ? tenant.mayUse(mode) : tenant.mayReadAll(mode)),
    { body: encodeSiteRequest({ kind: "state" }), isRecorded: false },
  ),
  "/v1/mirrors/{bucket}/differences": operatorOnly,
  "/v1/mirrors/{bucket}/recent": operatorOnly,
  "/v1/members": anyoneReads,
  "/v1/members/{id}": operatorOnly,
  "/v1/plan": operatorOnly,
  "/v1/plan/limit": anyoneReads,
  "/v1/users": operatorOnly,
  "/v1/users/export": operatorOnly,
  "/v1/user/{name}": operatorOnly,
  "/v1/upgrade/{release}": operatorOnly,
  "/v1/dev/{node}": absent,
  "/v1/dev-network": absent,
  "/v1/debug/cpu-profile": operatorOnly,
  "/v1/debug/heap-profile": operatorOnly,
  "/v1/debug/activity": operatorOnly,
  "/v1/debug/state": operatorOnly,
  "/v1/repair": anyoneReads,
  "/v1/compaction": operatorOnly,
  "/v1/pause": operatorOnly,
  "/v1/pause/keys": operatorOnly,
  "/v1/pause/changes": operatorOnly,
  "/v1/errors/{code}": anyoneReads,
  "/livez": anyoneReads,
  "/readyz": anyoneReads,
};

function times(count: number, routeCase: RouteCase): RouteCase {
  return async (tenant, call) => {
    for (let done = 0; done < count; done++) await routeCase(tenant, call);
  };
}

function isRead(method: string): boolean {
  return method === "GET" || method === "HEAD";
}

function filled(tenant: Tenant, { method, path }: Call, mode = tenant.pickMode()) {
  const target = path
    .replace("{bucket}", tenant.bucket(mode))
    .replace("{name}", tenant.world.name)
    .replace("{release}", FORMAT_RELEASE)
    .replace("{code}", "forbidden")
    .replace(/\{(id|node)\}/, "n1");
  return { mode, request: { method, target } };
}

/** The response tells of the whole node, and names no bucket. */
async function anyoneReads(tenant: Tenant, call: Call): Promise<void> {
  const { body } = await tenant.send(isRead(call.method), filled(tenant, call).request);
  assert.doesNotMatch(body, /-(lww|strong|siblings)\b/, call.path);
}

/** Only the nodes of `kv dev` have the route. */
async function absent(tenant: Tenant, call: Call): Promise<void> {
  assert.equal((await tenant.send(true, filled(tenant, call).request)).status, 404);
}

function ofBucket(
  isAllowed: (tenant: Tenant, mode: Mode, method: string) => boolean,
  { body, isRecorded = true }: { body?: Uint8Array; isRecorded?: boolean } = {},
): RouteCase {
  return async (tenant, call) => {
    for (const mode of MODES) {
      const { request } = filled(tenant, call, mode);
      const sent = body === undefined || isRead(call.method) ? request : { ...request, body };
      await tenant[isRecorded ? "observe" : "send"](isAllowed(tenant, mode, call.method), sent);
    }
  };
}

/** @param mayLag a bucket is missing until the node has counted its keys */
function showsBuckets(
  isShown: (tenant: Tenant, mode: Mode) => boolean,
  { mayLag = false } = {},
): RouteCase {
  return async (tenant, call) => {
    const { body } = await tenant.send(true, filled(tenant, call).request);
    if (call.method === "HEAD") return;
    const named = new Set(body.match(/world\w+-(?:lww|strong|siblings)/g));
    const own = new Set(MODES.filter((it) => isShown(tenant, it)).map((it) => tenant.bucket(it)));
    assert.deepEqual(named, mayLag ? named.intersection(own) : own, call.path);
    assert.doesNotMatch(body, /^kv_stored_/m);
  };
}

function query(parameters: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined);
  return `?${new URLSearchParams(given as [string, string][]).toString()}`;
}

async function useKey(tenant: Tenant, { method, path }: Call): Promise<void> {
  const mode = tenant.pickMode();
  const key = tenant.pickKey(mode);
  const encoded = path.includes("kv64") ? base64url(utf8(key)) : encodeURI(key);
  const target = path.replace("{bucket}", tenant.bucket(mode)).replace("{key}", encoded);
  const variants: Readonly<Record<string, readonly string[]>> = {
    GET: ["", "", "?at=0s+ago", "?wait&timeout=20", "?explain", "?explain=placement"],
    PUT: ["", "?ttl=600"],
    PATCH: ["?ttl=600"],
    POST: ["?increment=1"],
  };
  const variant = tenant.pick(variants[method] ?? [""]);
  const isAllowed =
    !variant.includes("explain") && tenant.may(isRead(method) ? "read" : "write", mode, key);
  // A failed condition tells the key's ETag.
  const conditions = [{}, {}, { "if-match": '"other"' }, { "if-none-match": "*" }];
  const headers = isRead(method) || mode !== "strong" ? {} : tenant.pick(conditions);
  const body = method === "PUT" ? { body: "7" } : {};
  await tenant.observe(isAllowed, { method, target: target + variant, headers, ...body });
}

async function batch(tenant: Tenant, { method, path }: Call): Promise<void> {
  const drawn = Array.from({ length: 8 }, () => {
    const mode = tenant.pickMode();
    const key = tenant.pickKey(mode);
    const fields = tenant.pick([
      { op: "get" },
      { op: "get" },
      { op: "put", value: "8" },
      { op: "delete" },
      { op: "increment" },
      { op: "touch", ttl: 600 },
    ]);
    const isAllowed = tenant.may(fields.op === "get" ? "read" : "write", mode, key);
    return { isAllowed, operation: { ...fields, bucket: tenant.bucket(mode), key } };
  });
  const body = JSON.stringify({ operations: drawn.map(({ operation }) => operation) });
  const response = await tenant.observe(true, { method, target: path, body });
  const { results } = JSON.parse(response.body) as { results: { status: number }[] };
  assert.deepEqual(
    results.map(({ status }) => status !== 403),
    drawn.map(({ isAllowed }) => isAllowed),
    body,
  );
}

function strongKeys(tenant: Tenant): readonly string[] {
  const length = tenant.pick([1, 2, 3]);
  return [...new Set(Array.from({ length }, () => tenant.pickKey("strong")))];
}

async function transact(tenant: Tenant, { method, path }: Call): Promise<void> {
  const operations = strongKeys(tenant).map((key) => ({
    bucket: tenant.bucket("strong"),
    key,
    ...tenant.pick([
      { op: "check", ifNoneMatch: "*" },
      { op: "check", ifMatch: '"other"' },
      { op: "put", value: "9" },
      { op: "delete" },
      { op: "increment", max: 0 },
    ]),
  }));
  const isAllowed = operations.every(({ op, key }) =>
    tenant.may(op === "check" ? "read" : "write", "strong", key),
  );
  const request = { method, target: path, body: JSON.stringify({ operations }) };
  // Of several checks that fail, any may be reported.
  tenant.record(request.body, (await tenant.send(isAllowed, request)).status < 400);
}

async function readAtomically(tenant: Tenant, { method, path }: Call): Promise<void> {
  const keys = strongKeys(tenant).map((key) => ({ bucket: tenant.bucket("strong"), key }));
  const isAllowed = keys.every(({ key }) => tenant.may("read", "strong", key));
  await tenant.observe(isAllowed, { method, target: path, body: JSON.stringify({ keys }) });
}

/** Follows the cursors to the end, sometimes from one that was issued for another range. */
async function list(tenant: Tenant, call: Call): Promise<void> {
  const { mode, request } = filled(tenant, call);
  const range = tenant.pickRange(mode);
  const kind = tenant.pick([
    {},
    { values: "" },
    { metadata: "" },
    { delimiter: "/" },
    { count: "" },
  ]);
  const parameters = {
    ...range,
    ...kind,
    ...tenant.pick([{}, { reverse: "" }]),
    limit: "count" in kind ? undefined : tenant.pick(["2", "1000"]),
  };
  const isAllowed = tenant.mayList(mode, range);
  const first = { ...request, target: request.target + query(parameters) };
  if (!isAllowed || call.method === "HEAD") {
    await tenant.observe(isAllowed, first);
    return;
  }
  const pages: Page[] = [];
  do {
    const target =
      request.target + query({ ...parameters, cursor: pages.at(-1)?.cursor ?? undefined });
    const { status, body } = await tenant.send(true, { target });
    assert.equal(status, 200, `${target} got ${body}`);
    pages.push(JSON.parse(body) as Page);
  } while (pages.at(-1)?.cursor !== null);
  const keys = pages.flatMap((page) => page.keys ?? []);
  checkReadable(tenant, mode, keys);
  const count = pages.reduce((sum, page) => sum + (page.count ?? 0), 0);
  tenant.record(first.target, [keys, pages.flatMap(({ folders = [] }) => folders), count]);
}

/** The versions of a key or a prefix, a listing at a moment, or a purge. */
async function useHistory(tenant: Tenant, call: Call): Promise<void> {
  const { mode, request } = filled(tenant, call);
  const [key, prefix] = [tenant.pickKey(mode), tenant.pickPrefix(mode)];
  const mayList = tenant.mayList(mode, { prefix });
  const ofKey = request.target + query({ key, values: "" });
  if (call.method === "DELETE") {
    await tenant.observe(false, { ...request, target: request.target + query({ key }) });
    return;
  }
  const listing = `/v1/kv/${tenant.bucket(mode)}/${query({ prefix, values: "", at: "0s ago" })}`;
  for (const [target, isAllowed] of [
    [ofKey, tenant.may("read", mode, key)],
    [request.target + query({ prefix, values: "" }), mayList],
    [listing, mayList],
  ] as const) {
    const { status, body } = await tenant.send(isAllowed, { ...request, target });
    if (!isAllowed || call.method === "HEAD") continue;
    assert.equal(status, 200, `${target} got ${body}`);
    const { keys = [], versions = keys } = JSON.parse(body) as Page;
    checkReadable(tenant, mode, versions);
    // Whether the writes of one batch share a round, and so a version, depends on timing.
    tenant.record(target, [...new Set(versions.map((one) => one.key))]);
  }
}

/** Reads a feed from its snapshot, from its log, or from a cursor that the user has written itself. */
async function follow(tenant: Tenant, call: Call): Promise<void> {
  const { mode, request } = filled(tenant, call);
  const prefix = tenant.pickPrefix(mode);
  const from = tenant.pick(["snapshot", "log", "key"] as const);
  const after = from === "key" ? tenant.pick(["a", tenant.pickKey(mode)]) : undefined;
  const isAllowed = tenant.mayList(mode, { prefix });
  let since = from === "snapshot" ? undefined : writtenCursor(tenant, mode, { prefix, after });
  // A stream is checked like a page, and a HEAD ends it.
  const headers = call.method === "HEAD" ? { accept: "text/event-stream" } : {};
  const latest = new Map<string, object>();
  for (;;) {
    const target = request.target + query({ prefix, since, values: "" });
    const { status, body } = await tenant.send(isAllowed, { ...request, target, headers });
    if (status !== 200 || call.method === "HEAD") return tenant.record(prefix, status);
    const { changes = [], cursor, current } = JSON.parse(body) as Page;
    checkReadable(tenant, mode, changes);
    for (const change of changes) latest.set(change.key, change);
    if (current === true) break;
    since = cursor ?? undefined;
  }
  tenant.record(
    `feed of ${prefix} from ${from}`,
    [...latest.keys()].toSorted().map((key) => latest.get(key)),
  );
}

/** A feed's cursor is not signed. @param after the key at which it resumes a snapshot */
function writtenCursor(
  tenant: Tenant,
  mode: Mode,
  { prefix, after }: { readonly prefix: string; readonly after: string | undefined },
): string {
  const issued = tenant.world.firstCursors.get(mode) ?? "";
  const finalisation = { release: FORMAT_RELEASE, identity: identityOfCursor(issued) ?? "" };
  const scopeOf = (text: string): CursorScope => ({
    feed: { bucket: parseBucketName(tenant.bucket(mode)), prefix: utf8(text) },
    clusterConfig: { finalisation },
    members: [parseNodeId("n1")],
  });
  const cursor = parseCursor(scopeOf(""), issued);
  if (after === undefined) return cursorText(scopeOf(prefix), cursor);
  const { deliveredUpTo } = cursor;
  const snapshot = { deliveredUpTo, after: parseKey(utf8(after)), hasCopy: false };
  return cursorText(scopeOf(prefix), { ...cursor, snapshot });
}

function checkReadable(
  tenant: Tenant,
  mode: Mode,
  keys: readonly { readonly key: string }[],
): void {
  for (const { key } of keys) assert.ok(tenant.may("read", mode, key), `the key ${key} was shown`);
}
