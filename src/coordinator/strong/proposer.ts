import { withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import { NO_BALLOT } from "../../core/version/strong/ballot.ts";
import { digestOf } from "../../core/version/record.ts";
import { sleep } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { SequencerPlan } from "../key-sequencer.ts";
import type { ForwardPlan } from "../forwarding/forward-plan.ts";
import { after, type Caller } from "../engine/caller.ts";
import { checkConnected } from "../quorum/replicate.ts";
import type { Prepared } from "./prepared.ts";
import { registerRound } from "./query-register.ts";
import { Proposal, type Decided, type ProposalModules, type ProposalOwner } from "./proposal.ts";
import type { OperationBatch } from "./operation-batch.ts";
import { localHistory } from "./local-history.ts";
import { PrePromisedBallots, type PrePromised, type PrePromisedModules } from "./pre-promised.ts";

/** Limit on proposals per operation. A preempted operation retries on top of what the other proposer wrote. */
const PROPOSALS_MAX = 16;
/** Base of the exponential backoff, with full jitter, that lets one of two competing proposers win. */
const PAUSE_MS = 4;
const PAUSE_MS_MAX = 256;

export interface ProposerModules
  extends ProposalModules, Pick<PrePromisedModules, "unchangedSince"> {
  readonly rng: Rng;
}

type ProposerPlan = ForwardPlan & Pick<SequencerPlan, "configVersion" | "keyId">;
type Responses = readonly SequencerResponse[];

interface ChangeRequest {
  readonly plan: ProposerPlan;
  readonly batch: OperationBatch;
  readonly caller: Caller<Responses>;
}

/**
 * Updates the register, the Paxos state of one key in a `strong` bucket, with CASPaxos (Rystsov, "CASPaxos: Replicated
 * State Machines without logs", 2018). In the prepare phase, a majority promises to accept no lower ballot and reports
 * what it has accepted. In the accept phase, this node proposes the next value, which is decided once a majority
 * accepts it. Accepting also promises the proposer's next ballot (section 2.2.1 of the paper). With that pre-promised
 * ballot, a write takes one round and one fsync as long as the key has a single proposer.
 */
export class Proposer {
  readonly #modules: ProposerModules;
  readonly #prePromised: PrePromisedBallots;

  constructor(modules: ProposerModules) {
    this.#modules = modules;
    this.#prePromised = new PrePromisedBallots(modules);
  }

  /**
   * Runs a batch of operations on one key. The caller must hold this node's mutex for the key. It gets a response for
   * each operation, and is rejected only because of a bug. This does not throw.
   *
   * @param plan the key, replicas and deadline, from the operation whose deadline applies to the batch
   */
  propose(plan: ProposerPlan, batch: OperationBatch, caller: Caller<Responses>): void {
    try {
      checkConnected(plan, this.#modules);
      new RegisterChange({ plan, batch, caller }, this.#prePromised, this.#modules).start();
    } catch (error) {
      fail(batch, caller, error);
    }
  }
}

function fail(batch: OperationBatch, caller: Caller<Responses>, error: unknown): void {
  if (error instanceof KvError) caller.resolve(batch.failures(error));
  else caller.reject(error);
}

/** Takes one batch through the phases of its `Proposal`, and repeats them if it is preempted. */
class RegisterChange implements ProposalOwner {
  readonly #plan: ProposerPlan;
  readonly #batch: OperationBatch;
  readonly #caller: Caller<Responses>;
  readonly #prePromised: PrePromisedBallots;
  readonly #modules: ProposerModules;
  /** This node's last decided proposal for the key, with its pre-promised ballot. */
  readonly #last: PrePromised | undefined;
  readonly #proposal: Proposal;
  #preemptions = 0;

  constructor(
    { plan, batch, caller }: ChangeRequest,
    prePromised: PrePromisedBallots,
    modules: ProposerModules,
  ) {
    this.#plan = plan;
    this.#batch = batch;
    this.#caller = caller;
    this.#prePromised = prePromised;
    this.#modules = modules;
    // Taking it removes it from the cache, because a ballot must never be sent with two different values.
    this.#last = prePromised.take(plan);
    this.#proposal = new Proposal(plan, modules, this.#last?.preemptedBy ?? NO_BALLOT, batch, this);
  }

  start(): void {
    const last = this.#last;
    // A majority accepted that proposal, but one replica may have rejected it for a higher ballot (`preemptedBy`).
    // It would reject the pre-promised one too, so then start with a prepare phase above the higher ballot.
    const prepared = last?.preemptedBy === NO_BALLOT ? this.#preparedOf(last) : undefined;
    if (last === undefined || prepared === undefined) return this.#proposal.prepare(last);
    const { responsesIfPrepared } = this.#batch;
    if (responsesIfPrepared !== undefined) {
      this.#prePromised.putBack(this.#plan, last);
      return this.#caller.resolve(responsesIfPrepared);
    }
    if (this.#proposal.changesNothing(prepared)) this.#checkStillDecided(last, prepared);
    else this.#proposal.decide(prepared);
  }

  /**
   * A batch that writes nothing, such as a read or a failed condition, needs no proposal if a majority still has the
   * last one and has promised nothing since. The digest consists of the accepted and the promised ballot, so a new
   * promise changes it. The ballot then stays unused, and can serve the next batch.
   */
  #checkStillDecided(last: PrePromised, prepared: Prepared): void {
    const round = registerRound(this.#plan);
    const onEnd = (): void => {
      if (round.end !== "met" || digestOf(round.quorum.decided.record) !== last.record.digest)
        return this.#proposal.decide(prepared);
      this.#prePromised.putBack(this.#plan, last);
      this.#caller.resolve(this.#batch.responses(last.record, this.#plan.w));
    };
    this.#modules.engine.start(round, onEnd, this);
  }

  onPrepared(prepared: Prepared): void {
    const { responsesIfPrepared } = this.#batch;
    // A value that was found may be undecided, and is cached only after a proposal.
    if (prepared.isNew !== true || responsesIfPrepared === undefined)
      return this.#proposal.decide(prepared);
    this.#prePromised.keepUnused(this.#plan, prepared);
    this.#caller.resolve(responsesIfPrepared);
  }

  onDecided(decided: Decided): void {
    this.#prePromised.keep(this.#plan, decided);
    const acked = withoutExtra(decided.votes.acked, this.#plan);
    this.#caller.resolve(this.#batch.responses(decided.record, acked));
  }

  onPreempted(): void {
    const { clock, rng } = this.#modules;
    const pauseMs = Math.min(PAUSE_MS * 2 ** this.#preemptions, PAUSE_MS_MAX);
    this.#preemptions += 1;
    const retry = (): void => {
      if (this.#preemptions === PROPOSALS_MAX) throw this.#proposal.preemptedAgain(PROPOSALS_MAX);
      this.#proposal.prepare(this.#last);
    };
    after(sleep(clock, pauseMs * rng.fraction()), retry, this);
  }

  reject(error: unknown): void {
    fail(this.#batch, this.#caller, error);
  }

  /**
   * What a prepare phase would find, taken from this node's last proposal for the key.
   *
   * @returns undefined if only the acceptors can tell whether one of the batch's writes was applied before
   */
  #preparedOf(last: PrePromised): Prepared | undefined {
    const history = localHistory(this.#batch, last, this.#modules);
    if (history === undefined) return undefined;
    const { record, leaseEndsAt, proposerSince } = last;
    return {
      ballot: record.promised,
      registerValue: record.registerValue,
      window: record.window,
      intents: record.intents,
      leaseEndsAt,
      isDecided: true,
      history,
      proposerSince,
    };
  }
}
