import type { Clock, Timer } from "../ports/clock.ts";

/** Cancellable sleeps for a background loop. `end` wakes all of them, and makes later ones return immediately. */
export class Pauses {
  readonly #clock: Clock;
  readonly #waiting = new Map<Timer, () => void>();
  #ended = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get ended(): boolean {
    return this.#ended;
  }

  pause(delayMs: number): Promise<void> {
    if (this.#ended || delayMs <= 0) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#clock.after(delayMs, () => {
        this.#waiting.delete(timer);
        resolve();
      });
      this.#waiting.set(timer, resolve);
    });
  }

  end(): void {
    this.#ended = true;
    for (const [timer, resolve] of this.#waiting) {
      timer.cancel();
      resolve();
    }
    this.#waiting.clear();
  }
}
