import { assert } from "../../core/assert.ts";
import { bucketNotFound } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import {
  actionOfStep,
  NO_WRITE,
  type Step,
  type StepResult,
} from "../../core/messages/transaction-step.ts";
import {
  bucketOfRecordKey,
  isPlacedBy,
  partitionOfRecordKey,
  type RecordKey,
} from "../../core/record-key.ts";
import type { ClientWrite } from "../../core/version/client-write.ts";
import { sleep, type Instant } from "../../ports/clock.ts";
import type { Span } from "../../ports/tracing.ts";
import { type LeaseModules, checkLease } from "../admission/config-guard.ts";
import { OperationContext } from "../engine/operation-context.ts";
import { forward, KeyLockedError } from "../forwarding/forward.ts";
import type { ForwardModules, ForwardPlan } from "../forwarding/forward-plan.ts";
import { proposingOrder } from "../engine/replica-order.ts";

/** The timeout of a step's first try. By then a node without a backlog suspects a frozen proposer, and avoids it. */
const FIRST_TRY_MS = 1_000;
const FAILURES_MAX = 3;
const PAUSE_MS = 10;

export interface StepModules extends ForwardModules, LeaseModules {}

/** What the steps of one transaction, or of one attempt to resolve it, have in common. */
export interface StepScope {
  /** All of the transaction's buckets exist in this version of the cluster configuration. */
  readonly configVersion: number;
  /** When a running try times out. */
  readonly until: Instant;
  /** No retry begins after this. Locks set it before `until`, so that their last try is not cut short. */
  readonly triesUntil?: Instant | undefined;
  /** Default: `FIRST_TRY_MS`. Repeating a step that is merely slow would only add to the load. */
  readonly firstTryMs?: number | undefined;
  readonly span?: Span | undefined;
  /** Of the client's operation, whose log line shows the steps' rounds. */
  readonly parent?: OperationContext | undefined;
}

interface StepRequest {
  readonly key: RecordKey;
  readonly step: Step;
  /** The client's write that a `lock` stages, or whose id a `reject` looks up. */
  readonly write?: ClientWrite | undefined;
  /** What to send after a wait in the proposer's queue, if not the same step. undefined throws the `KeyLockedError`. */
  readonly afterWait?: () => Step | undefined;
}

/**
 * Runs one step of a transaction (a lock, a commit or a release, for example) on one key. The step is forwarded to the
 * key's proposer, which makes it one Paxos proposal. Steps are idempotent, so one without a response is sent again.
 *
 * @throws KvError that of the last try; `bucket-not-found` for a `lock` or a `reject` in a removed bucket
 */
export async function runStep(
  request: StepRequest,
  scope: StepScope,
  modules: StepModules,
): Promise<StepResult> {
  const { clock, clusterConfig, replicas } = modules;
  const { key, write = NO_WRITE, afterWait } = request;
  const { firstTryMs = FIRST_TRY_MS, until, triesUntil = until } = scope;
  let { step } = request;
  let failures = 0;
  for (let isFirst = true; ; isFirst = false) {
    const timeoutMs = Math.min(firstTryMs * 2 ** failures, until - clock.now());
    const span = scope.span?.child(`${step.kind} step`, { "db.namespace": bucketOfRecordKey(key) });
    const opContext = new OperationContext(clock, timeoutMs, timeoutMs, span);
    const config = clusterConfig();
    try {
      const plan = planOf({ key, step, write, opContext }, scope, config);
      if (plan === undefined) {
        endTry(opContext, scope);
        return { isApplied: false };
      }
      const order = proposingOrder(replicas, plan.preferenceList);
      const sharing = isFirst && mayShareMessage(step) ? "shared" : "alone";
      const ended = await forward(plan, order, modules, sharing);
      assert(ended.kind === "step", "a proposer responds to a step with its result");
      const leaseWait = checkLease(
        { version: config.version, outcome: "unknown", until: opContext.deadline.endsAt },
        modules,
      );
      if (leaseWait !== undefined) await leaseWait;
      endTry(opContext, scope);
      return ended.result;
    } catch (error) {
      endTry(opContext, scope, error instanceof KvError ? error.code : "internal");
      if (!(error instanceof KvError) || error.retry === "no") throw error;
      // The step has waited in the proposer's queue for another transaction's lock. That does not count as a failure,
      // so only the time limit ends such retries.
      const hasWaited = error instanceof KeyLockedError;
      if (!hasWaited) failures += 1;
      // Another try needs time for the pause, and at least as long again for itself.
      const isLate = clock.now() + 2 * PAUSE_MS >= triesUntil;
      const next = hasWaited && afterWait !== undefined ? afterWait() : step;
      if (failures >= FAILURES_MAX || isLate || next === undefined) throw error;
      step = next;
      // A step that waits for a lock is sent again at once, or it could miss its turn in that queue.
      if (!hasWaited) await sleep(clock, PAUSE_MS);
    }
  }
}

function endTry(opContext: OperationContext, { parent }: StepScope, errorCode?: string): void {
  opContext.releasePhases(parent);
  opContext.span?.end(errorCode);
}

/**
 * Whether the step may travel with those of other transactions. It must wait neither for a lock nor for a backup. And a
 * repeat must tell its caller as much as the original, which a slow group leaves behind (`sequenceEach`).
 */
function mayShareMessage(step: Step): boolean {
  if (step.kind === "lock") return step.primary !== undefined && step.waitsSinceMs === undefined;
  if (step.kind === "commit") return step.redeems === undefined && step.secondaries.length > 0;
  return step.kind === "forget" || (step.kind === "release" && step.committedAt !== undefined);
}

/** @returns undefined if the step has nothing to do */
function planOf(
  {
    key,
    step,
    write,
    opContext,
  }: Pick<ForwardPlan, "key" | "write" | "opContext"> & { step: Step },
  { configVersion }: StepScope,
  { buckets, layout, version }: ClusterConfig,
): ForwardPlan | undefined {
  const name = bucketOfRecordKey(key);
  const bucket = buckets.get(name);
  // The bucket is missing, or is another one of the same name: it has another mode, or partitions its keys differently.
  if (bucket?.mode !== "strong" || !isPlacedBy(key, bucket)) {
    // With an older configuration than the transaction's, this node cannot conclude that the bucket was removed.
    if (version < configVersion)
      throw new KvError("write-unavailable", `this node does not know the bucket '${name}' yet`);
    // These two need the key's record: `lock` for its condition, and `reject`, which follows a failed one, to find
    // out whether an earlier attempt of the same transaction has committed.
    if (step.kind === "lock" || step.kind === "reject") throw bucketNotFound(name);
    // The bucket was removed, and with it the transaction's locks, so the other steps have nothing left to do.
    return undefined;
  }
  const { list, extra, w } = layout.replicaSet(partitionOfRecordKey(key), bucket);
  return {
    key,
    write,
    attempt: 1,
    preferenceList: list,
    extra,
    w,
    opContext,
    action: actionOfStep(step),
    step,
    mode: "strong",
    usesBucketW: true,
    arrival: undefined,
  };
}
