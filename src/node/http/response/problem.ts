import { ERROR_DOCS } from "../../../core/error-docs.ts";
import type { KvError } from "../../../core/errors.ts";
import { keyJson } from "./key-json.ts";
import { REPLAYED_HEADER } from "./replayed-header.ts";

// Turns a KvError into the body and headers of an error response.

export const PROBLEM_TYPE = "application/problem+json";

/** The RFC 9457 problem document for an error, with a trailing newline for terminals. */
export function problemBody(error: KvError, requestId: string): string {
  return `${JSON.stringify(problemJson(error, requestId))}\n`;
}

export function problemJson(error: KvError, requestId: string): object {
  const { reason, retryAfterMs, writeId, needed, acked, deleted, siblings, etag } = error.data;
  const { value, expiresAt, index, bucket, key, earliest } = error.data;
  return {
    type: `/v1/errors/${error.code}`,
    title: ERROR_DOCS[error.code].title,
    status: error.status,
    detail: error.message,
    instance: requestId,
    code: error.code,
    reason,
    outcome: error.outcome,
    retry: error.retry,
    writeId,
    index,
    ...(index !== undefined && key instanceof Uint8Array && { bucket, ...keyJson(key) }),
    needed,
    acked,
    retryAfterMs,
    deleted,
    siblings,
    etag,
    value,
    earliest,
    expiresAt: expiresAt === undefined ? undefined : new Date(expiresAt).toISOString(),
  };
}

/** The headers that an error adds to those of its body, as flat name-value pairs. */
export function problemHeaders(error: KvError): string[] {
  const headers: string[] = [];
  // Otherwise caches may keep a 404, as they keep a value.
  if (error.code === "key-not-found") headers.push("Cache-Control", "no-cache");
  if (error.code === "condition-unmet" && error.data.writeId !== undefined) {
    headers.push("KV-Write-Id", error.data.writeId);
  }
  if (error.data.etag !== undefined) headers.push("ETag", error.data.etag);
  if (error.data.retryAfterMs !== undefined) {
    headers.push("Retry-After", String(Math.ceil(error.data.retryAfterMs / 1_000)));
  }
  if (error.data.isReplay === true) headers.push(...REPLAYED_HEADER);
  if (error.data.allow !== undefined) headers.push("Allow", error.data.allow);
  if (error.data.deleted === true) headers.push("KV-Deleted", "true");
  if (error.data.context !== undefined) headers.push("KV-Context", error.data.context);
  if (error.data.session !== undefined) headers.push("KV-Session", error.data.session);
  return headers;
}
