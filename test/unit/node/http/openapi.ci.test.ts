// Checks docs/openapi.yaml against the server: every response must match it, and every response in it must occur.
// An operation is one method on one path, and `$id` in a title is its operationId. Requests go to a healthy single
// node unless `on` names another. `failingNode(error)` is an HTTP API whose operations all throw that error.
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { Validator } from "@seriousme/openapi-schema-validator";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PROPERTIES } from "../../../../src/core/buckets/bucket-properties.ts";
import { base64url, utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { ERRORS, isErrorCode, KvError } from "../../../../src/core/errors.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import type { Key } from "../../../../src/core/ids.ts";
import { encodeSiteRequest } from "../../../../src/core/messages/mirror.ts";
import { FORMAT_RELEASE } from "../../../../src/core/releases/release.ts";
import { ROUTES } from "../../../../src/node/http/routes/routes.ts";
import {
  parseRaw,
  send,
  type RawRequest,
  type RawResponse,
} from "../../../support/http/raw-http.ts";
import { repeatsTitle } from "../../../support/wording.ts";
import { OpenApiDocument, type Operation, type Parameter } from "./openapi-document.ts";
import {
  failingNode,
  nodeWithChangeFeed,
  fullNode,
  nodeWithoutDev,
  nodeWithoutQuorum,
  planningNode,
  realNode,
  type TestNode,
} from "./openapi-worlds.ts";

const api = new OpenApiDocument();
const { operations } = api;
const KEY_OPERATIONS = operations.filter(({ path }) => path.includes("{key}"));
const READS = ["GET", "HEAD"];
const WRITES = ["PUT", "DELETE"];
/** Administrative routes accept bodies of up to 16 KiB. */
const OVERSIZED_BODY = " ".repeat(17 * 1024);
const SIBLINGS_TYPE = "application/vnd.kv.siblings+json";

type RequestOverrides = Partial<Omit<RawRequest, "port" | "target">> & {
  readonly bucket?: string;
  readonly key?: string;
  readonly code?: string;
  /** A member id. */
  readonly id?: string;
  readonly release?: string;
  readonly query?: string;
};

/** Sends a valid request for this operation, with the given overrides. */
function callOperation(
  operation: Operation,
  port: number,
  overrides: RequestOverrides = {},
): Promise<RawResponse> {
  const {
    bucket = isUpdate(operation) ? "strong" : "default",
    key = "a/key ü",
    code = "overloaded",
    id = "n1",
    ...others
  } = overrides;
  const brief = operation.parameters.some(({ name }) => name === "seconds") ? "?seconds=0.01" : "";
  const { query: input = brief, release = FORMAT_RELEASE, ...rest } = others;
  const query = withRequired(operation, input);
  const { method, path } = operation;
  const written = path.startsWith("/v1/kv64/")
    ? base64url(utf8(key))
    : encodeURIComponent(key).replaceAll("%2F", "/");
  const filled = path
    .replace("{bucket}", bucket)
    .replace("{key}", written)
    .replace("{code}", code)
    .replace("{id}", id)
    .replace("{node}", id)
    .replace("{release}", release);
  const body = bodyOf(operation);
  return send({
    port,
    method,
    target: filled + query,
    ...(body !== undefined && { body }),
    ...rest,
  });
}

// Whether the operation changes a key's TTL (touch, a PATCH) or increments it (a POST).
function isUpdate({ id }: Operation): boolean {
  return /^(touch|increment)Key/.test(id);
}

// Adds the query parameter that a listing, a touch or an increment requires, unless it is there already.
function withRequired(operation: Operation, query: string): string {
  if (operation.path === "/v1/kv/{bucket}/" && query === "") return "?prefix=";
  if (operation.path.startsWith("/v1/history/") && !/[?&](key|prefix)=/.test(query))
    return `${query === "" ? "?" : `${query}&`}key=k`;
  if (!isUpdate(operation)) return query;
  const name = operation.method === "PATCH" ? "ttl" : "increment";
  if (query.includes(`${name}=`)) return query;
  return `${query === "" ? "?" : `${query}&`}${name}=60`;
}

function bodyOf({ method, path }: Operation): string | undefined {
  if (path === "/v1/dev-network") return '{"action": "heal"}';
  if (path === "/v1/plan/limit") return method === "PUT" ? '{"bytesPerSecond": null}' : undefined;
  if (path === "/v1/users" && method === "PUT") {
    const tokenSha256 = "0".repeat(64);
    return JSON.stringify({
      revision: 0,
      enable: true,
      users: { ada: { role: "operator", tokenSha256 } },
    });
  }
  if (path === "/v1/plan") return method === "POST" ? '{"leave": ["n1"]}' : undefined;
  if (path.includes("{node}")) return '{"action": "resume"}';
  if (path === "/v1/pause/changes") return '{"since": {}}';
  if (path === "/v1/batch") return '{"operations": []}';
  if (path === "/v1/transaction")
    return '{"operations": [{"op": "delete", "bucket": "strong", "key": "k"}]}';
  if (path === "/v1/transaction/read") return '{"keys": [{"bucket": "strong", "key": "k"}]}';
  if (path.endsWith("/replication")) return utf8Text(encodeSiteRequest({ kind: "state" }));
  if (path === "/v1/mirrors/{bucket}" && method === "POST") return '{"action": "pause"}';
  if (path === "/v1/mirrors" && method === "POST")
    return '{"action": "cancel-promotion", "buckets": ["default"]}';
  if (method !== "PUT") return undefined;
  if (path.includes("{release}")) return undefined;
  if (path.includes("{id}")) return '{"address": "127.0.0.1:2"}';
  return path.includes("{key}") ? "value" : "{}";
}

describe("docs/openapi.yaml", () => {
  test("is an OpenAPI 3.1 document by the official schema", async () => {
    const validator = new Validator();
    const { valid, errors } = await validator.validate(structuredClone(api.root));
    expect(errors).toBeUndefined();
    expect([valid, validator.version]).toEqual([true, "3.1"]);
  });

  test("has unique operation ids and no dangling $ref", () => {
    expect(new Set(operations.map(({ id }) => id)).size).toBe(operations.length);
    const refs = [...JSON.stringify(api.root).matchAll(/"\$ref":"#\/([^"]+)"/g)];
    const dangling = refs.filter(([, path = ""]) => {
      const steps = path.split("/");
      return (
        steps.reduce<unknown>(
          (at, step) => (at as Record<string, unknown> | undefined)?.[step],
          api.root,
        ) === undefined
      );
    });
    expect(dangling).toEqual([]);
  });

  test("has the server's routes and methods, and no others", () => {
    const described = operations.map(({ method, path }) => `${method} ${path}`);
    const served = ROUTES.flatMap(({ methods, path }) => methods.map((it) => `${it} ${path}`));
    expect(described.toSorted()).toEqual(served.toSorted());
  });

  test("lists each error code under its status, and read-unconfirmed also under 504", () => {
    const table = Object.entries(ERRORS).filter(([, { status }]) => status !== undefined);
    expect(api.schema("Problem")["x-error-codes"]).toEqual(
      Object.fromEntries(
        table.map(([code, { status, outcome, retry }]) => [code, { status, outcome, retry }]),
      ),
    );
    for (const status of new Set(table.map(([, spec]) => Number(spec.status)))) {
      expect([status, codesOf(status)]).toEqual([
        status,
        table
          .filter(
            ([code, spec]) =>
              spec.status === status || (status === 504 && code === CODE_ALSO_UNDER_504),
          )
          .map(([code]) => code)
          .toSorted(),
      ]);
    }
  });

  test("lists every bucket property", () => {
    const described = api.schema("BucketProperties")["properties"];
    expect(Object.keys(described as object)).toEqual(Object.keys(PROPERTIES));
  });
});

const CODE_ALSO_UNDER_504 = "read-unconfirmed";

function codesOf(status: number): readonly string[] {
  const [, { properties }] = api.schema(`Problem${status}`)["allOf"] as [
    unknown,
    { properties: { code: { enum: string[] }; status: { const: number } } },
  ];
  expect(properties.status.const).toBe(status);
  return properties.code.enum.toSorted();
}

describe("a real node", () => {
  let node: TestNode;
  // A node whose two peers are down.
  let isolated: TestNode;
  // A node whose disk is full.
  let full: TestNode;
  let shortTimeout: TestNode;
  /** Counts the responses seen, by operation and status. */
  const produced = new Map<string, number>();
  beforeAll(async () => {
    [node, isolated, full, shortTimeout] = await Promise.all([
      realNode(),
      nodeWithoutQuorum(),
      fullNode(),
      realNode({ clientHeadersTimeoutMs: "100" }),
    ]);
    for (const [bucket, properties] of Object.entries(BUCKETS)) {
      const body = JSON.stringify(properties);
      const target = `/v1/buckets/${bucket}`;
      await send({ port: node.port, method: "PUT", target, body });
    }
  });
  afterAll(async () => {
    for (const testNode of [node, isolated, full, shortTimeout])
      await testNode[Symbol.asyncDispose]();
  });

  // A blind write is one without a causal context.
  const BUCKETS = {
    siblings: { mode: "siblings", blindWrites: "sibling" },
    "one-sibling": { mode: "siblings", blindWrites: "sibling", siblingsMax: 1 },
    "needs-context": { mode: "siblings", blindWrites: "refuse" },
    strong: { mode: "strong" },
    history: { historySeconds: 3_600 },
  };

  /** Sends a request, validates the response against the document, and records it for the coverage test. */
  async function expectResponse(
    operation: Operation,
    status: number,
    overrides: RequestOverrides & { readonly on?: TestNode; readonly schema?: string } = {},
  ): Promise<RawResponse> {
    const { on = node, schema, ...rest } = overrides;
    return expectConforms(operation, status, await callOperation(operation, on.port, rest), schema);
  }

  function expectConforms(
    operation: Operation,
    status: number,
    response: RawResponse,
    schema?: string,
  ) {
    // Only the status is compared. The id and the body are there for the failure message.
    expect([operation.id, response.status, response.body.slice(0, 400)]).toEqual([
      operation.id,
      status,
      response.body.slice(0, 400),
    ]);
    expect(api.violations(operation, response, schema)).toEqual([]);
    expect(styleFaults(response)).toEqual([]);
    const id = `${operation.id} ${status}`;
    produced.set(id, (produced.get(id) ?? 0) + 1);
    return response;
  }

  const put = (operation: Operation): Operation => withMethod(operation, "PUT");
  const remove = (operation: Operation): Operation => withMethod(operation, "DELETE");

  describe.each(KEY_OPERATIONS.filter(({ method }) => READS.includes(method)))(
    "$id",
    (operation) => {
      test("returns the value with its metadata, and 304 for a matching ETag", async () => {
        const headers = { "content-type": "text/plain", "content-encoding": "x-none" };
        await expectResponse(put(operation), 204, { headers, query: "?ttl=60" });
        const response = await expectResponse(operation, 200);
        expect(response.headers).toMatchObject({ ...headers, "kv-expires-at": expect.any(String) });
        const etag = response.headers.etag ?? "";
        await expectResponse(operation, 304, { headers: { "if-none-match": etag } });
        await expectResponse(operation, 304, {
          headers: { "if-none-match": `"other", W/${etag}` },
        });
        await expectResponse(operation, 200, { headers: { "if-none-match": '"other"' } });
      });

      test("returns all siblings of a key, or the one that ?version selects", async () => {
        const key = `siblings of ${operation.id}`;
        await expectResponse(put(operation), 204, { bucket: "siblings", key });
        await expectResponse(put(operation), 204, { bucket: "siblings", key });
        const all = await expectResponse(operation, 300, { bucket: "siblings", key });
        const { etag = "" } = all.headers;
        const accept = { accept: SIBLINGS_TYPE };
        await expectResponse(operation, 200, { bucket: "siblings", key, headers: accept });
        await expectResponse(operation, 304, {
          bucket: "siblings",
          key,
          headers: { "if-none-match": etag },
        });
        if (operation.method === "HEAD") return;
        const [{ version }] = JSON.parse(all.body) as [{ version: string }];
        await expectResponse(operation, 200, {
          bucket: "siblings",
          key,
          query: `?version=${version}`,
        });
      });

      test("returns the documented schemas for ?explain", async () => {
        await expectResponse(operation, 200, { query: "?explain", schema: "Explanation" });
        await expectResponse(operation, 200, { query: "?explain=placement", schema: "Placement" });
        await expectResponse(operation, 200, {
          query: "?explain",
          on: isolated,
          schema: "Explanation",
        });
      });

      test("returns 404 for a missing key, a deleted key and a missing bucket", async () => {
        await expectResponse(operation, 404, { key: "nothing" });
        await expectResponse(operation, 404, { bucket: "siblings", key: "nothing" });
        await expectResponse(remove(operation), 204, { key: "gone" });
        const gone = await expectResponse(operation, 404, { key: "gone" });
        expect(gone.headers["kv-deleted"]).toBe("true");
        await expectResponse(operation, 404, { bucket: "none" });
      });

      test("rejects If-Match with 409", async () => {
        await expectResponse(operation, 409, { headers: { "if-match": "x" } });
      });

      test("reads from a strong bucket, and rejects the r parameter there", async () => {
        const overrides = { bucket: "strong", key: `read by ${operation.id}` };
        await expectResponse(operation, 404, overrides);
        const { headers } = await expectResponse(put(operation), 204, overrides);
        const { headers: read } = await expectResponse(operation, 200, overrides);
        expect(read.etag).toBe(headers.etag);
        await expectResponse(operation, 304, {
          ...overrides,
          headers: { "if-none-match": String(headers.etag) },
        });
        await expectResponse(operation, 409, { ...overrides, query: "?r=1" });
        await expectResponse(operation, 200, { ...overrides, query: "?explain" });
      });
    },
  );

  describe.each(KEY_OPERATIONS.filter(({ method }) => WRITES.includes(method)))(
    "$id",
    (operation) => {
      test("returns 204, with a causal context in a siblings bucket", async () => {
        await expectResponse(operation, 204);
        const earlier = await expectResponse(put(operation), 204, { bucket: "siblings" });
        const headers = { "kv-context": String(earlier.headers["kv-context"]) };
        const response = await expectResponse(operation, 204, { bucket: "siblings", headers });
        expect(response.headers["kv-context"]).toBeDefined();
      });

      test("rejects invalid writes with the documented 4xx statuses", async () => {
        await expectResponse(operation, 400, {
          headers: { "kv-context": "AAAA" },
          bucket: "siblings",
        });
        await expectResponse(operation, 404, { bucket: "none" });
        await expectResponse(operation, 409, { headers: { "if-none-match": "*" } });
        const key = `narrow ${operation.id}`;
        await expectResponse(put(operation), 204, { bucket: "one-sibling", key });
        // A delete leaves no sibling, but needs a context.
        await expectResponse(operation, operation.method === "PUT" ? 409 : 428, {
          bucket: "one-sibling",
          key,
        });
        await expectResponse(operation, 428, { bucket: "needs-context" });
        // Reusing a write id for a different write gives 422.
        const headers = { "kv-write-id": `id-of-${operation.id}` };
        await expectResponse(put(operation), 204, { headers, body: "one" });
        const body = operation.method === "PUT" ? { body: "other" } : {};
        await expectResponse(operation, 422, { headers, ...body });
        if (operation.method !== "PUT") return;
        await expectResponse(operation, 413, { body: "x".repeat(1024 * 1024 + 1) });
        // A resumed upload (curl -C 5 -T). If it were stored, the fragment would replace the whole value.
        await expectResponse(operation, 400, { headers: { "content-range": "bytes 5-9/10" } });
      });

      test("in a strong bucket, succeeds if its precondition holds and otherwise returns 412 with the current ETag", async () => {
        const overrides = { bucket: "strong", key: `written by ${operation.id}` };
        const absent = { ...overrides, headers: { "if-none-match": "*" } };
        const { etag = "" } = (await expectResponse(put(operation), 204, absent)).headers;
        const unmet = await expectResponse(operation, 412, absent);
        expect(unmet.headers.etag).toBe(etag);
        expect(JSON.parse(unmet.body)).toMatchObject({
          etag,
          writeId: unmet.headers["kv-write-id"],
        });
        await expectResponse(operation, 412, { ...overrides, headers: { "if-match": '"other"' } });
        await expectResponse(operation, 412, {
          ...overrides,
          headers: { "if-match": `W/${etag}` },
        });
        await expectResponse(operation, 412, {
          ...overrides,
          headers: { "if-none-match": `"a", W/${etag}` },
        });
        await expectResponse(operation, 400, { ...overrides, headers: { "if-match": "unquoted" } });
        await expectResponse(operation, 409, { ...overrides, query: "?w=1" });
        await expectResponse(operation, 204, {
          ...overrides,
          headers: { "if-match": `"other", ${etag}` },
        });
        await expectResponse(remove(operation), 204, overrides);
        const gone = await expectResponse(operation, 412, {
          ...overrides,
          headers: { "if-match": "*" },
        });
        expect(gone.headers.etag).toBeUndefined();
      });

      test("returns 507 if the disk is full", async () => {
        await expectResponse(operation, 507, { on: full });
      });
    },
  );

  describe.each(KEY_OPERATIONS.filter(isUpdate))("$id", (operation) => {
    const successStatus = operation.method === "PATCH" ? 204 : 200;

    test("updates a value of a strong bucket if its condition holds", async () => {
      const key = `updated by ${operation.id}`;
      const stored = { bucket: "strong", key, body: "1", query: "?ttl=60" };
      const { etag = "" } = (await expectResponse(put(operation), 204, stored)).headers;
      const conditional = { key, headers: { "if-match": etag } };
      const { headers } = await expectResponse(operation, successStatus, conditional);
      expect(headers["kv-expires-at"]).toBeDefined();
      await expectResponse(operation, 412, conditional);
      // Reusing a write id with a different parameter gives 422.
      const reused = { key, headers: { "kv-write-id": `id-${operation.id}`, "kv-attempt": "1" } };
      await expectResponse(operation, successStatus, reused);
      const query = operation.method === "PATCH" ? "?ttl=none" : "?increment=2";
      await expectResponse(operation, 422, { ...reused, query });
      if (operation.method === "POST")
        await expectResponse(operation, 409, { key, query: "?max=0" });
    });

    test("is rejected in a non-strong bucket, in a missing bucket and on a full disk", async () => {
      await expectResponse(operation, 409, { bucket: "default" });
      await expectResponse(operation, 404, { bucket: "none" });
      await using on = await failingNode(new KvError("no-space", "it fails"));
      await expectResponse(operation, 507, { on });
    });
  });

  test("returns 503 for bucket, key and member operations while its peers are down", async () => {
    // Routing is a hint, which a node gives from its own configuration.
    const needOthers = operations.filter(
      ({ id, path }) => id !== "getRouting" && /\{(bucket|id)\}/.test(path),
    );
    await Promise.all(needOthers.map((it) => expectResponse(it, 503, { on: isolated })));
  });

  test.each(["listKeys", "headKeys"])("%s lists keys by prefix, with pagination", async (id) => {
    const [operation, bucket] = [operationById(id), "siblings"];
    for (const key of ["list/a", "list/b", "list/\xff"]) {
      await expectResponse(operationById("putKey"), 204, { bucket, key });
    }
    const query = "?prefix=list%2F&limit=2";
    await expectResponse(operation, 200, { bucket, query });
    await expectResponse(operation, 200, { bucket });
    await expectResponse(operation, 400, { bucket, query: "?r=1" });
    await expectResponse(operation, 400, { bucket, query: "?cursor=AAAA" });
    await expectResponse(operation, 404, { bucket: "none" });
    await expectResponse(operation, 409, { headers: { "if-match": "x" } });
    if (operation.method === "HEAD") return;
    const { body } = await expectResponse(operation, 200, { bucket, query });
    const { keys, cursor } = JSON.parse(body) as { keys: unknown[]; cursor: string };
    expect(keys).toEqual([{ key: "list/a" }, { key: "list/b" }]);
    await expectResponse(operation, 200, { bucket, query: `${query}&cursor=${cursor}` });
  });

  test.each(["getChanges", "headChanges"])("%s returns the change feed", async (id) => {
    const operation = operationById(id);
    const version = (text?: string) => {
      const content = text === undefined ? undefined : { value: utf8(text) };
      const actor = "a".repeat(24);
      return { timestamp: timestampOfMs(1_800_000_000_000), writeId: "w", actor, content } as never;
    };
    const changeOf = (key: string, overrides: object) => ({
      key: Buffer.from(key, "latin1") as Uint8Array as Key,
      version: version("v"),
      expired: false,
      siblings: [],
      ...overrides,
    });
    await using on = await nodeWithChangeFeed([
      changeOf("value", {}),
      changeOf("\xff", { expired: true }),
      changeOf("deleted", { version: version() }),
      changeOf("both", { siblings: [version("v"), version("w")] }),
      changeOf("forgotten", { version: undefined }),
    ]);
    await expectResponse(operation, 200, { on });
    await expectResponse(operation, 200, { on, query: "?values" });
    await expectResponse(operation, 200, { on, headers: { accept: "text/event-stream" } });
    await expectResponse(operation, 410, { on, query: "?since=AAAA" });
    const body = '{"since":{"default":"AAAA"}}';
    await expectResponse(operationById("readInPause"), 410, { on, body });
    // The default bucket has its change feed turned off.
    await expectResponse(operation, 409);
    await expectResponse(operation, 404, { bucket: "none" });
  });

  test("runs batches", async () => {
    const batch = operationById("batch");
    const operations = [
      { op: "put", bucket: "siblings", key: "of a batch", value: "1", contentType: "text/plain" },
      { op: "get", bucket: "siblings", key: "of a batch" },
      { op: "get", key: "nothing" },
      { op: "nonsense" },
    ];
    const { body } = await expectResponse(batch, 207, { body: JSON.stringify({ operations }) });
    const { results } = JSON.parse(body) as { results: readonly { status: number }[] };
    expect(results.map(({ status }) => status)).toEqual([204, expect.any(Number), 404, 400]);
    await expectResponse(batch, 400, { body: "[]" });
    await expectResponse(batch, 409, { headers: { "if-match": "*" } });
    // A batch may have 256 operations.
    const many = Array.from({ length: 257 }, () => ({ op: "get", key: "k" }));
    await expectResponse(batch, 413, { body: JSON.stringify({ operations: many }) });
  });

  test("accepts exactly the documented fields in a batch operation", async () => {
    const operations = ["get", "put", "delete", "touch", "increment"].map((op) => ({
      op,
      unheardOf: "",
    }));
    const { body } = await expectResponse(operationById("batch"), 207, {
      body: JSON.stringify({ operations }),
    });
    // The error for an unknown field lists the fields that are accepted.
    const acceptedFields = [
      ...body.matchAll(/'unheardOf' is not accepted: an? \w+ takes ([\w, ]+)/g),
    ];
    expect(acceptedFields).toHaveLength(operations.length);
    const fields = new Set(acceptedFields.flatMap(([, list = ""]) => list.split(", ")));
    expect(new Set(Object.keys(api.schema("BatchOperation")["properties"] ?? {}))).toEqual(fields);
  });

  test("runs transactions and atomic reads", async () => {
    const transact = (status: number, one: object, headers = {}) => {
      const body = JSON.stringify({ operations: [{ bucket: "strong", key: "txn", ...one }] });
      return expectResponse(operationById("transact"), status, { body, headers });
    };
    await transact(200, { op: "check", ifNoneMatch: "*" });
    await transact(200, { op: "put", value: "a" }, { "kv-write-id": "txn" });
    await transact(422, { op: "put", value: "b" }, { "kv-write-id": "txn" });
    await transact(412, { op: "check", ifNoneMatch: "*" });
    await transact(409, { op: "increment" });
    await transact(404, { op: "delete", bucket: "none" });
    await transact(413, { op: "put", value: "x".repeat(2 ** 20 + 1) });
    const read = (status: number, keys: readonly object[]) =>
      expectResponse(operationById("readAtomically"), status, { body: JSON.stringify({ keys }) });
    const strong = (key: unknown) => ({ bucket: "strong", key: String(key) });
    await read(200, ["txn", "nothing"].map(strong));
    await read(404, [{ bucket: "none", key: "k" }]);
    await read(409, [{ key: "k" }]);
    await read(413, [...Array.from({ length: 101 }).keys()].map(strong));
  });

  test("creates, updates, shows and removes buckets", async () => {
    const [list, headList] = [operationById("listBuckets"), operationById("headBuckets")];
    const [get, head] = [operationById("getBucket"), operationById("headBucket")];
    const [change, drop] = [operationById("putBucket"), operationById("deleteBucket")];
    const bucket = "made";
    await expectResponse(get, 404, { bucket });
    await expectResponse(head, 404, { bucket });
    await expectResponse(operationById("getRouting"), 404, { bucket });
    await expectResponse(operationById("getRouting"), 200, { bucket: "default" });
    await expectResponse(change, 404, { bucket, headers: { "if-match": "*" } });
    await expectResponse(change, 200, { bucket, body: JSON.stringify({ ttlSeconds: 60 }) });
    await expectResponse(change, 409, { bucket, headers: { "if-none-match": "*" } });
    await expectResponse(change, 400, { bucket, body: "[]" });
    await expectResponse(change, 413, { bucket, body: OVERSIZED_BODY });
    for (const operation of [get, head]) await expectResponse(operation, 200, { bucket });
    // Removal is idempotent.
    await expectResponse(drop, 204, { bucket });
    await expectResponse(drop, 204, { bucket });
    await expectResponse(drop, 404, { bucket: "none" });
    for (const operation of [list, headList]) await expectResponse(operation, 200);
  });

  test("adds and removes members", async () => {
    const [add, drop] = [operationById("addMember"), operationById("removeMember")];
    const id = "n2";
    await expectResponse(drop, 404, { id });
    await expectResponse(add, 200, { id });
    for (const list of ["listMembers", "headMembers"])
      await expectResponse(operationById(list), 200);
    await expectResponse(operationById("getCluster"), 200);
    // n2 is unreachable, so its report is missing.
    for (const id of ["getNodes", "headNodes", "getUsage", "headUsage"])
      await expectResponse(operationById(id), 200);
    const elsewhere = JSON.stringify({ address: "elsewhere:1" });
    await expectResponse(add, 409, { id, body: elsewhere });
    await expectResponse(drop, 200, { id });
    // n1, the only member, cannot be removed.
    await expectResponse(drop, 409);
    await expectResponse(add, 400, { body: "[]" });
    await expectResponse(add, 413, { body: OVERSIZED_BODY });
  });

  test("creates, shows and cancels a rebalance plan", async () => {
    await using on = await planningNode();
    const [make, cancel] = [operationById("makePlan"), operationById("cancelPlan")];
    const wanted = {
      join: [{ id: "n5", address: "h5:5", zone: "a", weight: 2 }],
      dead: ["n4"],
      adjust: [{ id: "n1", zone: "b" }],
      sizes: { default: { n: 4 } },
    };
    const dry = { on, body: JSON.stringify({ ...wanted, dryRun: true }) };
    const { body } = await expectResponse(make, 200, dry);
    expect(JSON.parse(body)).toMatchObject({ plan: { stage: "planned", dead: ["n4"] } });
    for (const id of ["getPlan", "headPlan"]) await expectResponse(operationById(id), 200, { on });
    await expectResponse(make, 200, { on, body: JSON.stringify(wanted) });
    await expectResponse(cancel, 200, { on });
    await expectResponse(cancel, 409, { on, headers: { "if-match": "*" } });
    await expectResponse(make, 400, { on, body: "{}" });
    await expectResponse(make, 404, { on, body: '{"leave": ["n9"]}' });
    await expectResponse(make, 409, { on, body: '{"dead": ["n2", "n3"]}' });
    await expectResponse(make, 413, { on, body: OVERSIZED_BODY });
  });

  test("sets and shows the bandwidth limit for partition transfers", async () => {
    const set = operationById("setTransferLimit");
    await expectResponse(operationById("finaliseUpgrade"), 200);
    await expectResponse(set, 200, { body: '{"bytesPerSecond": 4096}' });
    const shown = await expectResponse(operationById("getTransferLimit"), 200);
    expect(JSON.parse(shown.body)).toEqual({ bytesPerSecond: 4_096 });
    await expectResponse(operationById("headTransferLimit"), 200);
    await expectResponse(set, 200);
    for (const body of ["{}", '{"bytesPerSecond": 0}', '{"bytesPerSecond": 4096, "node": "n1"}']) {
      await expectResponse(set, 400, { body });
    }
    await expectResponse(set, 409, { headers: { "if-match": "*" } });
    await expectResponse(set, 413, { body: OVERSIZED_BODY });
  });

  test("lists, exports and replaces users", async () => {
    for (const id of ["listUsers", "headUsers", "exportUsers", "headUsersExport"])
      await expectResponse(operationById(id), 200);
    const replace = operationById("replaceUsers");
    expect((await expectResponse(replace, 409)).body).toContain("give the nodes a secret");
    await expectResponse(replace, 400, { body: '{"users": {}}' });
    await expectResponse(replace, 413, { body: " ".repeat(2 ** 20 + 1) });
    await using on = await realNode({ secret: "s3cret", peerReconnectDelayMs: "5" });
    await expectResponse(replace, 200, { on });
  });

  test("kills, pauses, resumes and starts nodes of kv dev", async () => {
    const act = operationById("actOnDevNode");
    for (const action of ["kill", "pause", "resume", "start"]) {
      await expectResponse(act, 204, { body: JSON.stringify({ action }) });
    }
    await expectResponse(act, 400, { body: '{"action": "stop"}' });
    await expectResponse(act, 404, { id: "n9" });
    await expectResponse(act, 409, { headers: { "if-match": "*" } });
    await expectResponse(act, 413, { body: OVERSIZED_BODY });
  });

  test("partitions and heals the network of kv dev", async () => {
    const change = operationById("changeDevNetwork");
    await expectResponse(change, 200, { body: '{"action": "partition", "groups": [["n1"]]}' });
    for (const [body, detail] of [
      [{ action: "split" }, "one of partition, isolate, cut, heal"],
      [{ action: "isolate", node: "n9" }, "but not 'n9'"],
      [{ action: "partition", groups: ["n1"] }, "the body must be like"],
      [{ action: "heal", node: "n1" }, "the body must be like"],
      [{ action: "cut", links: [{ from: "n1", to: "n1" }] }, "both ends are n1"],
    ] as const) {
      const response = await expectResponse(change, 400, { body: JSON.stringify(body) });
      expect(response.body).toContain(detail);
    }
    await expectResponse(change, 409, { headers: { "if-match": "*" } });
    await using on = await nodeWithoutDev();
    await expectResponse(change, 404, { on });
    await expectResponse(change, 413, { body: OVERSIZED_BODY });
  });

  test("serves activity, debug state and profiles, and returns 409 while a profile is in progress", async () => {
    const measured = expectResponse(operationById("getActivity"), 200, { query: "?seconds=0.3" });
    for (const id of ["putKey", "putKey64"]) await expectResponse(operationById(id), 204);
    await measured;
    await expectResponse(operationById("getDebugState"), 200);
    for (const id of ["getCpuProfile", "getHeapProfile"]) {
      await expectResponse(operationById(id), 200);
      await using on = await failingNode(new KvError("profile-in-progress", "it is busy"));
      await expectResponse(operationById(id), 409, { on });
    }
  });

  test.for(["Repair", "Compaction"])(
    "starts a %s and reports it, also while members are down",
    async (job) => {
      for (const id of [`start${job}`, `get${job}`, `head${job}`]) {
        await expectResponse(operationById(id), 200);
        await expectResponse(operationById(id), 200, { on: isolated });
      }
      await expectResponse(operationById(`start${job}`), 400, { body: '{"bucket": "default"}' });
      await expectResponse(operationById(`start${job}`), 413, { body: OVERSIZED_BODY });
    },
  );

  test("pauses and resumes writes", async () => {
    await expectResponse(operationById("finaliseUpgrade"), 200);
    const [pause, resume] = [operationById("pauseWrites"), operationById("resumeWrites")];
    await expectResponse(pause, 200);
    await expectResponse(resume, 204);
    await expectResponse(pause, 413, { body: OVERSIZED_BODY });
    const keys = operationById("trackTransactionKeys");
    const { cursor } = JSON.parse((await expectResponse(keys, 200)).body) as { cursor: string };
    await expectResponse(keys, 200, { body: JSON.stringify({ cursor }) });
    for (const body of ['{"cursor":"x"}', '{"cursor":1}'])
      await expectResponse(keys, 400, { body });
    await expectResponse(keys, 413, { body: OVERSIZED_BODY });
    const reads = operationById("readInPause");
    await expectResponse(reads, 200);
    await expectResponse(reads, 200, { body: JSON.stringify({ cursor, buckets: ["strong"] }) });
    for (const body of ["{}", '{"since":{"strong":1}}', JSON.stringify({ cursor })])
      await expectResponse(reads, 400, { body });
    await expectResponse(reads, 404, { body: '{"since":{"none":"now"}}' });
    await expectResponse(reads, 413, { body: OVERSIZED_BODY.repeat(256) });
    for (const operation of [pause, resume, keys, reads])
      await expectResponse(operation, 409, { headers: { "if-match": "*" } });
  });

  test("adds, shows, compares and removes a mirror", async () => {
    await using on = await realNode();
    const [change, replicate] = [operationById("changeMirror"), operationById("replicateMirror")];
    const [compare, drop] = [operationById("compareMirror"), operationById("removeMirror")];
    const together = operationById("changeMirrors");
    const recent = operationById("listRecentMirrorKeys");
    const reads = [
      operationById("getMirror"),
      operationById("headMirror"),
      replicate,
      compare,
      recent,
    ];
    await expectResponse(operationById("finaliseUpgrade"), 200, { on });
    for (const operation of [...reads, change, together, drop])
      await expectResponse(operation, 404, { on });
    await expectResponse(operationById("getMirrorSite"), 200, { on });
    // The node is its own peer, which is enough for a comparison.
    const add = { action: "add", direction: "to", peerUrls: [`http://127.0.0.1:${on.port}`] };
    await expectResponse(change, 200, { on, body: JSON.stringify(add) });
    for (const operation of [
      ...reads,
      together,
      operationById("listMirrors"),
      operationById("headMirrors"),
    ])
      await expectResponse(operation, 200, { on });
    const listPeer = JSON.stringify({ action: "list-peer", peerUrls: add.peerUrls });
    expect(JSON.parse((await expectResponse(together, 200, { on, body: listPeer })).body)).toEqual({
      buckets: [{ bucket: "default", role: "source" }],
    });
    for (const operation of [change, together, replicate])
      await expectResponse(operation, 413, { on, body: OVERSIZED_BODY });
    await expectResponse(drop, 204, { on });
    await using refusing = await failingNode(new KvError("mirror-refused", "it has just changed"));
    for (const operation of [
      change,
      together,
      replicate,
      recent,
      compare,
      drop,
      operationById("deleteBucket"),
    ])
      await expectResponse(operation, 409, { on: refusing });
  });

  test("lists, reads and purges the history of a bucket that has one", async () => {
    const [bucket, key, early] = ["history", "k", "2020-01-01T00:00Z"];
    for (const query of ["?ttl=60", ""])
      await expectResponse(operationById("putKey"), 204, { bucket, key, query });
    for (const operation of [
      "getKey",
      "headKey",
      "getKey64",
      "headKey64",
      "listKeys",
      "headKeys",
    ].map(operationById)) {
      const query = operation.path.endsWith("/") ? "?prefix=&metadata&at=" : "?at=";
      await expectResponse(operation, 200, { bucket, key, query: `${query}0s+ago` });
      await expectResponse(operation, 410, { bucket, key, query: query + early });
    }
    await expectResponse(operationById("deleteKey"), 204, { bucket, key });
    for (const operation of ["getHistory", "headHistory", "purgeHistory"].map(operationById)) {
      const isRead = operation.method !== "DELETE";
      await expectResponse(operation, 200, { bucket, query: isRead ? "?values" : "" });
      await expectResponse(operation, 404, { bucket: "none" });
      await expectResponse(operation, 409);
      if (isRead) await expectResponse(operation, 410, { bucket, query: `?since=${early}` });
    }
  });

  test("makes an upgrade final when all members run the release", async () => {
    const operation = operationById("finaliseUpgrade");
    const { body } = await expectResponse(operation, 200);
    expect(JSON.parse(body)).toMatchObject({ final: FORMAT_RELEASE, awaited: null, finalAt: null });
    await expectResponse(operation, 400, { release: "latest" });
    // A cluster that is finalised at a later release counts as finalised at this one.
    await expectResponse(operation, 200, { release: "0.1.0" });
    const early = await expectResponse(operation, 409, { release: "99.0.0" });
    expect(JSON.parse(early.body)).toMatchObject({ code: "upgrade-incomplete" });
    const alone = await expectResponse(operation, 503, { on: isolated });
    expect(JSON.parse(alone.body)).toMatchObject({
      code: "starting-or-draining",
      detail: expect.stringContaining("n2, n3"),
    });
  });

  test.each(operations.filter(({ path }) => /^\/(livez|readyz|metrics|v1\/cluster)$/.test(path)))(
    "$id responds as documented when healthy, without peers, and with a full disk",
    async (operation) => {
      for (const on of [node, isolated, full]) {
        // A new node is not ready until it has reached its peers.
        const isReady = on !== isolated || operation.path !== "/readyz";
        await expectResponse(operation, isReady ? 200 : 503, { on });
      }
    },
  );

  test.each(["getError", "headError"])(
    "%s returns 200 for every error code and 404 for an unknown one",
    async (id) => {
      for (const code of Object.keys(ERRORS))
        await expectResponse(operationById(id), 200, { code });
      await expectResponse(operationById(id), 404, { code: "nonsense" });
      await expectResponse(operationById(id), 404, { code: "nonsense/internal" });
    },
  );

  test.each(operations)(
    "$id rejects unknown or oversized parameters and headers, and echoes a valid request id",
    async (operation) => {
      await expectResponse(operation, 400, { query: "?nonsense=1" });
      await expectResponse(operation, 400, { headers: { "kv-nonsense": "1" } });
      await expectResponse(operation, 414, { query: `?x=${"x".repeat(9_000)}` });
      await expectResponse(operation, 431, { headers: { "x-long": "x".repeat(20_000) } });
      const unknown = { "kv-request-id": "not an id" };
      const response = await callOperation(operation, node.port, { headers: unknown });
      expect(response.headers["kv-request-id"]).toMatch(/^n1-/);
      const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
      const input = { "kv-request-id": "mine", traceparent };
      const known = await callOperation(operation, node.port, { headers: input });
      expect(known.headers).toMatchObject(input);
      expect(known.headers["server-timing"]).toMatch(/total;dur=/);
    },
  );

  test("returns 408 if the headers do not arrive in time", async () => {
    const late = operations.map(async (operation) => {
      const socket = connect(shortTimeout.port, "127.0.0.1");
      socket.write(`${operation.method} ${operation.path} HTTP/1.1\r\nHost: n1\r\n`);
      // An incomplete request has no method yet, so even a HEAD gets an error body.
      expectConforms(withBody(operation), 408, parseRaw(await text(socket)));
      produced.set(`${operation.id} 408`, 1);
    });
    await Promise.all(late);
  });

  test.each(operations)(
    "$id maps backend errors to the documented responses",
    async (operation) => {
      const codes = Object.keys(ERRORS).filter(isErrorCode);
      for (const status of operation.statuses.filter(
        (it) => it === 401 || it === 403 || it === 424 || (it >= 429 && it !== 431),
      )) {
        const code = codes.find((it) => ERRORS[it].status === status) ?? "internal";
        const data = ERRORS[code].retry === "no" ? {} : { retryAfterMs: 1 };
        const error = status === 500 ? new Error("a bug") : new KvError(code, "it fails", data);
        // The 503 of /readyz has other causes; see the next test.
        if (operation.path === "/readyz" && status === 503) continue;
        await using testNode = await failingNode(error);
        await expectResponse(operation, status, { on: testNode });
      }
    },
  );

  test.each(["getReadiness", "headReadiness"])(
    "%s is 503 on a node whose clock is wrong",
    async (id) => {
      // The second argument is the clock problem that the node reports.
      await using testNode = await failingNode(new Error("never asked"), "n2 is 2000 ms behind");
      await expectResponse(operationById(id), 503, { on: testNode });
    },
  );

  test("accepts each query parameter and KV-* header only on the operations that document it", async () => {
    const all = operations.flatMap(({ parameters }) => parameters);
    const known = new Map(all.map((it) => [`${it.in} ${it.name}`, it]));
    const anywhere = api.root["x-headers-anywhere"] as readonly string[];
    for (const operation of operations) {
      for (const [id, parameter] of known) {
        // Parameters of different operations may share a name.
        const own = operation.parameters.find((it) => `${it.in} ${it.name}` === id);
        const overrides = requestWith(own ?? parameter, operation);
        if (overrides === undefined) continue;
        const { body, status } = await callOperation(withBody(operation), node.port, overrides);
        const isAnywhere =
          anywhere.includes(parameter.name) && !/^\/v1\/(batch|transaction)/.test(operation.path);
        const described =
          isAnywhere || operation.parameters.some((it) => `${it.in} ${it.name}` === id);
        const refused = status === 400 && /"(parameter|header)-invalid"/.test(body);
        expect([operation.id, id, refused, body]).toEqual([operation.id, id, !described, body]);
      }
    }
  });

  test("returns 405 for undocumented methods and 404 for undocumented paths", async () => {
    for (const path of new Set(operations.map((it) => it.path))) {
      const methods = operations.filter((it) => it.path === path).map(({ method }) => method);
      for (const method of ["GET", "POST", "PATCH", "OPTIONS", "TRACE", ...WRITES]) {
        if (methods.includes(method)) continue;
        const { status, headers } = await send({ port: node.port, method, target: path });
        expect([path, method, status]).toEqual([path, method, 405]);
        expect(headers.allow?.split(", ").toSorted()).toEqual(methods.toSorted());
      }
    }
    for (const target of ["/", "/v1", "/v1/kv", "/v2/kv/default/k", "/livez/", "*"]) {
      expect((await send({ port: node.port, target })).status).toBe(404);
    }
  });

  // Must run last: it checks the responses that the earlier tests recorded.
  test("has produced every documented response in the tests above", () => {
    const described = operations.flatMap(({ id, statuses }) => statuses.map((it) => `${id} ${it}`));
    expect(described.filter((id) => !produced.has(id))).toEqual([]);
    console.info(`${operations.length} operations, ${described.length} responses described`);
  });
});

/** Style faults that make a problem document hard to read in a terminal. */
function styleFaults({ headers, body }: RawResponse): string[] {
  if (headers["content-type"] !== "application/problem+json" || body === "") return [];
  return [
    ...(/^.+\n$/.test(body) ? [] : ["the body is not a single line"]),
    ...(repeatsTitle(JSON.parse(body)) ? [`its detail repeats its title: ${body}`] : []),
  ];
}

function operationById(id: string): Operation {
  const found = operations.find((operation) => operation.id === id);
  if (found === undefined) throw new Error(`no operation ${id}`);
  return found;
}

/** The same path, another method. */
function withMethod({ path }: Operation, method: string): Operation {
  const found = operations.find((it) => it.path === path && it.method === method);
  if (found === undefined) throw new Error(`${path} has no ${method}`);
  return found;
}

/** Replaces HEAD with GET, whose response has a body with the error. */
function withBody(operation: Operation): Operation {
  return operation.method === "HEAD" ? { ...operation, method: "GET" } : operation;
}

// A request that uses the parameter with a valid value; undefined unless it is in the query or a KV-* header.
function requestWith(
  { name, in: place, example }: Parameter,
  { id }: Operation,
): RequestOverrides | undefined {
  const overrides = { bucket: "siblings", key: "of parameters" };
  if (name === "wait") return { ...overrides, query: "?wait&timeout=1" };
  if (name === "expiresBy") return { ...overrides, query: `?expiresBy=${example}&ttl=1` };
  if (name === "lease") {
    const headers = id.startsWith("putKey") ? { "If-Match": "*" } : {};
    return { ...overrides, query: "?lease&ttl=1", headers };
  }
  if (place === "query")
    return { ...overrides, query: `?${name}=${String(example ?? "").replaceAll(" ", "+")}` };
  // A retried increment needs a write id.
  if (name === "KV-Attempt") return { ...overrides, headers: { [name]: "1" } };
  if (place === "header" && name.startsWith("KV-")) {
    return { ...overrides, headers: { [name]: String(example) } };
  }
  return undefined;
}
