import { concurrencyOfIncrement, READS } from "../../core/batch-order.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { base64, base64url } from "../../core/encoding/bytes.ts";
import { quorumIn, readingOf, writtenOf } from "../responses/batch-results.ts";
import type { ReadResult } from "../responses/reading.ts";
import { refusalOfProblem, textOf, type JsonObject } from "../responses/response.ts";
import type { Batchable } from "../sending/call.ts";
import {
  SHARED_START,
  EXPIRES_BY,
  type GetOptions,
  type IncrementOptions,
  type PutOptions,
} from "./call-options.ts";
import { isVerbatim } from "./content.ts";
import { textBytes } from "../text-bytes.ts";
import { limitedOf, type IncrementResponse } from "./increment-call.ts";
import type { EarlierAttempts } from "./increment-history.ts";
import type { WriteCall, Writing } from "./write-call.ts";

/** A larger value gains little from a batch, and is cheaper as a request body than as JSON. */
const VALUE_BYTES_MAX = 8 * 1024;
const SECONDS_LENGTH = "2000-01-01T00:00:00".length;

type Key = string | Uint8Array;

/**
 * A `get` as an operation of a batch. The group holds whatever decides how long the call may take, because a batch's
 * response waits for its slowest operation.
 * @returns undefined if the call needs a request of its own
 */
export function batchableRead(
  input: Key,
  options: GetOptions,
  timeoutMs: number,
): Batchable<ReadResult> | undefined {
  if (!isIndependent(options, timeoutMs) || (options.version ?? options.at) !== undefined)
    return undefined;
  const { bucket, r } = options;
  const key = typeof input === "string" ? input : undefined;
  const key64 = typeof input === "string" ? undefined : base64url(input);
  return {
    group: `get ${bucket} ${r} ${timeoutMs}`,
    concurrency: READS,
    key: key ?? key64 ?? "",
    bytes: input.length,
    operation: () => ({ op: "get", bucket, key, key64, r }),
    valueIn: readingIn,
  };
}

/** Like {@link batchableRead}, for a `put` or `delete`. */
export function batchableWrite(
  input: Key,
  options: PutOptions,
  { method, headers, body, writeId, timeoutMs }: WriteCall,
): WriteCall["batchable"] {
  const { bucket, w, durability, context, ifMatch, ifAbsent, lease } = options;
  const contentType = headers["content-type"];
  const contentEncoding = headers["content-encoding"];
  const size = body?.length ?? 0;
  const isPlain =
    ifMatch === undefined && ifAbsent !== true && lease !== true && options.isRetry !== true;
  if (!isPlain || !isIndependent(options, timeoutMs) || size > VALUE_BYTES_MAX) return undefined;
  if (!isVerbatim(contentType) || !isVerbatim(contentEncoding) || !isVerbatim(context)) {
    return undefined;
  }
  const key = typeof input === "string" ? input : undefined;
  const key64 = typeof input === "string" ? undefined : base64url(input);
  const op = method === "PUT" ? "put" : "delete";
  const ttl = op === "put" ? options.ttlSeconds : undefined;
  return {
    group: `write ${bucket} ${w} ${durability} ${timeoutMs}`,
    key: key ?? key64 ?? "",
    bytes: input.length + size + (context?.length ?? 0),
    operation: () => ({
      op,
      bucket,
      key,
      key64,
      w,
      durability,
      writeId,
      context,
      ifNoneMatch: headers["if-none-match"],
      value: typeof body === "string" ? body : undefined,
      value64: typeof body === "object" ? base64(body) : undefined,
      contentType,
      contentEncoding,
      ttl,
      expiresBy: options[EXPIRES_BY],
      keepTtl: op === "put" && options.keepTtl === true ? true : undefined,
    }),
    valueIn: writtenIn,
  };
}

/** Like {@link batchableRead}, for an increment. */
export function batchableIncrement(
  input: Key,
  { options, writeId, timeoutMs }: Writing<IncrementOptions>,
  { isRetry, after }: EarlierAttempts,
): Batchable<IncrementResponse> | undefined {
  if (options.ifMatch !== undefined || !isIndependent(options, timeoutMs)) return undefined;
  const { bucket, ttlSeconds: ttl } = options;
  // JSON would turn NaN and Infinity into null.
  const [by, min, max] = [options.by ?? 1, options.min, options.max].map((n) => n?.toString());
  const key64 = base64url(typeof input === "string" ? textBytes(input) : input);
  const attempt = isRetry ? 2 : 1;
  return {
    group: `increment ${bucket} ${timeoutMs}`,
    concurrency: concurrencyOfIncrement({ by, min, max, ttlSeconds: ttl }),
    key: key64,
    bytes: key64.length,
    operation: () => ({
      op: "increment",
      bucket,
      key64,
      writeId,
      by,
      min,
      max,
      ttl,
      after,
      attempt,
    }),
    valueIn: countedIn,
  };
}

/** A batch has no session, and its deadline starts when it is sent. */
function isIndependent(options: GetOptions | PutOptions, timeoutMs: number): boolean {
  return options.session === undefined && options[SHARED_START] === undefined && timeoutMs > 0;
}

/** As from a single request, the value is a Buffer, and its time is in whole seconds and not after the response's. */
function readingIn(result: JsonObject, date: string | undefined): ReadResult | undefined {
  return readingOf(result, {
    bytesOf: textBytes,
    timeOf: (iso) =>
      date !== undefined && iso > date ? date : `${iso.slice(0, SECONDS_LENGTH)}.000Z`,
  });
}

function writtenIn(result: JsonObject): ReturnType<typeof writtenOf> | undefined {
  const quorum = quorumIn(result);
  return result["status"] === 204 && quorum !== undefined ? writtenOf(result, quorum) : undefined;
}

function countedIn(result: JsonObject): IncrementResponse | undefined {
  const problem = fieldsOf(result["error"]);
  if (problem !== undefined)
    return limitedOf(refusalOfProblem(problem, Number(result["status"])).error);
  const quorum = quorumIn(result);
  if (result["status"] !== 200 || quorum === undefined) return undefined;
  const [etag, expiresAt] = [textOf(result["etag"]), textOf(result["expiresAt"])];
  return { kind: "counted", value: Number(textOf(result["value"])), etag, expiresAt, quorum };
}
