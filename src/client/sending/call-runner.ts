import { KvError } from "../../core/errors.ts";
import { checkOptions } from "../arguments.ts";
import type { ClientLimits, ClientModules, SiteAddress } from "../options.ts";
import { connectionError } from "../responses/connection-error.ts";
import type { HttpResponse } from "../responses/response.ts";
import { activeTraceHeaders, type TraceHeaders } from "./active-trace.ts";
import type { CallContext } from "./attempt.ts";
import type { Turn } from "./backlog.ts";
import { BoundedWaits } from "./bounded-waits.ts";
import { isWrite, pathOf, type Call, type HoldRequest, type Performed } from "./call.ts";
import { CallOrder, type Company } from "./call-order.ts";
import { CallQueue } from "./call-queue.ts";
import { ClusterChoice } from "../endpoints/cluster-choice.ts";
import { EndpointSet } from "../endpoints/endpoints.ts";
import { exchange } from "../endpoints/exchange.ts";
import { HealthChecks } from "../endpoints/health-checks.ts";
import { KeyQueue, STALL_TIMEOUTS, type KeyRequest, type Place } from "./key-queue.ts";
import { Outage } from "./outage.ts";
import { perform } from "./perform.ts";
import { finalError } from "./retries.ts";
import { RetryBudget } from "./retry-budget.ts";
import { Sites } from "./sites.ts";
import { Router } from "../endpoints/router.ts";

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
  /** Absent with `ordered: false`. */
  readonly #order: CallOrder | undefined;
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
      const health = new HealthChecks(endpoints);
      const cluster = new ClusterChoice(limits, { endpoints, now });
      return { limits, modules, endpoints, cluster, health, router, queue, budget, outage };
    });
    this.#callContext = this.#contexts[0] as CallContext;
    this.#sites = sites.length > 1 ? new Sites(this.#contexts) : undefined;
    this.#closing = closing;
    this.#order = limits.ordered ? new CallOrder(() => this.newKeyQueue()) : undefined;
  }

  get isOrdered(): boolean {
    return this.#order !== undefined;
  }

  get hasSites(): boolean {
    return this.#sites !== undefined;
  }

  /** A queue whose calls keep waiting while the cluster serves this client's calls. */
  newKeyQueue<Cargo = never>(): KeyQueue<Cargo> {
    const { limits, modules } = this.#callContext;
    return new KeyQueue(limits, { now: modules.now, servedAt: () => this.#latest("servedAt") });
  }

  /** The queue, if a new call should wait in its backlog. Nested calls and those that need a site cannot. */
  backloggedQueue(): LongQueue | undefined {
    if (this.#isDraining || this.#order?.isNested || this.#sites !== undefined) return undefined;
    return this.#callContext.queue.isBacklogged() ? this.#callContext.queue : undefined;
  }

  /** Takes the place in its key's order of a call that joins the backlog. */
  reserve(path: string, access: KeyRequest["access"]): Place | undefined {
    return this.#order?.reserve(path, access);
  }

  /** Runs an operation that closing waits for as a whole. Its calls must have a `sharedStart` or `isAccepted`. */
  operation<T>(run: () => Promise<T>): Promise<T> {
    this.#checkOpen();
    return this.#tracked(run());
  }

  /** Performs a call of the application: with its trace context, and in its session's order. */
  perform<T>(call: Call<T>): Promise<Performed<T>> {
    return this.#perform(call, undefined, undefined);
  }

  /**
   * Like {@link perform}, and also in its key's order. Not for long polls.
   * @param readBody reads a streamed body, while the call keeps its place in the order
   */
  performOnKey<T>(call: Call<T>, readBody?: ReadBody): Promise<Performed<T>> {
    const order = this.#order;
    // The next call could overtake a write that was abandoned in flight.
    const finishesAttempt = order !== undefined && call.signal !== undefined && isWrite(call);
    return this.#perform(finishesAttempt ? { ...call, finishesAttempt } : call, order, readBody);
  }

  /** Runs `task` in the order of these distinct keys. It must make its calls with {@link perform}. */
  onKeys<T>(paths: readonly string[], request: KeyRequest, task: () => Promise<T>): Promise<T> {
    if (this.#order === undefined || paths.length === 0) return task();
    return this.#order.runOnAll(paths, request, task);
  }

  /** Runs an operation of several calls after the earlier calls on its key and of its session. */
  async hold<T>(path: string, request: HoldRequest, task: () => Promise<T>): Promise<T> {
    if (this.#order !== undefined) return this.#order.hold(path, request, () => task);
    if (request.session !== undefined)
      await request.session.inTurn(() => Promise.resolve(), request.signal);
    return task();
  }

  /** Performs a call of the client itself, which may also run while it closes. */
  performOwn<T>(call: Call<T>): Promise<Performed<T>> {
    return this.#send({ ...call, hasPriority: call.waitMs === undefined });
  }

  /**
   * Waits for a streamed body. A slow stream times out only if it holds a session, or once the client closes. The later
   * calls on its key have their own limit.
   */
  bodyOf({ timeoutMs, signal, session }: Call<unknown>, readBody: ReadBody): Promise<Uint8Array> {
    const startsOn = session === undefined || !this.isOrdered ? this.#closing : undefined;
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
    const { endpoints, cluster, outage, limits, modules } = this.#callContext;
    const { priorityPool: pool, url: origin } = endpoints.named(url);
    const request = { method: "GET", path, headers: {}, body: undefined } as const;
    this.#checkOpen();
    // This request needs no choice of a cluster, but a client that makes no others must still find the members.
    if (limits.discoverNodes) cluster.poll();
    const sentAt = modules.now();
    // The caller asks about this endpoint, whichever cluster it belongs to.
    const exchanged = await this.#tracked(
      exchange({ pool, headers: endpoints.authorization }, request, { timeoutMs, signal }),
    );
    signal?.throwIfAborted();
    if (exchanged.kind !== "responded") {
      cluster.missed();
      throw connectionError(origin, exchanged.cause);
    }
    if (exchanged.response.status === 200) {
      outage.end(sentAt);
      cluster.reached();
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

  #send<T>(call: Call<T>, company?: Company): Promise<Performed<T>> {
    return perform(call, this.#callContext, this.#sites?.of(call), company);
  }

  #latest(event: "servedAt" | "failedAt"): number {
    return Math.max(...this.#contexts.map(({ queue }) => queue.progress[event]));
  }

  /** Sends a call that may have waited for its session. In an outage such calls fail together, and not one per timeout. */
  #sendAfterWait<T>(call: Call<T>, madeAt: number): Promise<Performed<T>> {
    const stalledSince = Math.max(madeAt, this.#latest("servedAt"));
    const isOverdue =
      this.#callContext.modules.now() - stalledSince >= STALL_TIMEOUTS * call.timeoutMs;
    if (call.session === undefined || !isOverdue || this.#latest("failedAt") <= stalledSince)
      return this.#send(call);
    const detail = "earlier calls of the session kept failing, so nothing was sent";
    return Promise.reject(
      new KvError(isWrite(call) ? "write-unavailable" : "read-timeout", detail),
    );
  }

  #perform<T>(
    call: Call<T>,
    order: CallOrder | undefined,
    readBody: ReadBody | undefined,
  ): Promise<Performed<T>> {
    if (call.isRetry !== true) return this.#start(call, order, readBody);
    return asRepeat(call, () => this.#start(call, order, readBody));
  }

  #start<T>(
    call: Call<T>,
    order: CallOrder | undefined,
    readBody: ReadBody | undefined,
  ): Promise<Performed<T>> {
    if (!call.sharedStart && !call.postponed && !call.isAccepted) this.#checkOpen();
    const trace = call.postponed === undefined ? activeTraceHeaders() : call.postponed.trace;
    const traced = trace === undefined ? call : withTrace(call, trace);
    if (readBody === undefined) {
      if (call.session === undefined)
        return this.#tracked(
          this.#inOrder(traced, order, (company) => this.#send(traced, company)),
        );
      const madeAt = this.#callContext.modules.now();
      return this.#tracked(this.#inOrder(call, order, () => this.#sendAfterWait(traced, madeAt)));
    }
    const begin = (): (() => Promise<Performed<T>>) => {
      const reading = this.bodyOf(call, readBody);
      // The caller gets a failure from the function below, which may run much later.
      reading.catch(() => {});
      // The stream may itself make calls in the session, so the write joins that only afterwards.
      return async () => {
        const withBody = { ...traced, body: await reading };
        const madeAt = this.#callContext.modules.now();
        return this.#inOrder(call, undefined, () => this.#sendAfterWait(withBody, madeAt));
      };
    };
    const { timeoutMs, signal, session } = call;
    const held = order?.hold(
      pathOf(call),
      { timeoutMs, signal, session, isUnbounded: true },
      begin,
    );
    return this.#tracked(held ?? begin()());
  }

  #inOrder<T>(
    call: Call<unknown>,
    order: CallOrder | undefined,
    send: (company?: Company) => Promise<T>,
  ): Promise<T> {
    if (order !== undefined) return order.run(call, send);
    const { session, signal } = call;
    if (session === undefined) return send();
    return (this.#order?.turnsOf(session) ?? session).inTurn(send, signal);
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

/** A request has one trace context, so calls on different keys share a batch only within one span. */
function withTrace<T>(call: Call<T>, trace: TraceHeaders): Call<T> {
  const { headers, batchable } = call;
  return {
    ...call,
    headers: { ...headers, ...trace },
    batchable:
      batchable?.group === undefined
        ? batchable
        : { ...batchable, group: `${batchable.group} ${trace.traceparent}` },
  };
}
