import { forAttempt } from "../../core/in-doubt.ts";
import type { Instant } from "../../ports/clock.ts";
import { OperationContext } from "../engine/operation-context.ts";
import { BatchPacer } from "./batch-pacer.ts";
import { checkLease, routeOrWait, type GuardModules } from "./config-guard.ts";
import {
  InflightOperations,
  type InflightModules,
  type InflightOperation,
  type InflightOptions,
} from "./inflight-operations.ts";
import type { AdmittedRoute, Operation, Route } from "./operation.ts";
import {
  awaitClientClose,
  checkBuckets,
  checkNotAbandoned,
  checkNotDelayed,
  type WriteGuardModules,
} from "./write-guards.ts";

export interface AdmissionOptions extends InflightOptions {
  readonly requestTimeoutMs: number;
  readonly requestTimeoutMaxMs: number;
}

export interface AdmissionModules extends GuardModules, InflightModules, WriteGuardModules {
  /** @throws KvError `clock-unsafe` if clock skew is too large to coordinate requests */
  readonly checkClock: () => void;
}

/**
 * The guards that every client operation passes, in {@link run}. A request that needs a quota or a budget has passed
 * `Budgets.run` before.
 */
export class Admission {
  readonly inflight: Omit<InflightOperations, "begin" | "end">;
  /** Slows one user's large batches while other users are active. */
  readonly pacer: BatchPacer;
  readonly #inflight: InflightOperations;
  readonly #options: AdmissionOptions;
  readonly #modules: AdmissionModules;

  constructor(options: AdmissionOptions, modules: AdmissionModules) {
    this.#options = options;
    this.#modules = modules;
    this.inflight = this.#inflight = new InflightOperations(options, modules);
    this.pacer = new BatchPacer(modules);
  }

  /**
   * Admits the operation, and runs `work` on its keys. All steps share one timeout. Usually nothing waits, so that the
   * operation reaches the engine synchronously.
   */
  async run<R extends Route, T>(
    operation: Operation<R>,
    work: (route: AdmittedRoute<R>, opContext: OperationContext) => Promise<T>,
  ): Promise<T> {
    const modules = this.#modules;
    const { request } = operation;
    const isWrite = operation.access === "write";
    const begun = modules.clock.now();
    let inflight: InflightOperation | undefined;
    let opContext: OperationContext | undefined;
    try {
      // 1. Confirm the cluster configuration, and pick the replicas.
      let route;
      while ((route = this.#routeOrWait(operation, begun)) instanceof Promise) await route;

      // 2. A delayed write is refused if its client has closed the connection, so let such a close be read.
      const closeWait = isWrite ? awaitClientClose(request, route.keys, modules) : undefined;
      if (closeWait !== undefined) {
        await closeWait;
        while ((route = this.#routeOrWait(operation, begun)) instanceof Promise) await route;
      }

      // 3. Check what may have changed while the request was received or queued. Nothing is awaited from here to step
      // 5: the checks would be outdated, and a rebalance could miss the operation.
      if (isWrite) {
        checkNotAbandoned(request);
        checkBuckets(operation, route.keys, modules.clusterConfig());
      }

      // 4. Count the operation as in flight. From here on, a failure is also logged.
      inflight = this.#inflight.begin(operation, route, begun);
      opContext = this.#contextOf(inflight);
      if (request.user !== undefined) this.pacer.noteOperation(request.user, begun);
      // `explain` is a diagnostic, so it must also work while the clock is unsafe.
      if (operation.op !== "explain") modules.checkClock();
      if (isWrite) checkNotDelayed(route.keys, modules);

      // 5. Run the rounds against the replicas.
      const result = await work(route as unknown as AdmittedRoute<R>, opContext);

      // 6. Recheck the configuration. A write that fails here has reached its replicas, so its outcome is unknown.
      const outcome = isWrite ? "unknown" : "not-applied";
      const { version } = inflight.cohort;
      const leaseWait = mustRecheckLease(inflight)
        ? checkLease({ version, outcome, until: opContext.deadline.endsAt }, modules)
        : undefined;
      if (leaseWait !== undefined) await leaseWait;
      modules.running.checkNotOvertaken(inflight.cohort, outcome);
      this.#inflight.end(inflight, opContext, undefined);
      return result;
    } catch (cause) {
      const error = forAttempt(cause, operation.attempt);
      if (inflight && opContext) this.#inflight.end(inflight, opContext, error);
      throw error;
    }
  }

  /** Fails early if {@link run} would refuse the operation because of its buckets, so that it does not queue in vain. */
  async precheck<R extends Route>(operation: Operation<R>): Promise<R> {
    const { clock, clusterConfig } = this.#modules;
    const begun = clock.now();
    try {
      let route;
      while ((route = this.#routeOrWait(operation, begun)) instanceof Promise) await route;
      if (operation.access === "write") checkBuckets(operation, route.keys, clusterConfig());
      return route;
    } catch (error) {
      throw forAttempt(error, operation.attempt);
    }
  }

  /**
   * A timeout above the node's limit is capped, not rejected: clients do not know the limit, and ending early is safe.
   */
  timeoutMs(requestedMs: number | undefined): number {
    const { requestTimeoutMs, requestTimeoutMaxMs } = this.#options;
    return Math.min(requestedMs ?? requestTimeoutMs, requestTimeoutMaxMs);
  }

  /** The deadline of a request that started at `begun`. All of its waits share this one timeout. */
  deadlineOf(begun: Instant, requestedMs: number | undefined): Instant {
    return begun + this.timeoutMs(requestedMs);
  }

  #routeOrWait<R extends Route>(operation: Operation<R>, begun: Instant): R | Promise<void> {
    const { op, buckets, group, timeoutMs } = operation;
    // `explain` is a diagnostic, so it must also work on a node whose configuration is outdated.
    if (op === "explain") return operation.route(this.#modules.clusterConfig());
    const first = { op, bucket: operation.request.bucket };
    const requests = buckets?.map((bucket) => ({ op, bucket })) ?? [first];
    const until = this.deadlineOf(begun, timeoutMs);
    const guarded = { outcome: "not-applied", until, requests } as const;
    const route = routeOrWait(guarded, this.#modules, operation.route);
    if (!(route instanceof Promise)) return route;
    return route.catch((error: unknown) => {
      this.#inflight.countRejected(first, error, group?.count);
      throw error;
    });
  }

  #contextOf({ operation, route, begun }: InflightOperation): OperationContext {
    const { op, group, request } = operation;
    const { clock } = this.#modules;
    const span = request.span?.child(`coordinate ${op}`, {
      "db.operation.name": op,
      "db.namespace": request.bucket,
      "quorate.mode": route.mode,
      ...(group !== undefined && { "db.operation.batch.size": group.count }),
    });
    const spentMs = clock.now() - begun;
    // The operation times out after its timeout. A quorum that is met later, up to `requestTimeoutMaxMs`, still counts,
    // because a stalled process is late in reading responses that arrived in time.
    const timeoutMs = this.timeoutMs(operation.timeoutMs) - spentMs;
    return new OperationContext(
      clock,
      timeoutMs,
      this.#options.requestTimeoutMaxMs - spentMs,
      span,
    );
  }
}

/** Each step of a transaction rechecks the lease itself, and a group whose keys have all failed has nothing to lose. */
function mustRecheckLease({ operation: { op, group }, route }: InflightOperation): boolean {
  if (!route.needsLease || op === "transaction") return false;
  return group === undefined || group.errors.length !== group.count;
}
