/**
 * A token bucket for log lines of one kind, so that they do not bury all others during an incident. It allows `burst`
 * lines at once and `perSecond` on average. The caller supplies the time.
 */
export class LogRateLimiter {
  readonly #perMs: number;
  readonly #burst: number;
  #saved: number;
  #savedAt: number | undefined;
  #suppressed = 0;

  constructor({ perSecond, burst }: { perSecond: number; burst: number }) {
    this.#perMs = perSecond / 1_000;
    this.#burst = burst;
    this.#saved = burst;
  }

  /**
   * @param now in milliseconds, never less than before.
   * @returns how many lines were suppressed since the last one that was logged; undefined: suppress this one
   * too.
   */
  take(now: number): number | undefined {
    const earned = (now - (this.#savedAt ?? now)) * this.#perMs;
    this.#saved = Math.min(this.#burst, this.#saved + earned);
    this.#savedAt = now;
    if (this.#saved < 1) {
      this.#suppressed += 1;
      return undefined;
    }
    this.#saved -= 1;
    const suppressed = this.#suppressed;
    this.#suppressed = 0;
    return suppressed;
  }
}
