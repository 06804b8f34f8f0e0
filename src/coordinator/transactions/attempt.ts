import { assert } from "../../core/assert.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { LockStep, Rejection, StepResult } from "../../core/messages/transaction-step.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { checkNetGrowth } from "../../core/usage/quota.ts";
import type { Condition } from "../../core/version/strong/condition.ts";
import { keyTextOf } from "../../core/version/strong/intent.ts";
import { sleep, type Instant } from "../../ports/clock.ts";
import { awaitAll, commitRecordOf, completeCommit, leaveToRecovery } from "../intents/resolve.ts";
import { runStep, type StepModules, type StepScope, type StepWrite } from "../intents/steps.ts";

// Two-phase commit over CASPaxos registers, as in Percolator (Peng and Dabek, OSDI 2010). An attempt locks each key
// with an intent, which also stages the key's next version. It starts with the primary key, whose register decides the
// transaction: one proposal there replaces the intent with a commit record. The other keys, the secondaries, get their
// versions afterwards. If the coordinator is slow or dead, any node may abort the transaction by removing the primary's
// intent (`intents/resolve.ts`). Each lock, commit or release of one key is a step, which is one Paxos proposal.
//
// Invariant: a transaction has committed exactly if its commit step found its intent on the primary key, and then all
// of its writes take effect. Three rules keep the secondaries in agreement with the primary:
//
// 1. The primary's intent is chosen by Paxos before any other is placed, and its id is never placed again. So a primary
//    that has neither the intent nor the commit record proves that the transaction cannot commit any more.
// 2. Until the commit, a secondary's intent is dropped only with that proof, or by a coordinator that has sent no
//    commit step. So at the commit, all keys are locked and all checks still hold. The transaction takes effect at that
//    moment.
// 3. The commit record stays until every key has its new version (`completeCommit`).
//
// Take a transfer from the key `alice`, the primary, to `bob`. Without the first rule, `bob` could be locked while the
// lock of `alice` is delayed. A write that waits for `bob` finds no intent on `alice`, and drops the one on `bob`. Then
// the delayed lock arrives and the transaction commits: `alice` is debited, and `bob` is never credited. Without the
// third rule, the same write could find `alice` without the commit record, take the transaction for aborted, and drop
// the credit too.

/** One key of a transaction. */
export interface Participant {
  /** Its position in the request. */
  readonly index: number;
  readonly key: RecordKey;
  readonly condition: Condition | undefined;
  /** undefined if the key is only checked. */
  readonly write: StepWrite | undefined;
}

export interface TransactionPlan extends StepScope {
  /** In the order of locking: highest N first, then by key. The first is the primary, so it has the most replicas. */
  readonly participants: readonly Participant[];
  /**
   * The lowest written key; undefined if nothing is written. It remembers the transaction's write id (the idempotency
   * key, in `write.identity`), and locking it looks that id up, so a retry cannot commit a second time. The primary
   * cannot do this: it may be only checked, and a change of N between two retries can make another key the primary.
   */
  readonly anchor: Participant | undefined;
  /** The hash of all operations, which tells a retry from another use of the write id. */
  readonly contentHash: number;
  /** By the wall clock. Of the transactions that wait for a key, the one that began first gets it. */
  readonly beganAtMs: number;
  /** No try to lock a key begins after this. The rest of the time, up to `until`, is for the commit or the release. */
  readonly locksUntil: Instant;
}

export type AttemptEnd =
  | { readonly kind: "committed"; readonly timestamp: HlcTimestamp }
  | Rejected
  /** The anchor knows the write id, or cannot rule it out. */
  | { readonly kind: "repeated"; readonly earlier: Exclude<Earlier, "absent"> }
  /** A key was busy. `run` returns this only if the attempt held later keys, so that waiting could have deadlocked. */
  | { readonly kind: "conflict" }
  /**
   * The commit step found neither its intent nor its commit record. Another node has aborted the attempt, or has
   * already completed its commit. Either way no lock is needed any more. The next attempt asks the anchor which it was.
   */
  | { readonly kind: "lost" };

/** The check or the counter's limit of the operation at `index` has failed. */
export interface Rejected {
  readonly kind: "rejected";
  readonly index: number;
  readonly rejection: Rejection;
  /**
   * The anchor has ruled out an earlier commit. If false, it has not been asked, so the caller must ask it: the check
   * may have failed only because of that commit's writes.
   */
  readonly hasNoEarlierCommit: boolean;
}

