import { ERRORS, KvError } from "../../core/errors.ts";
import type { ErrorCode } from "../../core/errors.ts";
import type { HttpResponse, Refusal } from "../responses/response.ts";
import { backoffMs } from "./backoff.ts";
import type { AttemptEnd, CallQueue, NoPlace, Place, QueueRequest } from "./call-queue.ts";
import { connectionError, wordsOf } from "../responses/connection-error.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { exchange } from "./exchange.ts";
import type { Exchanged, HttpRequest } from "./exchange.ts";
import type { ClientLimits, ClientModules } from "../options.ts";
import type { RetryBudget } from "./retry-budget.ts";
import type { Session } from "../session.ts";

/** The start time that several calls share, so that one timeout covers them all. */
export interface Course {
  /** When the first request was sent. */
  begunAt: number | undefined;
}

/** One client call, which may take several attempts. */
export interface Call<T> {
  readonly method: HttpRequest["method"];
  /** Path and query, without `timeout`. */
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | string | undefined;
  /** Whether it changes the cluster; undefined: a PUT or DELETE without a write id does. */
  readonly changes?: boolean | undefined;
  /** The size of the request body, if it differs from that of `body`. */
  readonly bytes?: number | undefined;
  /** Present on writes; the same on every attempt. */
  readonly writeId: string | undefined;
  /** An earlier call under this write id may have reached a node. */
  readonly repeats?: boolean | undefined;
  /** Replaces `body` for a batch that writes: each write in it has its own id, and the number of the attempt. */
  readonly batchBody?: (attempt: number) => Uint8Array;
  readonly timeoutMs: number;
  /** A long poll: neither `attemptsMax` nor the retry budget ends the call. */
  readonly isPatient?: boolean;
  /** How long the node may wait for a change. Each attempt's timeout is extended by this much. */
  readonly waitMs?: number | undefined;
  readonly signal: AbortSignal | undefined;
  /** Calls with the same course share a deadline, and are queued ahead of calls that have not started. */
  readonly course?: Course | undefined;
  readonly session?: Session | undefined;
  /** Parses the value from a successful response, or the error from any other. */
  readonly interpret: (answer: HttpResponse) => { readonly value: T } | Refusal;
}

export interface Means {
  readonly limits: ClientLimits;
  readonly endpoints: EndpointSet;
  readonly queue: CallQueue;
  readonly budget: RetryBudget;
  readonly modules: ClientModules;
}

export interface Performed<T> {
  readonly value: T;
  readonly attempts: number;
}

interface Failed extends Refusal {
  /** The request was never sent, so it cost no node any work. */
  readonly unsent: boolean;
}

const ATTEMPT_TIMEOUT_MIN_MS = 1_000;
/** The default of a node's `requestTimeoutMaxMs`. */
const NODE_TIMEOUT_MAX_MS = 30_000;
/** The node's timeout is this much shorter than the client's, because its error is more informative than a timeout. */
const ANSWER_MARGIN_MAX_MS = 100;
/** A node reserves this much of a long poll's timeout for its final read. */
const LAST_LOOK_MS = 250;

/** Shared by all calls to save memory, because many may be queued. */
const NONE: ReadonlySet<Endpoint> = new Set();

/** Errors that may be specific to one node (its state, clock or connectivity), so that another node may succeed. */
const NODE_TROUBLES: ReadonlySet<ErrorCode> = new Set([
  "starting-or-draining",
  "clock-unsafe",
  "read-unavailable",
  "write-unavailable",
]);

/**
 * Retries until an attempt succeeds, the error is permanent, or the timeout, `attemptsMax` or the retry budget runs
 * out. The timeout starts with the first attempt.
 */
