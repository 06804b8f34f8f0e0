import type { Pool } from "../endpoints/pool.ts";
import { ERRORS, KvError, type ErrorCode } from "../../core/errors.ts";
import type { ClientLimits, ClientModules } from "../options.ts";
import { connectionError, causeText, isReset } from "../responses/connection-error.ts";
import { refusalOf, type HttpResponse, type Refusal } from "../responses/response.ts";
import { gatewayWaitMs, isUserRateLimit } from "../responses/retry-after.ts";
import { changesCluster, isWrite, type Call, type Interpreted } from "./call.ts";
import type { Outcomes } from "./progress.ts";
import type { ClusterChoice } from "../endpoints/cluster-choice.ts";
import type { Endpoint, EndpointSet } from "../endpoints/endpoints.ts";
import { exchange, type Exchanged, type HttpRequest } from "../endpoints/exchange.ts";
import type { HealthChecks } from "../endpoints/health-checks.ts";
import type { Router } from "../endpoints/router.ts";
import type { Outage } from "./outage.ts";
import type { RetryBudget } from "./retry-budget.ts";

export interface CallContext {
  readonly limits: ClientLimits;
  readonly endpoints: EndpointSet;
  readonly cluster: ClusterChoice;
  readonly health: HealthChecks;
  readonly router: Router;
  readonly budget: RetryBudget;
  readonly outage: Outage;
  readonly modules: ClientModules;
  /** For one bucket of a client with `sites`: the header that makes a read-only or unexpected site refuse the request. */
  readonly condition?: Readonly<Record<string, string>>;
}

/** With the option `sites`: where the calls of one bucket go. */
export interface BucketSite {
  /** undefined while calls must wait. It is replaced when the bucket moves. */
  readonly current: CallContext | undefined;
  /** Checks the sites if that is due. Call it before each attempt. */
  poll(): void;
  /** An attempt has failed, so the bucket may have moved. */
  missed(): void;
  /** This site has responded with `bucket-read-only`. Calls wait until the next check. */
  refused(site: CallContext): void;
  /**
   * @returns the next `current`, or why there is none in time
   * @throws the signal's reason
   */
  wait(timeoutMs: number, signal: AbortSignal | undefined): Promise<CallContext | KvError>;
}

/** How an attempt that started at `from` ended. `unsent` reached no node, and says nothing about the endpoint's capacity. */
export interface AttemptEnd {
  readonly from: number;
  readonly end: "responded" | "overloaded" | "silent" | "unsent";
  /** Undefined if the call was aborted. */
  readonly outcomes?: Outcomes | undefined;
}

/** Capacity at an endpoint for one request. */
export interface Reservation {
  readonly endpoint: Endpoint;
  /**
   * Call it when the request is sent.
   * @returns the current time
   */
  readonly begin: () => number;
  /**
   * Releases the capacity; call it once.
   * @param attempt undefined if `begin` was never called
   */
  readonly end: (attempt?: AttemptEnd) => void;
}

export interface Failed extends Refusal {
  /** The request was never sent, so it cost no node any work. */
  readonly unsent: boolean;
  /** See {@link Exchanged}. */
  readonly isLocal?: boolean;
}

/** A call's finished attempt, in a request of its own or as part of a batch. */
export interface Attempt<T> {
  readonly isBatched: boolean;
  readonly endpoint: Endpoint;
  readonly sentAt: number;
  /** undefined: the call had no effect, and this does not count as an attempt. */
  readonly result: { readonly value: T } | Failed | undefined;
}

export const ATTEMPT_TIMEOUT_MIN_MS = 1_000;
/** The default of a node's `requestTimeoutMaxMs`. */
const NODE_TIMEOUT_MAX_MS = 30_000;
/** The node's timeout is this much shorter than the client's, because its error is more informative than a timeout. */
const RESPONSE_MARGIN_MAX_MS = 100;
/** A node reserves this much of a long poll's timeout for its final read. */
const FINAL_READ_MS = 250;

/** Errors that may be specific to one node (its state, clock or connectivity), so that another node may succeed. */
export const NODE_LOCAL_ERRORS: ReadonlySet<ErrorCode> = new Set([
  "starting-or-draining",
  "clock-unsafe",
  "read-unavailable",
  "write-unavailable",
]);

