import { TokenBucket, type TokenRate } from "./token-bucket.ts";

/**
 * Limits log lines of one kind, so that they do not bury all others during an incident. It allows `burst` lines at once
 * and `perSecond` on average, and counts the lines that it suppresses.
 */
export class LogRateLimiter {
  readonly #rate: TokenRate;
  readonly #bucket = new TokenBucket();
  #suppressed = 0;

  /** @param perSecond above 0 */
  constructor({ perSecond, burst }: { perSecond: number; burst: number }) {
    this.#rate = { tokens: perSecond / 1_000, everyMs: 1, capacity: burst };
  }

  /**
   * @param now milliseconds on a monotonic clock
   * @returns how many lines were suppressed since the last one that was logged; undefined: suppress this one too
   */
  take(now: number): number | undefined {
    this.#bucket.refill(now, this.#rate);
    if (!this.#bucket.tryTake()) {
      this.#suppressed += 1;
      return undefined;
    }
    const suppressed = this.#suppressed;
    this.#suppressed = 0;
    return suppressed;
  }
}
