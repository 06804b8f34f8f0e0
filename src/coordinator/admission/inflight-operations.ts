import { KvError } from "../../core/errors.ts";
import { TenantShares } from "../../core/limits/tenant-shares.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import type { Instant } from "../../ports/clock.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { OVERLOAD_RETRY_AFTER_MS } from "./concurrency-limit.ts";
import type { AdmissionRequest } from "./config-guard.ts";
import {
  OperationLog,
  type OperationLogModules,
  type OperationLogOptions,
} from "./operation-log.ts";
import type { KeyGroup, Operation, Route } from "./operation.ts";
import type { Cohort, RunningOperations } from "./running-operations.ts";

export interface InflightOptions extends OperationLogOptions {
  readonly operationsMax: number;
}

export interface InflightModules extends ClusterModules, OperationLogModules {
  readonly running: RunningOperations;
}

/** An operation between {@link InflightOperations.begin} and its end. */
export interface InflightOperation {
  readonly operation: Operation;
  readonly route: Route;
  /** When it reached admission. */
  readonly begun: Instant;
  /** How many operations it counted as when it began. */
  readonly weight: number;
  /** Its entry in `RunningOperations`, which makes a rebalance wait for it. */
  readonly cohort: Cohort;
  /** Its place in `route.limit`. */
  readonly slot: Disposable | undefined;
}

/** Limits the client operations in flight to `operationsMax`, and records how each has ended. */
export class InflightOperations {
  readonly #options: InflightOptions;
  readonly #modules: InflightModules;
  readonly #log: OperationLog;
  /** The operations in flight per authenticated user. Unlike `#count`, it is not lowered by {@link releaseKey}. */
  readonly #shares = new TenantShares();
  readonly #onIdle: (() => void)[] = [];
  #count = 0;

  constructor(options: InflightOptions, modules: InflightModules) {
    this.#options = options;
    this.#modules = modules;
    this.#log = new OperationLog(options, modules);
  }

  get count(): number {
    return this.#count;
  }

  /** Resolves when no operation is in flight. The HTTP layer is responsible for rejecting new ones. */
  idle(): Promise<void> {
    if (this.#count === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onIdle.push(resolve);
    });
  }

  /** @throws KvError `overloaded` */
  begin(operation: Operation, route: Route, begun: Instant): InflightOperation {
    const { running, telemetry } = this.#modules;
    const { user } = operation.request;
    const weight = operation.group?.count ?? 1;
    if (this.#count >= this.#options.operationsMax && !this.#hasHeadroom(user, weight)) {
      telemetry.metrics.refused.with("operationsMax").add();
      telemetry.metrics.requests.with(operation.op, route.mode, "overloaded").add(weight);
      const detail = `${this.#count} operations are in flight on this node; retry later`;
      throw new KvError("overloaded", detail, { retryAfterMs: OVERLOAD_RETRY_AFTER_MS });
    }
    const slot = route.limit?.acquire(user);
    this.#count += weight;
    if (user !== undefined) this.#shares.add(user, weight);
    this.#report();
    return { operation, route, begun, weight, cohort: running.begin(), slot };
  }

  /** Releases what {@link begin} took, and records the result in the span, the metrics and the log. */
  end(inflight: InflightOperation, opContext: OperationContext, failure: unknown): void {
    const { operation, route, begun, weight, cohort, slot } = inflight;
    const { op, group, request } = operation;
    const { mode } = route;
    const { clock, running, telemetry } = this.#modules;
    const { metrics } = telemetry;
    running.end(cohort);
    slot?.[Symbol.dispose]();
    const error = failure ?? group?.errors[0];
    opContext.span?.end(error === undefined ? undefined : resultOf(error));
    // Not `weight`: `releaseKey` has already subtracted the keys that continue on their own.
    const count = group?.count ?? 1;
    this.#count -= count;
    if (request.user !== undefined) this.#shares.add(request.user, -weight);
    const durationMs = clock.now() - begun;
    const durations = metrics.requestDuration.with(op, mode);
    // One sample for each key: first those with an error of their own, then the rest with the operation's result.
    for (let at = 0; at < count; at++) {
      metrics.requests.with(op, mode, resultOf(group?.errors[at] ?? failure)).add();
      durations.observe(durationMs / 1_000);
    }
    const key = group === undefined && op !== "transaction" ? route.keys[0]?.target.key : undefined;
    this.#log.ended({ op, mode, key, keys: group?.count, request, durationMs, opContext, error });
    this.#report();
  }

  /** Counts operations that failed before {@link begin}, so that the error budget includes them. */
  countRejected({ op, bucket }: AdmissionRequest, error: unknown, count = 1): void {
    const { clusterConfig, telemetry } = this.#modules;
    const mode = clusterConfig().buckets.get(bucket)?.mode ?? "unknown";
    telemetry.metrics.requests.with(op, mode, resultOf(error)).add(count);
  }

  /** Takes one key out of a running operation, because it continues as an operation of its own. */
  releaseKey(group: KeyGroup): void {
    group.count -= 1;
    this.#count -= 1;
  }

  /**
   * Lets a running operation respond before its `cleanup` has ended, which stays in flight for shutdowns and
   * rebalances. At half of `operationsMax` the caller waits for it after all, so cleanups cannot crowd out requests.
   *
   * @param cleanup must handle its operating errors, and end by the operation's deadline
   */
  async runInBackground(cleanup: () => Promise<unknown>): Promise<void> {
    if (this.#count >= this.#options.operationsMax / 2) {
      await cleanup();
      return;
    }
    const { running, telemetry } = this.#modules;
    const cohort = running.begin();
    this.#count += 1;
    void cleanup()
      .catch((error: unknown) => {
        telemetry.log.error({ err: error }, "bug");
        telemetry.metrics.problems.with("internal").add();
      })
      .finally(() => {
        running.end(cohort);
        this.#count -= 1;
        this.#report();
      });
  }

  #report(): void {
    this.#modules.telemetry.metrics.inflightRequests.with().set(this.#count);
    if (this.#count === 0) for (const resolve of this.#onIdle.splice(0)) resolve();
  }

  /** A user within its fair share may exceed a limit that other users have filled, so that they cannot lock it out. */
  #hasHeadroom(user: string | undefined, weight: number): boolean {
    return user !== undefined && this.#shares.admits(user, weight, this.#options.operationsMax);
  }
}

function resultOf(failure: unknown): string {
  if (failure === undefined) return "ok";
  return failure instanceof KvError ? failure.code : "internal";
}
