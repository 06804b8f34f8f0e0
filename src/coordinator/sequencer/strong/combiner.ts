import { assert } from "../../../core/assert.ts";
import { TurnoverMap } from "../../../core/limits/turnover-map.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import { reserveWriteOf } from "../../../core/usage/reserve-writes.ts";
import { RECENT_MAX } from "../../../core/version/recent-writes.ts";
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
  /** Acquires the key's lock in time for this plan, or rejects with a KvError. */
  readonly lock: (plan: SequencerPlan) => (() => void) | Promise<() => void>;
}

/** An operation in a group, and how its promise is settled. */
interface Member {
  readonly plan: SequencerPlan;
  readonly resolve: (response: SequencerResponse) => void;
  readonly reject: (error: unknown) => void;
}

interface Group {
  readonly leader: SequencerPlan;
  /** The leader, and then the joiners, which leave the wait for the key's lock to it. */
  members: Member[];
  /** How many of them may add a write id. */
  writes: number;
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
 *
 * Deadlines: a wait for the lock, or a proposal before its accept phase, gives up after half of the remaining time, so
 * that the coordinator can still try another replica. With 2 s left, `halve` makes a deadline pass in 1 s and
 * `restoreFullTimeout` undoes that; `endsAt` never moves. A plan arrives halved. A joiner is extended, because its
 * leader's deadline limits the wait. It is halved again when its own deadline is to limit a wait or a proposal.
 */
export class Combiner {
  readonly #modules: CombinerModules;
  /** The groups that can still be joined: per key, one for each kind of batch. */
  readonly #openIncrements = new TurnoverMap<string, Group>();
  readonly #openOthers = new TurnoverMap<string, Group>();
  readonly #openSteps = new TurnoverMap<string, Group>();
  /** Apart from the other steps, because a full disk refuses tickets and staged writes, but must accept releases. */
  readonly #openClaims = new TurnoverMap<string, Group>();
  /** The groups that have their lock. They stay open until the running code returns, for the rest of a batch. */
  #ready: { readonly group: Group; readonly unlock: () => void }[] = [];

  constructor(modules: CombinerModules) {
    this.#modules = modules;
  }

  /** Runs the operation, alone or in a group. */
  sequence(plan: SequencerPlan): Promise<SequencerResponse> {
    return new Promise((resolve, reject) => this.#enter({ plan, resolve, reject }));
  }

  #enter(member: Member): void {
    const { plan } = member;
    const open = isCombinable(plan) ? this.#openGroupsFor(plan) : undefined;
    const group = open?.get(plan.keyId);
    if (group === undefined || !this.#canJoin(group, plan)) return this.#lead(member, open);
    if (isWrite(plan)) group.writes += 1;
    plan.deadline.restoreFullTimeout();
    group.members.push(member);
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
    const { endsAt } = plan.deadline;
    const spreadMs = Math.abs(endsAt - leader.deadline.endsAt);
    return spreadMs <= (endsAt - this.#modules.clock.now()) * DEADLINE_SPREAD_MAX;
  }

  /** @param open where others find the group; undefined if the operation runs alone */
  #lead(member: Member, open?: TurnoverMap<string, Group>): void {
    const { plan: leader } = member;
    const writes = isWrite(leader) ? 1 : 0;
    const group: Group = { leader, members: [member], writes };
    open?.set(leader.keyId, group);
    const lock = this.#modules.lock(leader);
    if (lock instanceof Promise) {
      void lock.then(
        (unlock) => this.#propose(group, unlock),
        (error: unknown) => this.#disband(group, error),
      );
    } else if (this.#ready.push({ group, unlock: lock }) === 1)
      void Promise.resolve().then(() => this.#proposeReady());
  }

  #proposeReady(): void {
    const ready = this.#ready;
    this.#ready = [];
    for (const { group, unlock } of ready) void this.#propose(group, unlock);
  }

  /** The leader did not get the lock. The others may have more time left than it had. */
  #disband(group: Group, error: unknown): void {
    this.#close(group);
    const [leader, ...joined] = group.members;
    for (const member of joined) {
      member.plan.deadline.halve();
      this.#enter(member);
    }
    leader?.reject(error);
  }

  /** Never rejects: a bug fails the group's members. */
  async #propose(group: Group, unlock: () => void): Promise<void> {
    this.#close(group);
    const plans = group.members.map(({ plan }) => plan);
    // The proposal runs on the latest deadline, so that one client's short timeout does not fail the others. A joiner's
    // was extended, so it must be halved again.
    const plan = plans.reduce((a, b) => (b.deadline.endsAt > a.deadline.endsAt ? b : a));
    if (plan !== group.leader) plan.deadline.halve();
    try {
      let responses: readonly SequencerResponse[];
      try {
        responses = await this.#modules.proposer.propose(plan, this.#batchOf(plans));
      } finally {
        unlock();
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
    members.forEach((member, at) => {
      const { action, deadline, step } = member.plan;
      const response = responseAt(responses, at);
      const isFailedRead = response.kind === "failed" && action === "read" && step === undefined;
      if (!isFailedRead || writes === 0 || deadline.passed) return member.resolve(response);
      deadline.halve();
      this.#lead(member);
    });
  }

  #openGroupsFor(plan: SequencerPlan): TurnoverMap<string, Group> {
    if (plan.step !== undefined)
      return plan.action === "write" ? this.#openClaims : this.#openSteps;
    return isIncrement(plan) ? this.#openIncrements : this.#openOthers;
  }

  /** Takes no further joiners, and rejects those whose deadline has passed. */
  #close(group: Group): void {
    const open = this.#openGroupsFor(group.leader);
    if (open.get(group.leader.keyId) === group) open.delete(group.leader.keyId);
    if (group.members.length === 1) return;
    const now = this.#modules.clock.now();
    group.members = group.members.filter(({ plan, resolve }) => {
      // `passed` may wait for a timer that is late, so the clock is checked too.
      if (plan === group.leader || (!plan.deadline.passed && now < plan.deadline.endsAt))
        return true;
      const error = notSequenced(plan, "is still busy with earlier writes of the key");
      resolve({ kind: "failed", error });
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
  if (isOptimistic(step)) return reserveWriteOf(plan) === undefined;
  if (step !== undefined) return step.kind !== "reject" && claimOf(step) !== "exclusive";
  return plan.condition === undefined || !isIncrement(plan);
}

function isWrite({ action, step }: SequencerPlan): boolean {
  return step === undefined ? action === "write" : addsWriteId(step);
}

function isIncrement(plan: SequencerPlan): plan is IncrementPlan {
  return plan.update?.kind === "increment" && plan.action === "write" && plan.step === undefined;
}

function responseAt(responses: readonly SequencerResponse[], at: number): SequencerResponse {
  const response = responses[at];
  assert(response !== undefined, "every member of a batch has a response");
  return response;
}
