import { outdatedCopyRefusal } from "../../../core/mirror/mirror.ts";
import { KvError } from "../../../core/errors.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import { newestOtherWrite } from "../../../core/version/other-writes.ts";
import type { Version } from "../../../core/version/version.ts";
import { etagOf } from "../../../core/version/etag.ts";
import type {
  ReadResult,
  WriteRequest,
  WriteResult,
  QuorumFacts,
} from "../../../ports/operations.ts";
import { readBody, timeoutLeft } from "../request-body.ts";
import {
  rejectConditionalHeaders,
  checkLeaseCondition,
  conditionOf,
  clientHasVersion,
  isConditionalRead,
} from "../request/conditions.ts";
import { checkDigests } from "../request/digests.ts";
import { derivedIdOf } from "../request/idempotency-key.ts";
import { isLabelled } from "../../../core/version/strong/lease-label.ts";
import type { Allowance } from "../access/user-rates.ts";
import type { Exchange } from "../exchange.ts";
import { isExplainRequest, explainKey } from "./explain-route.ts";
import type { HttpDates } from "../response/http-dates.ts";
import { REPLAYED_HEADER } from "../response/replayed-header.ts";
import { keyNotFound } from "../response/key-not-found.ts";
import { attemptOf, checkKvHeaders, rejectPartialWrite, contentHeaderOf, contextOf, sessionOf, writeIdOf } from "../request/headers.ts";
import { parseQuery, type Parameters } from "../request/parameters.ts";
import { incrementOf, touchOf } from "../request/updates.ts";
import {
  isConflict,
  siblingOf,
  siblingsBody,
  siblingsEtag,
  siblingsType,
} from "../response/sibling-responses.ts";
import { parseKeyTarget, splitTarget, type KeyTarget } from "../request/target.ts";
import type { RequestHead } from "../request/request-head.ts";
import {
  KEY_OPERATION_NAMES,
  KEY_OPERATIONS,
  labelOfWrite,
  type KeyOperation,
} from "../../../core/key-operations.ts";
import type { RequestKind } from "../overload/load-shedder.ts";
import { UNCOUNTED_BYTES_MAX } from "../request/client-bytes.ts";
import { slotOf } from "../overload/key-contention.ts";
import { countRefused } from "../overload/refusals.ts";
import type { RouteModules } from "./route.ts";
import { leaseFlagOf } from "../../../core/version/strong/lease.ts";

const DEFAULT_CONTENT_TYPE = "application/octet-stream";
/**
 * Makes browsers and proxies revalidate. With only Last-Modified, they would serve a cached value for a while, even
 * after a write.
 */
const NO_CACHE_HEADER = ["Cache-Control", "no-cache"];

/** A PUT sets these fields once its body has arrived, which is cheaper than copying the request. */
interface ParsedWrite extends WriteRequest {
  content: WriteRequest["content"];
  timeoutMs: WriteRequest["timeoutMs"];
}

const OPERATION_BY_METHOD: ReadonlyMap<string | undefined, KeyOperation> = new Map(
  KEY_OPERATION_NAMES.map((name) => [KEY_OPERATIONS[name].method, name]),
);

/**
 * `/v1/kv/{bucket}/{key}` and `/v1/kv64/{bucket}/{base64url}`. Authorizes and rate-limits a request for one key. The
 * handler of its method then parses the rest, calls the coordinator and formats the result.
 */
