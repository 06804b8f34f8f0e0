import { setImmediate as nextTurn } from "node:timers/promises";
import { outdatedCopyRefusal } from "../../../core/mirror/mirror.ts";
import { BATCH_BYTES_MAX, BATCH_ITEMS_MAX } from "../../../core/limits/batch-limits.ts";
import { KvError } from "../../../core/errors.ts";
import { inDoubt } from "../../../core/in-doubt.ts";
import { labelOfWrite } from "../../../core/key-operations.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import type { BatchItem, BatchResult } from "../../../ports/operations.ts";
import { grantedItem, type GrantedItem } from "../access/granted.ts";
import { BatchItemParser, itemsOf } from "../request/batch-items.ts";
import { readBody, timeoutLeft } from "../request-body.ts";
import { checkDigests } from "../request/digests.ts";
import { derivedIdOf, withBatchIds } from "../request/idempotency-key.ts";
import type { Exchange } from "../exchange.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { attemptOf, checkKvHeaders, writeIdOf } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import { batchBody } from "../response/batch-body.ts";
import { REPLAYED_HEADER } from "../response/replayed-header.ts";
import { splitTarget } from "../request/target.ts";
import { countRefused } from "../overload/refusals.ts";
import type { RouteModules } from "./route.ts";

/** Yield to the event loop after parsing this many operations, unless the whole body is small. */
const ITEMS_PER_TURN = 32;
const ONE_TURN_BYTES_MAX = 128 * 1024;

/**
 * `POST /v1/batch`: reads and writes, in order on each key, but no transaction; 207 with one result per operation, in order.
 * Conditions belong to the operations, so conditional headers are rejected.
 *
 * A proxy such as HAProxy may stand in front of the nodes. It adds a write id to a batch that has none, and resends it
 * to another node after a 503; see {@link retryElsewhereError}.
 */
