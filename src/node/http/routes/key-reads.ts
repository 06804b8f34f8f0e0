import { KvError } from "../../../core/errors.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import { outdatedCopyRefusal } from "../../../core/mirror/mirror.ts";
import { dotText } from "../../../core/version/dot.ts";
import { etagOf } from "../../../core/version/etag.ts";
import { newestOtherWrite } from "../../../core/version/other-writes.ts";
import { leaseFlagOf } from "../../../core/version/strong/lease.ts";
import type { Version } from "../../../core/version/version.ts";
import type { ReadResult } from "../../../ports/operations.ts";
import type { ReadableKey } from "../access/granted.ts";
import type { Exchange } from "../exchange.ts";
import { readAt } from "../history/past-reads.ts";
import { slotOf } from "../overload/key-contention.ts";
import { countRefused } from "../overload/refusals.ts";
import {
  rejectConditionalHeaders,
  clientHasVersion,
  isConditionalRead,
} from "../request/conditions.ts";
import { checkKvHeaders, sessionOf } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import type { RequestHead } from "../request/request-head.ts";
import type { KeyTarget } from "../request/target.ts";
import type { HttpDates } from "../response/http-dates.ts";
import { tokenHeaders, quorumText } from "../response/key-headers.ts";
import { keyNotFound } from "../response/key-not-found.ts";
import {
  isConflict,
  siblingOf,
  siblingsBody,
  siblingsEtag,
  siblingsType,
} from "../response/sibling-responses.ts";
import { isExplainRequest, explainKey } from "./explain-route.ts";
import type { RouteModules } from "./route.ts";

// GET and HEAD of one key, with their conditional responses and long polls.

const DEFAULT_CONTENT_TYPE = "application/octet-stream";
/**
 * Makes browsers and proxies revalidate. With only Last-Modified, they would serve a cached value for a while, even
 * after a write.
 */
const NO_CACHE_HEADER = ["Cache-Control", "no-cache"];
const NO_HEADERS: readonly string[] = [];

export async function getKey(
  exchange: Exchange,
  target: KeyTarget & ReadableKey,
  modules: RouteModules,
): Promise<void> {
  if (isExplainRequest(target)) return explainKey(exchange, target, modules);
  const { request } = exchange;
  const { bucket, key, query } = target;
  const { operations, shedder, view, dates } = modules;
  checkKvHeaders(request);
  rejectConditionalHeaders(request, "read");
  const { r, timeoutMs, version: dot, wait, at } = parseQuery(query, "get");
  if (at !== undefined) {
    const past = await readAt(exchange, { ...target, at }, modules);
    if (isConflict(past)) return respondWithSiblings(exchange, past, NO_HEADERS);
    return respondWithVersion(exchange, past, dates);
  }
  if (dot !== undefined) checkSiblingRead(bucket, wait, view);
  const { requestId, traceparent, span, user } = exchange;
  exchange.timing.begin("quorum");
  const session = sessionOf(request);
  const requested = { requestId, traceparent, span, user, bucket, key, r, timeoutMs, session };
  const result = wait
    ? await operations.watch(requested, endOfWait(exchange))
    : await shedder.run(exchange, {
        kind: "read",
        keys: 1,
        slots: [slotOf(target)],
        timeoutMs,
        start: (leftMs) =>
          operations.read(leftMs === timeoutMs ? requested : { ...requested, timeoutMs: leftMs }),
        onRefused: () => countRefused("read", bucket, modules),
      });
  // The user may have lost access during the read or the wait. Check that even before a 404, which would reveal that
  // the key was deleted.
  exchange.access.recheck();
  const outdated = outdatedCopyRefusal(view.clusterConfig, bucket);
  if (outdated !== undefined) throw outdated;
  if (dot !== undefined) return respondWithOneSibling(exchange, result, dot, dates);
  const ofBucket = result.context === undefined ? NO_HEADERS : defaultTtlHeader(bucket, view);
  if (isConflict(result)) return respondWithSiblings(exchange, result, ofBucket);
  respondWithVersion(exchange, result, dates, ofBucket);
}

/** A `siblings` bucket has no `keepTtl`, so a client that writes back a permanent value must know to send `ttl=none`. */
function defaultTtlHeader(bucket: BucketName, view: RouteModules["view"]): readonly string[] {
  const ttlSeconds = view.clusterConfig.buckets.get(bucket)?.ttlSeconds;
  return ttlSeconds === undefined ? NO_HEADERS : ["KV-Default-TTL", String(ttlSeconds)];
}

