import { assert } from "../../../core/assert.ts";
import type { KvError } from "../../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import type { WritePurpose } from "../../../core/limits/free-space.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import {
  addsWriteId,
  waitsForIntents,
  type Step,
} from "../../../core/messages/transaction-step.ts";
import { reserveWriteOf } from "../../../core/usage/reserve-writes.ts";
import { findRecent } from "../../../core/version/recent-writes.ts";
import { blockersOf, type LockState } from "../../../core/version/strong/intent-list.ts";
import { locksKey, withoutStaged } from "../../../core/version/strong/intent.ts";
import type { StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Version } from "../../../core/version/version.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import type { AssignedTimestamp } from "../../quorum/assign-timestamp.ts";
import {
  failureOf,
  type Applied,
  type BatchModules,
  type OperationBatch,
} from "./operation-batch.ts";
import { nextTimestamp, type Prepared } from "./prepared.ts";
import type { RegisterHistory } from "./register-history.ts";
import { StepEvaluator, type Effect } from "./step-effect.ts";

type Register = Pick<Prepared, "intents" | "registerValue">;

interface Member {
  readonly plan: SequencerPlan;
  readonly step: Step;
  readonly evaluator: StepEvaluator;
  /** The effect in the latest round. */
  effect: Effect;
  /** Set once a replica may have accepted its change. */
  mayBeApplied: boolean;
}

/**
 * The CASPaxos change function for steps of different transactions on one key. Each Paxos round calls it with the
 * register that the prepare phase has found (`prepared`), and with that register's version unless it is deleted or
 * expired (`live`). A failed round is repeated, so the effects may be computed several times.
 *
 * Invariant: each step has the effect that it would have in a proposal of its own, after those of the steps before it.
 * Where that is not known, because the value might have expired in between, the step is blocked and runs again.
 */
export class StepBatch implements OperationBatch {
  readonly preparePurpose: WritePurpose;
  /** The write ids that the prepare phase looks up in the write histories. */
  readonly writes: readonly SequencerPlan[];
  readonly addedIdsMax: number;
  readonly responsesIfPrepared: readonly SequencerResponse[] | undefined;
  readonly #members: readonly Member[];
  /** Whether the latest round found the value due to expire, but locked. */
  #isDue: boolean | undefined;

  constructor(plans: readonly SequencerPlan[], modules: BatchModules) {
    const members = plans.map((plan): Member => {
      const { step } = plan;
      assert(step !== undefined, "steps are combined only with steps");
      const evaluator = new StepEvaluator(plan, step, modules);
      return { plan, step, evaluator, effect: {}, mayBeApplied: false };
    });
    this.#members = members;
    // A nearly full disk or a read-only mirror may refuse a new intent, but must accept the end of one. They refuse the
    // purpose `client` and accept `repair`, so only the `lock` of a written key is a `client` write. Some writes, such
    // as deletes, may use the disk's reserve (`reserveWriteOf`). A replica recognises a delete in an accept request,
    // but a prepare request has no record, so these writes prepare as `repair`.
    const needsSpace = members.some(
      ({ plan, step }) => beginsWrite(step) && reserveWriteOf(plan.write) === undefined,
    );
    this.preparePurpose = needsSpace ? "client" : "repair";
    this.writes = plans.filter(({ step }) => step !== undefined && looksUpWriteId(step));
    this.addedIdsMax = members.reduce((sum, { step }) => sum + Number(addsWriteId(step)), 0);
    if (members.every(({ step }) => step.kind === "query" && step.onlyPrepares === true))
      this.responsesIfPrepared = members.map(() => ({
        kind: "step",
        result: { isApplied: false },
      }));
  }

