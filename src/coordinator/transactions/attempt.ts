import { assert } from "../../core/assert.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { CommitStep, LockStep, StepResult } from "../../core/messages/transaction-step.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { checkNetGrowth } from "../../core/usage/quota.ts";
import {
  keyTextOf,
  wideName,
  type CommitRecord,
  type PendingIntent,
  type Ticket,
} from "../../core/version/strong/intent.ts";
import { sleep, type Instant } from "../../ports/clock.ts";
import type { Admission } from "../admission/admission.ts";
import { awaitAll } from "../await-all.ts";
import {
  commitRecordOf,
  forgetCommit,
  leaveToRecovery,
  releaseCommitted,
} from "../intents/resolve.ts";
import { runStep, type StepModules } from "../intents/steps.ts";
import { KeyLockedError } from "../forwarding/forward.ts";
import { keysBeforeLock, lockSecondaries, type LockMode } from "./lock-order.ts";
import type { AttemptEnd, Participant, TransactionPlan } from "./plan.ts";
import { hasDistantQuorum, prepareAhead } from "./prepare-ahead.ts";
import type { Strategy } from "./strategy.ts";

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
//    moment. A primary with a ticket is not locked, so the commit step itself evaluates its increment.
// 3. The commit record stays until every key has its new version (`forgetCommit`).
//
// Take a transfer from the key `alice`, the primary, to `bob`. Without the first rule, `bob` could be locked while the
// lock of `alice` is delayed. A write that waits for `bob` finds no intent on `alice`, and drops the one on `bob`. Then
// the delayed lock arrives and the transaction commits: `alice` is debited, and `bob` is never credited. Without the
// third rule, the same write could find `alice` without the commit record, take the transaction for aborted, and drop
// the credit too.

/** A first attempt waits out of lock order for as long as this many of its steps take. Holders need about three. */
const OUT_OF_ORDER_STEPS = 4;
const OUT_OF_ORDER_MS_MIN = 10;
/** The commit and the releases each take a forward, a wait behind another proposal, and their own. */
const FINISHING_STEPS = 6;

interface AttemptOptions {
  /** Unique among all attempts of all nodes. */
  readonly name: string;
  /** How long others wait for its intents before they abort it. */
  readonly patienceMs: number;
  /** How many attempts the request has made before. */
  readonly restarts: number;
  /** The previous attempt's {@link Attempt.releaseMs}, or 0. */
  readonly releaseMs: number;
  readonly strategy: Strategy;
}

export interface AttemptModules extends StepModules {
  readonly admission: Pick<Admission, "inflight">;
}

/**
 * One attempt to lock the keys of a transaction and to commit it. A request may make several (`run-transaction.ts`). An
 * "earlier attempt" is any with the same write id, whether of this request or of another that the client has sent.
 */
export class Attempt {
  /** Whether it may have committed, whatever `run` returns or throws. */
  mayHaveCommitted = false;
  /** The anchor has ruled out an earlier commit. Otherwise a check may have failed only because of its writes. */
  hasNoEarlierCommit = false;
  /** The operations that held when their keys got an intent. */
  readonly passed = new Set<Participant>();
  /** How long the last release took. It waits for no lock, so it shows how slow the slowest key is by itself. */
  releaseMs: number;
  /** How long its commit step took, unless that may have waited for a lock. */
  commitMs: number | undefined;
  readonly #plan: TransactionPlan;
  readonly #modules: AttemptModules;
  readonly #patienceMs: number;
  readonly #restarts: number;
  readonly #strategy: Strategy;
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
  /** A lock has failed for good, so those that still wait give up. */
  #hasFailed = false;
  #runningLocks = 0;
  #fastestLockMs = Infinity;
  #preparing: Promise<void> | undefined;
  /** What each locked key of a full bucket would add to it. */
  readonly #growthBytes = new Map<RecordKey, number>();

  constructor(
    { name, patienceMs, releaseMs, restarts, strategy }: AttemptOptions,
    plan: TransactionPlan,
    modules: AttemptModules,
  ) {
    assert(
      plan.participants.every(({ n }) => n <= strategy.primary.n),
      "no key has more replicas than the primary, which stores the decision",
    );
    this.#strategy = strategy;
    this.#id = `${strategy.order === "wide" ? wideName(plan.beganAtMs, name) : name}/`;
    this.#patienceMs = patienceMs;
    this.#restarts = restarts;
    this.releaseMs = releaseMs;
    this.#plan = plan;
    this.#modules = modules;
  }

