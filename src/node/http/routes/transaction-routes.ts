import { KvError } from "../../../core/errors.ts";
import { outdatedCopyRefusal } from "../../../core/mirror/mirror.ts";
import { BATCH_BYTES_MAX } from "../../../core/limits/batch-limits.ts";
import { etagOf } from "../../../core/version/etag.ts";
import { TRANSACTION_KEYS_MAX } from "../../../core/version/strong/intent.ts";
import type {
  KeyAddress,
  TransactionOperation,
  TransactionResult,
} from "../../../ports/operations.ts";
import { grantedStep, readableKey } from "../access/granted.ts";
import type { Exchange } from "../exchange.ts";
import { itemsOf } from "../request/batch-items.ts";
import { readBody, timeoutLeft } from "../request-body.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { checkDigests } from "../request/digests.ts";
import { derivedIdOf } from "../request/idempotency-key.ts";
import { attemptOf, checkKvHeaders, writeIdOf } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import type { RequestHead } from "../request/request-head.ts";
import { splitTarget } from "../request/target.ts";
import { parseKeys, parseOperations } from "../request/transaction-items.ts";
import { batchBody } from "../response/batch-body.ts";
import { REPLAYED_HEADER } from "../response/replayed-header.ts";
import { slotOf } from "../overload/key-contention.ts";
import { countRefused } from "../overload/refusals.ts";
import type { RouteModules } from "./route.ts";

const JSON_HEADERS = ["Content-Type", "application/json", "Cache-Control", "no-store"];

/** `POST /v1/transaction`: checks and writes of several keys, all or nothing. */
export async function handleTransaction(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { access, request, requestId, sentAfter, traceparent, span, user } = exchange;
  const sentId = writeIdOf(request);
  const { items, timeoutMs } = await readItems(exchange, "transaction", "operations");
  const operations = parseOperations(items).map((step) => grantedStep(access, step));
  for (const { bucket, key, write } of operations)
    modules.diagnostics.hotKeys.count(bucket, key, write === undefined ? "reads" : "writes");
  const traced = { requestId, traceparent, span, user };
  const derivedId = derivedIdOf(exchange);
  const attempt = derivedId === undefined ? attemptFor(operations, request) : attemptOf(request);
  const sent = { writeId: derivedId ?? sentId, attempt, sentAfter, arrival: exchange, ...traced };
  const start = (leftMs: number | undefined): Promise<TransactionResult> =>
    modules.operations.transact({ operations, timeoutMs: leftMs, ...sent });
  const result = await modules.shedder
    .run(exchange, {
      kind: "transaction",
      keys: operations.length,
      slots: operations.map(slotOf),
      timeoutMs,
      start,
      isRetry: attempt > 1,
      onRefused: () => countRefused("transaction", operations[0]?.bucket, modules),
    })
    .catch((error: unknown) => {
      throw withKey(error, operations);
    });
  const { version } = result;
  const written = version && { etag: etagOf(version), fencingToken: version.timestamp };
  const json = JSON.stringify({ writeId: result.writeId, ...written });
  exchange.respond(
    200,
    [...JSON_HEADERS, ...(result.isRepeated ? REPLAYED_HEADER : [])],
    `${json}\n`,
  );
}

/** `POST /v1/transaction/read`: what several keys held at one moment, as the results of a batch. */
export async function handleAtomicRead(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { diagnostics, operations, shedder, view } = modules;
  const { access, requestId, traceparent, span, user } = exchange;
  // The response may be large, so fail before any work is done if the byte budget for responses is used up.
  exchange.checkResponseBudget();
  const { items, timeoutMs } = await readItems(exchange, "atomic read", "keys");
  const keys = parseKeys(items).map((address) => readableKey(access, address));
  for (const { bucket, key } of keys) diagnostics.hotKeys.count(bucket, key, "reads");
  const traced = { requestId, traceparent, span, user };
  const found = await shedder.run(exchange, {
    kind: "read-batch",
    keys: keys.length,
    timeoutMs,
    start: (leftMs) => operations.readAtomically({ keys, timeoutMs: leftMs, ...traced }),
    onRefused: () => keys.forEach(({ bucket }) => countRefused("read", bucket, modules)),
  });
  const results = found.map((result) => ({ kind: "read", result }) as const);
  const body = await batchBody(results, requestId);
  // The user may have been removed or restricted during the read.
  access.recheck();
  for (const { bucket } of keys) {
    const outdated = outdatedCopyRefusal(view.clusterConfig, bucket);
    if (outdated !== undefined) throw outdated;
  }
  exchange.respond(200, [...JSON_HEADERS], body);
}

/**
 * Reads the array `field` of the JSON body, and counts each item against the user's rate limit. `what` names the
 * request in errors. The returned timeout is what is left after reading the body.
 */
async function readItems(
  exchange: Exchange,
  what: string,
  field: string,
): Promise<{ items: readonly unknown[]; timeoutMs: number | undefined }> {
  const { request } = exchange;
  // These requests take the same `KV-*` headers and query parameters as a batch.
  checkKvHeaders(request, "batch");
  rejectConditionalHeaders(request, "write");
  const { timeoutMs } = parseQuery(splitTarget(request.url ?? "").query, "transaction");
  const body = await readBody(exchange, {
    bytesMax: BATCH_BYTES_MAX,
    timeoutMs,
    tooLarge: () =>
      new KvError("batch-too-large", `the ${what} has more than ${BATCH_BYTES_MAX} bytes`),
  });
  checkDigests(request, body);
  const items = itemsOf(body, { what, field, max: TRANSACTION_KEYS_MAX });
  exchange.access.charge(Math.max(1, items.length));
  return { items, timeoutMs: timeoutLeft(exchange, timeoutMs) };
}

/**
 * The attempt number. A write id without `KV-Attempt` counts as a first attempt, unless the transaction has an
 * increment. It then counts as a retry, which gets the stricter check that its id is unused, because a repeated
 * increment would count twice.
 *
 * @throws KvError `header-invalid`
 */
function attemptFor(operations: readonly TransactionOperation[], request: RequestHead): number {
  const { "kv-attempt": attemptHeader, "kv-write-id": writeId } = request.headers;
  const attempt = attemptOf(request);
  if (writeId === undefined && attempt > 1) {
    const detail =
      "a retried transaction needs the KV-Write-Id of its first attempt, or it could commit twice";
    throw new KvError("header-invalid", detail);
  }
  const isUnnumbered = writeId !== undefined && attemptHeader === undefined;
  if (isUnnumbered && operations.some(({ write }) => write?.kind === "increment")) return 2;
  return attempt;
}

function withKey(error: unknown, operations: readonly KeyAddress[]): unknown {
  if (!(error instanceof KvError)) return error;
  const failed = operations[error.data.index ?? -1];
  if (failed === undefined) return error;
  const { bucket, key } = failed;
  return new KvError(error.code, error.message, { ...error.data, bucket, key }, { cause: error });
}
