import { assert } from "../../core/assert.ts";
import type { Mode } from "../../core/buckets/bucket.ts";
import { KvError, type Outcome } from "../../core/errors.ts";
import type { BucketName } from "../../core/ids.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Queued, Traced } from "../../ports/operations.ts";
import { Deadline } from "../engine/deadline.ts";
import {
  type AdmissionRequest,
  type ConfigWaits,
  type GuardModules,
  checkLease,
} from "./config-guard.ts";
import {
  OperationLog,
  type OperationLogModules,
  type OperationLogOptions,
} from "./operation-log.ts";
import { OVERLOAD_RETRY_AFTER_MS } from "./concurrency-limit.ts";
import type { Cohort } from "./running-operations.ts";
import { TenantShares } from "../../core/limits/tenant-shares.ts";
import { BatchPacer } from "./batch-pacer.ts";
import { QueueDeadline } from "./queue-deadline.ts";

export interface AdmissionOptions extends OperationLogOptions {
  readonly requestTimeoutMs: number;
  readonly requestTimeoutMaxMs: number;
  readonly operationsMax: number;
}

export interface AdmissionModules extends ClusterModules, GuardModules, OperationLogModules {
  /** @throws KvError `clock-unsafe` if clock skew is too large to coordinate requests */
  readonly checkClock: () => void;
}

/** The keys of a batch that run as one operation. Each counts as an operation in the limit and the metrics. */
export interface AdmittedKeys {
  /** Only {@link Admission.releaseKey} changes it. */
  count: number;
  /** One for each key that has failed by itself. They are only counted, so their order is not that of the keys. */
  readonly errors: KvError[];
}

interface OperationFacts extends Pick<AdmissionRequest, "op"> {
  readonly mode: Mode;
  /** undefined: the operation concerns many keys. */
  readonly key: RecordKey | undefined;
  readonly keys?: AdmittedKeys;
  /** The version of the configuration from which it has picked its replicas, if it has done so already. */
  readonly version?: number;
  /** Whether its result counts only if the configuration lease is still valid at the end. */
  readonly needsLease: boolean;
  readonly request: Traced & { readonly bucket: BucketName };
  /** The client's timeout; undefined if it set none. */
  readonly timeoutMs: number | undefined;
  /** The operation's timeout counts from this instant. */
  readonly begun: Instant;
  /**
   * The outcome to report if this attempt is refused. It is `not-applied` for a first attempt, and `unknown` for a
   * retry, since an earlier attempt may have applied. So it also tells `fail` whether this is a retry.
   */
  readonly refused: Outcome;
}

/** An operation between {@link Admission.begin} and its end. */
interface AdmittedOperation {
  readonly facts: OperationFacts;
  readonly deadline: Deadline;
  /** How many operations it counted as when it began. */
  readonly weight: number;
  /** Its entry in `RunningOperations`, which makes a rebalance wait for it. */
  readonly cohort: Cohort;
}

const WRITING: ReadonlySet<AdmissionRequest["op"]> = new Set(["write", "delete", "transaction"]);

/**
 * Admission control, which every client operation passes. It limits the operations in flight to `operationsMax`, gives
 * each its deadline, and records how it ended. {@link begin} and {@link succeed} take steps 3 and 4 of
 * `config-guard.ts`.
 */
export class Admission implements ConfigWaits {
  /** Slows one user's large batches while other users are active. */
  readonly pacer: BatchPacer;
  readonly #options: AdmissionOptions;
  readonly #modules: AdmissionModules;
  readonly #log: OperationLog;
  /** The operations in flight per authenticated user. Unlike `#inflight`, it is not lowered by {@link releaseKey}. */
  readonly #shares = new TenantShares();
  #inflight = 0;
  #onIdle: (() => void)[] = [];