export function handleKey(exchange: Exchange, modules: RouteModules): Promise<void> | void {
  const { method, url = "" } = exchange.request;
  const target = parseKeyTarget(url);
  const isWrite = method !== "GET" && method !== "HEAD";
  const { bucket, key } = target;
  exchange.access.authorize({ role: isWrite ? "writer" : "reader", bucket, key });
  const allowance = allowanceOf(exchange.request);
  exchange.access.charge(1, allowance);
  modules.diagnostics.hotKeys.count(bucket, key, isWrite ? "writes" : "reads");
  const kind = isWrite ? kindOf(allowance, 0) : "read";
  if (
    modules.shedder.isRefusing(kind, exchange, [slotOf(target)]) &&
    mayRefuseUnparsed(exchange, target)
  ) {
    countRefused(method === "DELETE" ? "delete" : isWrite ? "write" : "read", bucket, modules);
    return modules.shedder.refuse(kind, (error) => exchange.fail(error, modules.telemetry));
  }
  // HEAD is a get whose body is not sent.
  switch (OPERATION_BY_METHOD.get(method) ?? "get") {
    case "get":
      return getKey(exchange, target, modules);
    case "put":
      return putKey(exchange, target, modules);
    case "delete":
      return deleteKey(exchange, target, modules);
    case "touch":
      return touchKey(exchange, target, modules);
    case "increment":
      return incrementKey(exchange, target, modules);
  }
}

/** An unread body would cost the connection. Long polls have limits of their own, and `explain` is a diagnostic. */
function mayRefuseUnparsed({ progress }: Exchange, { query }: KeyTarget): boolean {
  return progress === "in-progress" && !/wait|explain/.test(query);
}

/**
 * Which of the user's rate limits the request counts against. Requests that look like the renewal or release of a lease
 * share a separate one, so that a burst of other requests does not cost a client its locks. Within it, there are three
 * priorities, the highest first:
 *
 * - `renewal`: a conditional write that has a TTL and is marked as a lease, by `?lease` or its Content-Type.
 * - `release-or-ttl`: a conditional delete with that mark, or any other conditional write with a TTL.
 * - `conditional-delete`: any other conditional delete, which may still release a lock.
 */
function allowanceOf({ method, headers, url = "" }: RequestHead): Allowance {
  if (headers["if-match"] === undefined) return "general";
  // The client library marks the value of a lock with `; lease=SECONDS` in its Content-Type.
  const hasLabel = isLabelled(headers["content-type"]);
  if (method === "DELETE") return hasLabel ? "release-or-ttl" : "conditional-delete";
  const parameters = new URLSearchParams(splitTarget(url).query);
  if ((method !== "PUT" && method !== "PATCH") || !parameters.has("ttl")) return "general";
  const isLease = hasLabel || (parameters.get("lease") ?? "false").toLowerCase() !== "false";
  return isLease ? "renewal" : "release-or-ttl";
}

async function getKey(exchange: Exchange, target: KeyTarget, modules: RouteModules): Promise<void> {
  if (isExplainRequest(target)) return explainKey(exchange, target, modules);
  const { request } = exchange;
  const { bucket, key, query } = target;
  const { operations, shedder, view, dates } = modules;
  checkKvHeaders(request);
  rejectConditionalHeaders(request, "read");
  const { r, timeoutMs, version: dot, wait } = parseQuery(query, "get");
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
        start: (leftMs) => operations.read(withTimeout(requested, leftMs)),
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

const NO_HEADERS: readonly string[] = [];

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
  if (ofBucket.length > 0) headers.push(...ofBucket);
  if (leaseFlagOf(version)) headers.push("KV-Lease", "true");
  headers.push("Last-Modified", dates.modified(msOfTimestamp(timestamp)));
  headers.push("Content-Type", content.contentType ?? DEFAULT_CONTENT_TYPE);
  if (content.contentEncoding !== undefined) {
    headers.push("Content-Encoding", content.contentEncoding);
  }
  exchange.respond(200, headers, content.value);
}

