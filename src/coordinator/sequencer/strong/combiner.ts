import { assert } from "../../../core/assert.ts";
import { TurnoverMap } from "../../../core/limits/turnover-map.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import { reserveWriteOf } from "../../../core/usage/reserve-writes.ts";
import { RECENT_MAX } from "../../../core/version/recent-writes.ts";
import { KEY_BUSY, type HeldLock } from "../lock-key.ts";
import { notSequenced, type SequencerPlan } from "../sequencer-plan.ts";
import { IncrementBatch, type IncrementPlan } from "./increment-batch.ts";
import type { BatchModules, OperationBatch } from "./operation-batch.ts";
import type { Proposer } from "./proposer.ts";
import { WriteBatch } from "./write-batch.ts";
import { StepBatch } from "./step-batch.ts";
import {
  addsWriteId,
  attemptOfStep,
  claimOf,
  isOptimistic,
} from "../../../core/messages/transaction-step.ts";
import { INTENTS_MAX } from "../../../core/version/strong/intent-list.ts";

/**
 * Limit on the operations in one proposal. A counter remembers the write ids of its last 1,024 increments. This is well
 * below that, so that retries are still recognised.
 */
const GROUP_OPERATIONS_MAX = 256;
/**
 * Limit on the puts, deletes and touches in one proposal. A key's Paxos state, its register, lists the ids of its last
 * 16 writes. With 8, a preempted proposal still finds its ids there after a full proposal of another node.
 */
const COMBINED_WRITES_MAX = RECENT_MAX / 2;
/** Except for increments, a joiner's deadline may differ from its leader's by this share of its remaining time. */
const DEADLINE_SPREAD_MAX = 0.25;

interface CombinerModules extends BatchModules {
  readonly proposer: Pick<Proposer, "propose">;
}

/**
 * - `regroup`: the group's leader did not get the lock, and this member may have more time left.
 * - `retry-alone`: a read has failed, perhaps only because a nearly full disk refused the writes in its group.
 */
type Outcome = SequencerResponse | "regroup" | "retry-alone";

/** An operation in a group, and how its promise is settled. */
interface Member {
  readonly plan: SequencerPlan;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: unknown) => void;
}

interface Group {
  readonly leader: SequencerPlan;
  /** The leader, and then the joiners, which leave the wait for the key's lock to it. */
  members: Member[];
  /** How many of them may add a write id. */
  writes: number;
  isClosed: boolean;
}

/**
 * Combines the operations that wait for a `strong` key's lock at its proposer into one Paxos proposal, as group commit
 * does for a log.
 *
 * The first operation to arrive is the leader of a group (no Paxos role) and waits for the lock. Later ones join it
 * until it has the lock. One that does not fit leads a new group, which takes the joiners from then on. Nothing waits
 * for a group to fill. A joiner never times out by itself, or it could report "not applied" and still be proposed.
 *
 * A plan describes one operation: a write, a read, or a repair (propose the current value again to all replicas).
 */
export class Combiner {
  readonly #modules: CombinerModules;
  /** The groups that can still be joined: per key, one for each kind of batch. */
  readonly #openIncrements = new TurnoverMap<string, Group>();
  readonly #openOthers = new TurnoverMap<string, Group>();
  readonly #openSteps = new TurnoverMap<string, Group>();
  /** Apart from the other steps, because a full disk refuses tickets and staged writes, but must accept releases. */
  readonly #openClaims = new TurnoverMap<string, Group>();

  constructor(modules: CombinerModules) {
    this.#modules = modules;
  }

