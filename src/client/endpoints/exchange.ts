import type { Dispatcher } from "undici";
import { concatBytes } from "../../core/encoding/bytes.ts";
import type { HttpResponse } from "../responses/response.ts";
import { onAbort } from "../shared-signal.ts";
import { clearTimeout, setImmediate, setTimeout, TIMER_MS_MAX } from "../timer.ts";
import type { KeyMethod } from "../../core/key-operations.ts";

const PROBE_TIMEOUT_MS = 2_000;

export interface HttpRequest {
  readonly method: KeyMethod;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | string | undefined;
}

/** Only `unsent` proves that no node saw the request. */
export type Exchanged =
  | { readonly kind: "responded"; readonly response: HttpResponse }
  | { readonly kind: "lost" | "unsent"; readonly cause: Error; readonly timedOut: boolean };

/**
 * Sends one request. Never rejects: the kind of failure in the result determines whether a retry is safe. Gives up
 * after `timeoutMs`, or when the signal aborts.
 */
export function exchange(
  endpoint: {
    readonly pool: Pick<Dispatcher, "dispatch">;
    readonly headers: HttpRequest["headers"];
  },
  request: HttpRequest,
  { timeoutMs, signal }: { timeoutMs: number; signal: AbortSignal | undefined },
): Promise<Exchanged> {
  return new Promise((resolve) => {
    const handler = new ExchangeHandler((exchanged) => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      resolve(exchanged);
    });
    const abort = () => handler.abandon(new Error("aborted"));
    const expire = () =>
      handler.abandon(new Error(`no response within ${Math.round(timeoutMs)} ms`));
    // If the event loop was blocked, the response may already have arrived. Node.js reads it before it runs immediates.
    const timer = setTimeout(() => setImmediate(expire), Math.min(timeoutMs, TIMER_MS_MAX));
    if (signal !== undefined) onAbort(signal, abort);
    const { method, path, body } = request;
    const headers = Object.assign({}, endpoint.headers, request.headers);
    endpoint.pool.dispatch({ method, path, headers, body: body ?? null }, handler);
  });
}

/**
 * Sends a GET of the client's own, which waits for no call.
 * @returns undefined if there is no response
 */
export async function probe(
  { priorityPool: pool }: { readonly priorityPool: Pick<Dispatcher, "dispatch"> },
  path: string,
  headers: HttpRequest["headers"],
): Promise<HttpResponse | undefined> {
  const request = { method: "GET", path, headers: {}, body: undefined } as const;
  const limits = { timeoutMs: PROBE_TIMEOUT_MS, signal: undefined };
  const exchanged = await exchange({ pool, headers }, request, limits);
  return exchanged.kind === "responded" ? exchanged.response : undefined;
}

/**
 * undici calls `onRequestStart` immediately before it writes the first byte to a socket, and writes nothing if that
 * throws. So a request that ends before that was provably never sent.
 */
class ExchangeHandler implements Dispatcher.DispatchHandler {
  readonly #settle: (exchanged: Exchanged) => void;
  #controller: Dispatcher.DispatchController | undefined;
  #abandoned: Error | undefined;
  #isSettled = false;
  #status = 0;
  readonly #headers = new Map<string, string>();
  readonly #chunks: Uint8Array[] = [];

  constructor(settle: (exchanged: Exchanged) => void) {
    this.#settle = (exchanged) => {
      this.#isSettled = true;
      settle(exchanged);
    };
  }

  abandon(cause: Error): void {
    if (this.#isSettled) return;
    this.#abandoned = cause;
    if (this.#controller === undefined) this.#settle({ kind: "unsent", cause, timedOut: true });
    else this.#controller.abort(cause);
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    // Not `controller.abort`, which would also close the connection.
    if (this.#abandoned !== undefined) throw this.#abandoned;
    this.#controller = controller;
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Readonly<Record<string, string | string[] | undefined>>,
  ): void {
    this.#status = status;
    // An informational response may have come first.
    if (this.#headers.size > 0) this.#headers.clear();
    for (const name of Object.keys(headers)) {
      this.#headers.set(name.toLowerCase(), String(headers[name]));
    }
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Uint8Array): void {
    this.#chunks.push(chunk);
  }

  onResponseEnd(): void {
    const response = {
      status: this.#status,
      headers: this.#headers,
      body: concatBytes(this.#chunks),
    };
    this.#settle({ kind: "responded", response });
  }

  onResponseError(_controller: Dispatcher.DispatchController, cause: Error): void {
    const kind = this.#controller === undefined ? "unsent" : "lost";
    this.#settle({ kind, cause, timedOut: this.#abandoned !== undefined });
  }
}