  /**
   * The purpose of the accept phase. A `lock` that is blocked or whose check fails only proposes the register's value
   * again, so it keeps the purpose of its prepare phase.
   */
  get purpose(): WritePurpose {
    const isWrite = this.#members.some(
      ({ step, effect }) => beginsWrite(step) && effect.change !== undefined,
    );
    return isWrite ? "client" : this.preparePurpose;
  }

  /** Whether the proposer may skip the proposal. It also sets the effects that `responses` then reports. */
  changesNothing(prepared: Prepared, live: Version | undefined): boolean {
    // `prepared` may be remembered from an earlier round. To skip the proposal, the proposer only checks that a
    // majority still has its digest. That proves nothing for an empty register, since all have the same digest. Say an
    // intent was since placed on n1 and n2, and its removal has reached only n2. n2 and n3 both look empty, but a later
    // prepare phase on n1 and n3 finds the intent, which may still commit.
    if (prepared.registerValue === undefined && prepared.intents.length === 0) return false;
    this.#isDue = prepared.isDue;
    for (const member of this.#members) {
      member.effect = member.evaluator.effectOn(prepared, live);
      if (member.effect.change !== undefined) return false;
    }
    return true;
  }

  apply(
    prepared: Prepared,
    found: Version | undefined,
    assigned: AssignedTimestamp,
  ): Applied | undefined {
    this.#isDue = prepared.isDue;
    let register = prepared;
    let live = found;
    let { timestamp } = assigned;
    for (const member of this.#members) {
      member.effect = member.evaluator.effectOn(register, live);
      const applied = member.effect.change?.({ timestamp, latest: assigned.latest });
      if (applied === undefined) continue;
      const { registerValue, intents = register.intents } = applied;
      assertStep(register, { registerValue, intents }, timestamp);
      // Usually there is one step, and nothing needs the register after it.
      if (member === this.#members.at(-1)) return { registerValue, intents };
      const isDue = mayBeDue(register, { registerValue, intents });
      register = { ...prepared, registerValue, intents, isDue, history: historyAfter(prepared) };
      live = registerValue?.isDeleted === false ? registerValue.version : undefined;
      timestamp = nextTimestamp(register, timestamp);
    }
    if (register === prepared) return undefined;
    return { registerValue: register.registerValue, intents: register.intents };
  }

  /** Called if a replica may have accepted the proposal, so that a failure must report an unknown outcome. */
  markUnknown(): void {
    for (const member of this.#members) member.mayBeApplied ||= member.effect.change !== undefined;
  }

  responses({ intents }: StrongRecord): readonly SequencerResponse[] {
    const locks = { intents, isDue: this.#isDue };
    return this.#members.map((member) => responseOf(member, locks));
  }

  failures(error: KvError): readonly SequencerResponse[] {
    return this.#members.map(({ plan, mayBeApplied }) =>
      failureOf({ plan, unknownSince: undefined }, error, mayBeApplied ? "unknown" : "not-applied"),
    );
  }
}

/** What every step preserves, in whatever order and however often the steps arrive. */
function assertStep(before: Register, after: Register, assigned: HlcTimestamp): void {
  const version = before.registerValue?.timestamp ?? NO_TIMESTAMP;
  assert(assigned > version, "a step's timestamp is above the key's version");
  const addedIntents = after.intents.length - before.intents.length;
  assert(Math.abs(addedIntents) <= 1, "a step adds or removes only its own intent");
  if (after.registerValue === before.registerValue) return;
  assert(!after.intents.some(locksKey), "a locked value stays until its lock is released");
  const next = after.registerValue?.timestamp ?? NO_TIMESTAMP;
  assert(next >= version, "a step never replaces a version with an older one");
}

function beginsWrite(step: Step): boolean {
  return step.kind === "lock" && step.writes;
}

function looksUpWriteId(step: Step): boolean {
  if (step.kind === "commit") return step.redeems !== undefined;
  return step.kind === "reject" || beginsWrite(step);
}

/**
 * Only `Proposal` judges expiry, once per round. Its verdict does not cover a new TTL, nor a value that has lost its
 * last lock. An increment on top of such a value could be acknowledged, and vanish with it at once.
 */
function mayBeDue(before: Prepared, { registerValue, intents }: Register): boolean {
  if (registerValue?.expires !== true) return false;
  const isUnlocked = before.intents.some(locksKey) && !intents.some(locksKey);
  const hasNewTtl = registerValue.version.expiresAt !== before.registerValue?.version.expiresAt;
  return before.isDue === true || isUnlocked || hasNewTtl;
}

/** Also finds the write ids that earlier steps of this proposal have evicted, which no write history has yet. */
function historyAfter({ registerValue, history }: Prepared): RegisterHistory {
  return (plan) => {
    const listed = registerValue && findRecent(registerValue.recent, plan.write.identity.idHash);
    if (listed === undefined) return history(plan);
    return { kind: "applied", write: { ...listed, isDecided: true } };
  };
}

function responseOf({ step, evaluator, effect }: Member, locks: LockState): SequencerResponse {
  const { change, earlier, error, growthBytes, isBlocked = false, rejection } = effect;
  if (error !== undefined) return { kind: "failed", error };
  // `locked` makes the step run again. A `lock` that must not wait gets the other intent, if that is still there.
  const found = isBlocked
    ? blockersOf(evaluator.claim, locks)[0]
    : evaluator.intentIn(locks.intents);
  if (isBlocked && (waitsForIntents(step) || found === undefined)) return { kind: "locked", locks };
  // Another transaction's commit record may list 100 keys, too many for a response that steps share.
  const isOmitted = found === undefined || (isBlocked && found.kind === "committed");
  const intent = isOmitted ? undefined : withoutStaged(found);
  const isApplied = change !== undefined;
  return { kind: "step", result: { intent, isApplied, rejection, earlier, growthBytes }, locks };
}