/** The anchor's record of the write id: the earlier write or `absent`; `in-doubt` or `forgotten` if it cannot tell. */
export type Earlier = NonNullable<StepResult["earlier"]>;

/**
 * One attempt to lock the keys of a transaction and to commit it. A request may make several (`run-transaction.ts`). An
 * "earlier attempt" is any with the same write id, whether of this request or of another that the client has sent.
 */
export class Attempt {
  /** Whether it may have committed, whatever `run` returns or throws. */
  hasSentCommit = false;
  readonly #plan: TransactionPlan;
  readonly #modules: StepModules;
  /** How long others wait for its intents before they abort it. */
  readonly #patienceMs: number;
  readonly #primary: Participant;
  /**
   * The id of its intents. It starts as `name/`, and the primary's proposer appends a hash of its ballot. So if a
   * delayed copy of the lock step arrives after an abort, it places another id, which the commit step does not match.
   * A release matches by prefix, so it works even if the full id never came back.
   */
  #id: string;
  /** The keys that may have an intent of this attempt. */
  readonly #possiblyLocked = new Set<Participant>();
  /** All writes commit at one timestamp. It is the highest staged one, so it is above each written key's version. */
  #timestamp = NO_TIMESTAMP;
  #hasNoEarlierCommit = false;
  /** What each locked key of a full bucket would add to it. */
  readonly #growthBytes = new Map<RecordKey, number>();

  /** @param name unique among all attempts of all nodes */
  constructor(
    { name, patienceMs }: { name: string; patienceMs: number },
    plan: TransactionPlan,
    modules: StepModules,
  ) {
    const [primary] = plan.participants;
    assert(primary !== undefined, "a transaction has a key");
    this.#primary = primary;
    this.#id = `${name}/`;
    this.#patienceMs = patienceMs;
    this.#plan = plan;
    this.#modules = modules;
  }