  /**
   * @param whileLocked runs when all keys are locked, for an atomic read. A commit proves that they stayed locked.
   * @throws KvError if a key is unavailable, or stays locked for too long
   */
  async run(whileLocked?: () => Promise<void>): Promise<AttemptEnd> {
    const { admission, buggify, clock } = this.#modules;
    try {
      const end = await this.#lockAll();
      if (end !== undefined) return end;
      checkNetGrowth(this.#growthBytes);
      if (whileLocked !== undefined) await whileLocked();
      // Fault injection in simulations: a slow coordinator, which uses up most of its time while it holds the locks.
      if (buggify("pause-before-commit"))
        await sleep(clock, Math.max(0, (this.#plan.locksUntil - clock.now()) * 0.9));
      if (this.#isTooLateToCommit()) throw outOfTime();
      return await this.#commit();
    } finally {
      // Invariant: once it may have committed, it drops no intent here, or a secondary would lose its part of the
      // transaction.
      if (!this.mayHaveCommitted) await this.#release([...this.#possiblyLocked]);
      const preparing = this.#preparing;
      if (preparing !== undefined) await admission.inflight.runInBackground(() => preparing);
    }
  }

  /** A commit that the deadline cuts short has an unknown outcome, whereas an abort is certain. */
  #isTooLateToCommit(): boolean {
    const { anchor, locksUntil, participants, until } = this.#plan;
    const now = this.#modules.clock.now();
    if (now < locksUntil || anchor === undefined || participants.length === 1) return false;
    return until - now < FINISHING_STEPS * this.#fastestLockMs;
  }

  /** @returns undefined if all keys are locked */
  async #lockAll(): Promise<AttemptEnd | undefined> {
    const { primary, claim, order } = this.#strategy;
    const primaryLock = this.#lock(primary, claim === "try" ? "try" : "wait");
    if (this.#restarts === 0 && order === "parallel") this.#prepareSecondaries(primaryLock);
    const primaryEnd = await primaryLock;
    if (primaryEnd !== undefined) return primaryEnd;
    return await lockSecondaries(this.#plan.participants, this.#strategy, (participant, mode) => {
      const locking = this.#lock(participant, mode);
      return mode === "wait-once"
        ? this.#outOfOrder(locking, () => this.#conflictAfterAbort())
        : locking;
    });
  }

  #prepareSecondaries(primaryLock: Promise<unknown>): void {
    const distant = this.#plan.participants.filter(
      (one) =>
        one !== this.#strategy.primary &&
        one.write !== undefined &&
        hasDistantQuorum(one, this.#modules.replicas),
    );
    if (distant.length === 0) return;
    this.#preparing = prepareAhead(distant, primaryLock, this.#plan, this.#modules);
    // It is awaited only when the attempt ends.
    this.#preparing.catch(() => undefined);
  }

  /**
   * Awaits a step whose key's holder may be waiting for this attempt. If it takes too long, the attempt aborts itself
   * to break that cycle. Each restart allows more time, in case the holders are merely slow.
   *
   * @param ifAborted gives the result instead of the step
   */
  async #outOfOrder<T>(step: Promise<T>, ifAborted: () => Promise<T>): Promise<T> {
    const stepsMs = OUT_OF_ORDER_STEPS * this.#fastestLockMs;
    const firstMs = Math.max(OUT_OF_ORDER_MS_MIN, stepsMs, this.releaseMs);
    let result = step;
    const timer = this.#modules.clock.after(firstMs * (1 + this.#restarts / 2), () => {
      result = this.#abort().then((isAborted) => (isAborted ? ifAborted() : step));
      // It is awaited only after the step.
      result.catch(() => undefined);
    });
    // Even after an abort, or a lock could be placed after the attempt's last release.
    await Promise.allSettled([step]);
    timer.cancel();
    return result;
  }

  /** If another transaction has taken the primary at once, it was waiting for it. */
  async #conflictAfterAbort(): Promise<AttemptEnd> {
    const query = { key: this.#strategy.primary.key, step: { kind: "query" } } as const;
    const found = await runStep(query, this.#plan, this.#modules).catch(leaveToRecovery);
    return { kind: "conflict", obstacle: found?.intent === undefined ? "earlier-key" : "primary" };
  }

  /** @returns true if the primary's intent was still there, so that the attempt has not committed, and never will */
  async #abort(): Promise<boolean> {
    const { primary } = this.#strategy;
    const release = { key: primary.key, step: { kind: "release", id: this.#id } } as const;
    const result = await runStep(release, this.#plan, this.#modules).catch(leaveToRecovery);
    return result?.isApplied === true;
  }

  /** Whether a lock that has waited in vain is not sent again. */
  #givesUp(mode: LockMode): boolean {
    return mode === "wait-once" || this.#hasFailed;
  }

  /** @returns undefined if the key has the attempt's lock or ticket now */
  async #lock(participant: Participant, mode: LockMode): Promise<AttemptEnd | undefined> {
    const { primary, claim } = this.#strategy;
    const { anchor, beganAtMs, configVersion, contentHash, locksUntil, span, until } = this.#plan;
    this.#assertMayLock(participant, mode);
    const { key, condition, write } = participant;
    const step: LockStep = {
      kind: "lock",
      id: this.#id,
      primary: participant === primary ? undefined : keyTextOf(primary.key),
      condition,
      writes: write !== undefined,
      reportsGrowth: write?.mustNotGrow,
      isAnchor: participant === anchor,
      contentHash,
      configVersion,
      patienceMs: this.#patienceMs,
      waitsSinceMs: mode === "try" ? undefined : beganAtMs,
      isTicket: participant === primary && claim === "ticket" ? true : undefined,
    };
    // A `try` is repeated only if its group has left it behind. The original may then still get the key.
    let mayStillRun = false;
    const afterWait = (): LockStep | undefined => {
      mayStillRun = mode === "try";
      if (this.#givesUp(mode)) return undefined;
      return mode === "wound" ? { ...step, wounds: true } : step;
    };
    this.#possiblyLocked.add(participant);
    const scope = {
      configVersion,
      until,
      triesUntil: locksUntil,
      firstTryMs: this.#plan.firstTryMs,
      span,
      parent: this.#plan.parent,
    };
    const sentAt = this.#modules.clock.now();
    let result: StepResult;
    this.#runningLocks += 1;
    try {
      result = await runStep({ key, step, write, afterWait }, scope, this.#modules);
    } catch (error) {
      if (error instanceof KeyLockedError && participant !== primary && this.#givesUp(mode))
        return this.#conflictAt(participant);
      this.#hasFailed = true;
      throw error;
    } finally {
      this.#runningLocks -= 1;
    }
    const { intent } = result;
    if (intent !== undefined && intent.kind !== "committed" && intent.id.startsWith(this.#id)) {
      this.#noteLock(participant, intent, result.growthBytes, sentAt);
      return undefined;
    }
    if (!mayStillRun) this.#possiblyLocked.delete(participant);
    return this.#refusalIn(result, participant) ?? this.#conflictAt(participant, result);
  }

  #assertMayLock(participant: Participant, mode: LockMode): void {
    const { primary, claim } = this.#strategy;
    assert(!this.mayHaveCommitted, "no key is locked after the commit step");
    if (participant === primary) return;
    assert(this.passed.has(primary), "the primary's intent is chosen before any other is placed");
    if (mode !== "wait") return;
    const { participants } = this.#plan;
    const lastLocked = participants.findLastIndex(
      (one) => this.passed.has(one) && (one !== primary || claim !== "ticket"),
    );
    assert(lastLocked < participants.indexOf(participant), "unlimited waits follow the lock order");
  }

  #noteLock(
    participant: Participant,
    intent: PendingIntent | Ticket,
    growthBytes: number | undefined,
    sentAt: Instant,
  ): void {
    this.#id = intent.id;
    this.passed.add(participant);
    this.#fastestLockMs = Math.min(this.#fastestLockMs, this.#modules.clock.now() - sentAt);
    // A ticket proves nothing: an earlier attempt may have one too, and commit with it.
    if (intent.kind === "ticket") return;
    if (growthBytes !== undefined) this.#growthBytes.set(participant.key, growthBytes);
    // The anchor is locked only if it knows of no earlier attempt.
    this.hasNoEarlierCommit ||= participant === this.#plan.anchor;
    if (intent.writes && intent.timestamp > this.#timestamp) this.#timestamp = intent.timestamp;
  }

  /** Why the key has refused a lock, or the commit of a ticket; undefined if it was only busy. */
  #refusalIn({ earlier, rejection }: StepResult, { index }: Participant): AttemptEnd | undefined {
    const isRepeated = earlier !== undefined && earlier !== "absent";
    this.hasNoEarlierCommit ||= earlier === "absent";
    this.#hasFailed ||= isRepeated || rejection !== undefined;
    if (isRepeated) return { kind: "repeated", earlier };
    return rejection && { kind: "rejected", index, rejection };
  }

  #conflictAt(participant: Participant, result?: StepResult): AttemptEnd {
    if (participant === this.#strategy.primary) return { kind: "conflict", obstacle: "primary" };
    const isEarlier = keysBeforeLock(this.#plan.participants, this.#strategy).includes(participant);
    if (isEarlier && result?.isOnlyChecked === true)
      return { kind: "conflict", obstacle: "checker" };
    return { kind: "conflict", obstacle: isEarlier ? "earlier-key" : "later-key" };
  }

  async #commit(): Promise<AttemptEnd> {
    const [plan, modules, id] = [this.#plan, this.#modules, this.#id];
    const { primary, claim } = this.#strategy;
    assert(this.passed.size === plan.participants.length, "all keys are locked at the commit");
    assert(
      plan.anchor === undefined ||
        this.hasNoEarlierCommit ||
        (claim === "ticket" && primary === plan.anchor),
      "the anchor rules out an earlier commit, at its lock or with its ticket",
    );
    const others = plan.participants.filter((one) => one !== primary);
    // The commit record lists only the written keys. The locks of keys that were only checked are just released.
    const secondaries = others.filter(({ write }) => write).map(({ key }) => keyTextOf(key));
    this.mayHaveCommitted = true;
    const step = { kind: "commit", id, timestamp: this.#timestamp, secondaries } as const;
    const sentAt = modules.clock.now();
    const result = await (claim === "ticket"
      ? this.#redeem(step)
      : runStep({ key: primary.key, step }, plan, modules));
    if (claim !== "ticket") this.commitMs = modules.clock.now() - sentAt;
    const record = commitRecordOf(id, result.intent);
    // Only written secondaries need a commit record. Without any, none is stored, and `isApplied` is the only proof.
    if (record === undefined && !result.isApplied) {
      await this.#release(others);
      return { kind: "lost" };
    }
    if (record === undefined && claim === "ticket") {
      assert(secondaries.length > 0, "the commit of a ticket leaves a commit record");
      // The ticket was still there, and was removed. So no copy of the commit step has succeeded, or ever will.
      this.mayHaveCommitted = false;
      this.#possiblyLocked.delete(primary);
      return this.#refusalIn(result, primary) ?? { kind: "conflict", obstacle: "commit" };
    }
    // Listings, the change feed and mirrors do not see versions that are only staged. So the transaction is
    // acknowledged only once every key has its new version.
    const finishing = [this.#release(others.filter(({ write }) => write === undefined))];
    if (record !== undefined) finishing.push(this.#complete(record));
    try {
      await awaitAll(finishing);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      const detail = `the transaction has committed, but not all of its keys have confirmed it: ${error.message}`;
      throw new KvError("write-unknown", detail, {}, { cause: error });
    }
    return { kind: "committed", timestamp: record?.timestamp ?? step.timestamp };
  }

  /**
   * Commits with a ticket. The counter's holder may be waiting for one of this attempt's keys, so after one wait the
   * ticket is released instead. If a copy of the commit step has succeeded meanwhile, that reports the commit record.
   */
  async #redeem(commit: CommitStep): Promise<StepResult> {
    const [plan, modules] = [this.#plan, this.#modules];
    const { primary } = this.#strategy;
    const { key, write } = primary;
    const redeems = { contentHash: plan.contentHash, isAnchor: primary === plan.anchor };
    const step = { ...commit, redeems };
    try {
      const redeeming = runStep({ key, step, write, afterWait: () => undefined }, plan, modules);
      if (primary === plan.participants.at(-1)) return await redeeming;
      return await this.#outOfOrder(redeeming, async () => {
        await this.#release(plan.participants.filter((one) => one !== primary));
        return { isApplied: true };
      });
    } catch (error) {
      if (!(error instanceof KeyLockedError)) throw error;
      return runStep({ key, step: { kind: "release", id: commit.id } }, plan, modules);
    }
  }

  async #complete(record: CommitRecord): Promise<void> {
    const [plan, modules] = [this.#plan, this.#modules];
    await releaseCommitted(record, plan, modules);
    await modules.admission.inflight.runInBackground(() =>
      forgetCommit(this.#strategy.primary.key, record, plan, modules),
    );
  }

  /** Drops this attempt's intents. A step that fails is ignored: the key's replicas resolve what it leaves. */
  async #release(participants: readonly Participant[]): Promise<void> {
    assert(this.#runningLocks === 0, "no lock step runs during a release, which it could follow");
    const step = { kind: "release", id: this.#id } as const;
    const sentAt = this.#modules.clock.now();
    await awaitAll(
      participants.map(({ key }) =>
        runStep({ key, step }, this.#plan, this.#modules).catch(leaveToRecovery),
      ),
    );
    this.releaseMs = this.#modules.clock.now() - sentAt;
  }
}

export function outOfTime(): KvError {
  const detail = "the transaction timed out while it waited for its keys; retry";
  return new KvError("overloaded", detail);
}
