import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { KvError } from "../../core/errors.ts";
import { textBytes } from "../text-bytes.ts";
import { resultsOf } from "../responses/batch-results.ts";
import { isoOf } from "../responses/reading.ts";
import {
  isJsonObject,
  problemOf,
  refusalOf,
  refusalOfProblem,
  type HttpResponse,
} from "../responses/response.ts";
import {
  ATTEMPT_TIMEOUT_MIN_MS,
  attemptAt,
  attemptMs,
  type Attempt,
  type Failed,
  type Reservation,
} from "./attempt.ts";
import type { Call } from "./call.ts";
import type { Endpoint } from "../endpoints/endpoints.ts";
import type { Router } from "../endpoints/router.ts";
import { NO_ENDPOINTS } from "./retries.ts";
import { mustFinish, type Ticket } from "./ticket.ts";

/** How long an endpoint gets only single requests, after it has rejected a batch or failed on one in a foreign way. */
const REJECTED_MS = 5 * 60_000;
const FAILED_MS = 10_000;

/** undefined: the call had no effect, and is sent again alone. */
type Result = Attempt<unknown>["result"];

/**
 * Makes the first attempt of several calls in one batch request. Each call gets what its own request would have got, and
 * is retried by itself.
 * @param needsOrder the calls are on one key, and the node must apply them in their order
 * @throws the signal's reason if all calls have been aborted
 */
export async function attemptInBatch(
  tickets: readonly Ticket[],
  { reservation, needsOrder }: { readonly reservation: Reservation; readonly needsOrder: boolean },
): Promise<readonly Attempt<unknown>[]> {
  const calls = tickets.map(({ call }) => call);
  const { call: first, site, retries } = tickets[0] as Ticket;
  const { endpoint } = reservation;
  const sentAt = site.modules.now();
  // The others may have waited less, so the first cannot shorten their attempt to nothing.
  const { timeoutMs } = first;
  const remainingMs = Math.max(
    timeoutMs - retries.waitedMs,
    Math.min(timeoutMs, ATTEMPT_TIMEOUT_MIN_MS),
  );
  const untried = site.endpoints.untried(NO_ENDPOINTS);
  const limitMs = attemptMs(first, { remainingMs, attempt: 1, untried }, site.limits);
  const plan = {
    timeoutMs: Math.min(remainingMs, limitMs),
    signal: signalOfAll(tickets),
    nth: 1,
    canFailOver: () => !tickets.some(mustFinish) && retries.canFailOver(),
    calls: calls.length,
    errorsIn,
  };
  const ordered = needsOrder || (!site.limits.ordered && repeatsKey(calls) ? false : undefined);
  const batch = batchCall(first, calls, { endpoint, router: site.router, ordered });
  const outcome = await attemptAt(reservation, batch, plan, site);
  return calls.map((call, at) => {
    const result = "value" in outcome ? outcome.value[at] : withoutResponse(outcome, call, first);
    return { isBatched: true, endpoint, sentAt, result };
  });
}

/** Aborts once all calls have been aborted. Until then, the request continues for the others. */
function signalOfAll(tickets: readonly Ticket[]): AbortSignal | undefined {
  if (tickets.some((each) => each.call.signal === undefined || each.finishesAttempt))
    return undefined;
  const all = new AbortController();
  let wanted = tickets.length;
  const onAbort = (): void => {
    if (--wanted === 0) all.abort();
  };
  for (const ticket of tickets) ticket.onAbort = onAbort;
  return all.signal;
}

interface BatchContext {
  readonly endpoint: Endpoint;
  readonly router: Router;
  /** The query parameter. */
  readonly ordered: boolean | undefined;
}

function repeatsKey(calls: readonly Call<unknown>[]): boolean {
  if (calls[0]?.method === "GET") return false;
  return new Set(calls.map(({ batchable }) => batchable?.key)).size < calls.length;
}

/** The calls agree in their timeout, and no write follows a read. The request has the trace context of the first. */
function batchCall(
  { method, target, headers: { traceparent, tracestate }, timeoutMs }: Call<unknown>,
  calls: readonly Call<unknown>[],
  { endpoint, router, ordered }: BatchContext,
): Call<readonly Result[]> {
  const { operations, indexes } = operationsOf(calls);
  const body = textBytes(JSON.stringify({ operations }));
  const reads = method === "GET";
  return {
    method: "POST",
    target: ordered === undefined ? "/v1/batch" : `/v1/batch?ordered=${ordered}`,
    headers: {
      "content-type": "application/json",
      // For nginx.conf. Not a KV-* header, because nodes reject those that they do not know.
      ...(reads && { "quorate-read-only": "1" }),
      ...(traceparent !== undefined && { traceparent }),
      ...(tracestate !== undefined && { tracestate }),
    },
    ...(reads ? { body } : { body: undefined, batchBody: () => body }),
    writeId: undefined,
    timeoutMs,
    signal: undefined,
    interpret: (response) => {
      const results = resultsOf(response, operations.length);
      if (results === undefined) return { value: withoutResults(response, calls, endpoint) };
      if (reads) endpoint.batching.observeReads(operations.length, response.body.length);
      const [sample] = results;
      if (isJsonObject(sample) && sample["status"] === 204)
        router.observeWrite(target, sample["context"]);
      const date = isoOf(response.headers.get("date"));
      return {
        value: calls.map((call, at) => resultOf(results[indexes[at] as number], call, date)),
      };
    },
  };
}