export async function handleBatch(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { diagnostics, operations, shedder, view } = modules;
  const { request, requestId, traceparent, span, user } = exchange;
  checkKvHeaders(request, "batch");
  rejectConditionalHeaders(request, "write");
  const { query } = splitTarget(request.url ?? "");
  const { timeoutMs, ordered } = parseQuery(query, "batch");
  // The attempt number of the whole batch. An operation can also state its own.
  const attempt = request.headers["kv-attempt"] === undefined ? undefined : attemptOf(request);
  const writeId = writeIdOf(request);
  exchange.checkResponseBudget();
  const body = await readBody(exchange, {
    bytesMax: BATCH_BYTES_MAX,
    timeoutMs,
    tooLarge: () =>
      new KvError("batch-too-large", `the batch has more than ${BATCH_BYTES_MAX} bytes`),
  });
  checkDigests(request, body);
  const rawItems = itemsOf(body, { what: "batch", field: "operations", max: BATCH_ITEMS_MAX });
  charge(exchange, rawItems, attempt);
  const { sentAfter } = exchange;
  const derivedId = derivedIdOf(exchange);
  const sent = derivedId ? { writeId: derivedId, attempt: attempt ?? 1 } : { writeId, attempt };
  const parser = new BatchItemParser(
    { writeId: sent.writeId, attempt: sent.attempt, sentAfter, arrival: exchange },
    { requestId, traceparent, span, user },
  );
  const isLarge = body.length > ONE_TURN_BYTES_MAX;
  // `parsed` has an entry for every operation. `items` has only the valid and permitted ones, which are run.
  let parsed: (BatchItem | KvError)[] = [];
  const items: GrantedItem[] = [];
  for (const operation of rawItems) {
    if (isLarge && parsed.length % ITEMS_PER_TURN === ITEMS_PER_TURN - 1) await nextTurn();
    parsed.push(parseItem(operation, parsed.length, parser));
  }
  // A denied write is ranked too: the user's permissions may change before a repeat.
  if (derivedId !== undefined) parsed = withBatchIds(parsed, derivedId);
  const checked = parsed.map((item) => grantedOrDenial(item, exchange));
  for (const item of checked) {
    if (item instanceof KvError) continue;
    items.push(item);
    diagnostics.hotKeys.count(item.bucket, item.key, item.kind === "read" ? "reads" : "writes");
  }
  const results = await shedder.run(exchange, {
    kind: items.some(({ kind }) => kind === "write") ? "batch" : "read-batch",
    keys: items.length,
    timeoutMs: timeoutLeft(exchange, timeoutMs),
    start: (leftMs, queuedMs) => operations.batch({ items, timeoutMs: leftMs, queuedMs, ordered }),
    isRetry:
      hasRetriedWrite(rawItems, attempt) ||
      items.some((item) => item.kind === "write" && item.attempt > 1),
    onRefused: () => items.forEach((item) => countRefused(labelOf(item), item.bucket, modules)),
  });
  // Only a batch with a write id is safe to resend. Any error of a retried write has the outcome `unknown` (`inDoubt`),
  // because an earlier attempt may have been applied.
  const batchError = writeId === undefined ? undefined : retryElsewhereError(items, results);
  if (batchError !== undefined) {
    throw hasRetriedWrite(rawItems, attempt) ? inDoubt(batchError) : batchError;
  }
  const responses = resultsInRequestOrder(rawItems, checked, results, { attempt, exchange, view });
  // A read-only bucket is a mirror of one in another cluster. After a failover between them, a new connection may reach
  // the cluster that accepts writes.
  if (responses.some((one) => one.kind === "failed" && one.error.code === "bucket-read-only"))
    exchange.response.closeAfterwards();
  const headers = ["Content-Type", "application/json", "Cache-Control", "no-store"];
  // How many operations of a batch this node starts at once. Clients size their batches by it.
  headers.push("KV-Batch-Concurrency", String(BATCH_ITEMS_MAX));
  if (results.some((one) => one.kind === "write" && one.result.isReplay === true))
    headers.push(...REPLAYED_HEADER);
  exchange.respond(207, headers, await batchBody(responses, requestId));
}

/**
 * Counts the operations towards the user's rate limit. This comes late, because only the body says how many there are,
 * and whether some are retries.
 * @throws KvError `rate-limited`
 */
function charge(
  { access }: Exchange,
  rawItems: readonly unknown[],
  attempt: number | undefined,
): void {
  try {
    access.charge(Math.max(1, rawItems.length));
  } catch (error) {
    throw hasRetriedWrite(rawItems, attempt) ? inDoubt(error) : error;
  }
}

function labelOf(item: BatchItem): "read" | "write" | "delete" {
  return item.kind === "read" ? "read" : labelOfWrite(item.content, item.update);
}

/** An error in one operation is the result of that operation alone. */
function parseItem(
  operation: unknown,
  position: number,
  parser: BatchItemParser,
): BatchItem | KvError {
  try {
    return parser.parse(operation, position);
  } catch (error) {
    if (error instanceof KvError) return error;
    throw error;
  }
}

function grantedOrDenial(item: BatchItem | KvError, { access }: Exchange): GrantedItem | KvError {
  if (item instanceof KvError) return item;
  try {
    return grantedItem(access, item);
  } catch (error) {
    if (error instanceof KvError) return error;
    throw error;
  }
}

/** What decides whether the client may see a result. */
interface Viewer extends Pick<RouteModules, "view"> {
  readonly exchange: Exchange;
}

/**
 * One result for every operation of the request, including those that were rejected before the batch ran.
 * @param results one for each entry of `parsed` that is not an error
 */