  constructor(options: AdmissionOptions, modules: AdmissionModules) {
    this.#options = options;
    this.#modules = modules;
    this.pacer = new BatchPacer(modules);
    this.#log = new OperationLog(options, modules);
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

  queueDeadlineOf(request: Queued): QueueDeadline {
    return new QueueDeadline(request, this.#options.requestTimeoutMaxMs, this.#modules.clock);
  }

  /**
   * Waits for the current cluster configuration; see {@link ConfigWaits.caughtUp}.
   *
   * @param request the request to count in metrics if the wait fails; undefined if it is not an operation on keys
   */
  caughtUp(
    outcome: Outcome,
    until: Instant,
    request?: AdmissionRequest,
  ): Promise<void> | undefined {
    return this.#counted(this.#modules.caughtUp(outcome, until, request), request);
  }

  /** Waits for the configuration lease; see {@link ConfigWaits.awaitLease}. */
  awaitLease(
    outcome: Outcome,
    until: Instant,
    request?: AdmissionRequest,
  ): Promise<void> | undefined {
    const { awaitLease, caughtUp, clusterConfig } = this.#modules;
    // The other site of a mirror may have been promoted while this node had no lease. `caughtUp` waits for that check.
    const wait = awaitLease(outcome, until)?.then(() =>
      request && clusterConfig().mirrors?.has(request.bucket)
        ? caughtUp(outcome, until, request)
        : undefined,
    );
    return this.#counted(wait, request);
  }

  /** Counts a failed wait in the request metrics, like any other failed operation. */
  #counted(wait: Promise<void> | undefined, request?: AdmissionRequest): Promise<void> | undefined {
    if (wait === undefined || request === undefined) return wait;
    return wait.catch((error: unknown) => {
      this.countRejected(request, error);
      throw error;
    });
  }

  /** Counts an operation that failed before {@link begin}, so that the error budget includes it. */
  countRejected({ op, bucket }: AdmissionRequest, error: unknown): void {
    const { clusterConfig, telemetry } = this.#modules;
    const mode = clusterConfig().buckets.get(bucket)?.mode ?? "unknown";
    telemetry.metrics.requests.with(op, mode, resultOf(error)).add();
  }

  get inFlight(): number {
    return this.#inflight;
  }

  get isFull(): boolean {
    return this.#inflight >= this.#options.operationsMax;
  }

  /** Resolves when no operation is in flight. The HTTP layer is responsible for rejecting new ones. */
  idle(): Promise<void> {
    if (this.#inflight === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onIdle.push(resolve);
    });
  }

  /** Takes one key out of a running operation, because it continues as an operation of its own. */
  releaseKey(keys: AdmittedKeys): void {
    keys.count -= 1;
    this.#inflight -= 1;
  }

  /** Runs `operation` between {@link begin} and its end. */
  async run<T>(facts: OperationFacts, operation: (deadline: Deadline) => Promise<T>): Promise<T> {
    const admitted = this.begin(facts);
    try {
      const result = await operation(admitted.deadline);
      const leaseWait = this.succeed(admitted);
      if (leaseWait !== undefined) await leaseWait;
      return result;
    } catch (error) {
      throw this.fail(admitted, error);
    }
  }

  /**
   * Lets a running operation respond before its `cleanup` has ended, which stays in flight for shutdowns and
   * rebalances. At half of `operationsMax` the caller waits for it after all, so cleanups cannot crowd out requests.
   *
   * @param cleanup must handle its operating errors, and end by the operation's deadline
   */
  async runInBackground(cleanup: () => Promise<unknown>): Promise<void> {
    if (this.#inflight >= this.#options.operationsMax / 2) {
      await cleanup();
      return;
    }
    const { running, telemetry } = this.#modules;
    const cohort = running.begin();
    this.#inflight += 1;
    void cleanup()
      .catch((error: unknown) => {
        telemetry.log.error({ err: error }, "bug");
        telemetry.metrics.problems.with("internal").add();
      })
      .finally(() => {
        running.end(cohort);
        this.#inflight -= 1;
        this.#reportInflight();
      });
  }