/**
 * Reads of one key share an operation. That is linearizable, because all of them began before the request is sent. A
 * read must never join one in flight, which may have missed a write that has been acknowledged since.
 * @returns also the index of each call's operation
 */
function operationsOf(calls: readonly Call<unknown>[]): {
  readonly operations: readonly unknown[];
  readonly indexes: readonly number[];
} {
  const operations: unknown[] = [];
  const readsByTarget = new Map<string, number>();
  const indexes = calls.map(({ batchable, method, target }) => {
    if (method !== "GET") return operations.push(batchable?.operation()) - 1;
    const index = readsByTarget.get(target) ?? operations.push(batchable?.operation()) - 1;
    readsByTarget.set(target, index);
    return index;
  });
  return { operations, indexes };
}

function resultOf(item: unknown, call: Call<unknown>, date: string | undefined): Result {
  const result = isJsonObject(item) ? item : {};
  const value = call.batchable?.valueIn(result, date);
  if (value !== undefined) return { value };
  const { status } = result;
  const problem = fieldsOf(result["error"]);
  if (problem === undefined || typeof status !== "number") {
    return inDoubt(call, new KvError("answer-invalid", "the batch has an invalid result"));
  }
  const { error, retry } = refusalOfProblem(problem, status);
  // These errors may be due to the batch, as `operation-skipped` is, or name its JSON fields, which the caller never wrote.
  const isOfForm = status === 400 || error.code === "batch-too-large";
  return isOfForm && error.outcome === "not-applied" ? undefined : { error, retry, unsent: false };
}

/** The results of a batch that got one response as a whole. */
function withoutResults(
  response: HttpResponse,
  calls: readonly Call<unknown>[],
  { batching }: Endpoint,
): readonly Result[] {
  const { status } = response;
  const problem = problemOf(response);
  const isTemporary = status === 408 || status === 429 || (status >= 500 && status !== 501);
  const hasMoved = problem?.get("code") === "bucket-read-only";
  if (problem !== undefined && (isTemporary || hasMoved || problem.get("outcome") === "unknown")) {
    return calls.map((call) => failureOf(call, response));
  }
  // A proxy or gateway does not pass batches, or not those of this user.
  const isRejected = status >= 300 && !isTemporary;
  batching.suspend(isRejected ? REJECTED_MS : FAILED_MS);
  // An overloaded gateway needs the backoff and the limits of a retry, for reads too.
  if (status === 429 || status >= 502) return calls.map((call) => failureOf(call, response));
  return calls.map((call) => (isRejected ? undefined : inDoubt(call, refusalOf(response).error)));
}

/** A proxy may report the outcome of any batch as unknown, but a read applies nothing. */
function failureOf({ method }: Call<unknown>, response: HttpResponse): Failed {
  const failed = { ...refusalOf(response), unsent: false };
  const { error } = failed;
  if (method !== "GET" || error.data.outcome !== "unknown") return failed;
  const data = { ...error.data, outcome: "not-applied" } as const;
  return { ...failed, error: new KvError(error.code, error.message, data) };
}

/** After a response that says nothing about the call, a read is simply sent again, but a write may have been applied. */
function inDoubt({ method }: Call<unknown>, error: KvError): Result {
  return method === "GET" ? undefined : { error, retry: "same-write-id", unsent: false };
}

/** Values that exceed `responseBytesMax` together may each be within it. */
function withoutResponse(failed: Failed, { method }: Call<unknown>, first: Call<unknown>): Result {
  // The error of a batch that writes says that a write may have been applied.
  if (method === "GET" && first.method !== "GET") return undefined;
  const { cause } = failed.error;
  const isTooLarge = isJsonObject(cause) && cause["code"] === "UND_ERR_RES_EXCEEDED_MAX_SIZE";
  return isTooLarge && method === "GET" ? undefined : failed;
}

function errorsIn(results: readonly Result[]): readonly KvError[] {
  const errors: KvError[] = [];
  for (const result of results) {
    if (result !== undefined && "error" in result) errors.push(result.error);
  }
  return errors;
}
