import { checkOptions } from "../arguments.ts";
import type { ClientCredentials, ClientLimits, ClientModules } from "../options.ts";
import { connectionError } from "../responses/connection-error.ts";
import type { HttpResponse } from "../responses/response.ts";
import { activeTraceparent } from "./active-trace.ts";
import type { CallContext } from "./attempt.ts";
import type { Call, Performed } from "./call.ts";
import { CallQueue } from "./call-queue.ts";
import { EndpointSet } from "./endpoints.ts";
import { exchange } from "./exchange.ts";
import { perform } from "./perform.ts";
import { RetryBudget } from "./retry-budget.ts";

interface RunnerOptions {
  readonly urls: readonly string[];
  readonly limits: ClientLimits;
  readonly credentials: ClientCredentials;
  /** Once it aborts, further calls are rejected. */
  readonly closing: AbortSignal;
}

interface OnceOptions {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Owns a client's connections, queue and retry budget, and counts its calls so that closing can wait for them. */
export class CallRunner {
  readonly #callContext: CallContext;
  readonly #closing: AbortSignal;
  #inFlight = 0;
  readonly #onIdle: (() => void)[] = [];

  constructor({ urls, limits, credentials, closing }: RunnerOptions, modules: ClientModules) {
    const { now } = modules;
    const { retryRatio: ratio, retryBurst: burst, callsMax, connectionsMax } = limits;
    const endpoints = new EndpointSet({ urls, limits, credentials }, modules);
    // The burst grows by the same factor as the calls in flight.
    const reserve = callsMax > connectionsMax ? burst * (callsMax / connectionsMax - 1) : 0;
    this.#closing = closing;
    this.#callContext = {
      limits,
      modules,
      endpoints,
      queue: new CallQueue(limits, { endpoints, now }),
      budget: new RetryBudget({ ratio, burst, reserve }, now),
    };
  }

  /** Performs a call of the application: with its trace context, and in its session's order. */
  perform<T>(call: Call<T>): Promise<Performed<T>> {
    this.#closing.throwIfAborted();
    const traceparent = activeTraceparent();
    const traced = traceparent === undefined ? call : withTrace(call, traceparent);
    const { session, signal } = call;
    if (session === undefined) return this.#tracked(perform(traced, this.#callContext));
    return this.#tracked(session.inTurn(() => perform(traced, this.#callContext), signal));
  }

  /** Performs a call of the client itself, which may also run while it closes. */
  performOwn<T>(call: Call<T>): Promise<Performed<T>> {
    return perform(call, this.#callContext);
  }

  /** Sends one GET request to one endpoint, without retries. */
  async requestOnce<T>(
    url: string,
    path: string,
    options: OnceOptions,
    read: (response: HttpResponse) => T,
  ): Promise<T> {
    checkOptions(options);
    const { timeoutMs = this.#callContext.limits.timeoutMs, signal } = options;
    signal?.throwIfAborted();
    const endpoint = this.#callContext.endpoints.named(url);
    const request = { method: "GET", path, headers: {}, body: undefined } as const;
    // Uses the watch pool, so that a health check does not queue behind other calls.
    const { headers, watchPool: pool } = endpoint;
    this.#closing.throwIfAborted();
    const exchanged = await this.#tracked(
      exchange({ pool, headers }, request, { timeoutMs, signal }),
    );
    signal?.throwIfAborted();
    if (exchanged.kind === "responded") return read(exchanged.response);
    throw connectionError(url, exchanged.cause);
  }

  /** Resolves when no call is in flight. */
  async idle(): Promise<void> {
    if (this.#inFlight > 0) await new Promise<void>((resolve) => this.#onIdle.push(resolve));
  }

  disconnect(): Promise<void> {
    return this.#callContext.endpoints.close();
  }

  #tracked<T>(promise: Promise<T>): Promise<T> {
    this.#inFlight += 1;
    promise.then(this.#ended, this.#ended);
    return promise;
  }

  readonly #ended = (): void => {
    this.#inFlight -= 1;
    if (this.#inFlight === 0) for (const resolve of this.#onIdle.splice(0)) resolve();
  };
}

/** A request has one trace context, so only calls of the same span share a batch. */
function withTrace<T>(call: Call<T>, traceparent: string): Call<T> {
  const { headers, batchable } = call;
  return {
    ...call,
    headers: { ...headers, traceparent },
    batchable: batchable && { ...batchable, group: `${batchable.group} ${traceparent}` },
  };
}
