import type { OnResponse } from "../../core/response.ts";
import type { Mode } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { Outcome } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Bucket, ReplicaSet } from "../../core/layout/replica-set.ts";
import { USUAL_W } from "../../core/messages/sequencer.ts";
import type { SequencerResponse, SequencerRequest } from "../../core/messages/sequencer.ts";
import { bucketOfRecordKey, partitionOfRecordKey } from "../../core/record-key.ts";
import { sleep } from "../../ports/clock.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Sequencer } from "../../ports/sequencer.ts";
import { OperationLog } from "../admission/operation-log.ts";
import type { OperationLogOptions } from "../admission/operation-log.ts";
import { Deadline } from "../rounds/deadline.ts";
import { SiblingsSequencer } from "../siblings/siblings-sequencer.ts";
import type { SiblingsSequencerModules } from "../siblings/siblings-sequencer.ts";
import { Proposer } from "../strong/proposer.ts";
import type { ProposerModules } from "../strong/proposer.ts";
import { notSequenced } from "../key-sequencer.ts";
import { dependsOnConfig } from "../../core/layout/replica-set.ts";
import type { KeySequencer, SequencerPlan } from "../key-sequencer.ts";
import { KeyLocks } from "./key-locks.ts";

/** Longest wait of a node that stops for writes that it mints for others. */
const CLOSE_MS_MAX = 2_000;
/** A node that stops leaves its last answers this time to arrive, before it ends its connections. */
const LAST_RESPONSES_MS = 50;
/** Of the time that an operation has waited for its turn, so much must be left for the operation itself. */
const LEFT_SHARE_LEAST = 0.25;

interface MinterModules extends SiblingsSequencerModules, ProposerModules {
  readonly document: () => ClusterConfig;
  readonly checkClock: () => void;
  readonly caughtUp: (outcome: Outcome, until: Instant) => Promise<void> | undefined;
  readonly rightToAct: (outcome: Outcome, until: Instant) => Promise<void> | undefined;
  /** This node's disk is too full for client writes, so it would not store what this node mints. */
  readonly isReadOnly: () => boolean;
}

/**
 * Coordinates writes to siblings and strong buckets on this node, which is a replica of their keys, one operation
 * of a key at a time.
 */
export class LocalSequencer implements Sequencer {
  readonly #operationsMax: number;
  readonly #modules: MinterModules;
  readonly #siblings: SiblingsSequencer;
  /** By the modes whose keys are written by one of their replicas. */
  readonly #sequencers: Readonly<Partial<Record<Mode, KeySequencer>>>;
  readonly #turns: KeyLocks;
  readonly #log: OperationLog;
  #inflight = 0;
  #isStopping = false;
  #onIdle: () => void = () => undefined;

  constructor(
    options: { readonly operationsMax: number } & OperationLogOptions,
    modules: MinterModules,
  ) {
    this.#operationsMax = options.operationsMax;
    this.#log = new OperationLog(options, modules);
    this.#modules = modules;
    this.#siblings = new SiblingsSequencer(modules);
    this.#sequencers = { siblings: this.#siblings, strong: new Proposer(modules) };
    this.#turns = new KeyLocks(modules.clock);
  }

