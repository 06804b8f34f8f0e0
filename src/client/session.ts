import type { HttpResponse } from "./responses/response.ts";
import { onAbort } from "./shared-signal.ts";

/**
 * Gives read-your-writes and monotonic reads, through any node and with any R. A write supersedes the versions of its
 * key that the session has seen.
 *
 * A session runs one call at a time, and a call's timeout starts when the previous call ends. In an outage, the
 * calls that wait fail together instead. All of the session's
 * state is in its token, so another process can continue it, for example from a user's cookie.
 */
export class Session {
  #token: string;
  #last = Promise.resolve();

  /** @param token the token of an existing session to continue */
  constructor(token = "new") {
    this.#token = token;
  }

  get token(): string {
    return this.#token;
  }

  /** Stores the session token from a response. Error responses may have one too. */
  note({ headers }: HttpResponse): void {
    this.#token = headers.get("kv-session") ?? this.#token;
  }

  /**
   * Runs `call` after all earlier calls. Rejects as soon as the signal aborts; if the call has started by then, the
   * next one still waits for it.
   */
  inTurn<T>(call: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const turn = this.#last.then(() => {
      signal?.throwIfAborted();
      return call();
    });
    // Does not retain the result, which may be large.
    const end = (): void => {};
    this.#last = turn.then(end, end);
    if (signal === undefined) return turn;
    return new Promise((resolve, reject) => {
      const abort = (): void => reject(signal.reason);
      if (signal.aborted) abort();
      onAbort(signal, abort);
      void turn.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
    });
  }
}
