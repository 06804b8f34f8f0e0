import {
  reasonText,
  type OnGroupResponse,
  type OnResponse,
  type OnResponseAt,
} from "../../core/response.ts";
import { KvError } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import {
  USUAL_W,
  type SequencerResponse,
  type SequencerRequest,
} from "../../core/messages/sequencer.ts";
import type { TurnRequest } from "../../core/messages/turn.ts";
import { bucketOfRecordKey, partitionOfRecordKey } from "../../core/record-key.ts";
import { sleep, type Instant } from "../../ports/clock.ts";
import type { Sequencer, Sequencers } from "../../ports/sequencer.ts";
import type { Span } from "../../ports/tracing.ts";
import type { GuardModules } from "../admission/config-guard.ts";
import { OperationLog, type OperationLogOptions } from "../admission/operation-log.ts";
import { Deadline } from "../engine/deadline.ts";
import { SiblingsSequencer, type SiblingsSequencerModules } from "./siblings/siblings-sequencer.ts";
import { Combiner } from "./strong/combiner.ts";
import { leaseKindFor } from "./strong/next-version.ts";
import { Proposer, type ProposerModules } from "./strong/proposer.ts";
import { notSequenced, type SequencerPlan } from "./sequencer-plan.ts";
import { dependsOnConfig, type Bucket, type ReplicaSet } from "../../core/layout/replica-set.ts";
import { traceFields } from "../../core/trace-context.ts";
import { WaitQueues, type WaitQueuesModules } from "./wait-queues.ts";
import { WritePause } from "./write-pause.ts";
import { KeyLocks } from "./key-locks.ts";
import type { WriteClass } from "../../core/limits/free-space.ts";
import { reserveWriteOf } from "../../core/usage/reserve-writes.ts";
import { TenantShares } from "../../core/limits/tenant-shares.ts";
import { sequenceEach } from "./sequence-each.ts";
import { isWritable, limitsOf, mirrorOfKey } from "../../core/mirror/mirror.ts";
import { mirroredRegister } from "./strong/mirrored-register.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { attemptAgeMsMax } from "../../core/attempts/attempt.ts";
import { RECENT_MS } from "../../core/version/recent-writes.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { IntentQueues } from "./intent-queues.ts";

/** How long a stopping node waits for the writes that it is sequencing. */
const CLOSE_MS_MAX = 2_000;
/** Time for a stopping node's last responses to arrive before it closes its connections. */
const LAST_RESPONSES_MS = 50;
/** An operation proceeds only if its remaining time is at least this fraction of its wait for the lock. */
const LEFT_SHARE_MIN = 0.25;
const KEY_BUSY = "is still busy with earlier writes of the key";
const LOCKED: SequencerResponse = { kind: "locked" };

interface LocalSequencerModules
  extends
    GuardModules,
    SiblingsSequencerModules,
    ProposerModules,
    Pick<WaitQueuesModules, "leaseLeftMs"> {
  /** @throws KvError `clock-unsafe` if this node's clock is too far from those of the members */
  readonly checkClock: () => void;
  /** Whether the local disk would accept such a version. */
  readonly hasSpaceFor: (write: WriteClass) => boolean;
  /** The sequencers of all members, given this node's own. */
  readonly sequencersWith: (local: Sequencer) => Sequencers;
}

/**
 * Runs the `siblings` and `strong` operations that coordinators forward to this node. In those modes one replica of a
 * key, its sequencer, orders the key's writes and runs their rounds. A request passes these stages:
 *
 * 1. `sequence` admits it, or refuses it so that the coordinator tries another replica.
 * 2. `#serve` holds it back while a backup pauses writes (`pause`) or a transaction has the key (`#intents`).
 * 3. `#run` waits for a newer cluster configuration, if any. `#start` checks the request against it, and makes a plan.
 * 4. Under the key's mutex (`#locks`), `SiblingsSequencer` writes it, or `Combiner` makes it part of a Paxos proposal.
 *
 * The local disk may hang, so a write must start within half of its time, which leaves the coordinator the rest to try
 * another replica. With a timeout of 2 s, `deadline.endsAt` stays at 2 s, and `halve` moves `deadline.at`, when it
 * passes, to 1 s. A write that queues for the mutex may use all 2 s (`restoreFullTimeout`). If it gets the mutex at 1.2
 * s, `halve` moves `at` to 1.6 s.
 */
