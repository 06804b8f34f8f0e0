import { RETRY_HORIZON_MS } from "../../core/attempts/attempt.ts";
import { hasCode, KvError, NOTHING_WRITTEN } from "../../core/errors.ts";
import type { Endpoint } from "../endpoints/endpoints.ts";
import { gatewayWaitMs, isUserRateLimit, loopPauseMs } from "../responses/retry-after.ts";
import {
  isQuorumFailure,
  NODE_LOCAL_ERRORS,
  type Attempt,
  type BucketSite,
  type CallContext,
  type Failed,
} from "./attempt.ts";
import { changesCluster, isWrite, type Call, type Performed, type SharedStart } from "./call.ts";

/** Shared by all calls to save memory, because many may be queued. */
export const NO_ENDPOINTS: ReadonlySet<Endpoint> = new Set();
/**
 * After a rate limit or an outage, a call is not resent with less time left than this share of its timeout, because a
 * timeout would turn `not-applied` into `unknown`.
 */
const MARGIN = { share: 0.1, limitedMsMax: 500, outageMsMax: 100 };

interface FailedAttempt extends Failed {
  readonly endpoint: Endpoint;
  readonly sentAt: number;
  readonly isBatched: boolean;
}

/**
 * The retry policy, and the state of one call's attempts.
 *
 * `attemptsMax` and the retry budget protect a struggling cluster. Two kinds of failure are no sign of one, so only time
 * limits their retries: a rate limit, which the node paces, and an outage, in which requests reach no node.
 */
export class Retries {
  /** The endpoints that the next attempt should avoid. */
  tried: ReadonlySet<Endpoint> = NO_ENDPOINTS;
  attempt = 1;
  /** An attempt of this write, in this call or an earlier one, has an unknown outcome. */
  mayBeApplied: boolean;
  lastError: KvError | undefined;
  /** The next attempt needs more time left than this. */
  marginMs = 0;
  /** How long the call has waited for a site. Unlike the wait in the queue, this counts before the first attempt too. */
  waitedMs = 0;
  readonly #call: Call<unknown>;
  readonly #start: SharedStart;
  readonly #bucketSite: BucketSite | undefined;
  #context: CallContext;
  /** The attempts that only time limits: those that met a rate limit or a read-only site, or were made at another site. */
  #limitedAttempts = 0;
  #hasReconnected = false;
  #hasFreeRetry = true;
  #outageAttempts = 0;
  #extendedMs = 0;
  /** When the first attempt that may have been applied was sent. */
  #unknownSince = Infinity;
  /** The gateways that have sent this call a `Retry-After`, and when it ends. */
  #heldUntil: Map<Endpoint, number> | undefined;

  constructor(call: Call<unknown>, context: CallContext, bucketSite?: BucketSite) {
    this.#bucketSite = bucketSite;
    this.#call = call;
    this.#start = call.sharedStart ?? { begunAt: undefined };
    this.#context = context;
    this.mayBeApplied = call.isRetry === true;
  }

  /** When the timeout started: at the first attempt of the call, or of the update that it belongs to. */
  get begunAt(): number | undefined {
    return this.#start.begunAt;
  }

  /**
   * Starts the timeout, less any wait for a site, unless an earlier attempt has.
   * @returns how much of it is left for an attempt that is sent then
   */
  begin(sentAt: number): number {
    this.#start.begunAt ??= sentAt - this.waitedMs;
    return this.#start.begunAt + this.#call.timeoutMs - sentAt;
  }

  /** Call it after each attempt. @returns the call's result, or undefined if it must {@link pauseAfter} the attempt */
  settle<T>({ result, sentAt }: Attempt<T>): Performed<T> | undefined {
    this.begin(sentAt);
    if (result === undefined || !("value" in result)) return undefined;
    const { attempt: attempts, mayBeApplied } = this;
    return { value: result.value, attempts, mayBeApplied, sentAt };
  }

  /** Whether this call has made an attempt with an unknown outcome. */
  get hasUnknownAttempt(): boolean {
    return this.#unknownSince < Infinity;
  }

  /** The attempt number that the node sees. Nodes limit it, so a long wait must not raise it beyond a first retry's. */
  get nth(): number {
    if (!this.mayBeApplied) return 1;
    const { isRetry, batchBody } = this.#call;
    // A batch counts the earlier attempts of each of its writes itself.
    const earlier = isRetry === true && batchBody === undefined ? 1 : 0;
    const counted = this.attempt - this.#limitedAttempts - this.#outageAttempts;
    return earlier + Math.max(Math.min(this.attempt, 2), counted);
  }

  /** Whether the endpoint has asked this call not to come back yet. */
  isHeldBy(endpoint: Endpoint): boolean {
    return this.#heldMs(endpoint) > 0;
  }