async function putKey(exchange: Exchange, target: KeyTarget, modules: RouteModules): Promise<void> {
  const { request } = exchange;
  rejectPartialWrite(request);
  const parameters = parseQuery(target.query, "put");
  const requested = writeRequestOf(exchange, target, parameters);
  if (parameters.removesTtl) Object.assign(requested, { isPermanent: true });
  checkLeaseCondition(requested.lease, requested.condition);
  // Returns the limits for the body. It is a promise only if the node must first wait for the newest configuration.
  const limitsOrWait = modules.operations.checkPut(requested);
  const limits = limitsOrWait instanceof Promise ? await limitsOrWait : limitsOrWait;
  const contentType = contentHeaderOf(request, "content-type");
  const contentEncoding = contentHeaderOf(request, "content-encoding");

  // The body is read after all other checks, so that a client waiting for `100 Continue` does not upload a value that
  // would be rejected.
  exchange.timing.begin("body");
  const value = await readBody(exchange, limits);
  checkDigests(request, value);
  requested.content = { value, contentType, contentEncoding };
  requested.timeoutMs = timeoutLeft(exchange, limits.timeoutMs);

  const result = await write(exchange, requested, modules);
  exchange.respond(204, writtenHeaders(result));
}

async function deleteKey(
  exchange: Exchange,
  target: KeyTarget,
  modules: RouteModules,
): Promise<void> {
  const requested = writeRequestOf(exchange, target, parseQuery(target.query, "delete"));
  const result = await write(exchange, requested, modules);
  exchange.respond(204, writtenHeaders(result));
}

/** A touch changes only the TTL of the key's value. */
async function touchKey(
  exchange: Exchange,
  target: KeyTarget,
  modules: RouteModules,
): Promise<void> {
  const parameters = parseQuery(target.query, "touch");
  const update = touchOf(parameters);
  const requested = writeRequestOf(exchange, target, parameters);
  const result = await write(exchange, { ...requested, update }, modules);
  exchange.respond(204, writtenHeaders(result));
}

async function incrementKey(
  exchange: Exchange,
  target: KeyTarget,
  modules: RouteModules,
): Promise<void> {
  const { headers } = exchange.request;
  const parameters = parseQuery(target.query, "increment");
  const requested = writeRequestOf(exchange, target, parameters);
  const derivedId = derivedIdOf(exchange);
  // With a write id but no number, an increment needs a retry's write history. An Idempotency-Key must work without.
  const isNumbered = headers["kv-attempt"] !== undefined || derivedId !== undefined;
  const update = incrementOf(parameters, {
    writeId: derivedId ?? requested.writeId,
    attempt: isNumbered ? requested.attempt : undefined,
    // An ETag that the client saw before its first attempt. No attempt can have been counted earlier than that.
    after: headers["kv-after"]?.toString(),
  });
  // Some clients send an empty chunked body with every POST, so only reading it shows whether there is a body.
  await readBody(exchange, {
    bytesMax: 0,
    tooLarge: () =>
      new KvError("request-invalid", "an increment takes no body: give the number in ?increment=N"),
  });
  const result = await write(exchange, { ...requested, update }, modules);
  const typed = [...writtenHeaders(result), "Content-Type", "text/plain"];
  exchange.respond(200, typed, String(result.counter));
}

function write(
  exchange: Exchange,
  requested: WriteRequest,
  modules: RouteModules,
): Promise<WriteResult> {
  const { bucket, content, timeoutMs, update, wait } = requested;
  exchange.timing.begin("quorum");
  if (wait !== undefined) return startWrite(exchange, requested, modules);
  return modules.shedder.run(exchange, {
    kind: kindOf(allowanceOf(exchange.request), content?.value.length ?? 0),
    keys: 1,
    slots: [slotOf(requested)],
    timeoutMs,
    start: (leftMs, queuedMs) =>
      startWrite(
        exchange,
        queuedMs === 0 ? requested : { ...requested, timeoutMs: leftMs, queuedMs },
        modules,
      ),
    onRefused: () => countRefused(labelOfWrite(content, update), bucket, modules),
  });
}

function kindOf(allowance: Allowance, valueBytes: number): RequestKind {
  if (valueBytes > UNCOUNTED_BYTES_MAX) return "large-write";
  if (allowance === "general") return "write";
  return allowance === "renewal" ? "renewal" : "release";
}

function withTimeout<R extends Pick<WriteRequest, "timeoutMs">>(
  request: R,
  timeoutMs: number | undefined,
): R {
  return timeoutMs === request.timeoutMs ? request : { ...request, timeoutMs };
}

