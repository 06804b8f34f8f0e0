import { latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { msOfTimestamp } from "../../core/hlc.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { NO_BALLOT, timestampOfBallot } from "../../core/version/strong/ballot.ts";
import { digestOf } from "../../core/version/record.ts";
import { kindOfLease, leasedIn } from "../../core/version/strong/lease.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { sleep } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { SequencerPlan } from "../key-sequencer.ts";
import type { ForwardPlan } from "../rounds/forward.ts";
import type { WriteModules } from "../rounds/assign-timestamp.ts";
import { checkConnected } from "../rounds/replicate.ts";
import type { Prepared } from "./prepared.ts";
import { queryRegister } from "./query-register.ts";
import { Proposal, type Decided, type ProposalModules } from "./proposal.ts";
import type { OperationBatch } from "./operation-batch.ts";
import { VoteRounds } from "./vote-rounds.ts";
import { isFull } from "../../core/version/recent-writes.ts";
import { NOTHING_EVICTED, ownHistory, ownIncrements } from "./register-history.ts";

/** Limit on proposals per operation. A preempted operation retries on top of what the other proposer wrote. */
const ROUNDS_MAX = 16;
/** Base of the exponential backoff, with full jitter, that lets one of two competing proposers win. */
const PAUSE_MS = 4;
const PAUSE_MS_MAX = 256;
/**
 * Memory limit for cached pre-promised ballots. Above it the oldest is evicted, which costs the next operation on that
 * key one more round.
 */
const PRE_PROMISED_BYTES_MAX = 16 * 1024 * 1024;
/** Entries are evicted in bulk, because each iteration of a Map first skips the slots of its deleted entries. */
const EVICTED_BYTES_MIN = 256 * 1024;
/**
 * An older pre-promised ballot is not used. A register is garbage-collected by the age of its ballot, which must
 * therefore be close to the time of its last proposal.
 */
const PRE_PROMISED_MS_MAX = 60_000;
/** Memory per cache entry in addition to the record's bytes: key, votes and Map overhead. */
const ENTRY_OVERHEAD_BYTES = 800;

/**
 * A pre-promised ballot: this node's last decided proposal for a key, whose acceptors also promised the next ballot.
 */
type PrePromised = Decided;

export interface ProposerModules extends Omit<ProposalModules, "voteRounds"> {
  readonly rng: Rng;
}

type ProposerPlan = ForwardPlan & Pick<SequencerPlan, "configVersion">;

/**
 * Updates the registers of `strong` buckets with CASPaxos (Rystsov, "CASPaxos: Replicated State Machines without logs",
 * 2018). In the prepare phase, a majority promises to accept no lower ballot and reports what it has accepted. In the
 * accept phase, this node proposes the next value, which is decided once a majority accepts it. Accepting also promises
 * the proposer's next ballot (section 2.2.1 of the paper), so a write takes one round and one fsync as long as the key
 * has a single proposer.
 */
export class Proposer {
  readonly #modules: ProposerModules & ProposalModules;
  readonly #prePromised = new Map<string, PrePromised>();
  #prePromisedBytes = 0;
  #agedAtMs = 0;
  /**
   * The version of the cluster configuration in which the cached ballots were promised. In another version, different
   * replicas may form a majority, or the bucket may have been recreated under the same name.
   */
  #configVersion = 0;

  constructor(modules: ProposerModules) {
    this.#modules = { ...modules, voteRounds: new VoteRounds(modules) };
  }

  /**
   * Runs the batch, and returns a response for each member. The caller must hold the key's lock.
   *
   * @param plan that of the member whose deadline applies
   */
  async propose(plan: ProposerPlan, batch: OperationBatch): Promise<readonly SequencerResponse[]> {
    try {
      const { record, votes } = await this.#decide(plan, batch);
      return batch.responses(record, votes.acked - plan.extra);
    } catch (error) {
      if (error instanceof KvError) return batch.failures(error);
      throw error;
    }
  }

  async #decide(plan: ProposerPlan, batch: OperationBatch): Promise<Decided> {
    const modules = this.#modules;
    checkConnected(plan, modules);
    const { configVersion } = plan;
    this.#useConfigVersion(configVersion);
    const prePromised = this.#take(plan.key);
    const preemptedBy = prePromised?.votes.preemptedBy ?? NO_BALLOT;
    const proposal = new Proposal(plan, modules, preemptedBy, batch);
    // A replica that has promised a higher ballot to another proposer would reject the pre-promised one. In that case,
    // start with a prepare phase above that ballot.
    let prepared =
      prePromised && preemptedBy === NO_BALLOT ? this.#preparedOf(prePromised, batch) : undefined;
    if (prepared !== undefined && prePromised !== undefined && proposal.changesNothing(prepared)) {
      if (await isStillDecided(prePromised.record, plan, modules)) {
        this.#keepPrePromised(plan.key, prePromised, configVersion);
        return prePromised;
      }
    }
    for (let round = 0; round < ROUNDS_MAX; round++) {
      prepared ??= await proposal.prepare(prePromised);
      const decided = prepared && (await proposal.decide(prepared));
      if (decided !== undefined) {
        this.#keepPrePromised(plan.key, decided, configVersion);
        return decided;
      }
      prepared = undefined;
      const pauseMs = Math.min(PAUSE_MS * 2 ** round, PAUSE_MS_MAX);
      await sleep(modules.clock, pauseMs * modules.rng.fraction());
    }
    throw proposal.preemptedAgain(ROUNDS_MAX);
  }

  /** @returns undefined if only the acceptors can tell whether the batch's writes were applied before */
  #preparedOf(
    last: PrePromised,
    { writes = [], increments }: OperationBatch,
  ): Prepared | undefined {
    const { clock, evictedWrites, windowLimits } = this.#modules;
    const { record, leaseEndsAt, proposerSince } = last;
    const [members, historyOf] = increments ? [increments, ownIncrements] : [writes, ownHistory];
    const history =
      increments !== undefined || isFull(record.recent)
        ? historyOf(members, last, { evictedWrites, clock, fence: windowLimits().agedUpTo })
        : NOTHING_EVICTED;
    const { promised: ballot, held, window } = record;
    return (
      history && { ballot, held, window, leaseEndsAt, isDecided: true, history, proposerSince }
    );
  }

  /** Removes and returns the pre-promised ballot, so that it is never used for two proposals. */
  #take(key: RecordKey): PrePromised | undefined {
    const id = latin1Text(key);
    const prePromised = this.#prePromised.get(id);
    if (prePromised === undefined) return undefined;
    this.#evict(id, prePromised);
    // `leaseEndsAt` is late by the delay of the promises that it came from, which must not prolong a one-time token.
    const leased = leasedIn(prePromised.record);
    const isDue = (leased?.expiresAt ?? Infinity) <= this.#modules.clock.wallMs();
    if (isDue && kindOfLease(leased?.lease) === "inferred") return undefined;
    const ageMs = msOfTimestamp(this.#modules.timestamps.reading()) - promisedAtMs(prePromised);
    return ageMs <= PRE_PROMISED_MS_MAX ? prePromised : undefined;
  }

  #useConfigVersion(configVersion: number): void {
    if (configVersion === this.#configVersion) return;
    this.#configVersion = configVersion;
    this.#prePromised.clear();
    this.#prePromisedBytes = 0;
  }

  #keepPrePromised(key: RecordKey, decided: PrePromised, configVersion: number): void {
    if (configVersion !== this.#configVersion) return;
    const id = latin1Text(key);
    this.#prePromised.set(id, decided);
    this.#prePromisedBytes += sizeOf(id, decided);
    this.#evictAged(promisedAtMs(decided));
    if (this.#prePromisedBytes <= PRE_PROMISED_BYTES_MAX) return;
    for (const [oldest, prePromised] of this.#prePromised) {
      if (this.#prePromisedBytes <= PRE_PROMISED_BYTES_MAX - EVICTED_BYTES_MIN) return;
      this.#evict(oldest, prePromised);
    }
  }

  /** Frees the entries that are too old to be used, at most once in that time. */
  #evictAged(nowMs: number): void {
    if (Math.abs(nowMs - this.#agedAtMs) <= PRE_PROMISED_MS_MAX) return;
    this.#agedAtMs = nowMs;
    for (const [id, oldest] of this.#prePromised) {
      if (nowMs - promisedAtMs(oldest) <= PRE_PROMISED_MS_MAX) return;
      this.#evict(id, oldest);
    }
  }

  #evict(id: string, prePromised: PrePromised): void {
    this.#prePromised.delete(id);
    this.#prePromisedBytes -= sizeOf(id, prePromised);
  }
}

/**
 * Whether a majority still has the record and has promised nothing since, so that it can be returned without a
 * proposal.
 */
async function isStillDecided(
  { digest }: StrongRecord,
  plan: ForwardPlan,
  modules: WriteModules,
): Promise<boolean> {
  const { quorum, end } = await queryRegister(plan, modules);
  return end === "met" && digestOf(quorum.decided.record) === digest;
}

function promisedAtMs({ record }: PrePromised): number {
  return msOfTimestamp(timestampOfBallot(record.promised));
}

function sizeOf(id: string, { record }: PrePromised): number {
  return ENTRY_OVERHEAD_BYTES + id.length + record.bytes.length;
}
