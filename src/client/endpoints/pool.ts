import type { Dispatcher, Pool as Undici } from "undici";
// undici's entry point installs a global dispatcher, which would take over the application's own `fetch`.
// @ts-expect-error -- undici declares types only for its entry point
import UndiciPool from "undici/lib/dispatcher/pool.js";
import { areTimersFake } from "../timer.ts";

export type PoolOptions = Undici.Options;

/**
 * The connections to one endpoint. undici reuses a connection only after a global `setImmediate`, so under the fake
 * timers of an application's tests each request gets a connection of its own.
 */
export class Pool {
  readonly #url: string;
  readonly #options: PoolOptions;
  readonly #reused: Undici;
  #singleUse: Undici | undefined;

  constructor(url: string, options: PoolOptions) {
    this.#url = url;
    this.#options = options;
    this.#reused = new UndiciPool(url, options);
  }

  get stats(): Undici["stats"] {
    return this.#reused.stats;
  }

  dispatch(request: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler): boolean {
    const pool = areTimersFake() ? (this.#singleUse ??= this.#openSingleUse()) : this.#reused;
    return pool.dispatch(request, handler);
  }

  /** Lets the requests in flight finish. */
  close(onClosed: () => void): void {
    this.#singleUse?.close(() => {});
    this.#reused.close(onClosed);
  }

  async destroy(): Promise<void> {
    const destroyed = Promise.all([this.#reused.destroy(), this.#singleUse?.destroy()]);
    // undici destroys the sockets at once, but reports it through `queueMicrotask`.
    if (!areTimersFake()) await destroyed;
  }

  #openSingleUse(): Undici {
    // The connect timeout would be a fake timer. Each attempt has a timeout of its own.
    const connect = { ...(this.#options.connect as object), timeout: 0 };
    return new UndiciPool(this.#url, {
      ...this.#options,
      connect,
      pipelining: 0,
      connections: null,
    });
  }
}
