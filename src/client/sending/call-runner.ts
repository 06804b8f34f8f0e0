import { KvError } from "../../core/errors.ts";
import { checkOptions } from "../arguments.ts";
import type { ClientLimits, ClientModules, SiteAddress } from "../options.ts";
import { connectionError } from "../responses/connection-error.ts";
import type { HttpResponse } from "../responses/response.ts";
import { activeTraceHeaders, type TraceHeaders } from "./active-trace.ts";
import type { CallContext } from "./attempt.ts";
import type { Turn } from "./backlog.ts";
import { BoundedWaits } from "./bounded-waits.ts";
import { isWrite, type Call, type Performed } from "./call.ts";
import { CallQueue } from "./call-queue.ts";
import { ClusterChoice } from "../endpoints/cluster-choice.ts";
import { Discovery } from "../endpoints/discovery.ts";
import { EndpointSet } from "../endpoints/endpoints.ts";
import { exchange } from "../endpoints/exchange.ts";
import { HealthChecks } from "../endpoints/health-checks.ts";
import { KeyQueue, type KeyRequest } from "./key-queue.ts";
import { Outage } from "./outage.ts";
import { perform } from "./perform.ts";
import { finalError } from "./retries.ts";
import { RetryBudget } from "./retry-budget.ts";
import { Sites } from "./sites.ts";
import { Router } from "../endpoints/router.ts";

/** In timeouts. One call that hangs is no outage, so the next call of its session gets its own try. */
const SESSION_STALL = 1.5;

interface RunnerOptions {
  /** One, unless the client has the option `sites`. */
  readonly sites: readonly SiteAddress[];
  readonly limits: ClientLimits;
  /** Aborts when the client starts to close. Its reason is the error of the calls that are rejected. */
  readonly closing: AbortSignal;
}

export type ReadBody = () => Promise<Uint8Array>;

/** Part of `CallQueue`, whose own type would bring those of undici into the package's declarations. */
interface LongQueue {
  readonly fullError: KvError;
  isFull(): boolean;
  postpone(timeoutMs: number, signal: AbortSignal | undefined): Turn;
}

interface OnceOptions {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Owns a client's connections, queue and retry budget, and counts its operations so that closing can wait for them. */
export class CallRunner {
  readonly waits: BoundedWaits = new BoundedWaits();
  /** That of the first site. */
  readonly #callContext: CallContext;
  readonly #contexts: readonly CallContext[];
  readonly #sites: Sites | undefined;
  readonly #closing: AbortSignal;
  /** Present with the option `ordered`. */
  readonly #keys: KeyQueue | undefined;
  #isDraining = false;
  #inFlight = 0;
  readonly #onIdle: (() => void)[] = [];

