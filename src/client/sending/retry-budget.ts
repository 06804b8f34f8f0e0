import { TokenBucket, type TokenRate } from "../../core/limits/token-bucket.ts";

/** Enough for a client with little traffic, which probes a failed endpoint at most once a second. */
const EARNED_PER_SECOND = 1;

/**
 * A token bucket that limits the load that retries add to a struggling cluster. Each call adds `ratio` tokens, each
 * second adds one, each retry takes one, and the bucket holds at most `burst`.
 *
 * A node that fails takes more calls with it if they are batched. They have a reserve, which only the tokens that
 * overflow the bucket refill, so the long-term share of retries is the same.
 */
export class RetryBudget {
  readonly #ratio: number;
  readonly #rate: TokenRate;
  readonly #bucket: TokenBucket;
  readonly #now: () => number;
  readonly #reserveMax: number;
  #reserve: number;

  /** @param now milliseconds on a monotonic clock */
  constructor(
    { ratio, burst, reserve }: { ratio: number; burst: number; reserve: number },
    now: () => number,
  ) {
    this.#ratio = ratio;
    this.#rate = { tokens: EARNED_PER_SECOND, everyMs: 1_000, capacity: burst };
    this.#bucket = new TokenBucket({ tokens: burst, refilledAt: now() });
    this.#now = now;
    this.#reserveMax = reserve;
    this.#reserve = reserve;
  }

  earn(): void {
    const { capacity } = this.#rate;
    const total = this.#bucket.refill(this.#now(), this.#rate, this.#ratio);
    if (total <= capacity) return;
    this.#reserve = Math.min(this.#reserveMax, this.#reserve + total - capacity);
  }

  /** Like {@link spend}, after an attempt that was part of a batch. */
  spendBatched(): boolean {
    if (this.#reserve < 1) return this.spend();
    this.#reserve -= 1;
    return true;
  }

  /** @returns false if the budget is exhausted; the call then fails with its last error. */
  spend(): boolean {
    return this.#bucket.tryTake();
  }
}
