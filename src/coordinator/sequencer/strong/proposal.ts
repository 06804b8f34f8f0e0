import { assert } from "../../../core/assert.ts";
import { acceptorsNeeded } from "../../../core/buckets/quorum-sizes.ts";
import type { KvError } from "../../../core/errors.ts";
import { NO_TIMESTAMP, timestampAfter, type HlcTimestamp } from "../../../core/hlc.ts";
import { VoteQuorum } from "../../../core/quorum/vote-quorum.ts";
import {
  ballotAfter,
  ballotOf,
  NO_BALLOT,
  timestampOfBallot,
  type Ballot,
} from "../../../core/version/strong/ballot.ts";
import { evictedUpToOf, withoutAged } from "../../../core/version/strong/increment-window.ts";
import type { LwwRecord } from "../../../core/version/lww/lww-record.ts";
import { expiresInMs } from "../../../core/version/strong/lease.ts";
import { encodeStrong, type StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Version } from "../../../core/version/version.ts";
import { BUGGIFY_PAUSE_MS } from "../../../ports/buggify.ts";
import { awakeNow, sleep, type Clock, type Instant } from "../../../ports/clock.ts";
import {
  assignTimestamp,
  type AssignedTimestamp,
  type WriteModules,
} from "../../quorum/assign-timestamp.ts";
import { writeFailure } from "../../quorum/replicate.ts";
import { checkStart, type SequencerPlan } from "../sequencer-plan.ts";
import type { Phase } from "../../engine/phase.ts";
import { Round } from "../../engine/round.ts";
import { expiryOf, nextTimestamp, withoutCollectable, type Prepared } from "./prepared.ts";
import type { BatchModules, OperationBatch } from "./operation-batch.ts";
import { collectableUpTo } from "../../../core/buckets/timestamp-limits.ts";
import { isWritable } from "../../../core/mirror/mirror.ts";
import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import { hasRoomFor, isFull } from "../../../core/version/recent-writes.ts";
import type { EvictedWrites } from "../../../ports/write-history.ts";
import { reportedHistory } from "./register-history.ts";
import { locksKey } from "../../../core/version/strong/intent.ts";
import { requestVote } from "../../../ports/peer-handler.ts";
import type { Vote, VoteRequest } from "../../../core/messages/vote.ts";
import { NO_INTENTS } from "../../../core/version/strong/intent-list.ts";
import { withParent } from "../../../core/key-history/replacement.ts";

/** How long a proposer waits for promises beyond the majority, if it needs them to tell whether a write is a retry. */
const LATE_PROMISE_POLLS = 10;
const LATE_PROMISE_POLL_MS = 5;

export interface ProposalModules extends WriteModules, Pick<BatchModules, "windowLimits"> {
  /** No replica has garbage-collected anything above this timestamp. */
  readonly highestWatermark: () => HlcTimestamp;
  readonly evictedWrites: EvictedWrites;
}

export interface Decided {
  /** What a majority has accepted. By accepting it they have also promised this node's next ballot. */
  readonly record: StrongRecord;
  /** The replicas' votes on the record. Late responses are still counted. */
  readonly votes: VoteQuorum;
  /** When the record's lease ends at the latest, by `awakeNow`: a monotonic clock that leaves out suspends. */
  readonly leaseEndsAt: number | undefined;
  /**
   * Since this instant, this node has made every proposal for the key, so its own write history has all write ids that
   * were evicted since then. That lets the next proposal recognise retries although it skips the prepare phase.
   */
  readonly proposerSince: Instant;
}

export type LastProposal = Pick<Decided, "proposerSince" | "record">;
type AcceptVote = Extract<VoteRequest, { kind: "accept" }>;
type VoteRound = Round<VoteRequest, Vote, VoteQuorum>;

interface PrepareRequest {
  readonly ballot: Ballot;
  /** The writes whose ids the acceptors have looked up. */
  readonly lookedUp: readonly SequencerPlan[];
  readonly last: LastProposal | undefined;
}

/** The register's value is live or has expired. Both are undefined for a tombstone, and for a key that was never written. */
interface Current {
  /** The register as the batch gets it. */
  readonly found: Prepared;
  readonly expired: LwwRecord | undefined;
  readonly live: Version | undefined;
}