function resultsInRequestOrder(
  rawItems: readonly unknown[],
  parsed: readonly (BatchItem | KvError)[],
  results: readonly BatchResult[],
  { attempt, ...viewer }: Viewer & { readonly attempt: number | undefined },
): BatchResult[] {
  const remaining = results.values();
  return parsed.map((item, at) => {
    const result: BatchResult =
      item instanceof KvError
        ? { kind: "failed", error: item }
        : visibleResult(item, remaining.next().value, viewer);
    const isInDoubt = result.kind === "failed" && isRetriedWrite(rawItems[at], attempt);
    return isInDoubt ? { ...result, error: inDoubt(result.error) } : result;
  });
}

function visibleResult(
  item: BatchItem,
  result: BatchResult | undefined,
  viewer: Viewer,
): BatchResult {
  if (result === undefined)
    throw new KvError(
      "internal",
      "an item of the batch has no result, so any of its writes may or may not have been applied",
    );
  const denial = readDenial(item, viewer);
  return denial === undefined ? result : { kind: "failed", error: denial };
}

/**
 * The error that replaces the result of a read if, while the batch ran, its user lost access, or this cluster stopped
 * being the writable side of a mirror although the `Quorate-Mirror` header demanded that side (`siteRefusal`), or
 * learned that its copy is out of date.
 */
function readDenial(
  { kind, bucket, key }: BatchItem,
  { exchange, view }: Viewer,
): KvError | undefined {
  if (kind !== "read") return undefined;
  try {
    exchange.access.check({ role: "reader", bucket, key });
    return exchange.siteRefusal?.() ?? outdatedCopyRefusal(view.clusterConfig, bucket);
  } catch (error) {
    if (error instanceof KvError) return error;
    throw error;
  }
}

function hasRetriedWrite(rawItems: readonly unknown[], batchAttempt: number | undefined): boolean {
  return rawItems.some((one) => isRetriedWrite(one, batchAttempt));
}

/**
 * Whether the operation is a retried write, so that an earlier attempt may have been applied even if this one fails. It
 * reads the raw JSON, because that also holds for an operation that was not parsed, or is invalid.
 */
function isRetriedWrite(operation: unknown, batchAttempt = 1): boolean {
  const fields = fieldsOf(operation);
  if (fields?.get("op") === "get") return false;
  const attempt = fields?.get("attempt");
  // `Number()` can throw for other types.
  const isNumber = typeof attempt === "number" || typeof attempt === "string";
  return batchAttempt >= 2 || (isNumber && Number(attempt) >= 2);
}

/**
 * Replaces the 207 by one 503 if every operation that ran failed in a way that another node might not, so that a proxy
 * tries another node, as it does for single requests.
 *
 * @returns undefined if the response stays a 207
 */
function retryElsewhereError(
  items: readonly BatchItem[],
  results: readonly BatchResult[],
): KvError | undefined {
  let reported: KvError | undefined;
  for (const [at, item] of items.entries()) {
    const result = results[at];
    if (result?.kind === "failed" && result.error.code === "operation-skipped") continue;
    if (result?.kind !== "failed" || !mayResend(item, result.error)) return undefined;
    // Report a write's error if there is one, otherwise the first read's.
    if (reported === undefined || item.kind === "write") reported = result.error;
  }
  if (reported === undefined) return undefined;
  const { reason, retryAfterMs } = reported.data;
  return new KvError(
    reported.status === 503 ? reported.code : "read-unavailable",
    `every operation of the batch failed: ${reported.message}`,
    {
      ...(reason !== undefined && { reason }),
      ...(retryAfterMs !== undefined && { retryAfterMs }),
    },
  );
}

/**
 * A proxy resends the body unchanged. A write with attempt 1 that may have been applied would then claim again to have
 * no earlier attempt, so it keeps the 207. A write with attempt 2 or more makes no such claim, and may be resent
 * whatever its outcome.
 */
function mayResend(item: BatchItem, { status, outcome }: KvError): boolean {
  if (item.kind === "read") return status === 503 || status === 504;
  return status === 503 && (outcome === "not-applied" || item.attempt >= 2);
}
