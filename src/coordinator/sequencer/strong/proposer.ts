import { withoutExtra } from "../../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../../core/errors.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import { NO_BALLOT } from "../../../core/version/strong/ballot.ts";
import { digestOf } from "../../../core/version/record.ts";
import { sleep, type Instant } from "../../../ports/clock.ts";
import type { Rng } from "../../../ports/rng.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import { checkConnected } from "../../quorum/replicate.ts";
import type { Prepared } from "./prepared.ts";
import { registerRound } from "../../strong/query-register.ts";
import { Proposal, type ProposalModules } from "./proposal.ts";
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
   * Runs a batch of operations on one key. The caller must hold this node's lock for the key.
   *
   * @param plan the key, replicas and deadline, from the operation whose deadline applies to the batch
   * @param startBy limits all that precedes the batch's first accept phase
   * @returns a response for each operation. It rejects only because of a bug.
   */
  async propose(
    plan: SequencerPlan,
    batch: OperationBatch,
    startBy: Instant,
  ): Promise<readonly SequencerResponse[]> {
    const modules = this.#modules;
    const { responsesIfPrepared } = batch;
    try {
      checkConnected(plan, modules);
      // This node's last decided proposal for the key. Taking it removes it from the cache, because its pre-promised
      // ballot must never be sent with two different values.
      const last = this.#prePromised.take(plan);
      const preemptedBy = last?.preemptedBy ?? NO_BALLOT;
      const proposal = new Proposal(plan, batch, { preemptedBy, startBy }, modules);
      // A majority accepted that proposal, but one replica may have rejected it for a higher ballot (`preemptedBy`).
      // It would reject the pre-promised one too, so then start with a prepare phase above the higher ballot.
      const cached = last?.preemptedBy === NO_BALLOT ? this.#preparedOf(last, batch) : undefined;
      if (last !== undefined && cached !== undefined) {
        const needsNoProposal =
          responsesIfPrepared !== undefined ||
          (proposal.changesNothing(cached) && (await this.#isStillDecided(plan, last, startBy)));
        if (needsNoProposal) {
          // The ballot stays unused, and can serve the next batch.
          this.#prePromised.putBack(plan, last);
          return responsesIfPrepared ?? batch.responses(last.record, plan.w);
        }
      }

      for (let preemptions = 0; preemptions < PROPOSALS_MAX; preemptions++) {
        const prepared =
          preemptions === 0 && cached !== undefined ? cached : await proposal.prepare(last);
        // A value that was found may be undecided, and is cached only after a proposal.
        if (
          responsesIfPrepared !== undefined &&
          prepared !== "preempted" &&
          prepared.isNew === true
        ) {
          this.#prePromised.keepUnused(plan, prepared);
          return responsesIfPrepared;
        }
        const decided = prepared === "preempted" ? prepared : await proposal.decide(prepared);
        if (decided !== "preempted") {
          this.#prePromised.keep(plan, decided);
          return batch.responses(decided.record, withoutExtra(decided.votes.acked, plan));
        }
        const pauseMs = Math.min(PAUSE_MS * 2 ** preemptions, PAUSE_MS_MAX);
        await sleep(modules.clock, pauseMs * modules.rng.fraction());
      }
      throw proposal.preemptedAgain(PROPOSALS_MAX);
    } catch (error) {
      if (error instanceof KvError) return batch.failures(error);
      throw error;
    }
  }

  /**
   * A batch that writes nothing, such as a read or a failed condition, needs no proposal if a majority still has the
   * last one and has promised nothing since. The digest consists of the accepted and the promised ballot, so a new
   * promise changes it.
   */
  async #isStillDecided(plan: SequencerPlan, last: PrePromised, until: Instant): Promise<boolean> {
    const round = registerRound({ ...plan, until });
    const end = await this.#modules.engine.run(round);
    return end === "met" && digestOf(round.quorum.decided.record) === last.record.digest;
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