/** @throws KvError if this read cannot select a sibling with the parameter `version` */
function checkSiblingRead(bucket: BucketName, wait: boolean, view: RouteModules["view"]): void {
  if (wait) {
    throw new KvError(
      "parameter-invalid",
      "wait cannot be combined with version: a version never changes",
    );
  }
  const mode = view.bucket(bucket)?.mode;
  if (mode !== undefined && mode !== "siblings") {
    throw new KvError(
      "bucket-mode-unfit",
      `bucket '${bucket}' keeps a single version of a key; the version parameter needs mode siblings`,
    );
  }
}

/**
 * Whether a long poll ends: the result differs from the version that the client has. If it names none, any value counts.
 *
 * A date may fit several versions. Unless the key changes, the client then gets the value only at the timeout, or it
 * would poll in a busy loop.
 */
function endOfWait(exchange: Exchange): (found: ReadResult) => boolean {
  const { request } = exchange;
  let firstEtag: string | undefined;
  return (found) => {
    const { version, expired } = found;
    if (exchange.hasClientClosed) return true;
    if (isConflict(found)) return !clientHasVersion(request, siblingsEtag(found));
    // The key has no value. That is a change only for a client that has one.
    if (version?.content === undefined || expired) return isConditionalRead(request);
    const etag = etagOf(version);
    firstEtag ??= etag;
    if (etag !== firstEtag) return !hasVersion(request, version, found);
    return !clientHasVersion(request, etag, (sinceMs) => isWrittenBy(version, sinceMs));
  };
}

/**
 * A date names a whole second. So it proves that the client has the version only if the key has had no other write since
 * that second began: the client may have got the date with that one.
 */
function hasVersion(
  request: RequestHead,
  version: Version,
  { record }: Pick<ReadResult, "record">,
): boolean {
  return clientHasVersion(
    request,
    etagOf(version),
    (sinceMs) =>
      isWrittenBy(version, sinceMs) && msOfTimestamp(newestOtherWrite(record, version)) < sinceMs,
  );
}

function isWrittenBy({ timestamp }: Version, secondMs: number): boolean {
  return msOfTimestamp(timestamp) < secondMs + 1_000;
}

/**
 * The client is shown one sibling and has not seen the others, so it gets no causal context. A write with that context
 * would supersede them all.
 */
function respondWithOneSibling(
  exchange: Exchange,
  result: ReadResult,
  dot: string,
  dates: HttpDates,
): void {
  const version = siblingOf(result, dot);
  const { session, quorum, record } = result;
  const shown = { version, expired: false, context: undefined, session, quorum, record };
  respondWithVersion(exchange, shown, dates);
}

/** Responds with all siblings. The client merges them and writes the result with their context. */
function respondWithSiblings(
  exchange: Exchange,
  result: ReadResult,
  ofBucket: readonly string[],
): void {
  const { request } = exchange;
  const etag = siblingsEtag(result);
  const headers = ["ETag", etag, ...NO_CACHE_HEADER, ...tokenHeaders(result)];
  headers.push("KV-Quorum", quorumText(result.quorum));
  headers.push("Vary", "Accept");
  if (clientHasVersion(request, etag)) return exchange.respond(304, headers);
  const { status, type } = siblingsType(request.headers.accept);
  headers.push("Content-Type", type, ...ofBucket);
  exchange.respond(status, headers, siblingsBody(result));
}

function respondWithVersion(
  exchange: Exchange,
  result: Omit<ReadResult, "siblings">,
  dates: HttpDates,
  ofBucket = NO_HEADERS,
): void {
  const { request } = exchange;
  const { version, expired, quorum } = result;
  if (version?.content === undefined || expired) throw keyNotFound(result);
  const etag = etagOf(version);
  const headers = ["ETag", etag, "KV-Write-Id", version.writeId, "KV-Quorum", quorumText(quorum)];
  headers.push(...NO_CACHE_HEADER, ...tokenHeaders(result));
  const { content, timestamp, expiresAt } = version;
  if (hasVersion(request, version, result)) return exchange.respond(304, headers);
  if (expiresAt !== undefined) headers.push("KV-Expires-At", new Date(expiresAt).toISOString());
  if (result.context !== undefined) headers.push("KV-Version", dotText(version));
  if (ofBucket.length > 0) headers.push(...ofBucket);
  if (leaseFlagOf(version)) headers.push("KV-Lease", "true");
  headers.push("Last-Modified", dates.modified(msOfTimestamp(timestamp)));
  headers.push("Content-Type", content.contentType ?? DEFAULT_CONTENT_TYPE);
  if (content.contentEncoding !== undefined) {
    headers.push("Content-Encoding", content.contentEncoding);
  }
  exchange.respond(200, headers, content.value);
}