  /** An open group that the operation fits, or else a new one that it leads. The caller must `join` it at once. */
  groupFor(plan: SequencerPlan, mayCombine: boolean): Group {
    const open = mayCombine && isCombinable(plan) ? this.#openGroupsFor(plan) : undefined;
    const found = open?.get(plan.keyId);
    if (found !== undefined && this.#canJoin(found, plan)) return found;
    const group = { leader: plan, members: [], writes: 0, isClosed: false };
    open?.set(plan.keyId, group);
    return group;
  }

  /** Settles after the group's leader has called {@link propose} or {@link disband}. */
  join(group: Group, plan: SequencerPlan): Promise<Outcome> {
    assert(!group.isClosed, "no operation joins a proposal that has begun");
    if (isWrite(plan)) group.writes += 1;
    return new Promise((resolve, reject) => {
      // An array that grows from empty reserves 17 elements, and most groups have one member.
      if (plan === group.leader) group.members = [{ plan, resolve, reject }];
      else group.members.push({ plan, resolve, reject });
    });
  }

  #canJoin({ leader, members, writes }: Group, plan: SequencerPlan): boolean {
    // One proposal has one set of replicas and one write quorum.
    if (plan.configVersion !== leader.configVersion || plan.w !== leader.w) return false;
    if (members.length >= GROUP_OPERATIONS_MAX) return false;
    // Increments have their own, longer list of write ids, so `COMBINED_WRITES_MAX` does not apply to them.
    if (isIncrement(plan)) return true;
    if (isWrite(plan) && writes >= COMBINED_WRITES_MAX) return false;
    if (plan.step !== undefined) {
      if (members.length >= INTENTS_MAX) return false;
      // An id includes the proposal's ballot, so one proposal must not place, remove and again place an intent.
      const attempt = attemptOfStep(plan.step);
      if (members.some((it) => attemptOfStep(it.plan.step) === attempt)) return false;
    }
    // A group waits by its leader's deadline, and proposes by the latest one, so the deadlines must be similar.
    // Otherwise an operation with a short timeout, such as a lock's renewal, could fail too late to try another
    // replica, or be applied long after its client gave up.
    const { endsAt } = plan.opContext.deadline;
    const spreadMs = Math.abs(endsAt - leader.opContext.deadline.endsAt);
    return spreadMs <= (endsAt - this.#modules.clock.now()) * DEADLINE_SPREAD_MAX;
  }

  /** For a leader that did not get the lock. */
  disband(group: Group): void {
    this.#close(group);
    for (const { plan, resolve } of group.members) if (plan !== group.leader) resolve("regroup");
  }

  /** Proposes the group, and releases the lock. Never rejects: a bug fails the group's members. */
  async propose(group: Group, lock: HeldLock): Promise<void> {
    try {
      let responses: readonly SequencerResponse[];
      try {
        this.#close(group);
        const { leader, members, writes } = group;
        assert(
          writes <= COMBINED_WRITES_MAX || isIncrement(leader),
          "a register can list a proposal's write ids",
        );
        const plans = members.map(({ plan }) => plan);
        // The proposal runs on the latest deadline, so that one client's short timeout does not fail the others.
        const plan = plans.reduce(withLaterDeadline);
        const { clock, proposer } = this.#modules;
        const startBy =
          plan === leader ? lock.startBy : plan.opContext.deadline.halfway(clock.now());
        responses = await proposer.propose(plan, this.#batchOf(plans), startBy);
      } finally {
        lock.unlock();
      }
      this.#respond(group, responses);
    } catch (error) {
      for (const member of group.members) member.reject(error);
    }
  }

  #batchOf(plans: readonly SequencerPlan[]): OperationBatch {
    const modules = this.#modules;
    if (plans[0]?.step !== undefined) return new StepBatch(plans, modules);
    const areIncrements = plans.every(isIncrement);
    assert(
      areIncrements || !plans.some(isIncrement),
      "increments share a proposal only with each other",
    );
    if (plans.length > 1) {
      const { combinedOperations } = modules.telemetry.metrics;
      for (const { action } of plans)
        combinedOperations.with(areIncrements ? "increment" : action).add();
    }
    return areIncrements ? new IncrementBatch(plans, modules) : new WriteBatch(plans, modules);
  }

  /**
   * A failed read is retried alone. It may have failed only because of the writes in its group, which a nearly full
   * disk refuses.
   */
  #respond({ members, writes }: Group, responses: readonly SequencerResponse[]): void {
    members.forEach(({ plan, resolve }, at) => {
      const { action, opContext, step } = plan;
      const response = responses[at];
      assert(response !== undefined, "every member of a batch has a response");
      const isFailedRead = response.kind === "failed" && action === "read" && step === undefined;
      resolve(isFailedRead && writes > 0 && !opContext.isPast() ? "retry-alone" : response);
    });
  }

  #openGroupsFor(plan: SequencerPlan): TurnoverMap<string, Group> {
    if (plan.step !== undefined)
      return plan.action === "write" ? this.#openClaims : this.#openSteps;
    return isIncrement(plan) ? this.#openIncrements : this.#openOthers;
  }

  /** Takes no further joiners, and rejects those whose deadline has passed. */
  #close(group: Group): void {
    assert(!group.isClosed, "a group is proposed or disbanded once");
    group.isClosed = true;
    const open = this.#openGroupsFor(group.leader);
    if (open.get(group.leader.keyId) === group) open.delete(group.leader.keyId);
    if (group.members.length === 1) return;
    group.members = group.members.filter(({ plan, resolve }) => {
      if (plan === group.leader || !plan.opContext.isPast()) return true;
      resolve({ kind: "failed", error: notSequenced(plan, KEY_BUSY) });
      return false;
    });
  }
}

/**
 * Repairs are never combined. Nor is a conditional increment: its response reports the register, which other increments
 * in the proposal would change. Nor is an exclusive lock, which would only block the rest of its group, unless it is
 * optimistic and so may well be rejected. A delete stays alone even then, or a full disk would refuse it with the others.
 */
function isCombinable(plan: SequencerPlan): boolean {
  const { action, step } = plan;
  if (action === "repair") return false;
  if (isOptimistic(step)) return reserveWriteOf(plan.write) === undefined;
  if (step !== undefined) return step.kind !== "reject" && claimOf(step) !== "exclusive";
  return plan.write.condition === undefined || !isIncrement(plan);
}

function withLaterDeadline(a: SequencerPlan, b: SequencerPlan): SequencerPlan {
  return b.opContext.deadline.endsAt > a.opContext.deadline.endsAt ? b : a;
}

function isWrite({ action, step }: SequencerPlan): boolean {
  return step === undefined ? action === "write" : addsWriteId(step);
}

function isIncrement(plan: SequencerPlan): plan is IncrementPlan {
  return (
    plan.write.update?.kind === "increment" && plan.action === "write" && plan.step === undefined
  );
}
