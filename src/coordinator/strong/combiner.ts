import { assert } from "../../core/assert.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import { RECENT_MAX } from "../../core/version/recent-writes.ts";
import { notSequenced, type SequencerPlan } from "../key-sequencer.ts";
import { IncrementBatch, type IncrementPlan } from "./increment-batch.ts";
import type { BatchModules } from "./operation-batch.ts";
import type { Proposer } from "./proposer.ts";
import { WriteBatch } from "./write-batch.ts";
import { StepBatch } from "./steps/step-batch.ts";
import { addsWriteId, attemptOfStep, claimOf } from "../../core/messages/transaction-step.ts";
import { INTENTS_MAX } from "../../core/version/strong/intent-list.ts";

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
  /** Acquires the key's lock in time for this plan, or throws a KvError. */
  readonly lock: (plan: SequencerPlan) => (() => void) | Promise<() => void>;
}

/** An operation that leaves the wait for the key's lock to an earlier one, the leader of its group. */
interface Joiner {
  readonly plan: SequencerPlan;
  readonly resolve: (response: SequencerResponse | Promise<SequencerResponse>) => void;
}

interface Group {
  readonly leader: SequencerPlan;
  readonly joined: Joiner[];
  /** How many operations of the group, including the leader, may add a write id. */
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
  readonly #openIncrements = new Map<string, Group>();
  readonly #openOthers = new Map<string, Group>();
  readonly #openSteps = new Map<string, Group>();
  /** Apart from the other steps, because a full disk refuses tickets, but must accept releases. */
  readonly #openTickets = new Map<string, Group>();

  constructor(modules: CombinerModules) {
    this.#modules = modules;
  }

  /** Runs the operation, alone or in a group, and resolves to its response. */
  sequence(plan: SequencerPlan): Promise<SequencerResponse> {
    if (!isCombinable(plan)) return this.#runAlone(plan);
    const group = this.#openGroupsFor(plan).get(plan.keyId);
    if (group === undefined || !this.#canJoin(group, plan)) return this.#lead(plan);
    if (isWrite(plan)) group.writes += 1;
    plan.deadline.restoreFullTimeout();
    return new Promise((resolve) => {
      group.joined.push({ plan, resolve });
    });
  }

  #canJoin({ leader, joined, writes }: Group, plan: SequencerPlan): boolean {
    // One proposal has one set of replicas and one write quorum.
    if (plan.configVersion !== leader.configVersion || plan.w !== leader.w) return false;
    if (joined.length + 1 >= GROUP_OPERATIONS_MAX) return false;
    // Increments have their own, longer list of write ids, so `COMBINED_WRITES_MAX` does not apply to them.
    if (isIncrement(plan)) return true;
    if (isWrite(plan) && writes >= COMBINED_WRITES_MAX) return false;
    if (plan.step !== undefined) {
      if (joined.length + 1 >= INTENTS_MAX) return false;
      // An id includes the proposal's ballot, so one proposal must not place, remove and again place an intent.
      const attempt = attemptOfStep(plan.step);
      const isOfAttempt = ({ step }: SequencerPlan): boolean => attemptOfStep(step) === attempt;
      if (isOfAttempt(leader) || joined.some((it) => isOfAttempt(it.plan))) return false;
    }
    // A group waits by its leader's deadline, and proposes by the latest one, so the deadlines must be similar.
    // Otherwise an operation with a short timeout, such as a lock's renewal, could fail too late to try another
    // replica, or be applied long after its client gave up.
    const { endsAt } = plan.deadline;
    const spreadMs = Math.abs(endsAt - leader.deadline.endsAt);
    return spreadMs <= (endsAt - this.#modules.clock.now()) * DEADLINE_SPREAD_MAX;
  }

  async #runAlone(plan: SequencerPlan): Promise<SequencerResponse> {
    const unlock = await this.#modules.lock(plan);
    return responseAt(await this.#propose([plan]).finally(unlock), 0);
  }

  async #lead(leader: SequencerPlan): Promise<SequencerResponse> {
    const group: Group = { leader, joined: [], writes: isWrite(leader) ? 1 : 0 };
    this.#openGroupsFor(leader).set(leader.keyId, group);
    let unlock: () => void;
    try {
      unlock = await this.#modules.lock(leader);
    } catch (error) {
      this.#close(group);
      // The others may have more time left than their leader had.
      for (const { plan, resolve } of this.#dropOverdue(group.joined)) {
        plan.deadline.halve();
        resolve(this.sequence(plan));
      }
      throw error;
    }
    this.#close(group);
    let response: SequencerResponse;
    try {
      const joined = this.#dropOverdue(group.joined);
      const proposed = this.#propose([leader, ...joined.map(({ plan }) => plan)]);
      joined.forEach(({ plan, resolve }, at) =>
        resolve(
          proposed.then((all) => this.#retryFailedRead(plan, responseAt(all, at + 1), group)),
        ),
      );
      response = responseAt(await proposed, 0);
    } finally {
      unlock();
    }
    return this.#retryFailedRead(leader, response, group);
  }

  /**
   * Returns the response, but retries a failed read alone. It may have failed only because of the writes in its group,
   * which a nearly full disk refuses.
   */
  #retryFailedRead(
    plan: SequencerPlan,
    response: SequencerResponse,
    { writes }: Group,
  ): SequencerResponse | Promise<SequencerResponse> {
    const mayRetry = plan.action === "read" && writes > 0 && !plan.deadline.passed;
    if (response.kind !== "failed" || !mayRetry || plan.step !== undefined) return response;
    plan.deadline.halve();
    return this.#runAlone(plan);
  }

