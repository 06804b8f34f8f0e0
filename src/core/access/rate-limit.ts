import { TokenBucket, type TokenRate } from "../limits/token-bucket.ts";

/**
 * With a shorter delay, all rejected clients would retry for each new token. No tokens are lost in this time, because
 * the bucket holds one second of them.
 */
const RETRY_AFTER_MS_MIN = 1_000;

/**
 * One user's rate limit on one node. A request needs only one token to be admitted, and overdraws the bucket by the
 * rest of its cost. So a batch that is larger than the rate is still served, and is never served in part.
 *
 * Requests may have priorities, of which 0 is the highest. The bucket holds one second of tokens for each priority, and
 * a request of priority p is admitted only if it leaves p seconds of tokens. At 100 a second, priority 1 needs 101
 * tokens and priority 0 needs one. All priorities together therefore get the rate, and a flood of a low priority cannot
 * starve a higher one.
 */
export class RateLimit {
  readonly #perSecond: number;
  readonly #rate: TokenRate;
  readonly #bucket = new TokenBucket();

  constructor(perSecond: number, { priorities = 1 }: { readonly priorities?: number } = {}) {
    this.#perSecond = perSecond;
    this.#rate = { tokens: perSecond, everyMs: 1_000, capacity: priorities * perSecond };
  }

  /**
   * @param now milliseconds on a monotonic clock
   * @returns undefined if the request is admitted; otherwise the milliseconds after which to retry it
   */
  take(cost: number, now: number, priority = 0): number | undefined {
    this.#bucket.refill(now, this.#rate);
    const missing = priority * this.#perSecond + 1 - this.#bucket.tokens;
    if (missing > 0) {
      return Math.max(RETRY_AFTER_MS_MIN, Math.ceil((missing * 1_000) / this.#perSecond));
    }
    this.#bucket.take(cost);
    return undefined;
  }

  /**
   * Adds to the cost of a request that has run. Its caller could not foresee that cost, so the request pays at most one
   * second of the rate, and a call that follows it still fits into its timeout.
   */
  surcharge(cost: number, now: number): void {
    this.#bucket.refill(now, this.#rate);
    this.#bucket.take(Math.min(cost, this.#perSecond));
  }
}
