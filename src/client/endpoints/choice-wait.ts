import { SignalGroups } from "../shared-signal.ts";
import { clearTimeout, now, setTimeout } from "../timer.ts";

/** The calls that wait for a client's first choice of a cluster, and the deadline of that choice. */
export class ChoiceWait {
  readonly #onDeadline: () => void;
  readonly #waiters: (() => void)[] = [];
  readonly #signals = new SignalGroups<() => void>((wake) => wake());
  #timer: ReturnType<typeof setTimeout> | undefined;
  #deadline = Infinity;

  constructor(onDeadline: () => void) {
    this.#onDeadline = onDeadline;
  }

  /** Resolves at {@link end}, or when the signal aborts. */
  join(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        if (signal) this.#signals.delete(signal, wake);
        resolve();
      };
      this.#waiters.push(wake);
      if (signal) this.#signals.add(signal, wake);
    });
  }

  /** Moves the deadline to `ms` from now, unless it is earlier. */
  limit(ms: number): void {
    if (now() + ms >= this.#deadline) return;
    this.#deadline = now() + ms;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#onDeadline, ms);
  }

  end(): void {
    clearTimeout(this.#timer);
    for (const wake of this.#waiters.splice(0)) wake();
  }
}
