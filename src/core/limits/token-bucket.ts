/** A bucket earns `tokens` every `everyMs` milliseconds, continuously, and holds at most `capacity`. */
export interface TokenRate {
  readonly tokens: number;
  readonly everyMs: number;
  readonly capacity: number;
}

/**
 * The token bucket behind the rate limits of users, log lines, background jobs and the client's retries. It has no clock
 * or timer: the caller passes the time to {@link refill} before it takes tokens. The rate is passed too, because an
 * operator can change that of a running job.
 */
export class TokenBucket {
  #tokens: number;
  #refilledAt: number;

  /** By default, the first refill fills the bucket. */
  constructor({
    tokens = 0,
    refilledAt = -Infinity,
  }: { tokens?: number; refilledAt?: number } = {}) {
    this.#tokens = tokens;
    this.#refilledAt = refilledAt;
  }

  /** Negative while the bucket is overdrawn. */
  get tokens(): number {
    return this.#tokens;
  }

  get refilledAt(): number {
    return this.#refilledAt;
  }

  /**
   * Adds the tokens that were earned since the last refill, and `bonus` more.
   *
   * @param now milliseconds on a monotonic clock
   * @returns how many tokens the bucket would hold if its capacity were unlimited
   */
  refill(now: number, { tokens, everyMs, capacity }: TokenRate, bonus = 0): number {
    const earned = bonus + ((now - this.#refilledAt) * tokens) / everyMs;
    const total = this.#tokens + earned;
    this.#tokens = Math.min(capacity, total);
    this.#refilledAt = now;
    return total;
  }

  tryTake(): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }

  /** Takes the tokens even if that overdraws the bucket. Later refills repay the debt first. */
  take(tokens: number): void {
    this.#tokens -= tokens;
  }
}
