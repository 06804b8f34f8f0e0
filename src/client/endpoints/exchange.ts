import type { Dispatcher } from "undici";
import { concatBytes } from "../../core/encoding/bytes.ts";
import type { HttpResponse } from "../responses/response.ts";
import { onAbort } from "../shared-signal.ts";
import { clearTimeout, now, setImmediate, setTimeout, TIMER_MS_MAX } from "../timer.ts";
import type { KeyMethod } from "../../core/key-operations.ts";
import type { Activity, PendingAttempt } from "./activity.ts";
import type { Connection } from "./connection.ts";
import type { Borrower, Pool } from "./pool.ts";

const PROBE_TIMEOUT_MS = 2_000;
/** A connection that was idle for this long may have been forgotten by a NAT, and is no sign of an overloaded node. */
const STALE_MS = 1_000;
/** An abort after this long without a response is taken for the caller's own timeout. */
const ABORT_AS_TIMEOUT_MS = 100;

export interface HttpRequest {
  readonly method: KeyMethod;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | string | undefined;
}

/** Only `unsent` proves that no node saw the request. */
export type Exchanged =
  | { readonly kind: "responded"; readonly response: HttpResponse }
  | {
      readonly kind: "lost" | "unsent";
      readonly cause: Error;
      readonly timedOut: boolean;
      /** The endpoint alone was silent, or the connection stale, so the cluster's load is not the cause. */
      readonly isLocal: boolean;
    };

/** For the attempt of a call, which the health checks watch. */
interface Watch {
  readonly activity: Activity;
  readonly isDue: boolean;
  /** Whether the call would go on at another endpoint. */
  readonly canFailOver: () => boolean;
}

interface ExchangeOptions {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly watch?: Watch;
}

type GiveUp = "timeout" | "abort" | "silence";

/**
 * Sends one request. Never rejects: the kind of failure in the result determines whether a retry is safe. Gives up
 * after `timeoutMs`, or when the signal aborts.
 */
export function exchange(
  { pool, headers }: { readonly pool: Pool; readonly headers: HttpRequest["headers"] },
  request: HttpRequest,
  { timeoutMs, signal, watch }: ExchangeOptions,
): Promise<Exchanged> {
  return new Promise((resolve) => {
    const { method, path, body } = request;
    const sent = { method, path, headers: Object.assign({}, headers, request.headers), body };
    const handler = new ExchangeHandler(sent, pool, watch, (exchanged) => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      resolve(exchanged);
    });
    const abort = () => handler.abandon("abort", "aborted");
    const expire = () =>
      handler.abandon("timeout", `no response within ${Math.round(timeoutMs)} ms`);
    // If the event loop was blocked, the response may already have arrived. Node.js reads it before it runs immediates.
    const timer = setTimeout(() => setImmediate(expire), Math.min(timeoutMs, TIMER_MS_MAX));
    if (pool.isBackground) timer.unref();
    if (signal !== undefined) onAbort(signal, abort);
    watch?.activity.begin(handler);
    pool.acquire(handler);
  });
}

/**
 * Sends a GET of the client's own, which waits for no call.
 * @returns undefined if there is no response
 */