  /**
   * Admits an operation and starts its deadline. The caller must end it with {@link succeed} or {@link fail}.
   *
   * @throws KvError `overloaded`, `clock-unsafe`
   */
  begin(facts: OperationFacts): AdmittedOperation {
    const { op, mode, keys, request, begun, refused, version } = facts;
    const { clock, clusterConfig, running, telemetry } = this.#modules;
    const isCurrent = version === undefined || version === clusterConfig().version;
    assert(isCurrent, "an operation registers under the configuration of its replicas");
    const { metrics } = telemetry;
    const { requestTimeoutMaxMs } = this.#options;
    const timeoutMs = this.timeoutMs(facts.timeoutMs);
    const { user } = request;
    const weight = keys?.count ?? 1;
    if (this.isFull && !this.#hasHeadroom(user, weight)) {
      metrics.refused.with("operationsMax").add();
      metrics.requests.with(op, mode, "overloaded").add(keys?.count);
      throw new KvError(
        "overloaded",
        `${this.#inflight} operations are in flight on this node; retry later`,
        {
          outcome: refused,
          retryAfterMs: OVERLOAD_RETRY_AFTER_MS,
        },
      );
    }
    const spentMs = clock.now() - begun;
    const span = request.span?.child(`coordinate ${op}`, {
      "db.operation.name": op,
      "db.namespace": request.bucket,
      "quorate.mode": mode,
      ...(keys !== undefined && { "db.operation.batch.size": keys.count }),
    });
    // The operation times out after `timeoutMs`. A quorum that is met later, up to `requestTimeoutMaxMs`, still counts,
    // because a stalled process is late in reading responses that arrived in time.
    const deadline = new Deadline(clock, timeoutMs - spentMs, requestTimeoutMaxMs - spentMs, span);
    this.#inflight += weight;
    if (user !== undefined) {
      this.#shares.add(user, weight);
      this.pacer.noteOperation(user, begun);
    }
    metrics.inflightRequests.with().set(this.#inflight);
    const admitted = { facts, deadline, weight, cohort: running.begin() };
    try {
      // `explain` is a diagnostic, so it must also work while the clock is unsafe.
      if (op !== "explain") this.#modules.checkClock();
    } catch (error) {
      throw this.fail(admitted, error);
    }
    return admitted;
  }

  /**
   * Ends the operation if it passes the guard's recheck.
   *
   * @returns undefined unless it must wait for the configuration lease
   * @throws KvError `starting-or-draining`; the caller must then call {@link fail}
   */
  succeed(admitted: AdmittedOperation): Promise<void> | undefined {
    const { facts, cohort, deadline } = admitted;
    const { op, keys, needsLease, refused } = facts;
    // A write that fails here has already reached its replicas, so its outcome is unknown.
    const outcome = WRITING.has(op) ? "unknown" : refused;
    const hasSuccess = keys === undefined || keys.errors.length !== keys.count;
    const leaseWait =
      needsLease && hasSuccess
        ? checkLease({ version: cohort.version, outcome, until: deadline.endsAt }, this.#modules)
        : undefined;
    if (leaseWait === undefined) this.#endUnlessOvertaken(admitted, outcome);
    return leaseWait?.then(this.#endUnlessOvertaken.bind(this, admitted, outcome));
  }

  #endUnlessOvertaken(admitted: AdmittedOperation, outcome: Outcome): void {
    this.#modules.running.checkNotOvertaken(admitted.cohort, outcome);
    this.#end(admitted, undefined);
  }

  /** Ends the operation. @returns the error for the caller to throw, with the outcome `unknown` for a retry */
  fail(admitted: AdmittedOperation, error: unknown): unknown {
    const failure = admitted.facts.refused === "unknown" ? inDoubt(error) : error;
    this.#end(admitted, failure);
    return failure;
  }

  /** Releases what {@link begin} took, and records the result in the span, the metrics and the log. */
  #end({ facts, deadline, weight, cohort }: AdmittedOperation, failure: unknown): void {
    const { op, mode, key, keys, request, begun } = facts;
    const { clock, running, telemetry } = this.#modules;
    const { metrics } = telemetry;
    const { user } = request;
    running.end(cohort);
    deadline.cancel();
    const error = failure ?? keys?.errors[0];
    deadline.span?.end(error === undefined ? undefined : resultOf(error));
    // Not `weight`: `releaseKey` has already subtracted the keys that continue on their own.
    this.#inflight -= keys?.count ?? 1;
    if (user !== undefined) this.#shares.add(user, -weight);
    const durationMs = clock.now() - begun;
    const durations = metrics.requestDuration.with(op, mode);
    // One sample for each key: first those with an error of their own, then the rest with the operation's result.
    for (let at = 0; at < (keys?.count ?? 1); at++) {
      metrics.requests.with(op, mode, resultOf(keys?.errors[at] ?? failure)).add();
      durations.observe(durationMs / 1_000);
    }
    this.#log.ended({ op, mode, key, keys: keys?.count, request, durationMs, deadline, error });
    this.#reportInflight();
  }

  #reportInflight(): void {
    this.#modules.telemetry.metrics.inflightRequests.with().set(this.#inflight);
    if (this.#inflight === 0) for (const resolve of this.#onIdle.splice(0)) resolve();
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
