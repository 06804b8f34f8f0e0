/** Enough for a client with little traffic, which probes a failed endpoint at most once a second. */
const EARNED_PER_SECOND = 1;

/**
 * A token bucket that limits the load that retries add to a struggling cluster. Each call adds `ratio` tokens, each
 * second adds one, each retry takes one, and the bucket holds at most `burst`.
 */
export class RetryBudget {
  readonly #ratio: number;
  readonly #burst: number;
  readonly #now: () => number;
  #saved: number;
  #earnedAt: number;

  /** @param now milliseconds on a monotonic clock */
  constructor({ ratio, burst }: { ratio: number; burst: number }, now: () => number) {
    this.#ratio = ratio;
    this.#burst = burst;
    this.#now = now;
    this.#saved = burst;
    this.#earnedAt = now();
  }

  earn(): void {
    const now = this.#now();
    const seconds = (now - this.#earnedAt) / 1_000;
    this.#earnedAt = now;
    const earned = this.#ratio + seconds * EARNED_PER_SECOND;
    this.#saved = Math.min(this.#burst, this.#saved + earned);
  }

  /** @returns false if the budget is exhausted; the call then fails with its last error. */
  spend(): boolean {
    if (this.#saved < 1) return false;
    this.#saved -= 1;
    return true;
  }
}
