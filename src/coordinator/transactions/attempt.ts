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
import {
  after,
  andThen,
  Converting,
  finishWith,
  promised,
  startAll,
  type Caller,
} from "../engine/caller.ts";
import {
  commitRecordOf,
  forgetCommit,
  leaveToRecovery,
  releaseCommitted,
} from "../intents/resolve.ts";
import { runStep, startStep, type StepModules } from "../intents/steps.ts";
import { KeyLockedError } from "../forwarding/forward.ts";
import { keysBeforeLock, lockSecondaries, type LockCaller, type LockMode } from "./lock-order.ts";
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
  /** Runs when all keys are locked, for an atomic read. A commit proves that they stayed locked. */
  readonly whileLocked: (() => Promise<void>) | undefined;
}

export interface AttemptModules extends StepModules {
  readonly admission: Pick<Admission, "runInBackground">;
}

/**
 * One attempt to lock the keys of a transaction and to commit it. A request may make several (`run-transaction.ts`). An
 * "earlier attempt" is any with the same write id, whether of this request or of another that the client has sent.
 *
 * It is a state machine, which the results of its steps advance: `start` locks the primary, then come
 * `#lockSecondaries`, `#onLocked`, `#commit`, `#onCommitResult` and `#complete`. Every path leads to `#end`. Waits out
 * of lock order, and the commit of a ticket, which may wait too, are `async`.
 */
export class Attempt implements Caller<AttemptEnd> {
  /** Whether it may have committed, however it ends. */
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
  readonly #whileLocked: AttemptOptions["whileLocked"];
  /** undefined unless it is running. */
  #caller: Caller<AttemptEnd> | undefined;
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
  #fastestLockMs = Infinity;
  #preparing: Promise<void> | undefined;
  /** What each locked key of a full bucket would add to it. */
  readonly #growthBytes = new Map<RecordKey, number>();

  constructor(
    { name, patienceMs, releaseMs, restarts, strategy, whileLocked }: AttemptOptions,
    plan: TransactionPlan,
    modules: AttemptModules,
  ) {
    this.#strategy = strategy;
    this.#whileLocked = whileLocked;
    this.#id = `${strategy.order === "wide" ? wideName(plan.beganAtMs, name) : name}/`;
    this.#patienceMs = patienceMs;
    this.#restarts = restarts;
    this.releaseMs = releaseMs;
    this.#plan = plan;
    this.#modules = modules;
  }

  /** It fails with a KvError if a key is unavailable, or stays locked for too long. */
  start(caller: Caller<AttemptEnd>): void {
    const { primary, claim, order } = this.#strategy;
    this.#caller = caller;
    const mode = claim === "try" ? "try" : "wait";
    const onPrimary = this.#unlessEnded(() => this.#lockSecondaries());
    const distant = this.#restarts === 0 && order === "parallel" ? this.#distantSecondaries() : [];
    if (distant.length === 0) return this.#lock(primary, mode, onPrimary);
    const locking = promised<AttemptEnd | undefined>((onEnd) => this.#lock(primary, mode, onEnd));
    this.#preparing = prepareAhead(distant, locking, this.#plan, this.#modules);
    // It is awaited only when the attempt ends.
    this.#preparing.catch(() => undefined);
    finishWith(locking, onPrimary);
  }

  resolve(end: AttemptEnd): void {
    this.#end((caller) => caller.resolve(end));
  }

  reject(error: unknown): void {
    this.#end((caller) => caller.reject(error));
  }

  /**
   * Drops the attempt's intents, and then reports. Invariant: once it may have committed, it drops none here, because a
   * secondary would lose its part of the transaction.
   */
  #end(report: (caller: Caller<AttemptEnd>) => void): void {
    const caller = this.#caller;
    assert(caller !== undefined, "an attempt ends once");
    this.#caller = undefined;
    const onReleased = (): void => {
      const preparing = this.#preparing;
      if (preparing === undefined) return report(caller);
      after(
        this.#modules.admission.runInBackground(() => preparing),
        () => report(caller),
        caller,
      );
    };
    if (this.mayHaveCommitted) onReleased();
    else this.#release([...this.#possiblyLocked], andThen(onReleased, caller));
  }

