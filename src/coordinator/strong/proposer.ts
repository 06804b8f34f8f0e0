import { withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import { NO_BALLOT } from "../../core/version/strong/ballot.ts";
import { digestOf } from "../../core/version/record.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { sleep } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { SequencerPlan } from "../key-sequencer.ts";
import type { ForwardPlan } from "../rounds/forward-plan.ts";
import type { WriteModules } from "../rounds/assign-timestamp.ts";
import { checkConnected } from "../rounds/replicate.ts";
import type { Prepared } from "./prepared.ts";
import { queryRegister } from "./query-register.ts";
import { Proposal, type ProposalModules } from "./proposal.ts";
import type { OperationBatch } from "./operation-batch.ts";
import { VoteRounds } from "./vote-rounds.ts";
import { localHistory } from "./local-history.ts";
import { PrePromisedBallots, type PrePromised, type PrePromisedModules } from "./pre-promised.ts";

/** Limit on proposals per operation. A preempted operation retries on top of what the other proposer wrote. */
const PROPOSALS_MAX = 16;
/** Base of the exponential backoff, with full jitter, that lets one of two competing proposers win. */
const PAUSE_MS = 4;
const PAUSE_MS_MAX = 256;

export interface ProposerModules
  extends Omit<ProposalModules, "votes">, Pick<PrePromisedModules, "unchangedSince"> {
  readonly rng: Rng;
}

type ProposerPlan = ForwardPlan & Pick<SequencerPlan, "configVersion" | "keyId">;

/**
 * Updates the register, the Paxos state of one key in a `strong` bucket, with CASPaxos (Rystsov, "CASPaxos: Replicated
 * State Machines without logs", 2018). In the prepare phase, a majority promises to accept no lower ballot and reports
 * what it has accepted. In the accept phase, this node proposes the next value, which is decided once a majority
 * accepts it. Accepting also promises the proposer's next ballot (section 2.2.1 of the paper). With that pre-promised
 * ballot, a write takes one round and one fsync as long as the key has a single proposer.
 */
export class Proposer {
  readonly #modules: ProposerModules & ProposalModules;
  readonly #prePromised: PrePromisedBallots;

  constructor(modules: ProposerModules) {
    this.#modules = { ...modules, votes: new VoteRounds(modules) };
    this.#prePromised = new PrePromisedBallots(modules);
  }

  /**
   * Runs a batch of operations on one key, and returns a response for each. The caller must hold this node's mutex
   * for the key.
   *
   * @param plan the key, replicas and deadline, from the operation whose deadline applies to the batch
   */
  async propose(plan: ProposerPlan, batch: OperationBatch): Promise<readonly SequencerResponse[]> {
    const modules = this.#modules;
    try {
      checkConnected(plan, modules);
      // This node's last decided proposal for the key, with its pre-promised ballot. Taking it removes it from the
      // cache, because a ballot must never be sent with two different values.
      const last = this.#prePromised.take(plan);
      const proposal = new Proposal(plan, modules, last?.preemptedBy ?? NO_BALLOT, batch);
      // A majority accepted that proposal, but one replica may have rejected it for a higher ballot (`preemptedBy`).
      // It would reject the pre-promised one too, so then start with a prepare phase above the higher ballot.
      let prepared = last?.preemptedBy === NO_BALLOT ? this.#preparedOf(last, batch) : undefined;
      if (prepared !== undefined && last !== undefined && batch.responsesIfPrepared) {
        this.#prePromised.putBack(plan, last);
        return batch.responsesIfPrepared;
      }
      // A batch that writes nothing, such as a read or a failed condition, needs no proposal if a majority still has
      // the last one. The ballot then stays unused, and can serve the next batch.
      if (prepared !== undefined && last !== undefined && proposal.changesNothing(prepared)) {
        if (await isStillDecided(last.record, plan, modules)) {
          this.#prePromised.putBack(plan, last);
          return batch.responses(last.record, plan.w);
        }
      }
      for (let retries = 0; retries < PROPOSALS_MAX; retries++) {
        // Either phase returns undefined if it is preempted, and throws if no majority responds. `prepare` picks a
        // ballot above that of `last`.
        prepared ??= await proposal.prepare(last);
        // A value that was found may be undecided, and is cached only after a proposal.
        if (prepared?.isNew === true && batch.responsesIfPrepared) {
          this.#prePromised.keepUnused(plan, prepared);
          return batch.responsesIfPrepared;
        }
        const decided = prepared && (await proposal.decide(prepared));
        if (decided !== undefined) {
          this.#prePromised.keep(plan, decided);
          return batch.responses(decided.record, withoutExtra(decided.votes.acked, plan));
        }
        prepared = undefined;
        const pauseMs = Math.min(PAUSE_MS * 2 ** retries, PAUSE_MS_MAX);
        await sleep(modules.clock, pauseMs * modules.rng.fraction());
      }
      throw proposal.preemptedAgain(PROPOSALS_MAX);
    } catch (error) {
      if (error instanceof KvError) return batch.failures(error);
      throw error;
    }
  }

  /**
   * What a prepare phase would find, taken from this node's last proposal for the key.
   *
   * @returns undefined if only the acceptors can tell whether one of the batch's writes was applied before
   */
  #preparedOf(last: PrePromised, batch: OperationBatch): Prepared | undefined {
    const history = localHistory(batch, last, this.#modules);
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

/**
 * Whether a majority still has the record and has promised nothing since, so that it can be returned without a
 * proposal. The digest consists of the accepted and the promised ballot, so a new promise changes it.
 */
async function isStillDecided(
  { digest }: StrongRecord,
  plan: ForwardPlan,
  modules: WriteModules,
): Promise<boolean> {
  const { quorum, end } = await queryRegister(plan, modules);
  return end === "met" && digestOf(quorum.decided.record) === digest;
}
