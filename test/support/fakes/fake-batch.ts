import { base64url, utf8 } from "../../../src/core/encoding/bytes.ts";
import type { Behaviour, Reply, SeenRequest } from "./fake-node.ts";

/** An operation as `POST /v1/batch` takes it. */
type Operation = Readonly<Record<string, string | number | undefined>> & {
  readonly op: "get" | "put" | "delete";
};

const METHODS = { get: "GET", put: "PUT", delete: "DELETE" } as const;
const PARAMETERS = ["r", "w", "durability", "ttl"];
const HEADERS = {
  contentType: "content-type",
  contentEncoding: "content-encoding",
  context: "kv-context",
  writeId: "kv-write-id",
};

/** Splits a batch into the equivalent single requests. Any other request is returned unchanged. */
export function splitBatch(request: SeenRequest): readonly SeenRequest[] {
  if (request.path !== "/v1/batch") return [request];
  const { operations } = JSON.parse(request.body.toString()) as { operations: Operation[] };
  return operations.map(requestOf);
}

/**
 * Handles a batch by applying the behaviour to each operation. If one gets no response, neither
 * does the batch.
 */
export function withBatchSupport(handler: Behaviour): Behaviour {
  return async (request) => {
    if (request.path !== "/v1/batch") return handler(request);
    const replies = await Promise.all(splitBatch(request).map(async (one) => handler(one)));
    const results: object[] = [];
    for (const reply of replies) {
      if (typeof reply === "string") return reply;
      results.push(resultOf(reply));
    }
    const headers = { "content-type": "application/json", "kv-batch-concurrency": "256" };
    return { status: 207, headers, body: JSON.stringify({ results }) };
  };
}

function requestOf(operation: Operation): SeenRequest {
  const { op, bucket = "default", key = "", value64 = "" } = operation;
  const { key64 = base64url(utf8(String(key))) } = operation;
  const query = new URLSearchParams();
  for (const name of PARAMETERS) {
    if (operation[name] !== undefined) query.set(name, String(operation[name]));
  }
  const headers = Object.fromEntries(
    Object.entries(HEADERS).flatMap(([field, name]) =>
      operation[field] === undefined ? [] : [[name, String(operation[field])]],
    ),
  );
  const { value } = operation;
  const body =
    value === undefined ? Buffer.from(String(value64), "base64") : Buffer.from(String(value));
  const path = `/v1/kv64/${bucket}/${key64}`;
  return { method: METHODS[op], path, query, search: `?${query.toString()}`, headers, body };
}

function resultOf({ status, headers = {}, body = "" }: Reply): object {
  const quorum = { needed: 2, acked: 3, epoch: 1 };
  const common = { status, etag: headers["etag"], context: headers["kv-context"], quorum };
  if (status === 204) return { ...common, writeId: "w" };
  if (status === 300) return { ...common, siblings: JSON.parse(String(body)) as unknown };
  if (status !== 200) return { ...common, error: JSON.parse(String(body)) as unknown };
  return {
    ...common,
    value64: Buffer.from(body).toString("base64"),
    contentType: headers["content-type"],
    contentEncoding: headers["content-encoding"],
    expiresAt: headers["kv-expires-at"],
  };
}