  /** A caller of locks that goes on with `next` if they are all placed. */
  #unlessEnded(next: () => void): LockCaller {
    return andThen((end) => (end === undefined ? next() : this.resolve(end)), this);
  }

  #onLocked(): void {
    const { buggify, clock } = this.#modules;
    checkNetGrowth(this.#growthBytes);
    const onReady = (): void => {
      if (!buggify("pause-before-commit")) return this.#commit();
      // Fault injection in simulations: a slow coordinator, which uses up most of its time while it holds the locks.
      const pauseMs = Math.max(0, (this.#plan.locksUntil - clock.now()) * 0.9);
      after(sleep(clock, pauseMs), () => this.#commit(), this);
    };
    if (this.#whileLocked === undefined) onReady();
    else after(this.#whileLocked(), onReady, this);
  }

  /** A commit that the deadline cuts short has an unknown outcome, whereas an abort is certain. */
  #isTooLateToCommit(): boolean {
    const { anchor, locksUntil, participants, until } = this.#plan;
    const now = this.#modules.clock.now();
    if (now < locksUntil || anchor === undefined || participants.length === 1) return false;
    return until - now < FINISHING_STEPS * this.#fastestLockMs;
  }

  #lockSecondaries(): void {
    const lock = (participant: Participant, mode: LockMode, caller: LockCaller): void => {
      if (mode !== "wait-once") return this.#lockSecondary(participant, mode, caller);
      const locking = promised<AttemptEnd | undefined>((onEnd) =>
        this.#lockSecondary(participant, mode, onEnd),
      );
      finishWith(
        this.#outOfOrder(locking, () => this.#conflictAfterAbort()),
        caller,
      );
    };
    const onEnd = this.#unlessEnded(() => this.#onLocked());
    lockSecondaries(this.#plan.participants, this.#strategy, lock, onEnd);
  }

  #lockSecondary(participant: Participant, mode: LockMode, caller: LockCaller): void {
    const reject = (error: unknown): void => {
      if (error instanceof KeyLockedError && this.#givesUp(mode))
        return caller.resolve(this.#conflictAt(participant));
      this.#hasFailed = true;
      caller.reject(error);
    };
    this.#lock(participant, mode, { resolve: (end) => caller.resolve(end), reject });
  }

  #distantSecondaries(): readonly Participant[] {
    return this.#plan.participants.filter(
      (one) =>
        one !== this.#strategy.primary &&
        one.write !== undefined &&
        hasDistantQuorum(one, this.#modules.replicas),
    );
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

  /** Places the attempt's lock or ticket on one key. */
  #lock(participant: Participant, mode: LockMode, caller: LockCaller): void {
    const { primary, claim } = this.#strategy;
    const { anchor, beganAtMs, configVersion, contentHash, locksUntil, span, until } = this.#plan;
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
    const onResult = new Converting(caller, (result: StepResult) => {
      const { intent } = result;
      if (intent !== undefined && intent.kind !== "committed" && intent.id.startsWith(this.#id)) {
        this.#noteLock(participant, intent, result.growthBytes, sentAt);
        return undefined;
      }
      if (!mayStillRun) this.#possiblyLocked.delete(participant);
      return this.#refusalIn(result, participant) ?? this.#conflictAt(participant, result);
    });
    startStep({ key, step, write, afterWait }, scope, this.#modules, onResult);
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

  #commit(): void {
    if (this.#isTooLateToCommit()) throw outOfTime();
    const { clock } = this.#modules;
    const { primary, claim } = this.#strategy;
    const others = this.#plan.participants.filter((one) => one !== primary);
    // The commit record lists only the written keys. The locks of keys that were only checked are just released.
    const secondaries = others.filter(({ write }) => write).map(({ key }) => keyTextOf(key));
    this.mayHaveCommitted = true;
    const step = { kind: "commit", id: this.#id, timestamp: this.#timestamp, secondaries } as const;
    const sentAt = clock.now();
    const onResult = andThen((result: StepResult) => {
      if (claim !== "ticket") this.commitMs = clock.now() - sentAt;
      this.#onCommitResult(step, result, others);
    }, this);
    if (claim === "ticket") finishWith(this.#redeem(step), onResult);
    else startStep({ key: primary.key, step }, this.#plan, this.#modules, onResult);
  }

  #onCommitResult(step: CommitStep, result: StepResult, others: readonly Participant[]): void {
    const { primary, claim } = this.#strategy;
    const record = commitRecordOf(step.id, result.intent);
    // Only written secondaries need a commit record. Without any, none is stored, and `isApplied` is the only proof.
    if (record === undefined && !result.isApplied)
      return this.#release(
        others,
        andThen(() => this.resolve({ kind: "lost" }), this),
      );
    if (record === undefined && claim === "ticket") {
      assert(step.secondaries.length > 0, "the commit of a ticket leaves a commit record");
      // The ticket was still there, and was removed. So no copy of the commit step has succeeded, or ever will.
      this.mayHaveCommitted = false;
      this.#possiblyLocked.delete(primary);
      return this.resolve(
        this.#refusalIn(result, primary) ?? { kind: "conflict", obstacle: "commit" },
      );
    }
    // Listings, the change feed and mirrors do not see versions that are only staged. So the transaction is
    // acknowledged only once every key has its new version.
    const checked = others.filter(({ write }) => write === undefined);
    const timestamp = record?.timestamp ?? step.timestamp;
    const parts = [(onEnd: Caller<void>) => this.#release(checked, onEnd)];
    if (record !== undefined) parts.push((onEnd) => this.#complete(record, onEnd));
    startAll(parts, (start, onEnd: Caller<void>) => start(onEnd), {
      resolve: () => this.resolve({ kind: "committed", timestamp }),
      reject: (error) => this.reject(asUnconfirmed(error)),
    });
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
        const others = plan.participants.filter((one) => one !== primary);
        await promised<void>((caller) => this.#release(others, caller));
        return { isApplied: true };
      });
    } catch (error) {
      if (!(error instanceof KeyLockedError)) throw error;
      return runStep({ key, step: { kind: "release", id: commit.id } }, plan, modules);
    }
  }

  #complete(record: CommitRecord, caller: Caller<void>): void {
    const [plan, modules] = [this.#plan, this.#modules];
    const forget = () => forgetCommit(this.#strategy.primary.key, record, plan, modules);
    const onReleased = (): void => finishWith(modules.admission.runInBackground(forget), caller);
    releaseCommitted(record, plan, modules, andThen(onReleased, caller));
  }

  /** Drops this attempt's intents. A step that fails is ignored: the key's replicas resolve what it leaves. */
  #release(participants: readonly Participant[], caller: Caller<void>): void {
    const { clock } = this.#modules;
    const step = { kind: "release", id: this.#id } as const;
    const sentAt = clock.now();
    const release = ({ key }: Participant, onEnd: Caller<unknown>): void =>
      finishWith(runStep({ key, step }, this.#plan, this.#modules).catch(leaveToRecovery), onEnd);
    const onReleased = (): void => void (this.releaseMs = clock.now() - sentAt);
    startAll(participants, release, new Converting(caller, onReleased));
  }
}

function asUnconfirmed(error: unknown): unknown {
  if (!(error instanceof KvError)) return error;
  const detail = `the transaction has committed, but not all of its keys have confirmed it: ${error.message}`;
  return new KvError("write-unknown", detail, {}, { cause: error });
}

export function outOfTime(): KvError {
  const detail = "the transaction timed out while it waited for its keys; retry";
  return new KvError("overloaded", detail);
}