/** How long one attempt may take. */
export function attemptMs<T>(
  { isLongPoll = false, waitMs, attemptTimeoutMs }: Call<T>,
  { remainingMs, attempt, untried }: Record<"remainingMs" | "attempt" | "untried", number>,
  limits: ClientLimits,
): number {
  // A long poll needs its waiting time on top of the usual response time.
  if (waitMs !== undefined) {
    const responseMs = attemptTimeoutMs ?? limits.attemptTimeoutMs ?? limits.timeoutMs / 2;
    return waitMs + Math.max(responseMs, ATTEMPT_TIMEOUT_MIN_MS);
  }
  if (attemptTimeoutMs !== undefined) return attemptTimeoutMs;
  // The last untried endpoint gets all the remaining time, except in a first attempt that can be retried.
  const isLast = untried <= 1 && (attempt > 1 || (limits.attemptsMax === 1 && !isLongPoll));
  const shareMs = isLast ? remainingMs : Math.max(ATTEMPT_TIMEOUT_MIN_MS, remainingMs / 2);
  const cappedMs = limits.attemptTimeoutMs ?? shareMs;
  return isLongPoll ? Math.max(cappedMs, ATTEMPT_TIMEOUT_MIN_MS) : cappedMs;
}

interface AttemptPlan<T> {
  readonly timeoutMs: number;
  /** Ends the request, in place of the call's own signal. */
  readonly signal: AbortSignal | undefined;
  /** The attempt number that the node sees. */
  readonly nth: number;
  /** Whether the call would go on at another endpoint if this attempt were abandoned. */
  readonly canFailOver: () => boolean;
  /** How many calls share the request. */
  readonly calls?: number;
  /** For a batch of several calls: the errors of its calls, which say as much about the endpoint as an error response. */
  readonly errorsIn?: (value: T) => readonly KvError[];
}

/** Makes one attempt, and updates the endpoint's health before releasing its capacity to the next call. */
export async function attemptAt<T>(
  { endpoint, begin, end }: Reservation,
  call: Call<T>,
  { timeoutMs, signal, nth, canFailOver, calls = 1, errorsIn }: AttemptPlan<T>,
  callContext: CallContext,
): Promise<{ readonly value: T } | Failed> {
  const { endpoints, cluster, health, condition, limits } = callContext;
  const from = begin();
  let ended: AttemptEnd["end"] = "unsent";
  let outcomes: Outcomes | undefined;
  try {
    signal?.throwIfAborted();
    const request = requestOf(call, { timeoutMs, attempt: nth });
    cluster.poll();
    health.poll();
    const headers = condition ? { ...endpoints.headers, ...condition } : endpoints.headers;
    if (from - endpoint.connectedAt > limits.connectionAgeMaxMs) endpoints.reconnect(endpoint);
    const pool = poolFor(call, endpoint);
    const isDue = call.isLongPoll !== true || call.hasPriority === true;
    const exchanged = await exchange({ pool, headers }, request, {
      timeoutMs,
      signal,
      watch: { activity: endpoint.activity, isDue, canFailOver },
    });
    if (exchanged.kind === "responded") {
      if (noteResponse(exchanged.response, { endpoint, from }, callContext)) ended = "responded";
      call.session?.note(exchanged.response);
      if (call.method === "PUT" && exchanged.response.status === 204)
        callContext.router.observeWrite(call.target, exchanged.response.headers.get("kv-context"));
      if (call.batchable !== undefined && call.method === "GET") {
        endpoint.batching.observeReads(1, exchanged.response.body.length);
      }
    }
    signal?.throwIfAborted();
    const result = classify(call, endpoint, exchanged);
    const errors = "value" in result ? errorsIn?.(result.value) : [result.error];
    outcomes =
      "value" in result
        ? (result.outcomes ?? { calls, errors: errors ?? [] })
        : { calls: 1, errors: [result.error] };
    // The remaining requests of a partitioned node must not readmit it.
    const isFailing = errors?.some(endpoint.ejected ? isQuorumFailure : isUnavailable) === true;
    if (ended === "responded" && !isFailing) endpoints.responded(endpoint);
    if (errors === undefined) return result;
    const codes = errors.map(({ code }) => code);
    if (exchanged.kind === "responded" && errors.some(isUnavailable))
      endpoints.lacksQuorum(endpoint);
    if (exchanged.kind !== "responded" || codes.some((code) => NODE_LOCAL_ERRORS.has(code))) {
      endpoints.failed(endpoint);
    }
    if (exchanged.kind !== "responded") cluster.missed();
    if (exchanged.kind !== "responded" && exchanged.timedOut) ended = "silent";
    if (errors.some(isUserRateLimit) || codes.includes("overloaded")) ended = "overloaded";
    return result;
  } finally {
    end({ from, end: ended, outcomes });
  }
}