  /**
   * Whether to abandon the attempt at an endpoint that has just been ejected. Without a retry to follow, waiting is the
   * call's only chance. A change of the cluster waits too, because its retry could be refused due to its first attempt.
   */
  canFailOver(): boolean {
    if (changesCluster(this.#call)) return false;
    if (!this.#context.endpoints.hasAlternative(this.tried)) return false;
    return this.#call.isLongPoll === true || (this.#hasAttemptsLeft() && this.#mayRetryFreely());
  }

  /** Call it before each attempt. The failures at one site say nothing about another. */
  useSite(context: CallContext): void {
    if (context.endpoints !== this.#context.endpoints) {
      this.tried = NO_ENDPOINTS;
      this.#heldUntil = undefined;
      this.#limitedAttempts = this.attempt - 1 - this.#outageAttempts;
    }
    this.#context = context;
  }

  /** @throws KvError if no site accepts the bucket's writes in time */
  async awaitSite(bucketSite: BucketSite): Promise<CallContext> {
    const { now } = this.#context.modules;
    const from = now();
    this.marginMs = marginMs(this.#call, { error: undefined, isOutage: true });
    const site = await bucketSite.wait(this.#leftMs(true), this.#call.signal);
    this.waitedMs += now() - from;
    if (site instanceof KvError) throw this.failure(site);
    return site;
  }

  /** The error with which the call ends. */
  failure(error: KvError): KvError {
    const { writeId } = this.#call;
    const { mayBeApplied } = this;
    return finalError(error, { writes: isWrite(this.#call), mayBeApplied, writeId });
  }

  /**
   * Waits until the next attempt is due, or the call's signal aborts.
   * @throws KvError if there is to be none
   */
  async pauseAfter({ isBatched, endpoint, sentAt, result }: Attempt<unknown>): Promise<void> {
    if (result === undefined || "value" in result) return;
    const failed = { ...result, endpoint, sentAt, isBatched };
    const { endpoints, outage, modules } = this.#context;
    const { isLongPoll = false, signal } = this.#call;
    const error = this.#record(failed);
    if (failed.error.code === "bucket-read-only") return this.#afterReadOnly(failed);
    const hasUntried = endpoints.untried(this.tried) > 0;
    if (failed.retry === "no") throw this.failure(error);
    if (!isUserRateLimit(failed.error)) this.#bucketSite?.missed();
    // Failing over is free if nothing was sent.
    if (failed.unsent && hasUntried) return;

    const isOutage = this.#isOutage(failed);
    this.marginMs = marginMs(this.#call, { error, isOutage });
    const pauseMs = this.#skipsBackoff(failed)
      ? 0
      : this.#pauseMs(failed.error, { hasUntried, isOutage });
    if (isUserRateLimit(failed.error)) this.#extend(pauseMs, failed.sentAt);
    else if (isOutage) this.#outageAttempts += 1;
    if (pauseMs >= this.#leftMs(isOutage) || !this.#spend(failed, isOutage)) {
      throw this.failure(error);
    }
    if (failed.error.code === "no-space") this.#call.onNoSpace?.(failed.error);
    if (this.attempt > 1 || !hasUntried) this.#call.onRetry?.(error);
    this.attempt += 1;
    if (!hasUntried && (isOutage || this.#heldUntil !== undefined)) this.#startRound(pauseMs);
    // A long poll is no probe, because it gets its response only after its wait.
    if (!isOutage || hasUntried || isLongPoll || !outage.hasLastedSince(failed.sentAt)) {
      await modules.sleep(pauseMs, signal);
    } else if (!(await this.#waitOut(failed, pauseMs))) throw this.failure(error);
  }

  /**
   * With `sites`, the call waits for a site that accepts writes. Otherwise another endpoint may be at that site, or a
   * new connection may lead there.
   */
  #afterReadOnly(failed: FailedAttempt): void {
    const { endpoints, limits } = this.#context;
    endpoints.reconnect(failed.endpoint);
    if (this.#bucketSite === undefined) {
      // An endpoint that hangs would turn a prompt refusal into an unknown outcome.
      this.tried = new Set([...this.tried, ...endpoints.coolingDown]);
      const hasUntried = endpoints.untried(this.tried) > 0;
      const isLimited = limits.isAttemptsMaxSet && this.attempt >= limits.attemptsMax;
      const mayReconnect = !this.#hasReconnected && failed.endpoint.connectedAt > failed.sentAt;
      if (isLimited || !(hasUntried || mayReconnect)) throw this.failure(failed.error);
      this.#hasReconnected ||= !hasUntried;
    }
    this.#bucketSite?.refused(this.#context);
    this.marginMs = marginMs(this.#call, { error: failed.error, isOutage: true });
    this.#limitedAttempts += 1;
    this.attempt += 1;
  }

  /** Pauses, and then waits for the end of the outage or a turn as its probe. @returns false if time ran out */
  async #waitOut({ error, sentAt }: FailedAttempt, pauseMs: number): Promise<boolean> {
    const { outage, modules } = this.#context;
    const { signal } = this.#call;
    if (gatewayWaitMs(error) !== undefined && this.attempt > 2) outage.suspendProbes(pauseMs);
    outage.enter(this);
    try {
      await modules.sleep(pauseMs, signal);
      return !outage.hasLastedSince(sentAt) || (await outage.wait(this.#leftMs(true), signal));
    } finally {
      outage.leave(this);
    }
  }

  /** @returns the error to report if this attempt was the last */
  #record({ error, unsent, endpoint, sentAt }: FailedAttempt): KvError {
    // Without a response, the write may have been applied. `not-applied` guarantees that it never will be.
    this.mayBeApplied ||= isWrite(this.#call) && error.outcome === "unknown";
    if (this.mayBeApplied) this.#unknownSince = Math.min(this.#unknownSince, sentAt);
    // A rate-limited endpoint works, and is avoided only until its `Retry-After` ends.
    if (!isUserRateLimit(error)) this.tried = new Set([...this.tried, endpoint]);
    const requestedWaitMs = gatewayWaitMs(error);
    if (requestedWaitMs !== undefined) {
      // A call without a timeout, such as a change feed's, is a loop that no single header may stop for days.
      const waitMs = this.#call.timeoutMs === Infinity ? loopPauseMs(error, 0) : requestedWaitMs;
      (this.#heldUntil ??= new Map()).set(endpoint, this.#context.modules.now() + waitMs);
    }
    // An error from a request that was sent is more informative than a later connection failure, unless it has a wait
    // that the caller would take for that of all endpoints.
    if (!unsent || this.lastError === undefined || gatewayWaitMs(this.lastError) !== undefined) {
      this.lastError = error;
    }
    return this.lastError;
  }

  /** If other requests get through meanwhile, a request that was sent may itself be the cause of its failure. */
  #isOutage({ error, unsent, reachedNoNode, sentAt }: FailedAttempt): boolean {
    const { outage } = this.#context;
    if (reachedNoNode !== true) return false;
    if (gatewayWaitMs(error) !== undefined) return true;
    return outage.hasConnected && (unsent || outage.hasLastedSince(sentAt));
  }

  /** Backoff relieves a struggling cluster. It only delays a call that leaves one failed node for a healthy one. */
  #skipsBackoff({ error, isLocal }: FailedAttempt): boolean {
    if (this.#heldUntil !== undefined || !this.#context.endpoints.hasAlternative(this.tried))
      return false;
    return isLocal === true || (this.attempt === 1 && isQuorumFailure(error));
  }

  /** A `Retry-After` plus jitter, or else exponential backoff with full jitter, so that clients do not retry in step. */
  #pauseMs(
    error: KvError,
    { hasUntried, isOutage }: { readonly hasUntried: boolean; readonly isOutage: boolean },
  ): number {
    const { endpoints, limits, modules } = this.#context;
    // One endpoint's Retry-After does not apply to a different one. Other nodes are probably overloaded too, but a
    // lease has no time to wait.
    const isUrgent = this.#call.hasPriority === true && error.code === "overloaded";
    const isLocal =
      gatewayWaitMs(error) !== undefined ||
      ((NODE_LOCAL_ERRORS.has(error.code) || isUrgent) && hasUntried);
    const heldMs = Math.min(...endpoints.all.map((endpoint) => this.#heldMs(endpoint)));
    const retryAfterMs = isUserRateLimit(error)
      ? endpoints.rateLimitedMs(this.tried)
      : error.data.retryAfterMs;
    const requestedWaitMs = isLocal ? undefined : retryAfterMs;
    if (requestedWaitMs !== undefined || heldMs > 0) {
      return Math.max(requestedWaitMs ?? 0, heldMs) + modules.random() * limits.backoffMs;
    }
    const limitMs = limits.backoffMs * 2 ** Math.min(this.attempt - 1, 30);
    const pauseMs = modules.random() * Math.min(limits.backoffMaxMs, limitMs);
    // The outage may end just before the timeout does. The last pauses shrink, but not into a busy loop.
    const halfMs = Math.max(this.#leftMs(isOutage) / 2, MARGIN.outageMsMax / 2);
    return isOutage ? Math.min(pauseMs, halfMs) : pauseMs;
  }

  #heldMs(endpoint: Endpoint): number {
    const until = this.#heldUntil?.get(endpoint);
    return until === undefined ? 0 : until - this.#context.modules.now();
  }

  /** Moves the deadline by the time that a rate limit has cost, up to `rateLimitWaitMs`. */
  #extend(pauseMs: number, sentAt: number): void {
    const { limits, modules } = this.#context;
    const lostMs = modules.now() - sentAt + pauseMs;
    const extraMs = Math.min(lostMs, limits.rateLimitWaitMs - this.#extendedMs);
    this.#limitedAttempts += 1;
    this.#extendedMs += extraMs;
    this.#start.begunAt = (this.#start.begunAt ?? sentAt) + extraMs;
    modules.onRateLimited?.(pauseMs);
  }

  /**
   * How much longer the call may be retried. However long its timeout, a write does not wait out an outage or a
   * gateway's `Retry-After` beyond the retry horizon: a node might then miss an earlier attempt that was applied, and apply the write twice.
   */
  #leftMs(isOutage: boolean): number {
    const { timeoutMs, isLongPoll } = this.#call;
    const now = this.#context.modules.now();
    const deadline = (this.#start.begunAt ?? now - this.waitedMs) + timeoutMs;
    if (!isOutage && this.#heldUntil === undefined) return deadline - now;
    const horizon = isLongPoll === true ? Infinity : this.#unknownSince + RETRY_HORIZON_MS;
    return Math.min(deadline - (isOutage ? this.marginMs : 0), horizon) - now;
  }

  /** @returns whether `attemptsMax` and the retry budget allow another attempt */
  #spend({ error, unsent, isLocal, isBatched }: FailedAttempt, isOutage: boolean): boolean {
    const { budget } = this.#context;
    if (this.#call.isLongPoll === true || isUserRateLimit(error)) return true;
    if (!this.#hasAttemptsLeft()) return false;
    if (unsent || isOutage) return true;
    if (isLocal === true && this.#mayRetryFreely()) {
      this.#hasFreeRetry = false;
      return true;
    }
    return isBatched ? budget.spendBatched() : budget.spend();
  }

  #hasAttemptsLeft(): boolean {
    const { limits } = this.#context;
    const exempt = this.#limitedAttempts + (limits.isAttemptsMaxSet ? 0 : this.#outageAttempts);
    return this.attempt - exempt < limits.attemptsMax;
  }

  /** One retry after a silent endpoint or a stale connection needs no budget, unless the user allows none at all. */
  #mayRetryFreely(): boolean {
    return this.#hasFreeRetry && this.#context.limits.retryBurst >= 1;
  }

  /** All endpoints get another try, except those whose `Retry-After` outlasts the pause. */
  #startRound(pauseMs: number): void {
    for (const endpoint of this.#heldUntil?.keys() ?? []) {
      if (this.#heldMs(endpoint) <= pauseMs) this.#heldUntil?.delete(endpoint);
    }
    this.tried = new Set(this.#heldUntil?.keys());
  }
}

function marginMs(
  { timeoutMs }: Call<unknown>,
  { error, isOutage }: { readonly error: KvError | undefined; readonly isOutage: boolean },
): number {
  const outageMs = isOutage ? MARGIN.outageMsMax : 0;
  const maxMs = isUserRateLimit(error) ? MARGIN.limitedMsMax : outageMs;
  return Math.min(timeoutMs * MARGIN.share, maxMs);
}

/** Whether a check or an increment of a transaction has failed. */
export function isRejection(error: unknown): error is KvError {
  return (
    hasCode(error, "condition-unmet", "counter-limit", "counter-overflow", "not-a-counter") &&
    error.data.index !== undefined
  );
}

/**
 * Converts the outcome of the last attempt into the outcome of the whole write. `condition-unmet` and the rejection of a
 * transaction need no conversion, because the node has taken the earlier attempts into account.
 */
export function finalError(
  error: KvError,
  about: {
    readonly writes: boolean;
    readonly mayBeApplied: boolean;
    readonly writeId: string | undefined;
  },
): KvError {
  const { writes, mayBeApplied, writeId } = about;
  if (!writes) return error;
  const coversAllAttempts = error.code === "condition-unmet" || isRejection(error);
  const outcome = mayBeApplied && !coversAllAttempts ? "unknown" : error.outcome;
  return new KvError(
    error.code,
    outcome === "unknown"
      ? error.message.replace(NOTHING_WRITTEN, "; an earlier attempt may have been applied")
      : error.message,
    { ...error.data, ...(writeId !== undefined && { writeId }), outcome },
    { cause: error },
  );
}

/** The error of a call that was never sent. If it repeats a write, an earlier call may still have applied that. */
export function unsentError({ isRetry, writeId, signal }: Call<unknown>, error: unknown): unknown {
  if (isRetry !== true || !(error instanceof KvError) || error === signal?.reason) return error;
  return finalError(error, { writes: true, mayBeApplied: true, writeId });
}
