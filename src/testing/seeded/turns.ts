import { scheduler } from "node:timers/promises";

/** An immediate that no library of fake timers replaces. */
const immediate = scheduler.yield.bind(scheduler);
/** Immediates that are requested together, because each turn of the event loop costs system calls. */
const IMMEDIATES = 64;

/**
 * Lets the effects of a simulated event settle. Node.js empties its queues of ticks and promise callbacks between any two
 * immediates, even within one turn of its event loop, so most events need no turn of their own.
 */
export class Turns {
  #left = 0;
  #waiting: (() => void) | undefined;
  #isBetween = true;

  /** Whether all simulated events have settled, so that whatever runs now was started by a real one. */
  get isBetween(): boolean {
    return this.#isBetween;
  }

  /** Resolves when every callback that can run without a further event has run. */
  readonly drain = (): Promise<void> =>
    new Promise((resolve) => {
      this.#waiting = resolve;
      if (this.#left > 0) return;
      for (; this.#left < IMMEDIATES; this.#left++) void immediate().then(this.#proceed);
      void immediate().then(() => (this.#isBetween = true));
    });

  /** There is no waiter if the driver stopped in the middle of a turn. */
  readonly #proceed = (): void => {
    const resolve = this.#waiting;
    this.#isBetween = false;
    this.#left -= 1;
    this.#waiting = undefined;
    resolve?.();
  };
}
