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
import { addsNothing, growthBytesOf, reserveWriteOf } from "../../core/usage/reserve-writes.ts";
import { etagOf } from "../../core/version/etag.ts";
import { encodeRecord, type LwwRecord } from "../../core/version/lww/lww-record.ts";
import { withNewestEntry, findRecent, recentOf } from "../../core/version/recent-writes.ts";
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
import type { WritePurpose } from "../../core/limits/free-space.ts";
import { versionOf, type AssignedTimestamp } from "../rounds/assign-timestamp.ts";
import type { ForwardPlan } from "../rounds/forward-plan.ts";
import { committedVersion, withKeptTtl } from "./next-version.ts";
import {
  failureOf,
  type BatchModules,
  type Applied,
  type OperationBatch,
} from "./operation-batch.ts";
import { findEarlierAttempt, type Prepared } from "./prepared.ts";

/** What a step does to the register that a round has found. */
interface Effect extends Pick<StepResult, "earlier" | "growthBytes" | "rejection"> {
  /** Computes the register's next state; undefined if the step changes nothing. */
  readonly change?: ((assigned: AssignedTimestamp) => Applied) | undefined;
  /** Another transaction's intent is in the way. */
  readonly isBlocked?: boolean;
  readonly error?: KvError;
}

/**
 * The CASPaxos change function for one step of a transaction on one key. Each Paxos round calls it with the register
 * that the prepare phase has found (`prepared`), and with that register's version unless it is deleted or expired
 * (`live`). A failed round is repeated, so the effect may be computed several times. The proposer runs only batches,
 * so a step is a batch of one.
 *
 * One key of a transaction is its primary, whose register decides whether it commits. One written key is its anchor,
 * which recognises retries by their write id. (The primary cannot do that: a retry may choose another.) A key lists its
 * latest write ids in its record (the recent writes), and its replicas keep older ones in their write histories.
 * `coordinator/transactions/attempt.ts` sends the steps:
 *
 * - `lock` checks the key's condition, and places an intent, which locks the key. If the transaction writes the key
 *   (`step.writes`), the intent also stages its next version.
 * - `commit`, on the primary key, applies the staged version and replaces the intent with a commit record. That is
 *   an `Intent` too, and stays until the other written keys (`secondaries`) have their versions.
 * - `release` removes an intent, and applies its version if the transaction has committed.
 * - `forget` removes the commit record, and `query` only reports the intent.
 * - `reject` looks for an earlier attempt of a transaction whose check has failed. On a retry it also records the
 *   rejection, so that the delayed first request cannot commit after the client was told "rejected".
 *
 * Invariant: a step may be repeated, and a copy of it may arrive at any later time, without changing the transaction's
 * outcome. So `commit`, `release` and `forget` act only on an intent with their id. The danger is a delayed `lock`:
 *
 * - On the primary, after a waiter has aborted the transaction and dropped an intent on another key. If the same intent
 *   came back, the slow coordinator could commit without that key. So the id includes the ballot of the proposal that
 *   places it, and the `commit` does not match the new one.
 * - On another key, after its version was applied and then overwritten. A delayed `release` would apply the staged
 *   version again, over the newer one. So a version is applied only if the commit's timestamp is above the key's.
 */
export class StepBatch implements OperationBatch {
  readonly preparePurpose: WritePurpose;
  /** The write ids that the prepare phase looks up in the write histories. Unrelated to the boolean `step.writes`. */
  readonly writes: readonly ForwardPlan[];
  readonly commitsStagedWrite: boolean;
  readonly #plan: ForwardPlan;
  readonly #step: Step;
  readonly #stagesWrite: boolean;
  readonly #modules: BatchModules;
  /** The effect in the latest round. */
  #effect: Effect = {};
  /** Set once a replica may have accepted a change. */
  #mayBeApplied = false;

