import type { HttpResponse } from "./responses/response.ts";
import { onAbort } from "./shared-signal.ts";

/**
 * What a client has seen so far. A read shows no less than earlier calls of the same session did, through
 * whichever node and however few replicas it asks. A write supersedes what the session has seen of its key.
 *
 * A session runs one call at a time: a call waits for those before it, and its timeout counts from its turn.
 * The token holds all of the session, so it can go on in another process, for example from a user's cookie.
 */
export class Session {
  #token: string;
  #last = Promise.resolve();

  /** @param token of a session that began elsewhere */
  constructor(token = "new") {
    this.#token = token;
  }

  get token(): string {
    return this.#token;
  }

  /** Takes over the token of an answer. Errors may carry one too. */
  note({ headers }: HttpResponse): void {
    this.#token = headers.get("kv-session") ?? this.#token;
  }

  /** Rejects as soon as the signal aborts. If the call has begun by then, the next one still waits for it. */
  inTurn<T>(call: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const turn = this.#last.then(() => {
      signal?.throwIfAborted();
      return call();
    });
    // Without the result, which may be large.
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