export class LocalSequencer implements Sequencer {
  /** Holds writes back during a backup. */
  readonly pause: WritePause;
  /** Where clients wait for a key to have no value, as to acquire a distributed lock. See `turn`. */
  readonly waitQueues: WaitQueues;
  readonly #operationsMax: number;
  readonly #modules: LocalSequencerModules;
  readonly #siblings: SiblingsSequencer;
  readonly #strong: Combiner;
  readonly #proposer: Proposer;
  readonly #locks: KeyLocks;
  /** Where requests wait for a transaction's intent. */
  readonly #intents: IntentQueues;
  readonly #log: OperationLog;
  /**
   * The requests in progress, so that no tenant takes all capacity. A tenant is a bucket here, because a forwarded
   * write does not name its user.
   */
  readonly #inflight = new TenantShares();
  #isStopping = false;
  #onIdle: () => void = () => undefined;

  constructor(
    options: { readonly operationsMax: number } & OperationLogOptions,
    modules: LocalSequencerModules,
  ) {
    this.#operationsMax = options.operationsMax;
    this.#log = new OperationLog(options, modules);
    this.#modules = modules;
    this.#siblings = new SiblingsSequencer(modules);
    const proposer = new Proposer(modules);
    this.#proposer = proposer;
    const lock = (plan: SequencerPlan) => this.#lock(plan);
    this.#strong = new Combiner({ ...modules, proposer, lock });
    this.pause = new WritePause(modules.clock, modules.clusterConfig);
    this.waitQueues = new WaitQueues(modules);
    this.#locks = new KeyLocks(modules.clock);
    this.#intents = new IntentQueues({
      ...modules,
      sequencers: modules.sequencersWith(this),
      run: (request, deadline) => this.#run(request, deadline),
    });
  }

  /**
   * Rejects further writes, so that other replicas take them. Resolves when the writes in flight have finished, or
   * after a short timeout: the node has already drained its clients, and other replicas may hang.
   */
  async close(): Promise<void> {
    this.#isStopping = true;
    this.pause.end();
    this.waitQueues.close();
    if (this.#inflight.total > 0) {
      const idle = new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
      await Promise.race([idle, sleep(this.#modules.clock, CLOSE_MS_MAX)]);
    }
    await sleep(this.#modules.clock, LAST_RESPONSES_MS);
  }

  /**
   * Whether every `siblings` version created by this node's actor is on its disk. Only then may the node keep that
   * actor across a restart.
   */
  get isTrusted(): boolean {
    return this.#siblings.isTrusted;
  }

  turn(request: TurnRequest, deadline: Instant, onResponse: OnResponse<"applied">): void {
    this.waitQueues.handle(request, deadline, onResponse);
  }

  sequence(
    request: SequencerRequest,
    deadline: Instant,
    onResponse: OnResponse<SequencerResponse>,
    span?: Span,
    batch?: object,
  ): void {
    const { clock, telemetry } = this.#modules;
    if (this.#isStopping) return onResponse({ kind: "refused", reason: "stopping" });
    const tenant = bucketOfRecordKey(request.key);
    // `step` is set if the request is part of a transaction. Any step but a lock helps to end the transaction, and is
    // never refused, because that frees the operations that wait for its keys.
    const isEnding = request.step !== undefined && request.step.kind !== "lock";
    if (!isEnding && !this.#inflight.admits(tenant, 1, this.#operationsMax)) {
      telemetry.metrics.refused.with("operationsMax").add();
      return onResponse({ kind: "refused", reason: "overloaded" });
    }
    const now = clock.now();
    if (deadline <= now) return onResponse({ kind: "refused", reason: "expired" });
    const own = new Deadline(clock, deadline - now, deadline - now, span);
    own.batch = batch;
    if (request.origin instanceof Deadline) own.parent = request.origin;
    void this.#serve(request, own, onResponse);
  }

  /** Runs an admitted request. It responds only after this call has returned, and never rejects. */
  async #serve(
    request: SequencerRequest,
    deadline: Deadline,
    onResponse: OnResponse<SequencerResponse>,
  ): Promise<void> {
    const { running } = this.#modules;
    const bucket = bucketOfRecordKey(request.key);
    this.#inflight.add(bucket, 1);
    const cohort = running.begin();
    deadline.halve();
    let value: SequencerResponse;
    try {
      // `hold` waits only briefly, so the pause may go on. `locked` makes the coordinator forward the write again.
      const paused = this.pause.hold(request, deadline);
      value = await (paused?.then(() => LOCKED) ?? this.#intents.serve(request, deadline));
    } catch (error) {
      value = { kind: "failed", error: this.#asKvError(error, deadline) };
    }
    deadline.cancel();
    running.end(cohort);
    this.#inflight.add(bucket, -1);
    try {
      this.#logEnd(request, deadline, value);
      onResponse({ kind: "ok", value });
    } catch (error) {
      this.#logBug(error, deadline);
    }
    if (this.#inflight.total === 0) this.#onIdle();
  }

  #logEnd(request: SequencerRequest, deadline: Deadline, value: SequencerResponse): void {
    const { clock, clusterConfig } = this.#modules;
    const bucket = bucketOfRecordKey(request.key);
    this.#log.ended({
      // The name of a sequenced operation in logs.
      op: "mint",
      mode: clusterConfig().buckets.get(bucket)?.mode,
      key: request.key,
      request: { bucket },
      durationMs: clock.now() - deadline.begunAt,
      deadline,
      error: value.kind === "failed" ? value.error : undefined,
    });
  }

  #logBug(error: unknown, { span }: Deadline): void {
    this.#modules.telemetry.log.error({ err: error, ...traceFields(span) }, "bug");
  }

  #asKvError(error: unknown, deadline: Deadline): KvError {
    if (error instanceof KvError) return error;
    const { replicas } = this.#modules;
    this.#logBug(error, deadline);
    return new KvError(
      "internal",
      `the operation failed unexpectedly on node '${replicas.self}', which orders the writes of this key; search that node's log for the message 'bug'`,
    );
  }

  sequenceMany(
    requests: readonly SequencerRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<SequencerResponse>,
    span?: Span,
  ): void {
    const sequence: Sequencer["sequence"] = (request, until, onKey, keySpan) =>
      this.sequence(
        request,
        until,
        onKey,
        keySpan,
        request.step === undefined ? requests : undefined,
      );
    sequenceEach({ sequence }, { requests, deadline, span }, this.#modules.clock, onResponse);
  }

  sequenceStreamed(
    requests: readonly SequencerRequest[],
    deadline: Instant,
    onResponse: OnResponseAt<SequencerResponse>,
  ): void {
    requests.forEach((request, at) =>
      this.sequence(request, deadline, (response) => onResponse(response, at)),
    );
  }

  /**
   * Stores a `strong` record from a mirror's other site by a Paxos proposal. This node need not be one of its replicas.
   *
   * @param inboundFence the timestamp up to which this site already has the other's writes
   */
  async proposeMirrored(
    plan: SequencerPlan,
    register: StrongRecord,
    inboundFence: () => HlcTimestamp,
  ): Promise<void> {
    if (this.#isStopping) throw notSequenced(plan, "is stopping");
    const unlock = await this.#lock(plan);
    const batch = mirroredRegister(register, inboundFence);
    const [response] = await this.#proposer.propose(plan, batch).finally(unlock);
    if (response?.kind === "failed") throw response.error;
  }

  #run(request: SequencerRequest, deadline: Deadline): Promise<SequencerResponse> {
    this.#modules.checkClock();
    const configWait = this.#modules.caughtUp("not-applied", deadline.at);
    return configWait?.then(() => this.#start(request, deadline)) ?? this.#start(request, deadline);
  }

  #start(request: SequencerRequest, deadline: Deadline): Promise<SequencerResponse> {
    const modules = this.#modules;
    // Starts early any disk write that assigning a timestamp may have to wait for.
    modules.timestamps.prepare();
    const config = modules.clusterConfig();
    const properties = config.buckets.get(bucketOfRecordKey(request.key));
    if (properties === undefined || properties.mode === "lww") {
      // The coordinator knows the bucket. Either it is new and has not reached this node yet, or it was removed and the
      // coordinator does not know that yet.
      throw new KvError(
        "write-unavailable",
        `node '${modules.replicas.self}', which orders the writes of this key, does not know the bucket, which was just created or removed; nothing was written`,
        { needed: request.w, acked: 0, writeId: request.identity.writeId },
      );
    }
    const replicas = config.layout.replicaSet(partitionOfRecordKey(request.key), properties);
    const plan = planOf(request, { properties, replicas }, config, deadline);
    const leaseWait = dependsOnConfig(plan.w, replicas)
      ? modules.awaitLease("not-applied", deadline.at)
      : undefined;
    // After a wait, start again, because the configuration may have changed.
    if (leaseWait !== undefined) return leaseWait.then(() => this.#run(request, deadline));
    this.#checkMaySequence(plan);
    if (properties.mode === "strong") return this.#strong.sequence(plan);
    // Steps belong to transactions, which only `strong` buckets have.
    if (plan.step !== undefined) throw notSequenced(plan, "has the bucket in another mode");
    const acquired = this.#lock(plan);
    return acquired instanceof Promise
      ? acquired.then((unlock) => this.#siblings.sequence(plan, unlock))
      : this.#siblings.sequence(plan, acquired);
  }

  /** @throws KvError if this node must not run the operation */
  #checkMaySequence(plan: SequencerPlan): void {
    // The partition has moved away, and the coordinator does not know that yet. A `siblings` version created here would
    // not be on the local disk, yet this actor's next version would appear to supersede it.
    if (!plan.preferenceList.includes(this.#modules.replicas.self))
      throw notSequenced(plan, "no longer owns the key's partition");
    if (plan.action === "write") {
      if (!this.#hasSpaceFor(plan)) throw notSequenced(plan, reasonText("no-space"));
      if (!isWritable(plan.mirror))
        throw notSequenced(plan, "has the bucket as a read-only mirror");
    }
    if (this.#isTooOld(plan))
      throw notSequenced(plan, "got it too late to rule out that a retry was applied");
  }

  /** A nearly full disk rejects ordinary writes, but keeps a reserve for deletes and leases. */
  #hasSpaceFor(plan: SequencerPlan): boolean {
    const { hasSpaceFor } = this.#modules;
    return hasSpaceFor("client") || hasSpaceFor(reserveWriteOf(plan) ?? "client");
  }

  /** Whether this attempt is so late that a retry may have overtaken it, and its write id been dropped since. */
  #isTooOld({ sentAfter }: SequencerPlan): boolean {
    const { clock, windowLimits } = this.#modules;
    const ageMs = sentAfter === undefined ? 0 : clock.now() - sentAfter;
    // Write ids are kept for at least `RECENT_MS`, so the first test settles most cases. An older attempt is still safe
    // unless it is from before `agedUpTo`, up to which ids may have been dropped.
    return ageMs > RECENT_MS && ageMs > attemptAgeMsMax(clock.wallMs(), windowLimits().agedUpTo);
  }

  /**
   * Takes the key's mutex, without a promise if it is free. `KeyLocks` lets the wait last until the full timeout while
   * the queue advances, but ends it early if one holder is stuck.
   *
   * @returns the release function
   * @throws KvError if the key stays locked for too long
   */
  #lock(plan: SequencerPlan): (() => void) | Promise<() => void> {
    const { keyId, deadline } = plan;
    const acquired = this.#locks.take(keyId, { halfAt: deadline.at, until: deadline.endsAt });
    return acquired instanceof Promise ? awaitLock(acquired, plan, this.#modules) : acquired;
  }
}

function planOf(
  {
    key,
    identity,
    content,
    ttlSeconds,
    keepTtl,
    expiresBy,
    isPermanent,
    durability,
    w,
    action,
    context,
    condition,
    update,
    sentAfter,
    isRetry,
    mustNotGrow,
    step,
  }: SequencerRequest,
  { properties, replicas }: { readonly properties: Bucket; readonly replicas: ReplicaSet },
  { version, mirrors }: ClusterConfig,
  deadline: Deadline,
): SequencerPlan {
  const bucketTtlSeconds = isPermanent === true ? undefined : properties.ttlSeconds;
  const hasTtl = (ttlSeconds ?? bucketTtlSeconds) !== undefined;
  const hasLeases = hasTtl && properties.mode === "strong";
  const mirror = mirrorOfKey({ mirrors }, key);
  return {
    action,
    key,
    keyId: latin1Text(key),
    content,
    ttlSeconds,
    keepTtl,
    expiresBy,
    bucketTtlSeconds,
    leasing: hasLeases ? leaseKindFor(condition, content) : undefined,
    // The coordinator accounts for earlier attempts. It needs the outcome of this attempt alone, because it may try
    // another replica next.
    attempt: 1,
    sentAfter,
    isRetry,
    mustNotGrow,
    step,
    durability,
    r: replicas.r,
    w: wOf({ w, action }, replicas),
    context,
    condition,
    update,
    identity,
    preferenceList: replicas.list,
    extra: replicas.extra,
    deadline,
    properties,
    configVersion: version,
    limits: limitsOf(mirror),
    mirror,
  };
}

/**
 * `USUAL_W` stands for the bucket's W. For a repair, the requester counted replicas using its own configuration, in
 * which N may differ.
 */
function wOf({ w, action }: Pick<SequencerRequest, "w" | "action">, replicas: ReplicaSet): number {
  if (w === USUAL_W) return replicas.w;
  return action === "repair" ? Math.min(replicas.n, Math.max(w, replicas.w)) : w;
}

/**
 * Waits for the key's lock, then again reserves half of the remaining time for another replica. An operation that has
 * spent most of its time waiting releases the lock: it would time out halfway, and so would each one behind it.
 */
async function awaitLock(
  acquired: Promise<(() => void) | undefined>,
  plan: SequencerPlan,
  { clock }: Pick<LocalSequencerModules, "clock">,
): Promise<() => void> {
  const begun = clock.now();
  // Undo `halve`: leaving a queue that advances would only put the write at the end of another replica's queue.
  plan.deadline.restoreFullTimeout();
  // `"turn"` only labels the wait in the log.
  const unlock = await plan.deadline.race(acquired, "turn");
  if (typeof unlock !== "function") {
    // The wait has failed. A lock that is granted later is released at once.
    void acquired.then((lateUnlock) => lateUnlock?.());
    throw notSequenced(plan, KEY_BUSY);
  }
  const now = clock.now();
  const hasTimeLeft = plan.deadline.endsAt - now >= (now - begun) * LEFT_SHARE_MIN;
  if (!hasTimeLeft) {
    unlock();
    throw notSequenced(plan, KEY_BUSY);
  }
  plan.deadline.halve();
  return unlock;
}