  /**
   * Leaves all further writes to other replicas. Resolves when whoever asked for one has its answer, or soon: the node
   * has waited for its clients already, and other replicas may hang.
   */
  async close(): Promise<void> {
    this.#isStopping = true;
    if (this.#inflight > 0) {
      const idle = new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
      await Promise.race([idle, sleep(this.#modules.clock, CLOSE_MS_MAX)]);
    }
    await sleep(this.#modules.clock, LAST_RESPONSES_MS);
  }

  /** Every version that this node's actor minted is on its disk. */
  get isTrusted(): boolean {
    return this.#siblings.isTrusted;
  }

  mint(
    request: SequencerRequest,
    deadline: Instant,
    onResponse: OnResponse<SequencerResponse>,
  ): void {
    const { clock, telemetry } = this.#modules;
    if (this.#isStopping) return onResponse({ kind: "refused", reason: "stopping" });
    if (this.#inflight >= this.#operationsMax) {
      telemetry.metrics.refused.with("operationsMax").add();
      return onResponse({ kind: "refused", reason: "overloaded" });
    }
    if (deadline <= clock.now()) return onResponse({ kind: "refused", reason: "expired" });
    this.#inflight += 1;
    const begun = clock.now();
    const until = new Deadline(clock, deadline - begun);
    // If no write has begun after half of the time, the rest is left for another replica: this node's disk may hang.
    until.halve();
    void this.#run(request, until)
      .catch((error: unknown) => {
        const known = error instanceof KvError;
        if (!known) telemetry.log.error({ err: error }, "bug");
        const failed = known
          ? error
          : new KvError(
              "internal",
              "internal error on the replica that sequences the write; see its log",
            );
        return { kind: "failed", error: failed } as const;
      })
      .then((value) => {
        until.cancel();
        this.#inflight -= 1;
        this.#log.ended({
          op: "mint",
          mode: this.#modules.document().buckets.get(bucketOfRecordKey(request.key))?.mode,
          key: request.key,
          request: { bucket: bucketOfRecordKey(request.key) },
          durationMs: clock.now() - begun,
          deadline: until,
          error: value.kind === "failed" ? value.error : undefined,
        });
        onResponse({ kind: "ok", value });
        if (this.#inflight === 0) this.#onIdle();
      });
  }

  async #run(request: SequencerRequest, deadline: Deadline): Promise<SequencerResponse> {
    const modules = this.#modules;
    modules.checkClock();
    const behind = modules.caughtUp("not-applied", deadline.at);
    if (behind !== undefined) await behind;
    modules.timestamps.prepare();
    const document = modules.document();
    const properties = document.buckets.get(bucketOfRecordKey(request.key));
    const sequencer = properties && this.#sequencers[properties.mode];
    if (properties === undefined || sequencer === undefined) {
      // The node that asked knows the bucket. Either a new bucket has not reached this node yet, or the other node
      // has not heard yet that the bucket was removed.
      throw new KvError(
        "write-unavailable",
        "the replica that sequences the write does not know the bucket; nothing was written",
        { needed: request.w, acked: 0, writeId: request.identity.writeId },
      );
    }
    const plan = planOf(request, properties, document, deadline);
    const replicas = document.layout.replicaSet(partitionOfRecordKey(plan.key), properties);
    const unsure = dependsOnConfig(plan.w, replicas)
      ? modules.rightToAct("not-applied", deadline.at)
      : undefined;
    if (unsure !== undefined) {
      await unsure;
      return this.#run(request, deadline);
    }
    // The partition has moved away, and the node that asks has not heard of it. A version minted here would not be on
    // this node's disk, and yet this actor's next version would pass for one that has seen it.
    if (!plan.preferenceList.includes(modules.replicas.self)) {
      throw notSequenced(plan, "no longer owns the key's partition");
    }
    if (modules.isReadOnly() && plan.intent === "write") {
      throw notSequenced(plan, "has no disk space");
    }
    const turn = this.#turns.take(plan.key, { halfAt: deadline.at, until: deadline.endsAt });
    const endTurn = turn instanceof Promise ? await inTime(turn, plan, modules) : turn;
    return await sequencer.mint(plan, endTurn);
  }
}

/** @param properties those of the bucket, by this document */
function planOf(
  {
    key,
    identity,
    content,
    ttlSeconds,
    durability,
    w,
    intent,
    context,
    condition,
  }: SequencerRequest,
  properties: Bucket,
  { version, layout }: ClusterConfig,
  deadline: Deadline,
): SequencerPlan {
  const replicas = layout.replicaSet(partitionOfRecordKey(key), properties);
  return {
    intent,
    key,
    content,
    ttlSeconds,
    bucketTtlSeconds: properties.ttlSeconds,
    // The node that asked accounts for earlier attempts itself. It must hear what this one alone did, because it may
    // ask another replica next.
    attempt: 1,
    durability,
    r: replicas.r,
    w: wOf({ w, intent }, replicas),
    context,
    condition,
    identity,
    preferenceList: replicas.list,
    extra: replicas.extra,
    deadline,
    properties,
    documentVersion: version,
  };
}

/** Whoever asks for a repair has counted the replicas by its own document, in which N may be another. */
function wOf({ w, intent }: Pick<SequencerRequest, "w" | "intent">, replicas: ReplicaSet): number {
  if (w === USUAL_W) return replicas.w;
  return intent === "repair" ? Math.min(replicas.n, Math.max(w, replicas.w)) : w;
}

/**
 * Waits for the turn. Of the time that is left then, half is again reserved for another replica. Whoever has waited for
 * most of its time gives the turn up: it would fail halfway, and so would all those behind it, one after the other.
 */
async function inTime(
  turn: Promise<(() => void) | undefined>,
  plan: SequencerPlan,
  { clock }: Pick<MinterModules, "clock">,
): Promise<() => void> {
  const begun = clock.now();
  plan.deadline.extend();
  const endTurn = await plan.deadline.race(turn, "turn");
  if (typeof endTurn === "function") {
    const now = clock.now();
    if (plan.deadline.endsAt - now >= (now - begun) * LEFT_SHARE_LEAST) {
      plan.deadline.halve();
      return endTurn;
    }
    endTurn();
  } else void turn.then((end) => end?.());
  throw notSequenced(plan, "is still busy with earlier writes of the key");
}
