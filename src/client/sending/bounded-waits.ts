import { KvError } from "../../core/errors.ts";
import { SignalGroups } from "../shared-signal.ts";
import { clearTimeout, setTimeout, TIMER_MS_MAX } from "../timer.ts";

interface WaitLimits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** If present, the timeout starts only when this signal aborts. */
  readonly startsOn?: AbortSignal | undefined;
  /** The message of the timeout error. */
  readonly detail: string;
}

/** Limits how long writes wait for the application's own code, such as a merge function or a stream. */
export class BoundedWaits {
  readonly #listeners = new SignalGroups<(reason: unknown) => void>((call, reason) => call(reason));

  /** @throws KvError `write-unavailable` after the timeout; the signal's reason */
  wait<T>(work: PromiseLike<T>, { timeoutMs, signal, startsOn, detail }: WaitLimits): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: ReturnType<typeof setTimeout> | undefined;
      const start = (): void => {
        const expire = (): void => fail(new KvError("write-unavailable", detail));
        timer = setTimeout(expire, Math.min(Math.max(0, timeoutMs), TIMER_MS_MAX));
      };
      const stop = (): void => {
        clearTimeout(timer);
        if (signal !== undefined) this.#listeners.delete(signal, fail);
        if (startsOn !== undefined) this.#listeners.delete(startsOn, start);
      };
      const fail = (reason: unknown): void => {
        stop();
        reject(reason);
      };
      Promise.resolve(work).finally(stop).then(resolve, reject);
      if (startsOn?.aborted === false) this.#listeners.add(startsOn, start);
      else start();
      if (signal?.aborted === true) fail(signal.reason);
      else if (signal !== undefined) this.#listeners.add(signal, fail);
    });
  }
}
