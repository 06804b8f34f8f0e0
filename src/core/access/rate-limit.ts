/** Rejected calls would otherwise all return for each single token. The burst makes up for the pause. */
const RETRY_AFTER_MS_MIN = 1_000;

/**
 * A token bucket that holds one second of its rate for each priority. A request needs one token, and may overdraw the
 * rest of its cost, so a batch that is larger than the rate is still served, and is never served in part.
 *
 * Priority 0 is the highest. A request of priority p leaves p seconds of tokens in the bucket. All priorities together
 * therefore get the rate, and no flood of a lower priority takes anything from a higher one.
 */
export class RateLimit {
  readonly #perSecond: number;
  readonly #tokensMax: number;
  #tokens = 0;
  #refilledAt = -Infinity;

  constructor(perSecond: number, { priorities = 1 }: { readonly priorities?: number } = {}) {
    this.#perSecond = perSecond;
    this.#tokensMax = priorities * perSecond;
  }

  /**
   * @param now milliseconds on a monotonic clock
   * @returns undefined if the request is admitted; otherwise the milliseconds after which to retry it
   */
  take(cost: number, now: number, priority = 0): number | undefined {
    this.#refill(now);
    const missing = priority * this.#perSecond + 1 - this.#tokens;
    if (missing > 0) {
      return Math.max(RETRY_AFTER_MS_MIN, Math.ceil((missing * 1_000) / this.#perSecond));
    }
    this.#tokens -= cost;
    return undefined;
  }

  /**
   * Adds to the cost of a request that has run. Its caller could not foresee that cost, so the request pays at most one
   * second of the rate, and a call that follows it still fits into its timeout.
   */
  surcharge(cost: number, now: number): void {
    this.#refill(now);
    this.#tokens -= Math.min(cost, this.#perSecond);
  }

  #refill(now: number): void {
    const earned = ((now - this.#refilledAt) * this.#perSecond) / 1_000;
    this.#tokens = Math.min(this.#tokensMax, this.#tokens + earned);
    this.#refilledAt = now;
  }
}
