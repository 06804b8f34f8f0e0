import { clearTimeout, setTimeout, TIMER_MS_MAX } from "../timer.ts";
import { SignalGroups } from "../shared-signal.ts";

/** While no node responds, the client retries one call this often, however many are waiting. */
const PROBE_INTERVAL_MS = 50;
/** One call's `Retry-After` delays the others by at most this much. */
const SUSPENSION_MS_MAX = 10_000;
/** With this many calls retrying, new ones stay in the queue: each first attempt would cost a failed connection. */
const RETRYING_MAX = 128;

interface Waiter {
  readonly resolve: (mayRetry: boolean) => void;
  readonly timer: ReturnType<typeof setTimeout>;
  readonly signal: AbortSignal | undefined;
}

/**
 * A circuit breaker for the retries of all calls while no node can be reached, as during a proxy's restart. Backoff
 * alone would let 10,000 calls open 20,000 connections a second. Here they take turns as the probe, and the first
 * response from a node releases them all.
 */
export class Outage {
  /** When the latest request that reached a node was sent. */
  #reachedAt = -Infinity;
  readonly #waiters = new Set<Waiter>();
  readonly #bySignal = new SignalGroups<Waiter>((waiter) => this.#release(waiter, true));
  /** Runs until the next probe is due. */
  #interval: ReturnType<typeof setTimeout> | undefined;

  /** The calls that have paused for the outage since a node last responded. */
  readonly #retrying = new Set<object>();
  readonly #onAdmits: () => void;

  /** @param onAdmits called when {@link admitsNewCalls} becomes true */
  constructor(onAdmits: () => void) {
    this.#onAdmits = onAdmits;
  }

  get admitsNewCalls(): boolean {
    return this.#retrying.size < RETRYING_MAX;
  }

  enter(call: object): void {
    this.#retrying.add(call);
  }

  leave(call: object): void {
    if (this.#retrying.delete(call) && this.#retrying.size === RETRYING_MAX - 1) this.#onAdmits();
  }

  /** Sends no probe for this long. Each would only earn its call another `Retry-After`. */
  suspendProbes(ms: number): void {
    clearTimeout(this.#interval);
    // The calls that still wait have timers of their own.
    this.#startInterval(Math.min(ms, SUSPENSION_MS_MAX)).unref();
  }

  /** Until a node has responded once, the endpoints are more likely wrong than down. */
  get hasConnected(): boolean {
    return this.#reachedAt > -Infinity;
  }

  /** Whether no request that was sent after this time has reached a node. */
  hasLastedSince(sentAt: number): boolean {
    return this.#reachedAt <= sentAt;
  }

  /** Call it when a node has responded to a request that was sent at this time. */
  end(sentAt: number): void {
    if (sentAt > this.#reachedAt) this.#reachedAt = sentAt;
    this.releaseAll();
  }

  /** Lets all calls try again, for example because some now belong to another site. */
  releaseAll(): void {
    if (this.#retrying.size > 0) for (const call of this.#retrying) this.leave(call);
    if (this.#interval === undefined) return;
    clearTimeout(this.#interval);
    this.#interval = undefined;
    for (const waiter of this.#waiters) this.#release(waiter, true);
  }

  /**
   * Waits until the outage ends, the call is the next probe, or the signal aborts.
   * @returns false if the timeout came first
   */
  wait(timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    if (signal?.aborted === true) return Promise.resolve(true);
    if (this.#interval === undefined) {
      this.#startInterval();
      return Promise.resolve(true);
    }
    return new Promise((resolve) => {
      const ms = Math.min(Math.max(0, timeoutMs), TIMER_MS_MAX);
      const timer = setTimeout(() => this.#release(waiter, false), ms);
      const waiter: Waiter = { resolve, timer, signal };
      this.#waiters.add(waiter);
      if (signal !== undefined) this.#bySignal.add(signal, waiter);
    });
  }

  #startInterval(ms = PROBE_INTERVAL_MS): ReturnType<typeof setTimeout> {
    this.#interval = setTimeout(() => {
      this.#interval = undefined;
      const [next] = this.#waiters;
      if (next === undefined) return;
      this.#startInterval();
      this.#release(next, true);
    }, ms);
    return this.#interval;
  }

  #release(waiter: Waiter, mayRetry: boolean): void {
    const { resolve, timer, signal } = waiter;
    this.#waiters.delete(waiter);
    clearTimeout(timer);
    if (signal !== undefined) this.#bySignal.delete(signal, waiter);
    resolve(mayRetry);
  }
}