/** The errors with which a partitioned node ends its requests. */
export function isQuorumFailure(error: KvError): boolean {
  return isUnavailable(error) || error.code === "read-timeout" || error.code === "write-unknown";
}

/** The node knew before the deadline that it reaches too few replicas. */
function isUnavailable({ code, data }: KvError): boolean {
  return (code === "read-unavailable" || code === "write-unavailable") && data.atDeadline !== true;
}

/** Only a response from a node of the cluster shows that the endpoint works. @returns whether it is one */
function noteResponse(
  response: HttpResponse,
  { endpoint, from }: { readonly endpoint: Endpoint; readonly from: number },
  { endpoints, cluster, outage }: CallContext,
): boolean {
  const refusal = response.status >= 429 ? refusalOf(response) : undefined;
  if (refusal?.error.data.reason === "other-cluster") {
    // The connection may be older than a change of the address.
    endpoints.reconnect(endpoint);
    cluster.refused();
  }
  if (refusal?.reachedNoNode === true) {
    endpoints.failed(endpoint, gatewayWaitMs(refusal.error));
    cluster.missed();
    return false;
  }
  if (refusal?.error.code === "rate-limited")
    endpoints.rateLimited(endpoint, refusal.error.data.retryAfterMs);
  outage.end(from);
  if (response.status < 300) cluster.served();
  else cluster.reached();
  return true;
}

/** Dispatch in the same tick, or another request may take the idle connection. */
function poolFor<T>(call: Call<T>, { pool, watchPool, waiterPool, priorityPool }: Endpoint): Pool {
  if (call.isLongPoll !== true) return pool;
  if (call.hasPriority !== true) return isWrite(call) ? waiterPool : watchPool;
  // Any idle connection is better than a new one, which waits in the node's accept queue behind those of new watches.
  return [priorityPool, waiterPool, pool].find(({ hasIdle }) => hasIdle) ?? priorityPool;
}

function requestOf<T>(
  { method, target, headers, body, batchBody, writeId, session, waitMs = 0 }: Call<T>,
  { timeoutMs, attempt }: { timeoutMs: number; attempt: number },
): HttpRequest {
  const marginMs = Math.min(RESPONSE_MARGIN_MAX_MS, timeoutMs / 10);
  const requestedMs = Math.min(
    waitMs > 0 ? waitMs + FINAL_READ_MS : Infinity,
    timeoutMs - marginMs,
  );
  const nodeTimeoutMs = Math.floor(Math.min(requestedMs, NODE_TIMEOUT_MAX_MS));
  const sent: Record<string, string> = Object.assign({}, headers);
  if (session !== undefined) sent["kv-session"] = session.token;
  if (writeId !== undefined) sent["kv-write-id"] = writeId;
  if (writeId !== undefined && attempt >= 2) sent["kv-attempt"] = String(attempt);
  const separator = target.includes("?") ? "&" : "?";
  return {
    method,
    path: `${target}${separator}timeout=${Math.max(1, nodeTimeoutMs)}`,
    headers: sent,
    body: batchBody === undefined ? body : batchBody(attempt),
  };
}

function classify<T>(
  call: Call<T>,
  { url, pool }: Endpoint,
  exchanged: Exchanged,
): Interpreted<T> | Failed {
  if (exchanged.kind === "responded") {
    const interpreted = call.interpret(exchanged.response);
    return "value" in interpreted ? interpreted : { ...interpreted, unsent: false };
  }
  const { cause, isLocal } = exchanged;
  // Other calls are using all connections to the endpoint, so a node runs there.
  if (exchanged.kind === "unsent" && exchanged.timedOut && !isLocal && pool.isConnected) {
    const code = isWrite(call) ? "write-unavailable" : "read-timeout";
    const busy = `${url}: no connection was free in time; nothing was sent`;
    return { error: new KvError(code, busy, {}, { cause }), retry: "after", unsent: true };
  }
  if (exchanged.kind === "unsent") {
    const error = connectionError(url, cause);
    const reachedNoNode = error.code === "unreachable";
    return { error, retry: ERRORS[error.code].retry, unsent: true, reachedNoNode };
  }
  const readCode = exchanged.timedOut ? "read-timeout" : "unreachable";
  const writeCode = changesCluster(call) ? "change-unknown" : "write-unknown";
  const code = isWrite(call) ? writeCode : readCode;
  return {
    error: new KvError(code, `${url}: ${causeText(cause)}`, {}, { cause }),
    retry: ERRORS[code].retry,
    unsent: false,
    isLocal,
    // A TCP proxy without a backend accepts the connection, and then closes it.
    reachedNoNode: !exchanged.timedOut && isReset(cause),
  };
}
