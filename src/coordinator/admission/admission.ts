import type { Mode } from "../../core/buckets/bucket.ts";
import { KvError, type Outcome } from "../../core/errors.ts";
import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Traced } from "../../ports/operations.ts";
import { Deadline } from "../rounds/deadline.ts";
import { OperationLog, type OperationLogOptions } from "./operation-log.ts";
import { OVERLOAD_RETRY_AFTER_MS } from "./concurrency-limit.ts";
import type { RunningOperations, Cohort } from "./running-operations.ts";
import { TenantShares } from "../../core/limits/tenant-shares.ts";
import { BatchPacer } from "./batch-pacer.ts";
import type { OperationLabel } from "../../core/key-operations.ts";

export interface AdmissionOptions extends OperationLogOptions {
  readonly requestTimeoutMs: number;
  readonly requestTimeoutMaxMs: number;
  readonly operationsMax: number;
}

export interface AdmissionModules extends ClusterModules {
  readonly running: RunningOperations;
  /** @throws KvError `clock-unsafe` if clock skew is too large to coordinate requests */
  readonly checkClock: () => void;
  /**
   * Waits for a newer cluster configuration that this node knows of but has not received yet. If the bucket is mirrored
   * to another cluster, it may also wait for a check that the other cluster has not taken over (`SourceCheck`).
   *
   * @returns undefined if there is nothing to wait for
   * @throws KvError `starting-or-draining` with this outcome when it has not arrived by `until`
   */
  readonly caughtUp: (
    outcome: Outcome,
    until: Instant,
    request?: AdmissionRequest,
  ) => Promise<void> | undefined;
  /**
   * Waits for the configuration lease: a majority's confirmation that this node's cluster configuration is current.
   *
   * @returns undefined if the lease is valid
   * @throws KvError `starting-or-draining` with this outcome if the lease is not renewed by `until`
   */
  readonly awaitLease: (outcome: Outcome, until: Instant) => Promise<void> | undefined;
}

/** Identifies a request before its bucket has been looked up. */
export interface AdmissionRequest {
  readonly op: OperationLabel | "transaction" | "explain" | "list" | "changes";
  readonly bucket: BucketName;
}

/** The keys of a batch that run as one operation. Each counts as an operation in the limit and the metrics. */
export interface AdmittedKeys {
  /** Only {@link Admission.releaseKey} changes it. */
  count: number;
  /** One for each key that has failed by itself. They are only counted, so their order is not that of the keys. */
  readonly errors: KvError[];
}

/** The parameters of an operation to be admitted. */
interface OperationFacts extends Pick<AdmissionRequest, "op"> {
  readonly mode: Mode;
  /** undefined: the operation concerns many keys. */
  readonly key: RecordKey | undefined;
  readonly keys?: AdmittedKeys;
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
  /** Its entry in {@link RunningOperations}, which makes a rebalance wait for it. */
  readonly cohort: Cohort;
}

const WRITING: ReadonlySet<AdmissionRequest["op"]> = new Set(["write", "delete", "transaction"]);

/**
 * Admission control, which every client operation passes. It limits the operations in flight to `operationsMax`, gives
 * each its deadline, and records how it ended.
 *
 * It also has the guards against a stale cluster configuration. The caller uses them in this order:
 *
 * 1. `caughtUp` waits for a newer configuration that this node has heard of.
 * 2. `awaitLease` rules out one that it has not heard of. Only operations whose quorums must overlap need this.
 * 3. `begin` registers the operation, so that a rebalance waits for it.
 * 4. {@link checkLease}, after the work, detects that the lease of step 2 was lost meanwhile.
 * 5. `succeed` detects a rebalance that has not waited. `run` does only steps 3 and 5.
 */
export class Admission {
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

  /**
   * Waits for the current cluster configuration; see {@link AdmissionModules.caughtUp}.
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

  /** Waits for the configuration lease; see {@link AdmissionModules.awaitLease}. */
  awaitLease(
    outcome: Outcome,
    until: Instant,
    request: AdmissionRequest,
  ): Promise<void> | undefined {
    const { awaitLease, caughtUp, clusterConfig } = this.#modules;
    // The other site of a mirror may have been promoted while this node had no lease. `caughtUp` waits for that check.
    const wait = awaitLease(outcome, until)?.then(() =>
      clusterConfig().mirrors?.has(request.bucket) ? caughtUp(outcome, until, request) : undefined,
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
      this.succeed(admitted);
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
   * The operation must pick its replicas after this call, or in the same synchronous step. Otherwise a rebalance would
   * not wait for it: see {@link RunningOperations}.
   *
   * @throws KvError `overloaded`, `clock-unsafe`
   */
  begin(facts: OperationFacts): AdmittedOperation {
    const { op, mode, keys, request, begun, refused } = facts;
    const { clock, running, telemetry } = this.#modules;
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
   * Ends the operation, unless one rebalance has ended and another begun while it ran on a coordinator-only node. A
   * rebalance waits for such a node through the members that know it, and the first may have removed all of those.
   *
   * @throws KvError `starting-or-draining` in that case; the caller must then call {@link fail}
   */
  succeed(admitted: AdmittedOperation): void {
    const { op, refused } = admitted.facts;
    // A write that fails here has already reached its replicas, so its outcome is unknown.
    this.#modules.running.checkNotOvertaken(admitted.cohort, WRITING.has(op) ? "unknown" : refused);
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

interface LeaseCheck {
  /** The version of the cluster configuration with which the operation started. */
  readonly version: number;
  readonly outcome: Outcome;
  readonly until: Instant;
}

/**
 * Checks at the end of an operation that this node still has its configuration lease, because the machine may have been
 * suspended in between.
 *
 * For example, n1 picks the replicas of a write and is suspended. Its lease expires, and the other members change the
 * configuration twice without it, which moves the key. When n1 resumes, a quorum of the old replicas need not overlap
 * the quorums of later reads. So an operation that has lost the lease waits for a new one, and fails if the
 * configuration has advanced by more than one version. Nodes with a lease may differ by one version anyway.
 *
 * @returns undefined if the lease is valid
 * @throws KvError `starting-or-draining`
 */
export function checkLease(
  { version, outcome, until }: LeaseCheck,
  {
    clusterConfig,
    awaitLease,
  }: Pick<AdmissionModules, "awaitLease"> & { readonly clusterConfig: () => ClusterConfig },
): Promise<void> | undefined {
  return awaitLease(outcome, until)?.then(() => {
    if (clusterConfig().version <= version + 1) return;
    const detail =
      "this node was paused during the request while the cluster configuration changed; retry";
    throw new KvError("starting-or-draining", detail, { reason: "paused", outcome });
  });
}