export async function perform<T>(call: Call<T>, means: Means): Promise<Performed<T>> {
  const { limits, endpoints, budget, modules } = means;
  const { writeId, repeats = false, isPatient = false } = call;
  const writes = isWrite(call);
  // A batch counts the earlier attempts of each of its writes itself.
  const earlier = repeats && call.batchBody === undefined ? 1 : 0;
  let tried = NONE;
  const course = call.course ?? { begunAt: undefined };
  let mayBeApplied = repeats;
  let told: KvError | undefined;
  let attempt = 1;
  budget.earn();
  for (;;) {
    const place = await placeFor(call, { tried, hasBegun: course.begunAt !== undefined }, means);
    course.begunAt ??= modules.now();
    const deadline = course.begunAt + call.timeoutMs;
    const remainingMs = deadline - modules.now();
    if (typeof place === "string" || remainingMs <= 0) {
      if (typeof place !== "string") place.end();
      throw finalError(told ?? noPlace(place, call, means), { writes, mayBeApplied, writeId });
    }
    // The last untried endpoint gets all the remaining time.
    const isLast = attempt > 1 && endpoints.untried(tried) <= 1;
    const timeoutMs = Math.min(remainingMs, attemptMs(call, { remainingMs, isLast }, limits));
    const nth = mayBeApplied ? earlier + attempt : 1;
    const judged = await attemptAt(place, call, { timeoutMs, nth }, means);
    if ("value" in judged) return { value: judged.value, attempts: attempt };

    const { error, retry, unsent } = judged;
    // Without a response, the write may have been applied. `not-applied` guarantees that it never will be.
    mayBeApplied ||= writes && error.outcome === "unknown";
    // An error from a request that was sent is more informative than a later connection failure.
    if (!unsent || told === undefined) told = error;
    tried = new Set([...tried, place.endpoint]);

    const hasUntried = endpoints.untried(tried) > 0;
    const freeFailover = unsent && hasUntried;
    // One node's Retry-After does not apply to a different node.
    const wishedMs =
      NODE_TROUBLES.has(error.code) && hasUntried ? undefined : error.data.retryAfterMs;
    const pauseMs = freeFailover ? 0 : pauseAfter(attempt, wishedMs, means);
    if (
      retry === "no" ||
      (!freeFailover && !isPatient && attempt >= limits.attemptsMax) ||
      modules.now() + pauseMs >= deadline ||
      (!unsent && !isPatient && !budget.spend())
    ) {
      throw finalError(told, { writes, mayBeApplied, writeId });
    }
    if (freeFailover) continue;
    attempt += 1;
    await modules.sleep(pauseMs, call.signal);
  }
}

/** How long one attempt may take. */
function attemptMs<T>(
  { isPatient = false, waitMs }: Call<T>,
  { remainingMs, isLast }: { readonly remainingMs: number; readonly isLast: boolean },
  limits: ClientLimits,
): number {
  // A long poll needs its waiting time on top of the usual response time.
  if (waitMs !== undefined) {
    const responseMs = limits.attemptTimeoutMs ?? limits.timeoutMs / 2;
    return waitMs + Math.max(responseMs, ATTEMPT_TIMEOUT_MIN_MS);
  }
  const shareMs = isLast ? remainingMs : Math.max(ATTEMPT_TIMEOUT_MIN_MS, remainingMs / 2);
  const cappedMs = limits.attemptTimeoutMs ?? shareMs;
  return isPatient ? Math.max(cappedMs, ATTEMPT_TIMEOUT_MIN_MS) : cappedMs;
}

/** Waits for capacity at an endpoint. Long polls skip the queue, because they have their own connection pool. */
function placeFor<T>(
  call: Call<T>,
  { tried, hasBegun }: Pick<QueueRequest, "tried" | "hasBegun">,
  { endpoints, queue, modules }: Means,
): Promise<Place | NoPlace> | Place {
  const { signal, timeoutMs } = call;
  signal?.throwIfAborted();
  if (call.isPatient === true) {
    const endpoint = endpoints.pick(tried);
    return { endpoint, pool: endpoint.watchPool, begin: modules.now, end: () => undefined };
  }
  const bytes = call.bytes ?? call.body?.length ?? 0;
  return queue.take({ bytes, tried, hasBegun, timeoutMs, signal });
}

/** Makes one attempt, and updates the endpoint's health before releasing its capacity to the next call. */
async function attemptAt<T>(
  { endpoint, pool, begin, end }: Place,
  call: Call<T>,
  { timeoutMs, nth }: { readonly timeoutMs: number; readonly nth: number },
  { endpoints }: Means,
): Promise<{ readonly value: T } | Failed> {
  const { signal } = call;
  const from = begin();
  let ended: AttemptEnd["end"] = "unsent";
  try {
    signal?.throwIfAborted();
    const request = requestOf(call, { timeoutMs, attempt: nth });
    const { headers } = endpoint;
    const exchanged = await exchange({ pool, headers }, request, { timeoutMs, signal });
    if (exchanged.kind === "answered") {
      ended = "answered";
      endpoints.answered(endpoint);
      call.session?.note(exchanged.answer);
    }
    signal?.throwIfAborted();
    const judged = judge(call, endpoint, exchanged);
    if ("value" in judged) return judged;
    const { code } = judged.error;
    if (exchanged.kind !== "answered" || NODE_TROUBLES.has(code)) endpoints.failed(endpoint);
    if (exchanged.kind !== "answered" && exchanged.timedOut) ended = "silent";
    if (code === "overloaded") ended = "overloaded";
    return judged;
  } finally {
    end({ from, end: ended });
  }
}