/** Runs the write, under the id that its `Idempotency-Key` stands for if it has one. */
function startWrite(
  exchange: Exchange,
  requested: WriteRequest,
  modules: RouteModules,
): Promise<WriteResult> {
  const writeId = derivedIdOf(exchange);
  const writing = modules.operations.write(writeId ? { ...requested, writeId } : requested);
  return preventProxyRetry(requested, writing);
}

/**
 * Turns a 503 with an unknown outcome into `write-unknown`, which proxies do not retry.
 *
 * A node that was paused during a write may return 503 although the write was applied. A proxy resends the request
 * unchanged after a 503, still as a first attempt, so the next node could report `not-applied` or count an increment
 * twice. A request that is already marked as a retry keeps its 503, because it is resent with that mark.
 */
function preventProxyRetry<T>({ attempt }: WriteRequest, writing: Promise<T>): Promise<T> {
  return writing.catch((error: unknown) => {
    const isInDoubt =
      error instanceof KvError && error.status === 503 && error.outcome === "unknown";
    if (!isInDoubt || attempt > 1) throw error;
    throw new KvError("write-unknown", error.message, {}, { cause: error });
  });
}

/** Parses what all writes have in common. */
function writeRequestOf(
  exchange: Exchange,
  { bucket, key }: KeyTarget,
  {
    w,
    timeoutMs,
    durability,
    restoreStart,
    ttlSeconds,
    keepTtl,
    expiresBy,
    wait,
    lease,
  }: Parameters,
): ParsedWrite {
  const { request, requestId, traceparent, span, user } = exchange;
  checkKvHeaders(request);
  return {
    requestId,
    traceparent,
    span,
    user,
    bucket,
    key,
    content: undefined,
    w,
    timeoutMs,
    durability,
    restoreStart,
    ttlSeconds,
    keepTtl,
    expiresBy,
    writeId: writeIdOf(request),
    attempt: attemptOf(request),
    // The earliest time at which the client may have sent the request, and whether its arrival shows signs of a delay.
    sentAfter: exchange.sentAfter,
    arrival: exchange,
    context: contextOf(request),
    condition: conditionOf(request),
    lease,
    wait: wait
      ? { hasLeft: () => exchange.hasClientClosed, checkAccess: () => exchange.access.recheck() }
      : undefined,
    session: sessionOf(request),
  };
}

function writtenHeaders(result: WriteResult): string[] {
  const { version, quorum, expiresAt, removed } = result;
  const headers = [
    "ETag",
    etagOf(version),
    "KV-Write-Id",
    version.writeId,
    "KV-Quorum",
    quorumText(quorum),
    ...tokenHeaders(result),
    ...lockHeaders(result),
  ];
  if (expiresAt !== undefined) headers.push("KV-Expires-At", new Date(expiresAt).toISOString());
  if (removed !== undefined) headers.push("KV-Removed", String(removed));
  if (result.isReplay === true) headers.push(...REPLAYED_HEADER);
  return headers;
}

function lockHeaders({ fencingToken, waitedMs }: WriteResult): readonly string[] {
  const headers = fencingToken === undefined ? [] : ["KV-Fencing-Token", String(fencingToken)];
  if (waitedMs !== undefined) headers.push("KV-Waited-Ms", String(waitedMs));
  return headers;
}

/** The tokens that the client sends back with its next request: the causal context and the session token. */
function tokenHeaders({
  context,
  session,
}: Pick<ReadResult, "context" | "session">): readonly string[] {
  const headers = context === undefined ? [] : ["KV-Context", context];
  if (session !== undefined) headers.push("KV-Session", session);
  return headers;
}

/** The header KV-Quorum: a structured field (RFC 9651). */
export function quorumText({ needed, acked, epoch }: QuorumFacts): string {
  return `needed=${needed}, acked=${acked}, epoch=${epoch}`;
}
