/** Answers that take longer than this say that the endpoint has enough to do. */
const SLOW_MS = 1_000;
/** Answers up to this leave room for more. */
const QUICK_MS = 500;

interface WindowOptions {
  /** The least and the most that the window may shrink and grow to, and where it begins. */
  readonly min: number;
  readonly max: number;
  readonly start: number;
}

/**
 * How much may be on its way to an endpoint at the same time. As in TCP (RFC 5681), quick answers widen the window, slow
 * or missing ones halve it: what an endpoint cannot do in time is better off in the client's queue.
 */
export class CongestionWindow {
  readonly #min: number;
  readonly #max: number;
  #size: number;
  #used = 0;
  /** Up to this size each answer lets one more go; beyond it a whole window of answers does. */
  #threshold: number;
  #halvedAt = -Infinity;

  constructor({ min, max, start }: WindowOptions) {
    this.#min = Math.min(min, max);
    this.#max = max;
    this.#threshold = max;
    this.#size = Math.min(start, max);
  }

  /** What is larger than the window goes alone, but beside whatever takes no room. */
  hasCapacity(amount: number): boolean {
    return amount === 0 || this.#used === 0 || this.#used + amount <= this.#size;
  }

  enter(amount: number): void {
    this.#used += amount;
  }

  leave(amount: number): void {
    this.#used -= amount;
  }

  /** Learns from an answer, or from one that did not come. */
  learn(
    amount: number,
    { from, to, ok }: { readonly from: number; readonly to: number; readonly ok: boolean },
  ): void {
    if (ok && to - from <= QUICK_MS) {
      const share = this.#size < this.#threshold ? 1 : Math.min(1, amount / this.#size);
      this.#size = Math.min(this.#max, this.#size + amount * share);
    }
    // What was sent before the window was halved says nothing new.
    if ((ok && to - from <= SLOW_MS) || from <= this.#halvedAt) return;
    this.#halvedAt = to;
    this.#size = Math.max(this.#min, this.#size / 2);
    this.#threshold = this.#size;
  }
}