export async function probe(
  pool: Pool,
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
class ExchangeHandler implements Dispatcher.DispatchHandler, Borrower, PendingAttempt {
  readonly #request: HttpRequest;
  readonly #pool: Pool;
  readonly #watch: Watch | undefined;
  readonly #onSettled: (exchanged: Exchanged) => void;
  readonly #begunAt = now();
  #connection: Connection | undefined;
  #controller: Dispatcher.DispatchController | undefined;
  #abandoned: { readonly why: GiveUp; readonly cause: Error } | undefined;
  #isSettled = false;
  #status = 0;
  readonly #headers = new Map<string, string>();
  readonly #chunks: Uint8Array[] = [];

  constructor(
    request: HttpRequest,
    pool: Pool,
    watch: Watch | undefined,
    onSettled: (exchanged: Exchanged) => void,
  ) {
    this.#request = request;
    this.#pool = pool;
    this.#watch = watch;
    this.#onSettled = onSettled;
  }

  get isDue(): boolean {
    return this.#watch?.isDue ?? true;
  }

  get bytes(): number {
    return this.#request.body?.length ?? 0;
  }

  use(connection: Connection): void {
    this.#connection = connection;
    const { method, path, headers, body = null } = this.#request;
    connection.client.dispatch({ method, path, headers, body }, this);
  }

  failOver(): void {
    if (this.#watch?.canFailOver() !== true) return;
    const ms = Math.round(now() - this.#begunAt);
    this.abandon("silence", `no response within ${ms} ms, nor to a probe`);
  }

  abandon(why: GiveUp, message: string): void {
    if (this.#isSettled) return;
    const cause = new Error(message);
    this.#abandoned = { why, cause };
    if (this.#controller !== undefined) return this.#controller.abort(cause);
    this.#pool.stopWaiting(this);
    // After a timeout, the retry may need the connection.
    if (why !== "timeout") this.#connection?.stopConnecting();
    this.fail(cause);
  }

  fail(cause: Error): void {
    const why = this.#abandoned?.why;
    const timedOut = why !== undefined;
    const isSilent = why === "silence";
    if (this.#controller === undefined) {
      return this.#settle({
        kind: "unsent",
        cause: this.#pool.explain(cause),
        timedOut,
        isLocal: isSilent,
      });
    }
    const waitedMs = now() - this.#begunAt;
    const usedAt = this.#connection?.usedAt;
    const isUnwanted = why === "abort" && !(this.isDue && waitedMs >= ABORT_AS_TIMEOUT_MS);
    const isBroken = usedAt !== undefined && !isSilent && !isUnwanted;
    const isStale = isBroken && this.#begunAt - usedAt >= STALE_MS;
    // If connections as old as this one still work, the node is merely overloaded, and slow to accept new ones.
    const usedAfter = this.#begunAt + waitedMs / 2;
    if (isStale || (isBroken && !this.#pool.hasSurvivor({ openAt: usedAt, usedAfter })))
      this.#pool.onBroken(waitedMs);
    this.#settle({ kind: "lost", cause, timedOut, isLocal: isSilent || isStale });
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    // Not `controller.abort`, which would also close the connection.
    if (this.#abandoned !== undefined) throw this.#abandoned.cause;
    this.#controller = controller;
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Readonly<Record<string, string | string[] | undefined>>,
  ): void {
    this.#noteHeard();
    this.#status = status;
    // An informational response may have come first.
    if (this.#headers.size > 0) this.#headers.clear();
    for (const name of Object.keys(headers)) {
      this.#headers.set(name.toLowerCase(), String(headers[name]));
    }
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Uint8Array): void {
    this.#noteHeard();
    this.#chunks.push(chunk);
  }

  onResponseEnd(): void {
    const response = {
      status: this.#status,
      headers: this.#headers,
      body: concatBytes(this.#chunks),
    };
    this.#settle({ kind: "responded", response });
    this.#returnConnection({ isUsable: true });
  }

  onResponseError(_controller: Dispatcher.DispatchController, cause: Error): void {
    if (!this.#isSettled) this.fail(cause);
    const wasSkipped = this.#controller === undefined && cause === this.#abandoned?.cause;
    this.#returnConnection({ isUsable: wasSkipped });
  }

  #noteHeard(): void {
    if (this.#watch !== undefined) this.#watch.activity.wasHeard = true;
  }

  #settle(exchanged: Exchanged): void {
    this.#isSettled = true;
    const latencyMs = exchanged.kind === "responded" ? now() - this.#begunAt : undefined;
    this.#watch?.activity.end(this, latencyMs);
    this.#onSettled(exchanged);
  }

  #returnConnection({ isUsable }: { readonly isUsable: boolean }): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    this.#connection = undefined;
    if (isUsable) this.#pool.release(connection);
    else this.#pool.discard(connection);
  }
}