  constructor(plan: ForwardPlan, step: Step, modules: BatchModules) {
    this.#plan = plan;
    this.#step = step;
    this.#modules = modules;
    // A nearly full disk or a read-only mirror may refuse a new intent, but must accept the end of one. They refuse the
    // purpose `client` and accept `repair`, so only a `lock` that stages a write is a `client` write. Some writes, such
    // as deletes, may use the disk's reserve (`reserveWriteOf`). A replica recognises a delete in an accept request,
    // but a prepare request has no record, so these writes prepare as `repair`.
    this.#stagesWrite = step.kind === "lock" && step.writes;
    this.preparePurpose =
      this.#stagesWrite && reserveWriteOf(plan) === undefined ? "client" : "repair";
    const looksUpWriteId = step.kind === "reject" || (step.kind === "lock" && step.isAnchor);
    this.writes = looksUpWriteId ? [plan] : [];
    this.commitsStagedWrite =
      step.kind === "commit" || (step.kind === "release" && !!step.committedAt);
  }

  /**
   * The purpose of the accept phase: `client` if it stages a write. A `lock` that is blocked or whose check fails
   * stages nothing, and only proposes the register's value again, so it keeps the purpose of its prepare phase.
   */
  get purpose(): WritePurpose {
    return this.#stagesWrite && this.#effect.change !== undefined ? "client" : this.preparePurpose;
  }

  /** Whether the proposer may skip the proposal. It also sets the effect that `responses` then reports. */
  changesNothing(prepared: Prepared, live: Version | undefined): boolean {
    // `prepared` may be remembered from an earlier round. To skip the proposal, the proposer only checks that a
    // majority still has its digest. That proves nothing for an empty register, since all have the same digest. Say an
    // intent was since placed on n1 and n2, and its removal has reached only n2. n2 and n3 both look empty, but a later
    // prepare phase on n1 and n3 finds the intent, which may still commit.
    if (prepared.registerValue === undefined && prepared.intent === undefined) return false;
    this.#effect = this.#effectOn(prepared, live);
    return this.#effect.change === undefined;
  }

  apply(
    prepared: Prepared,
    live: Version | undefined,
    assigned: AssignedTimestamp,
  ): Applied | undefined {
    this.#effect = this.#effectOn(prepared, live);
    return this.#effect.change?.(assigned);
  }