  constructor({ sites, limits, closing }: RunnerOptions, modules: ClientModules) {
    const { now } = modules;
    const { retryRatio: ratio, retryBurst: burst, callsMax, connectionsMax } = limits;
    // The burst grows by the same factor as the calls in flight.
    const reserve = callsMax > connectionsMax ? burst * (callsMax / connectionsMax - 1) : 0;
    const budget = new RetryBudget({ ratio, burst, reserve }, now);
    this.#contexts = sites.map((site) => {
      const endpoints = new EndpointSet({ ...site, limits }, modules);
      const router = new Router(limits, { endpoints, now });
      const outage = new Outage(() => queue.resume());
      const queue: CallQueue = new CallQueue(limits, { endpoints, router, outage, now });
      const discovery = limits.discoverNodes ? new Discovery({ endpoints, now }) : undefined;
      const health = new HealthChecks(endpoints);
      const cluster = new ClusterChoice(endpoints, limits);
      return {
        limits,
        modules,
        endpoints,
        cluster,
        health,
        router,
        queue,
        budget,
        outage,
        discovery,
      };
    });
    this.#callContext = this.#contexts[0] as CallContext;
    this.#sites = sites.length > 1 ? new Sites(this.#contexts) : undefined;
    this.#closing = closing;
    this.#keys = limits.ordered ? this.newKeyQueue() : undefined;
  }

  get hasSites(): boolean {
    return this.#sites !== undefined;
  }

  /** A queue whose calls keep waiting while the cluster serves this client's calls. */
  newKeyQueue(): KeyQueue {
    const { limits, modules } = this.#callContext;
    return new KeyQueue(limits, { now: modules.now, servedAt: () => this.#latest("servedAt") });
  }

  /** The queue, if a new call should wait in its backlog. Calls that have yet to be ordered or given a site cannot. */
  backloggedQueue(): LongQueue | undefined {
    if (this.#isDraining || this.#keys !== undefined || this.#sites !== undefined) return undefined;
    return this.#callContext.queue.isBacklogged() ? this.#callContext.queue : undefined;
  }

  /** Runs an operation that closing waits for as a whole. Its calls must have a `sharedStart`. */
  operation<T>(run: () => Promise<T>): Promise<T> {
    this.#checkOpen();
    return this.#tracked(run());
  }

  /** Performs a call of the application: with its trace context, and in its session's order. */
  perform<T>(call: Call<T>): Promise<Performed<T>> {
    return this.#perform(call, undefined, undefined);
  }

  /**
   * Like {@link perform}, and with the option `ordered` also in its key's order. Not for long polls.
   * @param readBody reads a streamed body, while the call keeps its place in the order
   */
  performOnKey<T>(call: Call<T>, readBody?: ReadBody): Promise<Performed<T>> {
    // Only an update's first read is ordered. Its later calls have a running deadline, and write only over what it read.
    const isOrdered = call.sharedStart?.begunAt === undefined || call.keys !== undefined;
    const keys = isOrdered ? this.#keys : undefined;
    // The next call could overtake a write that was abandoned in flight.
    const finishesAttempt = keys !== undefined && isWrite(call) && call.signal !== undefined;
    return this.#perform(finishesAttempt ? { ...call, finishesAttempt } : call, keys, readBody);
  }

  /** With the option `ordered`, runs `read` after the earlier writes of these distinct keys. Its calls must be unordered. */
  afterWrites<T>(
    keys: readonly { readonly path: string }[],
    { timeoutMs, signal }: Omit<KeyRequest, "access">,
    read: () => Promise<T>,
  ): Promise<T> {
    if (this.#keys === undefined) return read();
    const paths = keys.map(({ path }) => path);
    return this.#keys.runOnAll(paths, { access: "read", timeoutMs, signal }, read);
  }

  /** Performs a call of the client itself, which may also run while it closes. */
  performOwn<T>(call: Call<T>): Promise<Performed<T>> {
    return this.#send({ ...call, hasPriority: call.waitMs === undefined });
  }

  /** Waits for a streamed body. A slow stream times out only if it can hold up other calls, or the client closes. */
  bodyOf({ timeoutMs, signal }: Call<unknown>, readBody: ReadBody): Promise<Uint8Array> {
    const startsOn = this.#keys === undefined ? this.#closing : undefined;
    const detail = `the value's stream did not end within ${timeoutMs} ms; nothing was sent`;
    return this.operation(() =>
      this.waits.wait(readBody(), { timeoutMs, signal, startsOn, detail }),
    );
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
    const { endpoints, discovery, outage, modules } = this.#callContext;
    const { priorityPool: pool, url: origin } = endpoints.named(url);
    const request = { method: "GET", path, headers: {}, body: undefined } as const;
    this.#checkOpen();
    discovery?.poll();
    const sentAt = modules.now();
    // The caller asks about this endpoint, whichever cluster it belongs to.
    const exchanged = await this.#tracked(
      exchange({ pool, headers: endpoints.authorization }, request, { timeoutMs, signal }),
    );
    signal?.throwIfAborted();
    if (exchanged.kind !== "responded") {
      discovery?.missed();
      throw connectionError(origin, exchanged.cause);
    }
    if (exchanged.response.status === 200) {
      outage.end(sentAt);
      discovery?.reached();
    }
    return read(exchanged.response);
  }

  /** Rejects new operations, and waits for those in progress. The `closing` signal must have aborted. */
  async drain(): Promise<void> {
    this.#isDraining = true;
    await this.#callContext.queue.backlogStarted();
    if (this.#inFlight > 0) await new Promise<void>((resolve) => this.#onIdle.push(resolve));
  }

  async disconnect(): Promise<void> {
    for (const { health } of this.#contexts) health.stop();
    await Promise.all(this.#contexts.map(({ endpoints }) => endpoints.close()));
  }

  #send<T>(call: Call<T>): Promise<Performed<T>> {
    return perform(call, this.#callContext, this.#sites?.of(call));
  }

  #latest(event: "servedAt" | "failedAt"): number {
    return Math.max(...this.#contexts.map(({ queue }) => queue.progress[event]));
  }

  /** Sends a call that may have waited for its session. In an outage such calls fail together, and not one per timeout. */
  #sendAfterWait<T>(call: Call<T>, madeAt: number): Promise<Performed<T>> {
    const stalledSince = Math.max(madeAt, this.#latest("servedAt"));
    const isOverdue =
      this.#callContext.modules.now() - stalledSince >= SESSION_STALL * call.timeoutMs;
    if (call.session === undefined || !isOverdue || this.#latest("failedAt") <= stalledSince)
      return this.#send(call);
    const detail = "earlier calls of the session kept failing, so nothing was sent";
    return Promise.reject(
      new KvError(isWrite(call) ? "write-unavailable" : "read-timeout", detail),
    );
  }

  #perform<T>(
    call: Call<T>,
    keys: KeyQueue | undefined,
    readBody: ReadBody | undefined,
  ): Promise<Performed<T>> {
    if (call.isRetry !== true) return this.#start(call, keys, readBody);
    return asRepeat(call, () => this.#start(call, keys, readBody));
  }

  #start<T>(
    call: Call<T>,
    keys: KeyQueue | undefined,
    readBody: ReadBody | undefined,
  ): Promise<Performed<T>> {
    if (call.sharedStart === undefined && call.postponed === undefined) this.#checkOpen();
    const trace = call.postponed === undefined ? activeTraceHeaders() : call.postponed.trace;
    const traced = trace === undefined ? call : withTrace(call, trace);
    if (readBody === undefined) {
      if (call.session === undefined)
        return this.#tracked(inOrder(call, keys, () => this.#send(traced)));
      const madeAt = this.#callContext.modules.now();
      return this.#tracked(inOrder(call, keys, () => this.#sendAfterWait(traced, madeAt)));
    }
    const reading = this.bodyOf(call, readBody);
    const read = reading.then((body) => ({ body, at: this.#callContext.modules.now() }));
    // The caller gets a failure from `send`, which may run much later.
    read.catch(() => {});
    const send = async (): Promise<Performed<T>> => {
      const { at, body } = await read;
      return this.#sendAfterWait({ ...traced, body }, at);
    };
    if (keys !== undefined) return this.#tracked(inOrder(call, keys, send));
    // The stream may itself make calls in the session, so it must not hold the session while it has no time limit.
    return this.#tracked(reading.then(() => inOrder(call, keys, send)));
  }

  #checkOpen(): void {
    if (this.#isDraining) throw this.#closing.reason;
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

/** A repeated write that is rejected before it is sent may still have been applied by its earlier call. */
async function asRepeat<T>(
  { signal, writeId }: Call<unknown>,
  start: () => Promise<T>,
): Promise<T> {
  try {
    return await start();
  } catch (error) {
    if (!(error instanceof KvError) || error === signal?.reason || error.data.outcome !== undefined)
      throw error;
    throw finalError(error, { writes: true, mayBeApplied: true, writeId });
  }
}

/** A request has one trace context, so only calls of the same span share a batch. */
function withTrace<T>(call: Call<T>, trace: TraceHeaders): Call<T> {
  const { headers, batchable } = call;
  return {
    ...call,
    headers: { ...headers, ...trace },
    batchable: batchable && { ...batchable, group: `${batchable.group} ${trace.traceparent}` },
  };
}

/**
 * Runs `send` after the earlier calls of the call's session and, with `keys`, after those on its key. The call joins
 * both queues at once, so their orders agree and cannot deadlock.
 */
function inOrder<T>(
  call: Call<unknown>,
  keys: KeyQueue | undefined,
  send: () => Promise<T>,
): Promise<T> {
  const { target, timeoutMs, signal, session } = call;
  if (keys === undefined) return session === undefined ? send() : session.inTurn(send, signal);
  const [path = target] = target.split("?", 1);
  const request: KeyRequest = { access: isWrite(call) ? "write" : "read", timeoutMs, signal };
  const paths = call.keys?.map((key) => key.path);
  if (paths !== undefined) return keys.runOnAll(paths, request, send);
  if (session === undefined) return keys.run(path, request, send);
  const sessionIsFree = session.inTurn(() => Promise.resolve());
  const result = keys.run(path, request, () => sessionIsFree.then(send));
  void session.inTurn(() => Promise.allSettled([result]));
  return result;
}
