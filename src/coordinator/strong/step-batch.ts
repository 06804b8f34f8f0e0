import { assert } from "../../core/assert.ts";
import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { hash64 } from "../../core/encoding/hash.ts";
import type { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import {
  waitsForIntents,
  type CommitStep,
  type LockStep,
  type Rejection,
  type RejectStep,
  type ReleaseStep,
  type Step,
  type StepResult,
} from "../../core/messages/transaction-step.ts";
import { growthError } from "../../core/usage/quota.ts";
import { addsNothing, reserveWriteOf } from "../../core/usage/reserve-writes.ts";
import { etagOf } from "../../core/version/etag.ts";
import { encodeRecord, type LwwRecord } from "../../core/version/lww/lww-record.ts";
import { appended, findRecent, recentOf } from "../../core/version/recent-writes.ts";
import { isMet } from "../../core/version/strong/condition.ts";
import { contentOfCounter, counterOf, sumOf } from "../../core/version/strong/counter.ts";
import {
  locksKey,
  withoutStaged,
  type Intent,
  type PendingIntent,
} from "../../core/version/strong/intent.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { Version } from "../../core/version/version.ts";
import { writeIdHash } from "../../core/version/write-identity.ts";
import type { Clock } from "../../ports/clock.ts";
import type { WritePurpose } from "../../core/limits/free-space.ts";
import { versionOf, type AssignedTimestamp } from "../rounds/assign-timestamp.ts";
import type { ForwardPlan } from "../rounds/forward.ts";
import type { IncrementModules } from "./increment-batch.ts";
import { failureOf, type Applied, type OperationBatch } from "./operation-batch.ts";
import { knownBefore, type Prepared } from "./prepared.ts";

type Modules = IncrementModules & { readonly clock: Pick<Clock, "wallMs"> };

/** What a step does to the register that a round has found. */
interface Effect extends Pick<StepResult, "earlier" | "rejection"> {
  /** undefined: nothing. */
  readonly change?: ((assigned: AssignedTimestamp) => Applied) | undefined;
  /** Another transaction's intent is in the way. */
  readonly isBlocked?: boolean;
  readonly error?: KvError;
}

/** The proposal of one step of a transaction. `coordinator/transactions/attempt.ts` explains why the steps are safe. */
export class StepBatch implements OperationBatch {
  readonly preparePurpose: WritePurpose;
  readonly writes: readonly ForwardPlan[];
  readonly listsWrite: boolean;
  readonly #plan: ForwardPlan;
  readonly #step: Step;
  readonly #stages: boolean;
  readonly #modules: Modules;
  /** That of the latest round. */
  #effect: Effect = {};
  #unknownSince: HlcTimestamp | undefined;

  constructor(plan: ForwardPlan, step: Step, modules: Modules) {
    this.#plan = plan;
    this.#step = step;
    this.#modules = modules;
    // A nearly full disk or a mirror's state may refuse a new intent, but not the end of one.
    this.#stages = step.kind === "lock" && step.writes;
    this.preparePurpose = this.#stages && reserveWriteOf(plan) === undefined ? "client" : "repair";
    this.writes = step.kind === "reject" || (step.kind === "lock" && step.isAnchor) ? [plan] : [];
    this.listsWrite = step.kind === "commit" || (step.kind === "release" && !!step.committedAt);
  }

  /** A rejected lock only proposes the same value again. */
  get purpose(): WritePurpose {
    return this.#stages && this.#effect.change !== undefined ? "client" : this.preparePurpose;
  }

  changesNothing(prepared: Prepared, present: Version | undefined): boolean {
    // All empty registers look alike to a query, also one whose intent only a minority has removed. That intent may
    // still commit, so only a proposal proves that it is gone.
    if (prepared.held === undefined && prepared.intent === undefined) return false;
    this.#effect = this.#effectOn(prepared, present);
    return this.#effect.change === undefined;
  }

  apply(
    prepared: Prepared,
    present: Version | undefined,
    assigned: AssignedTimestamp,
  ): Applied | undefined {
    this.#effect = this.#effectOn(prepared, present);
    return this.#effect.change?.(assigned);
  }

  markUnknown(): void {
    if (this.#effect.change !== undefined) this.#unknownSince = NO_TIMESTAMP;
  }

  responses({ intent }: StrongRecord): readonly SequencerResponse[] {
    const { change, earlier, error, isBlocked, rejection } = this.#effect;
    if (error !== undefined) return [{ kind: "failed", error }];
    if (isBlocked === true && waitsForIntents(this.#step)) return [{ kind: "locked", intent }];
    const isApplied = change !== undefined;
    return [
      { kind: "step", result: { intent: withoutStaged(intent), isApplied, rejection, earlier } },
    ];
  }

  failures(error: KvError): readonly SequencerResponse[] {
    return [failureOf({ plan: this.#plan, unknownSince: this.#unknownSince }, error)];
  }

  #effectOn(prepared: Prepared, present: Version | undefined): Effect {
    const step = this.#step;
    const { held, intent } = prepared;
    switch (step.kind) {
      case "lock":
        return this.#lock(step, prepared, present);
      case "commit":
        return this.#commit(step, prepared);
      case "release":
        return this.#release(step, prepared);
      case "forget":
        return intent?.kind === "committed" && intent.id === step.id
          ? { change: () => ({ held, intent: "none" }) }
          : {};
      case "query":
        return {};
      case "reject":
        return this.#reject(step, prepared, present);
    }
  }

  #lock(step: LockStep, prepared: Prepared, present: Version | undefined): Effect {
    const { ballot, held, intent } = prepared;
    if (intent !== undefined) return { isBlocked: !intent.id.startsWith(step.id) };
    // Another key's recent writes cost nothing to look at, and may show that the id was used for something else.
    const listed =
      step.writes && held ? findRecent(held.recent, this.#plan.identity.idHash) : undefined;
    const earlier = step.isAnchor ? this.#earlierIn(prepared) : listed;
    if (earlier !== undefined && earlier !== "absent") return { earlier };
    const rejection = this.#rejectionOf(step, present);
    if (rejection !== undefined) return { earlier, rejection };
    if (this.#plan.mustNotGrow === true && !addsNothing(this.#plan, present))
      return { error: growthError() };
    const { primary, writes, configVersion, contentHash } = step;
    const change = (assigned: AssignedTimestamp): Applied => {
      const { timestamp } = assigned;
      const { key, identity } = this.#plan;
      const entry = recentOf(timestamp, { idHash: identity.idHash, contentHash });
      const placed: Intent = {
        kind: "pending",
        // No two proposals share a ballot, so a delayed copy of this step cannot revive an aborted transaction.
        id: primary === undefined ? step.id + hash64(ballot) : step.id,
        overdueAtMs: Math.floor(this.#modules.clock.wallMs() + step.patienceMs),
        configVersion,
        timestamp,
        primary,
        writes,
        staged: writes
          ? encodeRecord(key, this.#nextVersion(prepared, present, assigned), entry)
          : undefined,
      };
      return { held, intent: placed };
    };
    return { earlier, change };
  }

  #rejectionOf({ condition }: LockStep, present: Version | undefined): Rejection | undefined {
    if (!isMet(condition, present))
      return { reason: "condition", etag: present && etagOf(present) };
    const { update } = this.#plan;
    if (update?.kind !== "increment") return undefined;
    const sum = sumOf(counterOf(present?.content), update);
    if (sum.kind === "counted") return undefined;
    return { reason: sum.kind, value: "value" in sum ? sum.value : undefined };
  }

  #nextVersion(
    { ballot }: Prepared,
    present: Version | undefined,
    assigned: AssignedTimestamp,
  ): Version {
    const plan = this.#plan;
    const dot = { ...assigned, actor: this.#modules.timestamps.actor };
    if (plan.update?.kind !== "increment") return versionOf(plan, dot, ballot);
    const sum = (counterOf(present?.content) ?? 0) + plan.update.delta;
    const content = contentOfCounter(sum, present?.content);
    // Only the increment that creates a counter sets its TTL.
    return present === undefined
      ? versionOf({ ...plan, content }, dot, ballot)
      : { ...present, actor: dot.actor, writeId: plan.identity.writeId, content };
  }

  #commit({ id, timestamp, secondaries }: CommitStep, { held, intent }: Prepared): Effect {
    if (intent?.kind !== "pending" || intent.id !== id) return {};
    assert(intent.primary === undefined, "only the primary key commits");
    const { overdueAtMs, configVersion } = intent;
    const change = (): Applied => ({
      held: this.#applied(intent, timestamp, held),
      intent:
        secondaries.length === 0
          ? "none"
          : { kind: "committed", id, overdueAtMs, configVersion, timestamp, secondaries },
    });
    return { change };
  }

  #release({ id, committedAt }: ReleaseStep, { held, intent }: Prepared): Effect {
    if (intent?.kind !== "pending" || !intent.id.startsWith(id)) return {};
    const change = (): Applied => ({
      held: committedAt === undefined ? held : this.#applied(intent, committedAt, held),
      intent: "none",
    });
    return { change };
  }

  /** The key's record after the commit. */
  #applied(
    { staged, writes }: PendingIntent,
    timestamp: HlcTimestamp,
    held: LwwRecord | undefined,
  ): LwwRecord | undefined {
    assert(writes === (staged !== undefined), "a proposer has the complete intent");
    // The key already has the version, and a delayed copy of the lock step has placed this intent afterwards.
    if (staged === undefined || timestamp <= (held?.timestamp ?? NO_TIMESTAMP)) return held;
    const idHash = writeIdHash(staged.version.writeId);
    const entry = findRecent(staged.recent, idHash);
    assert(entry !== undefined, "a staged record lists its transaction");
    return this.#listing({ ...staged.version, timestamp }, held, {
      timestamp,
      idHash,
      contentHash: entry.contentHash,
    });
  }

  #reject({ contentHash }: RejectStep, prepared: Prepared, present: Version | undefined): Effect {
    // The intent may be that of an earlier attempt.
    if (locksKey(prepared.intent)) return { isBlocked: true };
    const earlier = this.#earlierIn(prepared);
    if (earlier !== "absent" || contentHash === undefined) return { earlier };
    const change = ({ timestamp }: AssignedTimestamp): Applied => {
      const { idHash, writeId } = this.#plan.identity;
      const { actor } = this.#modules.timestamps;
      // A key without a value gets a new tombstone, which keeps the entry from being garbage-collected.
      const kept = present ?? {
        timestamp,
        actor,
        writeId,
        content: undefined,
        expiresAt: undefined,
      };
      return { held: this.#listing(kept, prepared.held, { timestamp, idHash, contentHash }) };
    };
    return { earlier, change };
  }

  /** The record of the version, with one more recent write than `held`. */
  #listing(
    version: Version,
    held: LwwRecord | undefined,
    entry: Parameters<typeof recentOf>[1] & { readonly timestamp: HlcTimestamp },
  ): LwwRecord {
    const { agedUpTo } = this.#modules.windowLimits();
    const recent = appended(
      held?.recent ?? EMPTY_BYTES,
      recentOf(entry.timestamp, entry),
      agedUpTo,
    );
    return encodeRecord(this.#plan.key, version, recent);
  }

  #earlierIn(prepared: Prepared): NonNullable<StepResult["earlier"]> {
    const known = knownBefore(prepared, this.#plan);
    if (known !== undefined) return { timestamp: known.timestamp, contentHash: known.contentHash };
    const { kind } = prepared.history(this.#plan);
    assert(kind !== "applied", "an applied write is known");
    return kind;
  }
}
