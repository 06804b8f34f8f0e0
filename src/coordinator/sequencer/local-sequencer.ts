import type { OnGroupResponse, OnResponse, OnResponseAt } from "../../core/response.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { TenantShares } from "../../core/limits/tenant-shares.ts";
import type { SequencerRequest, SequencerResponse } from "../../core/messages/sequencer.ts";
import type { TurnRequest } from "../../core/messages/turn.ts";
import { bucketOfRecordKey } from "../../core/record-key.ts";
import { traceFields } from "../../core/trace-context.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { sleep, type Instant } from "../../ports/clock.ts";
import type { Sequencer, Sequencers } from "../../ports/sequencer.ts";
import type { Span } from "../../ports/tracing.ts";
import { OperationLog, type OperationLogOptions } from "../admission/operation-log.ts";
import { OperationContext } from "../engine/operation-context.ts";
import { IntentQueues } from "./intent-queues.ts";
import { KeyLocks } from "./key-locks.ts";
import { lockKey } from "./lock-key.ts";
import { runRequest, type RunModules, type Stages } from "./run-request.ts";
import { sequenceEach } from "./sequence-each.ts";
import { notSequenced, type SequencerPlan } from "./sequencer-plan.ts";
import { SiblingsSequencer, type SiblingsSequencerModules } from "./siblings/siblings-sequencer.ts";
import { Combiner } from "./strong/combiner.ts";
import { mirroredRegister } from "./strong/mirrored-register.ts";
import { Proposer, type ProposerModules } from "./strong/proposer.ts";
import { WaitQueues, type WaitQueuesModules } from "./wait-queues.ts";
import { WritePause } from "./write-pause.ts";

/** How long a stopping node waits for the writes that it is sequencing. */
const CLOSE_MS_MAX = 2_000;
/** Time for a stopping node's last responses to arrive before it closes its connections. */
const LAST_RESPONSES_MS = 50;

interface LocalSequencerModules
  extends
    RunModules,
    SiblingsSequencerModules,
    ProposerModules,
    Pick<WaitQueuesModules, "leaseLeftMs"> {
  /** The sequencers of all members, given this node's own. */
  readonly sequencersWith: (local: Sequencer) => Sequencers;
}

/**
 * Serves the `siblings` and `strong` operations that coordinators forward to this node. In those modes one replica of a
 * key, its sequencer, orders the key's writes and runs their rounds.
 *
 * This class admits a request, or refuses it so that the coordinator tries another replica. `runRequest` runs it.
 */
export class LocalSequencer implements Sequencer {
  /** Holds writes back during a backup. */
  readonly pause: WritePause;
  /** Where clients wait for a key to have no value, as to acquire a distributed lock. See `turn`. */
  readonly waitQueues: WaitQueues;
  readonly #operationsMax: number;
  readonly #modules: LocalSequencerModules;
  readonly #stages: Stages;
  readonly #proposer: Proposer;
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
    this.#proposer = new Proposer(modules);
    this.pause = new WritePause(modules.clock, modules.clusterConfig);
    this.waitQueues = new WaitQueues(modules);
    this.#stages = {
      pause: this.pause,
      intents: new IntentQueues({ ...modules, sequencers: modules.sequencersWith(this) }),
      locks: new KeyLocks(modules.clock),
      siblings: new SiblingsSequencer(modules),
      combiner: new Combiner({ ...modules, proposer: this.#proposer }),
    };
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
    return this.#stages.siblings.isTrusted;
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
    const own = new OperationContext(clock, deadline - now, deadline - now, span);
    own.batch = batch;
    if (request.origin instanceof OperationContext) own.parent = request.origin;
    void this.#serve(request, own, onResponse);
  }

  /** Runs an admitted request. It responds only after this call has returned, and never rejects. */
  async #serve(
    request: SequencerRequest,
    opContext: OperationContext,
    onResponse: OnResponse<SequencerResponse>,
  ): Promise<void> {
    const { running } = this.#modules;
    const bucket = bucketOfRecordKey(request.key);
    this.#inflight.add(bucket, 1);
    const cohort = running.begin();
    let value: SequencerResponse;
    try {
      value = await runRequest(request, opContext, this.#stages, this.#modules);
    } catch (error) {
      value = { kind: "failed", error: this.#asKvError(error, opContext) };
    }
    running.end(cohort);
    this.#inflight.add(bucket, -1);
    try {
      this.#logEnd(request, opContext, value);
      onResponse({ kind: "ok", value });
    } catch (error) {
      this.#logBug(error, opContext);
    }
    if (this.#inflight.total === 0) this.#onIdle();
  }

  #logEnd(request: SequencerRequest, opContext: OperationContext, value: SequencerResponse): void {
    const { clock, clusterConfig } = this.#modules;
    const bucket = bucketOfRecordKey(request.key);
    this.#log.ended({
      // The name of a sequenced operation in logs.
      op: "mint",
      mode: clusterConfig().buckets.get(bucket)?.mode,
      key: request.key,
      request: { bucket },
      durationMs: clock.now() - opContext.deadline.begunAt,
      opContext,
      error: value.kind === "failed" ? value.error : undefined,
    });
  }

  #logBug(error: unknown, { span }: OperationContext): void {
    this.#modules.telemetry.log.error({ err: error, ...traceFields(span) }, "bug");
  }

  #asKvError(error: unknown, opContext: OperationContext): KvError {
    if (error instanceof KvError) return error;
    this.#logBug(error, opContext);
    return new KvError(
      "internal",
      `the operation failed unexpectedly on node '${this.#modules.replicas.self}', which orders the writes of this key; search that node's log for the message 'bug'`,
    );
  }

  sequenceMany(
    requests: readonly SequencerRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<SequencerResponse>,
    span?: Span,
  ): void {
    sequenceEach(this, { requests, deadline, span }, this.#modules.clock, onResponse);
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
    const { endsAt } = plan.opContext.deadline;
    const { startBy, unlock } = await lockKey(
      plan,
      endsAt,
      this.#stages.locks,
      this.#modules.clock,
    );
    const batch = mirroredRegister(register, inboundFence);
    const [response] = await this.#proposer.propose(plan, batch, startBy).finally(unlock);
    if (response?.kind === "failed") throw response.error;
  }
}
