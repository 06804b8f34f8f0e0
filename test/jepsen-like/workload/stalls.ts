interface Span {
  readonly from: number;
  readonly to: number;
}

const TICK_MS = 20;
/** A tick that is later than this means that the process stalled. */
const LATE_MS = 50;

/**
 * Records when this process stalled. On a shared machine clients and nodes may stall together,
 * which must not count as a slow request.
 */
export class Stalls implements Disposable {
  readonly #stalls: Span[] = [];
  readonly #timer: NodeJS.Timeout;
  #ticked = performance.now();

  constructor() {
    this.#timer = setInterval(() => {
      const now = performance.now();
      if (now - this.#ticked > TICK_MS + LATE_MS)
        this.#stalls.push({ from: this.#ticked, to: now });
      this.#ticked = now;
    }, TICK_MS);
  }

  /** How many milliseconds of this period the process was stalled. */
  within({ from, to }: Span): number {
    return this.#stalls.reduce(
      (ms, stall) => ms + Math.max(0, Math.min(to, stall.to) - Math.max(from, stall.from)),
      0,
    );
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}
