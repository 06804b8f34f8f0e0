import { assert } from "../../../core/assert.ts";
import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import { hash64 } from "../../../core/encoding/hash.ts";
import type { KvError } from "../../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import {
  claimOf,
  type CommitStep,
  type LockStep,
  type RejectStep,
  type ReleaseStep,
  type Step,
  type StepResult,
} from "../../../core/messages/transaction-step.ts";
import { growthError } from "../../../core/usage/quota.ts";
import { addsNothing, growthBytesOf } from "../../../core/usage/reserve-writes.ts";
import { encodeRecord, type LwwRecord } from "../../../core/version/lww/lww-record.ts";
import { withNewestEntry, findRecent, recentOf } from "../../../core/version/recent-writes.ts";
import { contentOfCounter, counterOf } from "../../../core/version/strong/counter.ts";
import {
  blockersOf,
  isExclusive,
  type Claim,
  type Intents,
} from "../../../core/version/strong/intent-list.ts";
import type { Intent, PendingIntent, Ticket } from "../../../core/version/strong/intent.ts";
import type { Version } from "../../../core/version/version.ts";
import { writeIdHash } from "../../../core/version/write-identity.ts";
import { versionOf, type AssignedTimestamp } from "../../quorum/assign-timestamp.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import { committedVersion, withContent, withKeptTtl } from "./next-version.ts";
import type { Applied, BatchModules } from "./operation-batch.ts";
import { findEarlierAttempt, type Prepared } from "./prepared.ts";
import { rejectionOf } from "../../intents/rejection.ts";
import { originOf } from "../../../core/key-history/origin.ts";

/** What a step does to the register that a round has found. */
export interface Effect extends Pick<StepResult, "earlier" | "growthBytes" | "rejection"> {
  /** Computes the register's next state; undefined if the step changes nothing. */
  readonly change?: ((assigned: AssignedTimestamp) => Applied) | undefined;
  /** Another transaction's intent is in the way. */
  readonly isBlocked?: boolean;
  readonly error?: KvError;
}