  /**
   * @param order `sequential` waits for each key in turn, which is slower but cannot end in a conflict
   * @param whileLocked runs when all keys are locked, for an atomic read. A commit proves that they stayed locked.
   * @throws KvError if a key is unavailable, or stays locked for too long
   */
  async run(
    order: "parallel" | "sequential",
    whileLocked?: () => Promise<void>,
  ): Promise<AttemptEnd> {
    const { buggify, clock } = this.#modules;
    try {
      const end = await this.#lockAll(order);
      if (end !== undefined) return end;
      checkNetGrowth(this.#growthBytes);
      await whileLocked?.();
      // Fault injection in simulations: a slow coordinator, which uses up most of its time while it holds the locks.
      if (buggify("pause-before-commit"))
        await sleep(clock, Math.max(0, (this.#plan.locksUntil - clock.now()) * 0.9));
      return await this.#commit();
    } finally {
      if (!this.hasSentCommit) await this.#release([...this.#possiblyLocked]);
    }
  }

  /**
   * An attempt waits only for a key that comes after all those it holds, so waits cannot form a cycle.
   *
   * With `parallel`, it locks the primary `a` and then tries `b`, `c` and `d` at once. If only `d` is busy, it waits
   * for `d`. If `b` is busy and it has locked `c`, it ends in a `conflict`: the holder of `b` may be waiting for `c`.
   *
   * @returns undefined if all keys are locked
   */
  async #lockAll(order: "parallel" | "sequential"): Promise<AttemptEnd | undefined> {
    const primaryEnd = await this.#lock(this.#primary, "wait");
    if (primaryEnd !== undefined) return primaryEnd;
    let left = this.#plan.participants.slice(1);
    if (order === "parallel" && left.length > 1) {
      const ends = await awaitAll(left.map((participant) => this.#lock(participant, "try")));
      // `repeated` wins over a rejection, which the earlier attempt's own writes may have caused.
      const repeated = ends.find((end) => end?.kind === "repeated");
      if (repeated !== undefined) return repeated;
      const rejected = firstRejection(ends);
      // The anchor may have responded after the key that was rejected.
      if (rejected !== undefined)
        return { ...rejected, hasNoEarlierCommit: this.#hasNoEarlierCommit };
      // Each end is now undefined, for a key that this attempt has locked, or a `conflict`, for a busy one.
      const busyAt = ends.findIndex((end) => end !== undefined);
      if (busyAt < 0) return undefined;
      const holdsLaterKey = ends.includes(undefined, busyAt);
      if (holdsLaterKey) return { kind: "conflict" };
      left = left.slice(busyAt);
    }
    for (const participant of left) {
      const end = await this.#lock(participant, "wait");
      if (end !== undefined) return end;
    }
    return undefined;
  }

  /**
   * @param mode what to do if another transaction holds the key: `try` ends in a `conflict` at once, and `wait` goes on
   *   until the key is free, or throws when time runs out
   * @returns undefined if the key is locked now
   */
  async #lock(participant: Participant, mode: "try" | "wait"): Promise<AttemptEnd | undefined> {
    const { anchor, beganAtMs, configVersion, contentHash, locksUntil, span, until } = this.#plan;
    const { index, key, condition, write } = participant;
    const step: LockStep = {
      kind: "lock",
      id: this.#id,
      primary: participant === this.#primary ? undefined : keyTextOf(this.#primary.key),
      condition,
      writes: write !== undefined,
      reportsGrowth: write?.mustNotGrow,
      isAnchor: participant === anchor,
      contentHash,
      configVersion,
      patienceMs: this.#patienceMs,
      waitsSinceMs: mode === "wait" ? beganAtMs : undefined,
    };
    this.#possiblyLocked.add(participant);
    const scope = { configVersion, until, triesUntil: locksUntil, span };
    const { intent, earlier, growthBytes, rejection } = await runStep(
      { key, step, write },
      scope,
      this.#modules,
    );
    if (intent?.kind === "pending" && intent.id.startsWith(this.#id)) {
      this.#id = intent.id;
      if (growthBytes !== undefined) this.#growthBytes.set(key, growthBytes);
      // The anchor places an intent only if it knows of no earlier attempt.
      this.#hasNoEarlierCommit ||= step.isAnchor;
      if (intent.writes && intent.timestamp > this.#timestamp) this.#timestamp = intent.timestamp;
      return undefined;
    }
    this.#possiblyLocked.delete(participant);
    if (earlier !== undefined && earlier !== "absent") return { kind: "repeated", earlier };
    this.#hasNoEarlierCommit ||= earlier === "absent";
    if (rejection === undefined) return { kind: "conflict" };
    return { kind: "rejected", index, rejection, hasNoEarlierCommit: this.#hasNoEarlierCommit };
  }

  async #commit(): Promise<AttemptEnd> {
    const plan = this.#plan;
    const id = this.#id;
    const timestamp = this.#timestamp;
    const { key } = this.#primary;
    const others = plan.participants.slice(1);
    // The commit record lists only the written keys. The locks of keys that were only checked are just released.
    const secondaries = others.flatMap((one) => (one.write ? [keyTextOf(one.key)] : []));
    this.hasSentCommit = true;
    const step = { kind: "commit", id, timestamp, secondaries } as const;
    const { intent, isApplied } = await runStep({ key, step }, plan, this.#modules);
    const record = commitRecordOf(id, intent);
    // Only written secondaries need a commit record. Without any, none is stored, and `isApplied` is the only proof.
    if (record === undefined && !isApplied) {
      await this.#release(others);
      return { kind: "lost" };
    }
    // Listings, the change feed and mirrors do not see versions that are only staged. So the transaction is
    // acknowledged only once every key has its new version.
    const checkedOnly = others.filter(({ write }) => write === undefined);
    const finishing: Promise<unknown>[] = [this.#release(checkedOnly)];
    if (record !== undefined) finishing.push(completeCommit(key, record, plan, this.#modules));
    await awaitAll(finishing).catch((error: unknown) => {
      if (!(error instanceof KvError)) throw error;
      const detail = `the transaction has committed, but not all of its keys have confirmed it: ${error.message}`;
      throw new KvError("write-unknown", detail, {}, { cause: error });
    });
    return { kind: "committed", timestamp };
  }

  /** Drops this attempt's intents. A step that fails is ignored: the key's replicas resolve what it leaves. */
  async #release(participants: readonly Participant[]): Promise<void> {
    const step = { kind: "release", id: this.#id } as const;
    await Promise.all(
      participants.map(({ key }) =>
        runStep({ key, step }, this.#plan, this.#modules).catch(leaveToRecovery),
      ),
    );
  }
}

/** The rejection that comes first in the request. */
function firstRejection(ends: readonly (AttemptEnd | undefined)[]): Rejected | undefined {
  const rejected = ends.filter((end) => end?.kind === "rejected");
  return rejected.toSorted((a, b) => a.index - b.index)[0];
}