/** The error of a call that was never sent. */
function noPlace<T>(place: Place | NoPlace, call: Call<T>, { limits }: Means): KvError {
  if (place === "too-many") {
    const detail = `${limits.waitingMax} calls are waiting in this client (waitingMax): await some before you make more`;
    return new KvError("overloaded", detail);
  }
  const detail =
    place === "silence"
      ? `no connection was free, and no endpoint responded for ${call.timeoutMs} ms; nothing was sent`
      : `the timeout of ${call.timeoutMs} ms expired before the request was sent`;
  return new KvError(isWrite(call) ? "write-unavailable" : "read-timeout", detail);
}

function isWrite<T>(call: Call<T>): boolean {
  return call.writeId !== undefined || call.batchBody !== undefined || changesCluster(call);
}

/** Whether the call changes the cluster configuration. Such a change is idempotent, so it needs no write id. */
function changesCluster<T>({ changes, method, writeId }: Call<T>): boolean {
  return writeId === undefined && (changes ?? (method === "PUT" || method === "DELETE"));
}

function requestOf<T>(
  { method, target, headers, body, batchBody, writeId, session, waitMs = 0 }: Call<T>,
  { timeoutMs, attempt }: { timeoutMs: number; attempt: number },
): HttpRequest {
  const marginMs = Math.min(ANSWER_MARGIN_MAX_MS, timeoutMs / 10);
  const askedMs = waitMs > 0 ? waitMs + LAST_LOOK_MS : timeoutMs - marginMs;
  const nodeTimeoutMs = Math.floor(Math.min(askedMs, NODE_TIMEOUT_MAX_MS));
  const separator = target.includes("?") ? "&" : "?";
  return {
    method,
    path: `${target}${separator}timeout=${Math.max(1, nodeTimeoutMs)}`,
    headers: {
      ...headers,
      ...(session !== undefined && { "kv-session": session.token }),
      ...(writeId !== undefined && { "kv-write-id": writeId }),
      ...(writeId !== undefined && attempt >= 2 && { "kv-attempt": String(attempt) }),
    },
    body: batchBody === undefined ? body : batchBody(attempt),
  };
}

function judge<T>(
  call: Call<T>,
  { url, pool }: Endpoint,
  exchanged: Exchanged,
): { readonly value: T } | Failed {
  if (exchanged.kind === "answered") {
    const interpreted = call.interpret(exchanged.answer);
    return "value" in interpreted ? interpreted : { ...interpreted, unsent: false };
  }
  const { cause } = exchanged;
  // Other calls are using all connections to the endpoint, so a node runs there.
  if (exchanged.kind === "unsent" && exchanged.timedOut && pool.stats.connected > 0) {
    const code = isWrite(call) ? "write-unavailable" : "read-timeout";
    const busy = `${url}: no connection was free in time; nothing was sent`;
    return { error: new KvError(code, busy, {}, { cause }), retry: "after", unsent: true };
  }
  if (exchanged.kind === "unsent") {
    const error = connectionError(url, cause);
    return { error, retry: ERRORS[error.code].retry, unsent: true };
  }
  const readCode = exchanged.timedOut ? "read-timeout" : "unreachable";
  const writeCode = changesCluster(call) ? "change-unknown" : "write-unknown";
  const code = isWrite(call) ? writeCode : readCode;
  return {
    error: new KvError(code, `${url}: ${wordsOf(cause)}`, {}, { cause }),
    retry: ERRORS[code].retry,
    unsent: false,
  };
}

/** The node's Retry-After plus jitter, or else exponential backoff. */
function pauseAfter(
  attempt: number,
  wishedMs: number | undefined,
  { limits, modules: { random } }: Means,
): number {
  if (wishedMs !== undefined) return wishedMs + random() * limits.backoffMs;
  return backoffMs(attempt, { first: limits.backoffMs, max: limits.backoffMaxMs, random });
}

/**
 * Converts the outcome of the last attempt into the outcome of the whole write. `condition-unmet` needs no conversion,
 * because the node has taken the earlier attempts into account.
 */
function finalError(
  error: KvError,
  about: {
    readonly writes: boolean;
    readonly mayBeApplied: boolean;
    readonly writeId: string | undefined;
  },
): KvError {
  const { writes, mayBeApplied, writeId } = about;
  if (!writes) return error;
  const judgesAll = error.code === "condition-unmet";
  const outcome = mayBeApplied && !judgesAll ? "unknown" : error.outcome;
  return new KvError(
    error.code,
    error.message,
    { ...error.data, ...(writeId !== undefined && { writeId }), outcome },
    { cause: error },
  );
}
