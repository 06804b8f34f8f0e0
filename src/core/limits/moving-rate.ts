/** The rate at which a counter rises, as an exponentially weighted moving average. It needs no timer. */
export class MovingRate {
  readonly #windowMs: number;
  #perSecond = 0;
  #total = 0;
  #sampledAt: number;

  /** The counter is 0 at `now`. After a step in the rate, the average covers 63% of the step within `windowMs`. */
  constructor({ now, windowMs }: { readonly now: number; readonly windowMs: number }) {
    this.#sampledAt = now;
    this.#windowMs = windowMs;
  }

  /** @returns the rate per second, which is never negative. The rise since the last call counts as evenly spread. */
  sample(now: number, total: number): number {
    const elapsedMs = now - this.#sampledAt;
    if (elapsedMs <= 0) return this.#perSecond;
    const latest = (1_000 * (total - this.#total)) / elapsedMs;
    const weight = -Math.expm1(-elapsedMs / this.#windowMs);
    this.#perSecond = Math.max(0, this.#perSecond + weight * (latest - this.#perSecond));
    this.#total = total;
    this.#sampledAt = now;
    return this.#perSecond;
  }
}