const VOTE_REQUESTS: Pick<Phase<VoteRequest, Vote>, "send" | "sendMany"> = {
  send: ({ replica, deadline, span }, request, onResponse) =>
    requestVote(replica, request, deadline, onResponse, span),
  sendMany: ({ replica, deadline, span }, requests, onResponse) =>
    replica.voteMany(requests, deadline, onResponse, span),
};
const PREPARE: Phase<VoteRequest, Vote> = {
  name: "promise",
  precedesWrite: true,
  ...VOTE_REQUESTS,
};
const ACCEPT: Phase<VoteRequest, Vote> = { name: "accept", storesVersion: true, ...VOTE_REQUESTS };

/**
 * One CASPaxos change of a register for a batch of client operations. `Proposer` calls {@link prepare} and
 * {@link decide} in turn, and repeats them while other proposers preempt it. An error says only why the proposal
 * failed. {@link OperationBatch.failures} works out whether each client operation may still have been applied.
 *
 * A proposal also expires values, because expiry is a write.
 *
 * Invariant: once a read or a write has found a value expired, no later one finds it live. Clocks differ, so if each
 * node judged by its own, n1 could report a lock as free while n2 still lets its holder renew it. Instead, the proposal
 * that finds the value expired replaces it with a tombstone, and responds only when a majority has accepted that.
 *
 * An exclusive lease must not end early either, or two clients would hold the lock. So the time left comes from the
 * acceptors' monotonic timers, and is counted from when their promises arrived (`leaseEndsAt`): a delay can only make
 * the lease end later.
 *
 * Besides the value (`registerValue`), a register holds the `intents` of transactions, and the write ids by which a
 * retry is recognised. An id is in one of three places:
 *
 * - `recent`, in the value: the key's last 16 writes.
 * - `window`: a counter's latest increments. A batch of increments lists them in `increments` instead of `writes`.
 * - Each replica's write history, once either list has evicted the id. `evictedWrites` is this node's.
 *
 * Each promise reports what that replica's history has (`quorum.histories`). From those reports, the function
 * `prepared.history` says whether a write was applied before, or `forgotten` if they do not reach back far enough.
 */
export class Proposal {
  /** The parameters of one of the batch's operations, which supply the key, the replicas and the deadline. */
  readonly #plan: SequencerPlan;
  readonly #modules: ProposalModules;
  readonly #batch: OperationBatch;
  /** The highest ballot that has preempted this proposal so far. */
  #preemptedBy: Ballot;
  /**
   * The timestamp of the current ballot, reused for the version. A proposer that waited for its disk to assign another
   * one after collecting promises would risk being preempted.
   */
  #assigned: AssignedTimestamp | undefined;
  /** The limit of every wait: `startBy` until the batch is first proposed, and from then on the deadline. */
  #until: Instant;
  /** The ballot of the last accept request. */
  #proposedWith = NO_BALLOT;

  constructor(
    plan: SequencerPlan,
    batch: OperationBatch,
    { preemptedBy, startBy }: { readonly preemptedBy: Ballot; readonly startBy: Instant },
    modules: ProposalModules,
  ) {
    this.#until = startBy;
    this.#batch = batch;
    this.#preemptedBy = preemptedBy;
    this.#plan = plan;
    this.#modules = modules;
  }