  #openGroupsFor(plan: SequencerPlan): Map<string, Group> {
    if (plan.step !== undefined)
      return plan.action === "write" ? this.#openTickets : this.#openSteps;
    return isIncrement(plan) ? this.#openIncrements : this.#openOthers;
  }

  #close(group: Group): void {
    const open = this.#openGroupsFor(group.leader);
    if (open.get(group.leader.keyId) === group) open.delete(group.leader.keyId);
  }

  /** Rejects the operations whose deadline has passed, and returns the others. */
  #dropOverdue(joined: readonly Joiner[]): readonly Joiner[] {
    if (joined.length === 0) return joined;
    const now = this.#modules.clock.now();
    return joined.filter(({ plan, resolve }) => {
      // `passed` may wait for a timer that is late, so the clock is checked too.
      if (!plan.deadline.passed && now < plan.deadline.endsAt) return true;
      const error = notSequenced(plan, "is still busy with earlier writes of the key");
      resolve({ kind: "failed", error });
      return false;
    });
  }

  #propose(plans: readonly SequencerPlan[]): Promise<readonly SequencerResponse[]> {
    // The proposal runs on the latest deadline, so that one client's short timeout does not fail the others. A joiner's
    // was extended, so it must be halved again.
    const plan = plans.reduce((a, b) => (b.deadline.endsAt > a.deadline.endsAt ? b : a));
    if (plan !== plans[0]) plan.deadline.halve();
    const { proposer, telemetry } = this.#modules;
    if (plan.step !== undefined) return proposer.propose(plan, new StepBatch(plans, this.#modules));
    const areIncrements = plans.every(isIncrement);
    if (plans.length > 1) {
      for (const { action } of plans) {
        telemetry.metrics.combinedOperations.with(areIncrements ? "increment" : action).add();
      }
    }
    const batch = areIncrements
      ? new IncrementBatch(plans, this.#modules)
      : new WriteBatch(plans, this.#modules);
    return proposer.propose(plan, batch);
  }
}

/**
 * Repairs are never combined. Nor is a conditional increment: its response reports the register, which other increments
 * in the proposal would change. Nor is an exclusive lock, whose write a replica may refuse along with its whole group.
 */
function isCombinable(plan: SequencerPlan): boolean {
  const { action, step, sharesIntents = false } = plan;
  if (action === "repair") return false;
  if (step !== undefined)
    return sharesIntents && step.kind !== "reject" && claimOf(step, sharesIntents) !== "exclusive";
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
