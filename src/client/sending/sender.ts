import { checkOptions } from "../arguments.ts";
import { OPTIONS } from "../calls/option-names.ts";
import { ClusterChoice } from "../endpoints/cluster-choice.ts";
import { EndpointSet } from "../endpoints/endpoints.ts";
import { HealthChecks } from "../endpoints/health-checks.ts";
import { Router } from "../endpoints/router.ts";
import type { ClientLimits, ClientModules, SiteAddress } from "../options.ts";
import type { HttpResponse } from "../responses/response.ts";
import type { AbandonedWrites } from "./abandoned-writes.ts";
import { activeTraceHeaders, type TraceHeaders } from "./active-trace.ts";
import type { CallContext } from "./attempt.ts";
import { BoundedWaits } from "./bounded-waits.ts";
import { discountWait, keysOf, type Call, type KeyUse, type Performed } from "./call.ts";
import { CallOrder, overloaded, type WaitLimits } from "./order/call-order.ts";
import { Hold } from "./order/hold.ts";
import { Outage } from "./outage.ts";
import { requestOnce, type OnceOptions } from "./request-once.ts";
import { unsentError } from "./retries.ts";
import { RetryBudget } from "./retry-budget.ts";
import { Scheduler } from "./scheduler.ts";

interface SenderOptions {
  /** One, unless the client has the option `sites`. */
  readonly sites: readonly SiteAddress[];
  readonly limits: ClientLimits;
  /** Aborts when the client starts to close. Its reason is the error of the calls that are rejected. */
  readonly closing: AbortSignal;
}

export type ReadBody = () => Promise<Uint8Array>;

const NO_KEYS: readonly KeyUse[] = [];

/** How the rest of the client sends calls. It owns the connections, and counts its work so that closing can wait. */
export class Sender {
  readonly waits: BoundedWaits = new BoundedWaits();
  readonly isOrdered: boolean;
  readonly #sites: readonly CallContext[];
  readonly #scheduler: Scheduler;
  readonly #closing: AbortSignal;
  #isDraining = false;
  #operations = 0;
  readonly #onIdle: (() => void)[] = [];