  /**
   * Phase 1 (prepare): requests promises for a new ballot. A request's `purpose`, `client` or `repair`, decides whether
   * a nearly full disk accepts it. Deletes prepare as `repair` (`preparePurpose`), so that they still get through.
   *
   * @param last this node's last decided proposal for the key, if it still knows it
   * @throws KvError if no majority responds
   */
  async prepare(last: LastProposal | undefined): Promise<Prepared | "preempted"> {
    const { clock, engine, timestamps } = this.#modules;
    const assigning = assignTimestamp(this.#plan, timestamps, this.#until);
    const assigned = assigning instanceof Promise ? await assigning : assigning;
    this.#assigned = assigned;
    const ballot = this.#ballotAbove(last?.record.promised ?? NO_BALLOT, assigned.timestamp);
    assert(ballot > this.#preemptedBy, "a new ballot exceeds the one that preempted the last");
    const { key, preferenceList } = this.#plan;
    const purpose = this.#batch.preparePurpose ?? this.#batch.purpose;
    const lookedUp = writesToLookUp(this.#batch);
    const areIncrements = this.#batch.increments !== undefined;
    const idHashes =
      lookedUp.length === 0 ? undefined : lookedUp.map(({ write }) => write.identity.idHash);
    const round = this.#roundOf({ kind: "promise", key, ballot, purpose, idHashes, areIncrements });
    if ((await engine.run(round)) !== "met") return this.#lose(round);
    const { quorum } = round;
    const prepared = this.#preparedOf(quorum, { ballot, lookedUp, last });
    if (!mayHaveEvictedIds(quorum.newest)) return prepared;
    // A replica that has just resynced has too short a history, but one that has yet to respond may have enough. Late
    // promises still grow `quorum.histories`, which `prepared.history` reads on each call.
    const needsMoreHistories = (): boolean =>
      quorum.histories.length < preferenceList.length &&
      lookedUp.some((write) => prepared.history(write).kind === "forgotten");
    for (let polls = 0; polls < LATE_PROMISE_POLLS && needsMoreHistories(); polls++)
      await sleep(clock, LATE_PROMISE_POLL_MS);
    return prepared;
  }

  #preparedOf(quorum: VoteQuorum, { ballot, lookedUp, last }: PrepareRequest): Prepared {
    const { clock } = this.#modules;
    const areIncrements = this.#batch.increments !== undefined;
    const { newest: found, leaseLeftMs } = quorum;
    // No other proposer has changed the register since this node's last decided proposal.
    const isStillLast = last !== undefined && found?.accepted === last.record.accepted;
    // If it has evicted no id yet, this node has missed none, however far back.
    const newProposerSince = mayHaveEvictedIds(found) ? clock.now() : Number.NEGATIVE_INFINITY;
    return {
      ballot,
      registerValue: this.#valueIn(found),
      window: found?.window,
      intents: found?.intents ?? NO_INTENTS,
      leaseEndsAt: leaseLeftMs === undefined ? undefined : awakeNow(clock) + leaseLeftMs,
      // The value found is known to be on a majority: this node decided it, or every promise has reported it.
      isDecided: isStillLast || quorum.isUnanimous,
      isNew: found?.accepted === NO_BALLOT,
      history: reportedHistory(
        { lookedUp, areIncrements, reports: quorum.histories },
        found,
        clock,
      ),
      proposerSince: isStillLast ? last.proposerSince : newProposerSince,
    };
  }

  /** A new ballot, above the one that came with this node's last proposal and any that has preempted this one. */
  #ballotAbove(prePromised: Ballot, own: HlcTimestamp): Ballot {
    const highest = prePromised > this.#preemptedBy ? prePromised : this.#preemptedBy;
    const timestamp = timestampAfter({ own, newest: timestampOfBallot(highest) });
    return ballotOf({ timestamp, actor: this.#modules.timestamps.actor });
  }

  /** A value that had expired by the GC watermark becomes its tombstone, unless a transaction has locked it. */
  #valueIn(found: StrongRecord | undefined): LwwRecord | undefined {
    if (found?.intents.some(locksKey) === true) return found.registerValue;
    const { key, limits } = this.#plan;
    const watermark = collectableUpTo(limits, this.#modules.highestWatermark());
    return withoutCollectable(key, found?.registerValue, watermark);
  }

  /**
   * Phase 2 (accept): proposes the register's next value, even if it is unchanged. The value found may have been
   * accepted by only a minority, so the next reader might not find it otherwise.
   *
   * @throws KvError if no majority responds
   */
  async decide(prepared: Prepared): Promise<Decided | "preempted"> {
    const { buggify, clock, engine, timestamps } = this.#modules;
    // A write id may leave the register only once a majority has stored it, or no majority of write histories would
    // know it. So if the value found may be undecided, it is first proposed unchanged.
    // A history needs the same for the parent of each version (`withParent`).
    const hasHistory = this.#plan.properties.historySeconds !== undefined;
    if (!prepared.isDecided && (hasHistory || mayEvictIds(this.#batch, prepared))) {
      const confirmation = this.#acceptOf(prepared.ballot, prepared);
      const confirming = this.#roundOf(confirmation);
      if ((await engine.run(confirming)) !== "met") return this.#lose(confirming);
      // Accepting also promises the next ballot, so no second prepare phase is needed.
      prepared = { ...prepared, ballot: confirmation.record.promised, isDecided: true };
    }

    const { found, expired, live } = this.#currentIn(prepared);
    // Reuse the ballot's timestamp, unless a value is about to expire permanently: the clock may have jumped, and
    // `assignTimestamp` then throws `clock-unsafe`. There is also none to reuse if the prepare phase was skipped.
    const reused = expired === undefined ? this.#assigned : undefined;
    const assigning = reused ?? assignTimestamp(this.#plan, timestamps, this.#until);
    // `latest` is the highest timestamp that a correct clock could show; a new TTL starts no later than that.
    const { timestamp, latest } = assigning instanceof Promise ? await assigning : assigning;
    const applied = this.#batch.apply(found, live, {
      timestamp: nextTimestamp(found, timestamp),
      latest,
    });
    const value = (applied ?? found).registerValue;
    // The write's coordinator may learn of the history before this node does.
    const namesParent = hasHistory || value?.hasOrigin === true;
    const next = namesParent ? withParent(this.#plan.key, prepared.registerValue, value) : value;
    // The window outlives the counter: a retry must be recognised after a PUT, a DELETE or the expiry, too. Aged
    // entries need no history, because no attempt of them is expected any more.
    const window = applied?.window ?? withoutAged(prepared.window, this.#modules.windowLimits);
    const intents = applied?.intents ?? prepared.intents;
    const leaseEndsAt = leaseEndOf(next, prepared, clock);
    const request = this.#acceptOf(prepared.ballot, { registerValue: next, window, intents });
    if (buggify("pause-before-write")) await sleep(clock, BUGGIFY_PAUSE_MS);

    checkStart(this.#plan, this.#until);
    this.#until = this.#plan.opContext.deadline.endsAt;
    const round = this.#roundOf(request);
    if ((await engine.run(round)) !== "met") return this.#lose(round);
    const { record } = request;
    this.#noteEvicted(prepared, record);
    return { record, votes: round.quorum, leaseEndsAt, proposerSince: prepared.proposerSince };
  }

  /**
   * Adds the evicted ids to the local write history now. The next proposal relies on it, and the local replica may not
   * have stored this record yet.
   */
  #noteEvicted({ registerValue, window }: Prepared, record: StrongRecord): void {
    const { evictedWrites } = this.#modules;
    const { key } = this.#plan;
    evictedWrites.noteEvicted(key, registerValue?.recent ?? EMPTY_BYTES, record.recent);
    if (window !== undefined && record.window !== undefined)
      evictedWrites.noteEvictedIncrements(key, window, record.window);
  }

  /** The accept request also asks for a promise of the next ballot, so the key's next proposal can skip phase 1. */
  #acceptOf(
    ballot: Ballot,
    { registerValue, window, intents }: Pick<Prepared, "registerValue" | "intents" | "window">,
  ): AcceptVote {
    assert(ballot !== this.#proposedWith, "at most one value is proposed with a ballot");
    this.#proposedWith = ballot;
    const { key } = this.#plan;
    const promised = ballotAfter(ballot);
    const record = encodeStrong(key, {
      promised,
      accepted: ballot,
      registerValue,
      window,
      intents,
    });
    return { kind: "accept", key, record, purpose: this.#batch.purpose };
  }

  /** The error with which the proposer gives up after this many rounds. */
  preemptedAgain(rounds: number): KvError {
    return this.#failure(
      0,
      `the proposal was preempted by other writes of the key ${rounds} times`,
    );
  }

  /** Whether the batch is a no-op if the register still contains the value that the prepare phase found. */
  changesNothing(prepared: Prepared): boolean {
    const { found, expired, live } = this.#currentIn(prepared);
    return expired === undefined && this.#batch.changesNothing(found, live);
  }

  #currentIn(prepared: Prepared): Current {
    const { registerValue, intents } = prepared;
    const live = registerValue?.isDeleted === false ? registerValue.version : undefined;
    if (registerValue === undefined || !this.#isDue(prepared))
      return { found: prepared, expired: undefined, live };
    // A value does not expire while a transaction has locked the key: it has checked that value, and may still commit.
    if (intents.some(locksKey))
      return { found: { ...prepared, isDue: true }, expired: undefined, live };
    // Once a client has seen the version as expired, no node may return it, whatever its clock says.
    const found = { ...prepared, registerValue: expiryOf(this.#plan.key, registerValue) };
    return { found, expired: registerValue, live: undefined };
  }

  #isDue({ registerValue, leaseEndsAt }: Prepared): boolean {
    // A read-only mirror of another cluster's bucket expires nothing, because that cluster may be renewing the value.
    if (registerValue?.expires !== true || !isWritable(this.#plan.mirror)) return false;
    const { clock } = this.#modules;
    const leftMs = leaseEndsAt === undefined ? undefined : leaseEndsAt - awakeNow(clock);
    return expiresInMs(registerValue.version, { leftMs, wallMs: clock.wallMs() }) <= 0;
  }

  /** It is met if a majority votes in favour. */
  #roundOf(request: VoteRequest): VoteRound {
    const { opContext, key, preferenceList: replicas } = this.#plan;
    const quorum = new VoteQuorum({ replicas, needed: acceptorsNeeded(this.#plan) });
    return new Round({
      phase: request.kind === "promise" ? PREPARE : ACCEPT,
      item: request,
      // After a preemption the proposal runs alone, because a contended key would delay the others. A replica whose
      // promise is too large for a shared response also reports a preemption, to get the request again on its own.
      sharedKey: this.#preemptedBy === NO_BALLOT ? key : undefined,
      bytes: request.kind === "accept" ? request.record.bytes.length : 0,
      replicas,
      quorum,
      opContext,
      until: this.#until,
    });
  }

  /** Takes note of a vote that has failed. @throws KvError unless a higher ballot is the cause */
  #lose(round: VoteRound): "preempted" {
    const { end, item: request, quorum } = round;
    if (request.kind === "accept" && quorum.failedOutcome() === "unknown")
      this.#batch.markUnknown();
    if (quorum.preemptedBy !== NO_BALLOT && end !== "deadline") {
      this.#preemptedBy = quorum.preemptedBy;
      return "preempted";
    }
    const did = request.kind === "promise" ? "promised the ballot" : "accepted the proposal";
    const { acked, isOutOfSpace } = quorum;
    const counts = { acked, needed: acceptorsNeeded(this.#plan) };
    throw this.#failure(acked, round.describeFailure(counts, did), isOutOfSpace);
  }

  /** The outcome is provisional: `OperationBatch.failures` corrects it for operations that may have been applied. */
  #failure(acked: number, detail: string, isOutOfSpace = false): KvError {
    return writeFailure(this.#plan, {
      outcome: "not-applied",
      needed: this.#plan.w,
      acked,
      isOutOfSpace,
      detail,
    });
  }
}

/**
 * The writes whose ids the acceptors look up in their write histories. A write without a send time, such as an internal
 * one, is left out: nothing says how far back a history must reach.
 */
function writesToLookUp({ writes = [], increments }: OperationBatch): readonly SequencerPlan[] {
  if (increments !== undefined) return increments;
  // `every` usually saves a copy of the array.
  return writes.every(hasSendTime) ? writes : writes.filter(hasSendTime);
}

function hasSendTime({ write }: SequencerPlan): boolean {
  return write.sentAfter !== undefined;
}

/** Whether some write id may have left the register, and so be only in the write histories. */
function mayHaveEvictedIds(found: StrongRecord | undefined): boolean {
  if (found === undefined) return false;
  return isFull(found.recent) || evictedUpToOf(found.window) > NO_TIMESTAMP;
}

/** Whether the ids that the batch adds may push older ones out of the register. */
function mayEvictIds(batch: OperationBatch, { registerValue, window }: Prepared): boolean {
  if (batch.increments !== undefined) return window !== undefined;
  const addedIds = batch.addedIdsMax ?? batch.writes?.length ?? 0;
  return addedIds > 0 && !hasRoomFor(registerValue?.recent ?? EMPTY_BYTES, addedIds);
}

/** By when the lease in the proposed value ends. A new one starts now, and an existing one keeps its end. */
function leaseEndOf(
  next: LwwRecord | undefined,
  prepared: Prepared,
  clock: Clock,
): number | undefined {
  const lease = next?.expires === true ? next.version.lease : undefined;
  if (lease === undefined) return undefined;
  return lease.id === prepared.registerValue?.version.lease?.id
    ? prepared.leaseEndsAt
    : awakeNow(clock) + lease.ms;
}