  /** Called if a replica may have accepted the proposal, so that a failure must report an unknown outcome. */
  markUnknown(): void {
    if (this.#effect.change !== undefined) this.#mayBeApplied = true;
  }

  responses({ intent }: StrongRecord): readonly SequencerResponse[] {
    const { change, earlier, error, growthBytes, isBlocked, rejection } = this.#effect;
    if (error !== undefined) return [{ kind: "failed", error }];
    // `locked` makes the step wait and run again. A `lock` that must not wait gets the other intent as its result.
    if (isBlocked === true && waitsForIntents(this.#step)) return [{ kind: "locked", intent }];
    const isApplied = change !== undefined;
    return [
      {
        kind: "step",
        result: { intent: withoutStaged(intent), isApplied, rejection, earlier, growthBytes },
      },
    ];
  }

  failures(error: KvError): readonly SequencerResponse[] {
    const outcome = this.#mayBeApplied ? "unknown" : "not-applied";
    return [failureOf({ plan: this.#plan, unknownSince: undefined }, error, outcome)];
  }

  #effectOn(prepared: Prepared, live: Version | undefined): Effect {
    const step = this.#step;
    const { registerValue, intent } = prepared;
    switch (step.kind) {
      case "lock":
        return step.reportsGrowth === true
          ? { ...this.#lock(step, prepared, live), growthBytes: growthBytesOf(this.#plan, live) }
          : this.#lock(step, prepared, live);
      case "commit":
        return this.#commit(step, prepared);
      case "release":
        return this.#release(step, prepared);
      case "forget":
        return intent?.kind === "committed" && intent.id === step.id
          ? { change: () => ({ registerValue, intent: "none" }) }
          : {};
      case "query":
        return {};
      case "reject":
        return this.#reject(step, prepared, live);
    }
  }

  #lock(step: LockStep, prepared: Prepared, live: Version | undefined): Effect {
    const { ballot, registerValue, intent } = prepared;
    // A register holds one intent, so even a commit record blocks. If the intent is this attempt's own, the step is a
    // repetition. An id on the primary key has a suffix (see below).
    if (intent !== undefined) return { isBlocked: !intent.id.startsWith(step.id) };
    // Only the anchor looks the write id up in the write histories. An earlier attempt, or one that cannot be ruled
    // out, prevents the lock.
    const earlier = step.isAnchor
      ? this.#earlierAttemptIn(prepared)
      : this.#listedAttempt(step, registerValue);
    if (earlier !== undefined && earlier !== "absent") return { earlier };
    const rejection = this.#rejectionOf(step, live);
    if (rejection !== undefined) return { earlier, rejection };
    // `mustNotGrow`: the bucket has reached its quota.
    if (
      this.#plan.mustNotGrow === true &&
      step.reportsGrowth !== true &&
      !addsNothing(this.#plan, live)
    )
      return { error: growthError() };
    const { primary, writes, configVersion, contentHash } = step;
    const change = (assigned: AssignedTimestamp): Applied => {
      const { timestamp } = assigned;
      const { key, identity } = this.#plan;
      const entry = recentOf(timestamp, { idHash: identity.idHash, contentHash });
      const placed: Intent = {
        kind: "pending",
        // `primary` is undefined on the primary key itself, whose id gets the ballot as a suffix. No two proposals
        // share a ballot, so a delayed copy of this step cannot revive an aborted transaction.
        id: primary === undefined ? step.id + hash64(ballot) : step.id,
        // After this time, those who wait for the key may abort the transaction.
        overdueAtMs: Math.floor(this.#modules.clock.wallMs() + step.patienceMs),
        configVersion,
        timestamp,
        primary,
        writes,
        staged: writes
          ? encodeRecord(key, this.#nextVersion(prepared, live, assigned), entry)
          : undefined,
      };
      return { registerValue, intent: placed };
    };
    return { earlier, change };
  }

  /** Checking a written key's recent writes costs nothing, and may show that the id was used for something else. */
  #listedAttempt(
    { writes }: LockStep,
    registerValue: LwwRecord | undefined,
  ): StepResult["earlier"] {
    if (!writes || registerValue === undefined) return undefined;
    return findRecent(registerValue.recent, this.#plan.identity.idHash);
  }

  #rejectionOf({ condition }: LockStep, live: Version | undefined): Rejection | undefined {
    if (!isMet(condition, live)) return { reason: "condition", etag: live && etagOf(live) };
    const { update } = this.#plan;
    if (update?.kind !== "increment") return undefined;
    const sum = sumOf(counterOf(live?.content), update);
    if (sum.kind === "counted") return undefined;
    return { reason: sum.kind, value: "value" in sum ? sum.value : undefined };
  }

  #nextVersion(
    { ballot }: Prepared,
    live: Version | undefined,
    assigned: AssignedTimestamp,
  ): Version {
    const plan = this.#plan;
    const dot = { ...assigned, actor: this.#modules.timestamps.actor };
    if (plan.update?.kind !== "increment")
      return withKeptTtl(versionOf(plan, dot, ballot), plan, live);
    const sum = (counterOf(live?.content) ?? 0) + plan.update.delta;
    const content = contentOfCounter(sum, live?.content);
    // Only the increment that creates a counter sets its TTL.
    return live === undefined
      ? versionOf({ ...plan, content }, dot, ballot)
      : { ...live, actor: dot.actor, writeId: plan.identity.writeId, content };
  }

  #commit({ id, timestamp, secondaries }: CommitStep, { registerValue, intent }: Prepared): Effect {
    if (intent?.kind !== "pending" || intent.id !== id) return {};
    assert(intent.primary === undefined, "only the primary key commits");
    const { overdueAtMs, configVersion } = intent;
    const change = ({ latest }: AssignedTimestamp): Applied => ({
      registerValue: this.#valueAfterCommit(intent, { timestamp, latest }, registerValue),
      intent:
        secondaries.length === 0
          ? "none"
          : { kind: "committed", id, overdueAtMs, configVersion, timestamp, secondaries },
    });
    return { change };
  }

  #release({ id, committedAt }: ReleaseStep, { registerValue, intent }: Prepared): Effect {
    // A prefix matches, because a coordinator whose `lock` of the primary got no response does not know the suffix.
    if (intent?.kind !== "pending" || !intent.id.startsWith(id)) return {};
    const change = ({ latest }: AssignedTimestamp): Applied => ({
      registerValue:
        committedAt === undefined
          ? registerValue
          : this.#valueAfterCommit(intent, { timestamp: committedAt, latest }, registerValue),
      intent: "none",
    });
    return { change };
  }

  /** The key's record after the commit. */
  #valueAfterCommit(
    { staged, writes }: PendingIntent,
    { timestamp, latest }: AssignedTimestamp,
    registerValue: LwwRecord | undefined,
  ): LwwRecord | undefined {
    assert(writes === (staged !== undefined), "a proposer has the complete intent");
    // The record stays as it is in two cases: the key was only checked, or it already got this version, and a delayed
    // copy of the lock step has placed the intent afterwards.
    if (staged === undefined || timestamp <= (registerValue?.timestamp ?? NO_TIMESTAMP))
      return registerValue;
    const idHash = writeIdHash(staged.version.writeId);
    const entry = findRecent(staged.recent, idHash);
    assert(entry !== undefined, "a staged record lists its transaction");
    const version = committedVersion(staged.version, registerValue?.version, { timestamp, latest });
    return this.#withRecentWrite(version, registerValue, {
      timestamp,
      idHash,
      contentHash: entry.contentHash,
    });
  }

  #reject({ contentHash }: RejectStep, prepared: Prepared, live: Version | undefined): Effect {
    // A pending intent may be that of an earlier attempt, which can still commit.
    if (locksKey(prepared.intent)) return { isBlocked: true };
    const earlier = this.#earlierAttemptIn(prepared);
    // Only a retry sends a `contentHash`. It encodes the rejection, so the entry is not mistaken for a commit.
    if (earlier !== "absent" || contentHash === undefined) return { earlier };
    const change = ({ timestamp }: AssignedTimestamp): Applied => {
      const { idHash, writeId } = this.#plan.identity;
      const { actor } = this.#modules.timestamps;
      // A key without a value gets a new tombstone, which keeps the entry from being garbage-collected.
      const kept = live ?? {
        timestamp,
        actor,
        writeId,
        content: undefined,
        expiresAt: undefined,
      };
      return {
        registerValue: this.#withRecentWrite(kept, prepared.registerValue, {
          timestamp,
          idHash,
          contentHash,
        }),
      };
    };
    return { earlier, change };
  }

  /** The record of the version, with one more recent write than `registerValue`. */
  #withRecentWrite(
    version: Version,
    registerValue: LwwRecord | undefined,
    entry: Parameters<typeof recentOf>[1] & { readonly timestamp: HlcTimestamp },
  ): LwwRecord {
    // Retries of writes up to this timestamp are no longer accepted, so their ids may leave the list.
    const { agedUpTo } = this.#modules.windowLimits();
    const recent = withNewestEntry(
      registerValue?.recent ?? EMPTY_BYTES,
      recentOf(entry.timestamp, entry),
      agedUpTo,
    );
    return encodeRecord(this.#plan.key, version, recent);
  }

  /** The earlier attempt that was applied; otherwise `absent`, or `in-doubt` or `forgotten` if that is unknown. */
  #earlierAttemptIn(prepared: Prepared): NonNullable<StepResult["earlier"]> {
    const known = findEarlierAttempt(prepared, this.#plan);
    if (known !== undefined) return { timestamp: known.timestamp, contentHash: known.contentHash };
    const { kind } = prepared.history(this.#plan);
    assert(kind !== "applied", "an applied write is known");
    return kind;
  }
}
