import { utf8Text } from "../../core/encoding/bytes.ts";
import {
  ERROR_REASONS,
  ERRORS,
  KvError,
  isErrorCode,
  type ErrorData,
  type Outcome,
  type Retry,
} from "../../core/errors.ts";
import { fieldsOf, jsonOf } from "../../core/encoding/json-fields.ts";
import { retryAfterMsOf } from "./retry-after.ts";

export interface HttpResponse {
  readonly status: number;
  readonly headers: ReadonlyMap<string, string>;
  readonly body: Uint8Array;
}

/** An error response. `retry` is the node's advice, which takes precedence over the default for the error code. */
export interface Refusal {
  readonly error: KvError;
  readonly retry: Retry;
  /** The failure is on the way to the cluster. That proves nothing about a write: only `error.outcome` does. */
  readonly reachedNoNode?: boolean;
}

/** How many replicas had to respond, and how many did. */
export interface QuorumFacts {
  readonly needed: number;
  readonly acked: number;
  readonly epoch: number;
}

/** Only nodes send a quorum: a 200 or 204 without one comes from some other server. */
export function quorumOf(response: HttpResponse): QuorumFacts | undefined {
  const text = response.headers.get("kv-quorum") ?? "";
  const needed = Number(/(?:^|[ ,])needed=(\d+)/.exec(text)?.[1]);
  const acked = Number(/(?:^|[ ,])acked=(\d+)/.exec(text)?.[1]);
  const epoch = Number(/(?:^|[ ,])epoch=(\d+)/.exec(text)?.[1]);
  return Number.isNaN(needed + acked + epoch) ? undefined : { needed, acked, epoch };
}

/** Parsed JSON, read in place: for the results of a batch, a Map each would cost more than the parsing. */
export type JsonObject = Readonly<Record<string, unknown>>;

export function isJsonObject(json: unknown): json is JsonObject {
  return typeof json === "object" && json !== null && !Array.isArray(json);
}

/** Parses the error in a response that is not the expected success. */
export function refusalOf(response: HttpResponse): Refusal {
  const problem = problemOf(response);
  if (problem === undefined) return refusalOfOtherServer(response);
  // A node states the wait in the body too, and more precisely. A proxy may add only the header.
  const retryAfterMs = retryAfterMsOf(response.headers);
  const refusal = refusalOfProblem(
    new Map([["retryAfterMs", retryAfterMs], ...problem]),
    response.status,
  );
  const { code, data } = refusal.error;
  const reachedNoNode = code === "gateway-unavailable" || data.reason === "other-cluster";
  return { ...refusal, reachedNoNode };
}

/** @param problem the fields of a problem document */
export function refusalOfProblem(problem: ReadonlyMap<string, unknown>, status: number): Refusal {
  const code = textOf(problem.get("code")) ?? "";
  const detail = textOf(problem.get("detail")) ?? textOf(problem.get("title")) ?? "";
  const retry = retryOf(problem.get("retry"));
  const data = dataOf(problem);
  if (!isErrorCode(code)) {
    return {
      error: new KvError(
        "answer-invalid",
        `the response has the unknown error code '${code}': ${detail}`,
        data,
      ),
      retry: retry ?? "no",
    };
  }
  const atDeadline = status === 504 && ERRORS[code].status !== 504;
  return {
    error: new KvError(code, detail, atDeadline ? { ...data, atDeadline } : data),
    retry: retry ?? ERRORS[code].retry,
  };
}

/** @returns undefined unless it is a Quorate problem document. Other gateways use the same content type. */
export function problemOf(response: HttpResponse): ReadonlyMap<string, unknown> | undefined {
  const type = response.headers.get("content-type") ?? "";
  if (!type.startsWith("application/problem+json")) return undefined;
  const problem = jsonObject(response.body);
  const code = textOf(problem?.get("code"));
  if (code === undefined) return undefined;
  return isErrorCode(code) || outcomeOf(problem?.get("outcome")) ? problem : undefined;
}

/** @returns undefined unless the bytes are one JSON object. */
export function jsonObject(body: Uint8Array): ReadonlyMap<string, unknown> | undefined {
  return fieldsOf(jsonOf(body));
}

/**
 * Handles a response from something other than a node. Only statuses that suggest a temporary proxy failure are
 * retried.
 */
function refusalOfOtherServer({ status, headers, body }: HttpResponse): Refusal {
  const type = headers.get("content-type") ?? "no content type";
  const begin = (utf8Text(body.subarray(0, 120)) ?? "").replace(/\s+/g, " ").trim();
  const detail = `status ${status}, ${type}${begin === "" ? "" : `: ${begin}`}`;
  if (status === 401 || status === 403) {
    return { error: new KvError("forbidden", detail), retry: "no" };
  }
  if (status !== 429 && status < 502) {
    return { error: new KvError("answer-invalid", detail), retry: "no" };
  }
  const retryAfterMs = retryAfterMsOf(headers);
  const wait = retryAfterMs === undefined ? "" : `; retry after ${retryAfterMs / 1_000} s`;
  const data = retryAfterMs === undefined ? {} : { retryAfterMs };
  // A gateway may have passed the request on before it sent its 429.
  const error =
    status === 429
      ? new KvError("rate-limited", `a gateway sent ${detail}${wait}`, {
          ...data,
          outcome: "unknown",
          fromGateway: true,
        })
      : new KvError("answer-invalid", detail + wait, data);
  // After a 504, a slow node may still be working on the request.
  return { error, retry: "same-write-id", reachedNoNode: status <= 503 };
}

function dataOf(problem: ReadonlyMap<string, unknown>): ErrorData {
  const reason = ERROR_REASONS.find((known) => known === problem.get("reason"));
  const outcome = outcomeOf(problem.get("outcome"));
  const writeId = textOf(problem.get("writeId"));
  const needed = numberOf(problem.get("needed"));
  const acked = numberOf(problem.get("acked"));
  const retryAfterMs = numberOf(problem.get("retryAfterMs"));
  const siblings = textsOf(problem.get("siblings"));
  const etag = textOf(problem.get("etag"));
  const earliest = textOf(problem.get("earliest"));
  const index = numberOf(problem.get("index"));
  const value = problem.get("value");
  const expiresAt = Date.parse(textOf(problem.get("expiresAt")) ?? "");
  return {
    ...(reason !== undefined && { reason }),
    ...(outcome !== undefined && { outcome }),
    ...(writeId !== undefined && { writeId }),
    ...(needed !== undefined && { needed }),
    ...(acked !== undefined && { acked }),
    ...(retryAfterMs !== undefined && { retryAfterMs }),
    ...(problem.get("deleted") === true && { deleted: true }),
    ...(siblings !== undefined && { siblings }),
    ...(etag !== undefined && { etag }),
    ...(earliest !== undefined && { earliest }),
    ...(index !== undefined && { index }),
    ...(typeof value === "number" && { value }),
    ...(!Number.isNaN(expiresAt) && { expiresAt }),
  };
}

function outcomeOf(value: unknown): Outcome | undefined {
  return value === "not-applied" || value === "unknown" ? value : undefined;
}

function retryOf(value: unknown): Retry | undefined {
  return value === "no" || value === "same-write-id" || value === "after" ? value : undefined;
}

export function textOf(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined;
}

function textsOf(value: unknown): readonly string[] | undefined {
  return Array.isArray(value) && value.every((item) => typeof item === "string")
    ? value
    : undefined;
}

function numberOf(value: unknown): number | undefined {
  return typeof value === "number" && Number.isFinite(value) && value >= 0 ? value : undefined;
}
