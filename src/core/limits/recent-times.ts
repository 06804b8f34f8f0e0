import { assert } from "../assert.ts";

/** Statistics over a sliding window of durations in milliseconds, such as a peer's latest response times. */
export class RecentTimes {
  readonly #times: number[] = [];
  readonly #max: number;
  #oldest = 0;

  constructor(max: number) {
    assert(max >= 1, "a window holds at least one duration");
    this.#max = max;
  }

  get count(): number {
    return this.#times.length;
  }

  add(ms: number): void {
    if (this.#times.length < this.#max) {
      this.#times.push(ms);
      return;
    }
    this.#times[this.#oldest] = ms;
    this.#oldest = (this.#oldest + 1) % this.#max;
  }

  mean(): number {
    assert(this.count > 0, "a mean needs at least one duration");
    return this.#times.reduce((sum, ms) => sum + ms, 0) / this.count;
  }

  /** Standard deviation. */
  deviation(): number {
    const mean = this.mean();
    const squares = this.#times.reduce((sum, ms) => sum + (ms - mean) ** 2, 0);
    return Math.sqrt(squares / this.count);
  }

  /** The smallest duration that `share` of all durations do not exceed. Fast for a share near 1. */
  quantile(share: number): number {
    assert(
      this.count > 0 && share > 0 && share <= 1,
      "a quantile needs a duration and a share in (0, 1]",
    );
    // An insertion sort that keeps only the durations from the quantile upwards, shortest first. Most durations then
    // cost one comparison, instead of a sort of the whole window. -1 is below every duration, and marks a free slot.
    const longest = new Float64Array(this.count - Math.ceil(share * this.count) + 1).fill(-1);
    for (const ms of this.#times) {
      if (ms <= (longest[0] ?? 0)) continue;
      let at = 0;
      while (at + 1 < longest.length && (longest[at + 1] ?? 0) < ms) {
        longest[at] = longest[at + 1] ?? 0;
        at += 1;
      }
      longest[at] = ms;
    }
    return longest[0] ?? 0;
  }
}
