import { KvError } from "../../../core/errors.ts";
import type { WriteFields } from "../../../core/version/client-write.ts";
import { labelOfWrite } from "../../../core/key-operations.ts";
import { isLabelled } from "../../../core/version/strong/lease-label.ts";
import type { WriteRequest, WriteResult } from "../../../ports/operations.ts";
import type { WritableKey } from "../access/granted.ts";
import type { Allowance } from "../access/user-rates.ts";
import type { Exchange } from "../exchange.ts";
import { slotOf } from "../overload/key-contention.ts";
import type { RequestKind } from "../overload/load-shedder.ts";
import { countRefused } from "../overload/refusals.ts";
import { readBody, timeoutLeft } from "../request-body.ts";
import { UNCOUNTED_BYTES_MAX } from "../request/client-bytes.ts";
import { checkLeaseCondition, conditionOf } from "../request/conditions.ts";
import { checkDigests } from "../request/digests.ts";
import {
  attemptOf,
  checkKvHeaders,
  rejectPartialWrite,
  contentHeaderOf,
  contextOf,
  sessionOf,
  writeIdOf,
} from "../request/headers.ts";
import { derivedIdOf } from "../request/idempotency-key.ts";
import { parseQuery, type Parameters } from "../request/parameters.ts";
import type { RequestHead } from "../request/request-head.ts";
import { splitTarget, type KeyTarget } from "../request/target.ts";
import { incrementOf, touchOf } from "../request/updates.ts";
import { writtenHeaders } from "../response/key-headers.ts";
import type { RouteModules } from "./route.ts";

// The writes of one key: put, delete, touch and increment.

/** A PUT sets these fields once its body has arrived, which is cheaper than copying the request. */
interface ParsedWrite extends WriteRequest {
  content: WriteRequest["content"];
  timeoutMs: WriteRequest["timeoutMs"];
}

export async function putKey(
  exchange: Exchange,
  target: KeyTarget & WritableKey,
  modules: RouteModules,
): Promise<void> {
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

  exchange.respond(204, writtenHeaders(await write(exchange, requested, modules)));
}

export async function deleteKey(
  exchange: Exchange,
  target: KeyTarget & WritableKey,
  modules: RouteModules,
): Promise<void> {
  const requested = writeRequestOf(exchange, target, parseQuery(target.query, "delete"));
  exchange.respond(204, writtenHeaders(await write(exchange, requested, modules)));
}

/** A touch changes only the TTL of the key's value. */
export async function touchKey(
  exchange: Exchange,
  target: KeyTarget & WritableKey,
  modules: RouteModules,
): Promise<void> {
  const parameters = parseQuery(target.query, "touch");
  const update = touchOf(parameters);
  const requested = writeRequestOf(exchange, target, parameters);
  exchange.respond(204, writtenHeaders(await write(exchange, { ...requested, update }, modules)));
}

export async function incrementKey(
  exchange: Exchange,
  target: KeyTarget & WritableKey,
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
  requested: WriteRequest & WritableKey,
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

/**
 * Which of the user's rate limits the request counts against. Requests that look like the renewal or release of a lease
 * share a separate one, so that a burst of other requests does not cost a client its locks. Within it, there are three
 * priorities, the highest first:
 *
 * - `renewal`: a conditional write that has a TTL and is marked as a lease, by `?lease` or its Content-Type.
 * - `release-or-ttl`: a conditional delete with that mark, or any other conditional write with a TTL.
 * - `conditional-delete`: any other conditional delete, which may still release a lock.
 */
export function allowanceOf({ method, headers, url = "" }: RequestHead): Allowance {
  if (headers["if-match"] === undefined) return "general";
  // The client library marks the value of a lock with `; lease=SECONDS` in its Content-Type.
  const hasLabel = isLabelled(headers["content-type"]);
  if (method === "DELETE") return hasLabel ? "release-or-ttl" : "conditional-delete";
  const parameters = new URLSearchParams(splitTarget(url).query);
  if ((method !== "PUT" && method !== "PATCH") || !parameters.has("ttl")) return "general";
  const isLease = hasLabel || (parameters.get("lease") ?? "false").toLowerCase() !== "false";
  return isLease ? "renewal" : "release-or-ttl";
}

export function kindOf(allowance: Allowance, valueBytes: number): RequestKind {
  if (valueBytes > UNCOUNTED_BYTES_MAX) return "large-write";
  if (allowance === "general") return "write";
  return allowance === "renewal" ? "renewal" : "release";
}

/**
 * Runs the write, under the id that its `Idempotency-Key` stands for if it has one. A 503 with an unknown outcome becomes
 * `write-unknown`, which proxies do not retry.
 *
 * A node that was paused during a write may return 503 although the write was applied. A proxy resends the request
 * unchanged after a 503, still as a first attempt, so the next node could report `not-applied` or count an increment
 * twice. A request that is already marked as a retry keeps its 503, because it is resent with that mark.
 */
function startWrite(
  exchange: Exchange,
  requested: WriteRequest & WritableKey,
  { operations }: RouteModules,
): Promise<WriteResult> {
  const writeId = derivedIdOf(exchange);
  return operations
    .write(writeId ? { ...requested, writeId } : requested)
    .catch((error: unknown) => {
      const isInDoubt =
        error instanceof KvError && error.status === 503 && error.outcome === "unknown";
      if (!isInDoubt || requested.attempt > 1) throw error;
      throw new KvError("write-unknown", error.message, {}, { cause: error });
    });
}

/** Parses what all writes have in common. */
function writeRequestOf(
  exchange: Exchange,
  { bucket, key }: KeyTarget & WritableKey,
  parameters: Parameters,
): ParsedWrite & WriteFields & WritableKey {
  const { request, requestId, traceparent, span, user } = exchange;
  const { w, timeoutMs, durability, restoreStart, wait, lease } = parameters;
  const { ttlSeconds, keepTtl, expiresBy } = parameters;
  checkKvHeaders(request);
  return {
    requestId,
    traceparent,
    span,
    user,
    bucket,
    key,
    content: undefined,
    update: undefined,
    w,
    timeoutMs,
    durability,
    restoreStart,
    ttlSeconds,
    keepTtl,
    isPermanent: undefined,
    expiresBy,
    mustNotGrow: undefined,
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
