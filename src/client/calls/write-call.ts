import type { WriteId } from "../../core/ids.ts";
import type { Call, Overwrites } from "../sending/call.ts";
import {
  EXPIRES_BY,
  RESTORE_START,
  SHARED_START,
  UNLESS_LEASE,
  type DeleteOptions,
  type PutOptions,
} from "./call-options.ts";
import { contentOf, isVerbatim } from "./content.ts";
import { interpretWrite, type WriteResult } from "../responses/results.ts";
import { targetOf } from "./target.ts";
import { ANY_LEASE } from "../../core/version/strong/condition.ts";

export type WriteCall = Call<Omit<WriteResult, "attempts" | "writeId">> & Identity;
type Key = string | Uint8Array;

export interface Identity {
  readonly writeId: WriteId;
  readonly timeoutMs: number;
}

/** A write's options, with its write id and timeout. */
export type Writing<Options> = Identity & { readonly options: Options };
/** A call that its maker may still extend. */
export interface Draft extends WriteCall {
  batchable: WriteCall["batchable"];
  mergeable: WriteCall["mergeable"];
  overwrites: Overwrites;
  method: WriteCall["method"];
  body: WriteCall["body"];
  readonly headers: Record<string, string>;
}

/** @param value a string, bytes or a JSON value; a stream must have been read already */
export function putCall(key: Key, value: unknown, writing: Writing<PutOptions>): Draft {
  const { options } = writing;
  const wait = options.wait === true ? "" : undefined;
  const lease = options.lease === true ? "" : undefined;
  const keepTtl = options.keepTtl === true ? "" : undefined;
  const contentEncoding = options.contentEncoding ?? undefined;
  const { body, contentType } = contentOf(value, options.contentType);
  const { ttlSeconds, [EXPIRES_BY]: expiresBy } = options;
  const ttl = ttlSeconds === null ? "none" : ttlSeconds;
  const call = writeCall(key, writing, { ttl, expiresBy, keepTtl, wait, lease });
  call.method = "PUT";
  call.body = body;
  if (contentType !== undefined) call.headers["content-type"] = contentType;
  if (contentEncoding !== undefined) call.headers["content-encoding"] = contentEncoding;
  if (options.ifAbsent === true) call.headers["if-none-match"] = "*";
  if (options.ifAbsent === true || keepTtl !== undefined) call.overwrites &&= "maybe";
  if (call.overwrites === "always" && isMergeable(options)) {
    const { w, durability } = options;
    const quorum = (w ?? durability) === undefined ? undefined : `${w} ${durability}`;
    call.mergeable = { op: "put", ttlSeconds, quorum };
  }
  return call;
}

/** A put under the caller's own write id may have been applied long ago. */
function isMergeable(options: PutOptions): boolean {
  const { writeId, isRetry, session, lease, wait, contentType, contentEncoding } = options;
  if (!isVerbatim(contentType ?? undefined) || !isVerbatim(contentEncoding ?? undefined))
    return false;
  const isInternal = options[SHARED_START] ?? options[RESTORE_START] ?? options[EXPIRES_BY];
  return (writeId ?? session ?? isInternal) === undefined && !isRetry && !lease && !wait;
}

/** What a put or delete with these conditions does to a later value. */
export function overwritesOf(
  { ifMatch, context }: { readonly ifMatch?: unknown; readonly context?: unknown },
  dependsOnValue: boolean,
): Overwrites {
  if (context !== undefined || (ifMatch !== undefined && ifMatch !== "*")) return undefined;
  return dependsOnValue || ifMatch !== undefined ? "maybe" : "always";
}

export function deleteCall(key: Key, writing: Writing<DeleteOptions>): Draft {
  return writeCall(key, writing, {});
}

/** A DELETE, which the other writes extend. */
export function writeCall(
  key: Key,
  { options, writeId, timeoutMs }: Writing<DeleteOptions>,
  query: Readonly<Record<string, number | string | undefined>>,
): Draft {
  const { bucket, w, durability, context, ifMatch, signal, session } = options;
  const restoreStart = options[RESTORE_START];
  const headers: Record<string, string> = {};
  if (context !== undefined) headers["kv-context"] = context;
  if (ifMatch !== undefined) headers["if-match"] = ifMatch;
  if (options[UNLESS_LEASE] === true) headers["if-none-match"] = ANY_LEASE;
  return {
    method: "DELETE",
    target: targetOf(key, bucket, Object.assign({ w, durability, restoreStart }, query)),
    headers,
    body: undefined,
    writeId,
    isRetry: options.isRetry,
    timeoutMs,
    signal,
    sharedStart: options[SHARED_START],
    session,
    overwrites: overwritesOf(options, options[UNLESS_LEASE] === true),
    mergeable: undefined,
    batchable: undefined,
    interpret: interpretWrite,
  };
}
