/** Enough for a client with little traffic, which probes a failed endpoint at most once a second. */
const EARNED_PER_SECOND = 1;

/**
 * A token bucket that limits the load that retries add to a struggling cluster. Each call adds `ratio` tokens, each
 * second adds one, each retry takes one, and the bucket holds at most `burst`.
 *
 * A node that fails takes more calls with it if they are coalesced. They have a reserve, which only the tokens that
 * overflow the bucket refill, so the long-term share of retries is the same.
 */
export class RetryBudget {
  readonly #ratio: number;
  readonly #burst: number;
  readonly #now: () => number;
  readonly #reserveMax: number;
  #saved: number;
  #reserve: number;
  #earnedAt: number;

  /** @param now milliseconds on a monotonic clock */
  constructor(
    { ratio, burst, reserve }: { ratio: number; burst: number; reserve: number },
    now: () => number,
  ) {
    this.#ratio = ratio;
    this.#burst = burst;
    this.#now = now;
    this.#saved = burst;
    this.#reserveMax = reserve;
    this.#reserve = reserve;
    this.#earnedAt = now();
  }

  earn(): void {
    const now = this.#now();
    const seconds = (now - this.#earnedAt) / 1_000;
    this.#earnedAt = now;
    const earned = this.#ratio + seconds * EARNED_PER_SECOND;
    const total = this.#saved + earned;
    this.#saved = Math.min(this.#burst, total);
    if (total <= this.#burst) return;
    this.#reserve = Math.min(this.#reserveMax, this.#reserve + total - this.#burst);
  }

  /** Like {@link spend}, after an attempt that was part of a batch. */
  spendCoalesced(): boolean {
    if (this.#reserve < 1) return this.spend();
    this.#reserve -= 1;
    return true;
  }

  /** @returns false if the budget is exhausted; the call then fails with its last error. */
  spend(): boolean {
    if (this.#saved < 1) return false;
    this.#saved -= 1;
    return true;
  }
}