  constructor({ sites, limits, closing }: SenderOptions, modules: ClientModules) {
    const { now } = modules;
    const { retryRatio: ratio, retryBurst: burst, callsMax, connectionsMax } = limits;
    // The burst grows by the same factor as the calls in flight.
    const reserve = callsMax > connectionsMax ? burst * (callsMax / connectionsMax - 1) : 0;
    const budget = new RetryBudget({ ratio, burst, reserve }, now);
    this.#sites = sites.map((site) => {
      const endpoints = new EndpointSet({ ...site, limits }, modules);
      const router = new Router(limits, { endpoints, now });
      const outage = new Outage(() => this.#scheduler.resume());
      const health = new HealthChecks(endpoints);
      const cluster = new ClusterChoice(limits, { endpoints, now });
      return { limits, modules, endpoints, cluster, health, router, budget, outage };
    });
    this.#scheduler = new Scheduler(this.#sites, () => this.#checkIdle());
    this.#closing = closing;
    this.isOrdered = limits.ordered;
  }

  get hasSites(): boolean {
    return this.#sites.length > 1;
  }

  get abandoned(): AbandonedWrites {
    return this.#scheduler.abandoned;
  }

  /** Performs a call in the order of its keys and of its session. Not for long polls. */
  performOnKey<T>(call: Call<T>): Promise<Performed<T>> {
    return this.#submit(call, this.isOrdered ? keysOf(call) : NO_KEYS);
  }

  /** Performs a call in the order of its session only. */
  perform<T>(call: Call<T>): Promise<Performed<T>> {
    return this.#submit(call, NO_KEYS);
  }

  /** Performs a call of the client itself, which may also run while it closes. */
  performOwn<T>(call: Call<T>): Promise<Performed<T>> {
    return this.#scheduler.submit({ ...call, hasPriority: call.waitMs === undefined }, NO_KEYS);
  }

  /** Runs `task` in the order of these distinct keys. It must make its calls with {@link perform}. */
  onKeys<T>(
    keys: readonly KeyUse[],
    { sharedStart, ...limits }: WaitLimits & Pick<Call<T>, "sharedStart">,
    task: () => Promise<T>,
  ): Promise<T> {
    if (!this.isOrdered) return task();
    const { now } = (this.#sites[0] as CallContext).modules;
    const from = now();
    return this.#scheduler.order.run(keys, limits, () => {
      discountWait(sharedStart, now() - from);
      return task();
    });
  }

  /** Runs an operation of several calls, which take its place in the order. */
  hold<T>(kind: { readonly hasFunction: boolean }, run: (hold: Hold) => Promise<T>): Promise<T> {
    return Hold.run(this.#scheduler.order, kind, run);
  }

  /** Runs an operation that closing waits for as a whole. Its calls must have a `sharedStart` or `isAccepted`. */
  operation<T>(run: () => Promise<T>): Promise<T> {
    if (this.#isDraining) throw this.#closing.reason;
    const running = run();
    this.#operations += 1;
    running.then(this.#ended, this.#ended);
    return running;
  }

  /** Like {@link operation}, for an update or a transaction, whose calls no full queue refuses. */
  limitedOperation<T>(run: () => Promise<T>): Promise<T> {
    if (this.#scheduler.isFull())
      throw overloaded((this.#sites[0] as CallContext).limits.waitingMax);
    return this.operation(run);
  }

  /** An order for another layer's calls, which keep waiting while the cluster serves this client. */
  newOrder(): CallOrder {
    const { limits, modules } = this.#sites[0] as CallContext;
    return new CallOrder(limits, { ...modules, stalledSince: this.#scheduler.stalledSince });
  }

  /** Like {@link operation}, for a write of a stream or with `wait`. */
  writeOperation<T>(call: Call<unknown>, run: () => Promise<T>): Promise<T> {
    if (this.#isDraining) throw unsentError(call, this.#closing.reason);
    return this.operation(run);
  }

  /** Waits for a streamed body. Unless it holds up other calls, a slow stream times out only once the client closes. */
  async bodyOf(
    call: Call<unknown>,
    readBody: ReadBody,
    { holdsKey = false } = {},
  ): Promise<Uint8Array> {
    const { timeoutMs, signal } = call;
    const detail = `the value's stream did not end within ${timeoutMs} ms; nothing was sent`;
    try {
      const limits = { timeoutMs, signal, startsOn: holdsKey ? undefined : this.#closing, detail };
      return await this.waits.wait(readBody(), limits);
    } catch (error) {
      throw unsentError(call, error);
    }
  }

  /** Sends one GET request to one endpoint, without retries. */
  async requestOnce<T>(
    url: string,
    path: string,
    options: OnceOptions,
    read: (response: HttpResponse) => T,
  ): Promise<T> {
    checkOptions(options, OPTIONS.request);
    const site = this.#sites[0] as CallContext;
    return read(await this.operation(() => requestOnce({ url, path }, options, site)));
  }

  /** Rejects new operations, and waits for those in progress. The `closing` signal must have aborted. */
  async drain(): Promise<void> {
    this.#isDraining = true;
    await new Promise<void>((resolve) => {
      this.#onIdle.push(resolve);
      this.#checkIdle();
    });
  }

  async disconnect(): Promise<void> {
    for (const { health } of this.#sites) health.stop();
    await Promise.all(this.#sites.map(({ endpoints }) => endpoints.close()));
  }

  #submit<T>(call: Call<T>, keys: readonly KeyUse[]): Promise<Performed<T>> {
    if (this.#isDraining && !call.sharedStart && !call.isAccepted)
      throw unsentError(call, this.#closing.reason);
    const trace = activeTraceHeaders();
    return this.#scheduler.submit(trace === undefined ? call : withTrace(call, trace), keys);
  }

  readonly #ended = (): void => {
    this.#operations -= 1;
    this.#checkIdle();
  };

  #checkIdle(): void {
    if (!this.#isDraining || this.#operations > 0 || !this.#scheduler.isIdle) return;
    for (const resolve of this.#onIdle.splice(0)) resolve();
  }
}

/** A request has one trace context, so calls on different keys share a batch only within one span. */
function withTrace<T>(call: Call<T>, trace: TraceHeaders): Call<T> {
  const { headers, batchable } = call;
  return {
    ...call,
    headers: { ...headers, ...trace },
    batchable: batchable && { ...batchable, group: `${batchable.group} ${trace.traceparent}` },
  };
}