/**
 * Computes what one step of a transaction does to a register (`prepared`), whose version is `live` unless it is deleted
 * or expired. A step changes only its own attempt's intent.
 *
 * One key of a transaction is its primary, whose register decides whether it commits. One written key is its anchor,
 * which rules out an earlier commit of its id. (The primary cannot do that: a retry may choose another.) A key lists its
 * latest write ids in its record (the recent writes), and its replicas keep older ones in their write histories.
 * `coordinator/transactions/attempt.ts` sends the steps:
 *
 * - `lock` checks the key's condition, and places an intent, which locks the key. If the transaction writes the key
 *   (`step.writes`), the intent also stages its next version. A ticket does neither, so its `commit` has to.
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
export class StepEvaluator {
  readonly claim: Claim;
  readonly #plan: SequencerPlan;
  readonly #step: Step;
  readonly #modules: BatchModules;

  constructor(plan: SequencerPlan, step: Step, modules: BatchModules) {
    this.claim = claimOf(step);
    this.#plan = plan;
    this.#step = step;
    this.#modules = modules;
  }

  intentIn(intents: Intents): Intent | undefined {
    const step = this.#step;
    // A query without an id must also be told of a commit record.
    if (step.kind === "reject" || step.id === undefined)
      return intents.find(isExclusive) ?? intents[0];
    const { id, kind } = step;
    // A prefix matches, because a coordinator whose `lock` of the primary got no response does not know the suffix.
    const isPrefix = kind === "lock" || kind === "release";
    return intents.find((intent) => (isPrefix ? intent.id.startsWith(id) : intent.id === id));
  }

  effectOn(prepared: Prepared, live: Version | undefined): Effect {
    const step = this.#step;
    const { registerValue, intents } = prepared;
    const intent = this.intentIn(intents);
    switch (step.kind) {
      case "lock":
        return step.reportsGrowth === true
          ? {
              ...this.#lock(step, prepared, live),
              growthBytes: growthBytesOf(this.#plan.key, this.#plan.write, live),
            }
          : this.#lock(step, prepared, live);
      case "commit":
        if (intent?.kind === "ticket") return this.#redeem(step, intent, prepared, live);
        return intent?.kind === "pending" ? this.#commit(step, intent, prepared) : {};
      case "release":
        return this.#release(step, intent, prepared);
      case "forget":
        return intent?.kind === "committed"
          ? { change: () => ({ registerValue, intents: without(intents, intent) }) }
          : {};
      case "query":
        return {};
      case "reject":
        return this.#reject(step, prepared, live);
    }
  }

  #lock(step: LockStep, prepared: Prepared, live: Version | undefined): Effect {
    // If the attempt has an intent here, the step is a repetition.
    if (this.intentIn(prepared.intents) !== undefined) return {};
    if (this.#isBlocked(prepared)) return { isBlocked: true };
    // An earlier attempt, or one that cannot be ruled out, prevents the lock.
    const earlier = step.writes ? this.#lookUpWriteId(step, prepared) : undefined;
    if (earlier !== undefined && earlier !== "absent") return { earlier };
    const rejection = rejectionOf(step.condition, this.#plan.write.update, live);
    if (rejection !== undefined) return { earlier, rejection };
    // `mustNotGrow`: the bucket has reached its quota.
    if (
      this.#plan.write.mustNotGrow === true &&
      step.reportsGrowth !== true &&
      !addsNothing(this.#plan.write, live)
    )
      return { error: growthError() };
    const change = (assigned: AssignedTimestamp): Applied => ({
      registerValue: prepared.registerValue,
      intents: [...prepared.intents, this.#newIntent(step, prepared, live, assigned)],
    });
    return { earlier, change };
  }

  #isBlocked(prepared: Prepared): boolean {
    return prepared.isDue === true || blockersOf(this.claim, prepared).length > 0;
  }

  #newIntent(
    step: LockStep,
    prepared: Prepared,
    live: Version | undefined,
    assigned: AssignedTimestamp,
  ): Intent {
    const { primary, writes, configVersion, contentHash } = step;
    const { ballot } = prepared;
    const { timestamp } = assigned;
    // `primary` is undefined on the primary key itself, whose id gets the ballot as a suffix. No two proposals share a
    // ballot, so a delayed copy of this step cannot revive an aborted transaction.
    const id = primary === undefined ? step.id + hash64(ballot) : step.id;
    // After this time, those who wait for the key may abort the transaction.
    const overdueAtMs = Math.floor(this.#modules.clock.wallMs() + step.patienceMs);
    if (step.isTicket === true) {
      assert(primary === undefined, "only the primary key has a ticket");
      return { kind: "ticket", id, overdueAtMs, configVersion, timestamp };
    }
    const { key, write } = this.#plan;
    const entry = recentOf(timestamp, { idHash: write.identity.idHash, contentHash });
    const staged = writes
      ? encodeRecord(key, this.#nextVersion(prepared, live, assigned), entry)
      : undefined;
    return { kind: "pending", id, overdueAtMs, configVersion, timestamp, primary, writes, staged };
  }

  /**
   * A repeat whose body has changed may have another anchor, so every written key looks for the write id, and must rule
   * it out for a retry. Suppose that {counter, receipt A} has committed, and the counter's history is lost.
   * The anchor of the retry {counter, receipt B} may be B, which has never seen the id. Only the anchor reports
   * `absent`, because coordinators take that for its word.
   */
  #lookUpWriteId(
    { isAnchor }: Pick<LockStep, "isAnchor">,
    prepared: Prepared,
  ): StepResult["earlier"] {
    const earlier = this.#earlierAttemptIn(prepared);
    if (isAnchor) return earlier;
    const mayPass = earlier === "absent" || (earlier === "forgotten" && !this.#plan.write.isRetry);
    return mayPass ? undefined : earlier;
  }

  #nextVersion(
    { ballot }: Prepared,
    live: Version | undefined,
    assigned: AssignedTimestamp,
  ): Version {
    const plan = this.#plan;
    const dot = {
      timestamp: assigned.timestamp,
      latest: assigned.latest,
      actor: this.#modules.timestamps.actor,
    };
    if (plan.write.update?.kind !== "increment")
      return withKeptTtl(versionOf(plan, dot, ballot), plan, live);
    const sum = (counterOf(live?.content) ?? 0) + plan.write.update.delta;
    const content = contentOfCounter(sum, live?.content);
    const origin = originOf(plan.write);
    // Only the increment that creates a counter sets its TTL.
    return live === undefined
      ? versionOf(withContent(plan, content), dot, ballot)
      : { ...live, actor: dot.actor, writeId: plan.write.identity.writeId, content, origin };
  }

  #commit(
    { timestamp, secondaries }: CommitStep,
    intent: PendingIntent,
    { registerValue, intents }: Prepared,
  ): Effect {
    assert(intent.primary === undefined, "only the primary key commits");
    const change = ({ latest }: AssignedTimestamp): Applied => ({
      registerValue: this.#valueAfterCommit(intent, { timestamp, latest }, registerValue),
      intents:
        secondaries.length === 0
          ? without(intents, intent)
          : withCommitRecord(intents, intent, { timestamp, secondaries }),
    });
    return { change };
  }

  /**
   * Locks and commits in one proposal. The ticket has kept nobody from writing the key, not even another attempt with
   * the same write id, so all that its `lock` step has evaluated is evaluated again.
   */
  #redeem(step: CommitStep, ticket: Ticket, prepared: Prepared, live: Version | undefined): Effect {
    const { redeems, secondaries } = step;
    const { registerValue, intents } = prepared;
    const { identity, update } = this.#plan.write;
    assert(redeems !== undefined && update?.kind === "increment", "a ticket is for an increment");
    if (this.#isBlocked(prepared)) return { isBlocked: true };
    // The client will be told that this attempt has failed, so no copy of this step may find the ticket later.
    const abort = (): Applied => ({ registerValue, intents: without(intents, ticket) });
    const earlier = this.#lookUpWriteId(redeems, prepared);
    if (earlier !== undefined && earlier !== "absent") return { earlier, change: abort };
    const rejection = rejectionOf(undefined, update, live);
    if (rejection !== undefined) return { earlier, rejection, change: abort };
    const change = (assigned: AssignedTimestamp): Applied => {
      const timestamp = Math.max(step.timestamp, assigned.timestamp) as HlcTimestamp;
      const next = this.#nextVersion(prepared, live, { timestamp, latest: assigned.latest });
      const entry = { timestamp, idHash: identity.idHash, contentHash: redeems.contentHash };
      return {
        registerValue: this.#withRecentWrite({ ...next, timestamp }, registerValue, entry),
        intents: withCommitRecord(intents, ticket, { timestamp, secondaries }),
      };
    };
    return { earlier, change };
  }

  #release(
    { committedAt }: ReleaseStep,
    intent: Intent | undefined,
    { registerValue, intents }: Prepared,
  ): Effect {
    if (intent === undefined || intent.kind === "committed") return {};
    const change = ({ latest }: AssignedTimestamp): Applied => ({
      registerValue:
        committedAt === undefined || intent.kind === "ticket"
          ? registerValue
          : this.#valueAfterCommit(intent, { timestamp: committedAt, latest }, registerValue),
      intents: without(intents, intent),
    });
    return { change };
  }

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
    if (this.#isBlocked(prepared)) return { isBlocked: true };
    const earlier = this.#earlierAttemptIn(prepared);
    // Only a retry sends a `contentHash`. It encodes the rejection, so the entry is not mistaken for a commit.
    if (earlier !== "absent" || contentHash === undefined) return { earlier };
    const change = ({ timestamp }: AssignedTimestamp): Applied => {
      const { idHash, writeId } = this.#plan.write.identity;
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

function without(intents: Intents, removed: Intent): Intents {
  return intents.filter((intent) => intent !== removed);
}

function withCommitRecord(
  intents: Intents,
  undecided: Intent,
  { timestamp, secondaries }: Pick<CommitStep, "secondaries" | "timestamp">,
): Intents {
  const { id, overdueAtMs, configVersion } = undecided;
  const record: Intent = {
    kind: "committed",
    id,
    overdueAtMs,
    configVersion,
    timestamp,
    secondaries,
  };
  return intents.map((intent) => (intent === undecided ? record : intent));
}
