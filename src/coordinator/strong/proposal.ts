import { KvError } from "../../core/errors.ts";
import type { WritePurpose } from "../../core/limits/free-space.ts";
import { NO_TIMESTAMP, timestampAfter } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Vote } from "../../core/messages/vote.ts";
import { VoteQuorum } from "../../core/quorum/vote-quorum.ts";
import { ballotAfter, ballotOf, dotOfBallot, NO_BALLOT } from "../../core/version/strong/ballot.ts";
import type { Ballot } from "../../core/version/strong/ballot.ts";
import { isMet } from "../../core/version/strong/condition.ts";
import { encodeRecord } from "../../core/version/lww/lww-record.ts";
import type { LwwRecord } from "../../core/version/lww/lww-record.ts";
import { findRecent, hasEvicted, mergeRecent, recentOf } from "../../core/version/recent-writes.ts";
import { encodeStrong } from "../../core/version/strong/strong-record.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { isExpired } from "../../core/version/version.ts";
import type { Version, VersionIdentity } from "../../core/version/version.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { ForwardPlan } from "../rounds/forward.ts";
import { assignTimestamp, versionOf } from "../rounds/assign-timestamp.ts";
import type { AssignedTimestamp, WriteModules } from "../rounds/assign-timestamp.ts";
import { writeFailure } from "../rounds/replicate.ts";
import { queryOrder, Round } from "../rounds/round.ts";

/** What a proposal builds on: a majority has promised this ballot, and has accepted nothing newer than `held`. */
export interface Ground {
  readonly ballot: Ballot;
  /** undefined: the key was never written. */
  readonly held: LwwRecord | undefined;
}

/** How an operation ended. */
export type Decided = {
  /** What a majority has accepted. By accepting it they have also promised this node's next ballot. */
  readonly record: StrongRecord;
  /** The replicas' votes on it. Late answers are still counted. */
  readonly votes: VoteQuorum;
} & (
  | { readonly kind: "written"; readonly version: VersionIdentity }
  /** The condition does not hold of the record. */
  | { readonly kind: "unmet" }
);

/** What the register is to hold next, and the version that the client is told of; undefined: none is written. */
interface Step {
  readonly held: LwwRecord | undefined;
  readonly version: VersionIdentity | undefined;
}

interface Phase {
  readonly name: "promise" | "accept";
  readonly ask: (replica: PeerHandler, onResponse: Parameters<PeerHandler["promise"]>[2]) => void;
}

/** One operation on the register of a key, in as many rounds as it takes. */
export class Proposal {
  #plan: ForwardPlan;
  readonly #modules: WriteModules;
  readonly #order: readonly NodeId[];
  /** An operation that never writes can only repair replicas, and a nearly full disk still takes repairs. */
  readonly #purpose: WritePurpose;
  /** The highest ballot that has outbid this operation so far. */
  #outbid: Ballot;
  /**
   * Minted for the present ballot, and used for the version too: a proposer that already has promises and then
   * waits for its disk in order to mint would be outbid.
   */
  #minted: AssignedTimestamp | undefined;
  /** Stamp of the oldest version of this write that some replica may have accepted: others may still decide it. */
  #inDoubt: HlcTimestamp | undefined;

  constructor(plan: ForwardPlan, modules: WriteModules, outbid = NO_BALLOT) {
    this.#outbid = outbid;
    this.#plan = plan;
    this.#modules = modules;
    this.#order = queryOrder(modules.replicas, plan.preferenceList);
    this.#purpose = plan.intent === "write" ? "client" : "repair";
  }

  /**
   * First phase: asks the replicas to promise a new ballot.
   *
   * @returns undefined: another proposal came first.
   * @throws KvError when no majority answers
   */
  async prepare(): Promise<Ground | undefined> {
    const { timestamps } = this.#modules;
    this.#minted = await assignTimestamp(this.#plan, timestamps);
    const { stamp: own } = this.#minted;
    const { stamp: newest } = dotOfBallot(this.#outbid);
    const ballot = ballotOf({ stamp: timestampAfter({ own, newest }), actor: timestamps.actor });
    const { key, deadline } = this.#plan;
    const quorum = await this.#vote({
      name: "promise",
      ask: (replica, onResponse) =>
        replica.promise({ key, ballot, purpose: this.#purpose }, deadline.at, onResponse),
    });
    return quorum && { ballot, held: quorum.newest?.held };
  }

  /**
   * Second phase: proposes what the register is to hold next, even when that is no change. What was found may have
   * been accepted by a minority alone, and the next reader might not find it again.
   *
   * @returns undefined: another proposal came first.
   * @throws KvError when no majority answers
   */
  async decide({ ballot, held }: Ground): Promise<Decided | undefined> {
    const { buggify, clock } = this.#modules;
    const { key, deadline } = this.#plan;
    const purpose = this.#purpose;
    const { held: next, version } = await this.#next(held);
    if (buggify("pause-before-write")) await sleep(clock, BUGGIFY_PAUSE_MS);
    deadline.extend();
    const promised = ballotAfter(ballot);
    const record = encodeStrong(key, { promised, accepted: ballot, held: next });
    let sendsLeft = buggify("write-reaches-one-replica") ? 1 : this.#order.length;
    const votes = await this.#vote(
      {
        name: "accept",
        ask: (replica, onResponse) => {
          sendsLeft -= 1;
          if (sendsLeft >= 0) replica.accept({ key, record, purpose }, deadline.at, onResponse);
        },
      },
      version?.stamp,
    );
    if (votes === undefined) return undefined;
    return version === undefined
      ? { kind: "unmet", record, votes }
      : { kind: "written", version, record, votes };
  }

  preemptedAgain(rounds: number): KvError {
    return this.#failure(
      0,
      `the proposal was preempted by other writes of the key ${rounds} times`,
    );
  }

  /**
   * Whether the operation writes nothing if the key still holds `held`. False for a repair, which is there to make a
   * proposal.
   */
  changesNothing(held: LwwRecord | undefined): boolean {
    const { intent, identity } = this.#plan;
    if (intent === "repair") return false;
    if (held !== undefined && findRecent(held.recent, identity.idHash) !== undefined) return false;
    const { present, hasExpired } = this.#presentIn(held);
    return !hasExpired && !this.#writesOver(present);
  }

  /** Decides what the register is to hold after `held`. */
  async #next(held: LwwRecord | undefined): Promise<Step> {
    const { key, identity } = this.#plan;
    const { timestamps, telemetry } = this.#modules;
    const known = held && findRecent(held.recent, identity.idHash);
    if (known !== undefined) {
      if (known.contentHash !== identity.contentHash) {
        const detail = `'${identity.writeId}' was already used for a write with different content`;
        throw new KvError("write-id-reused", detail, { writeId: identity.writeId });
      }
      telemetry.metrics.knownWrites.with().add();
      this.#doubt(known.stamp);
      return { held, version: { stamp: known.stamp, writeId: identity.writeId } };
    }
    if (this.#inDoubt !== undefined && held && hasEvicted(held.recent, this.#inDoubt)) {
      throw this.#failure(
        0,
        "later writes evicted this write id from the key's history, so its outcome is unknown",
      );
    }
    const { version, hasExpired, present } = this.#presentIn(held);
    if (this.#writesOver(present)) {
      // Minted anew where a value has expired, because that checks the clock, which may have jumped since.
      const early = hasExpired ? undefined : this.#minted;
      const minted = early ?? (await assignTimestamp(this.#plan, timestamps));
      const stamp = timestampAfter({ own: minted.stamp, newest: held?.stamp ?? NO_TIMESTAMP });
      const written = versionOf(this.#plan, {
        stamp,
        latest: minted.latest,
        actor: timestamps.actor,
      });
      const remembered = recentOf(stamp, identity);
      const recent = held === undefined ? remembered : mergeRecent(remembered, held.recent);
      return { held: encodeRecord(key, written, recent), version: written };
    }
    if (!hasExpired || version === undefined) return { held, version: undefined };
    // This, too, checks the clock: the value would be gone for good.
    await assignTimestamp(this.#plan, timestamps);
    // Once a client has been told that the version has expired, nobody may find it again, whatever their clock says.
    const stamp = (version.stamp + 1) as HlcTimestamp;
    const ended = { ...version, stamp, content: undefined, expiresAt: undefined };
    return {
      held: encodeRecord(key, ended, held?.recent ?? recentOf(stamp, identity)),
      version: undefined,
    };
  }

  #writesOver(present: Version | undefined): boolean {
    const { intent, condition } = this.#plan;
    return intent === "write" && isMet(condition, present);
  }

  #presentIn(held: LwwRecord | undefined) {
    const version = held?.version;
    const hasExpired =
      version !== undefined && isExpired(version, this.#modules.timestamps.reading());
    const present = hasExpired || version?.content === undefined ? undefined : version;
    return { version, hasExpired, present };
  }

  /**
   * @param stamp of the version that is proposed
   * @returns the quorum; undefined: outbid.
   */
  async #vote({ name, ask }: Phase, stamp?: HlcTimestamp): Promise<VoteQuorum | undefined> {
    const { deadline, extra } = this.#plan;
    const w = this.#plan.w + extra;
    const replicas = this.#order;
    const quorum = new VoteQuorum({ replicas, needed: w });
    const round = new Round<Vote>(
      {
        name,
        replicas,
        first: replicas.length,
        quorum,
        deadline,
        ask: (replica, onResponse) => ask(replica, (answer) => onResponse(quorum.judge(answer))),
      },
      this.#modules,
    );
    const end = await round.run();
    if (end === "met") return quorum;
    if (stamp !== undefined && quorum.failedOutcome() === "unknown") this.#doubt(stamp);
    if (quorum.outbid !== NO_BALLOT && end !== "deadline") {
      this.#outbid = quorum.outbid;
      return undefined;
    }
    const did = name === "promise" ? "promised the ballot" : "accepted the proposal";
    const { acked } = quorum;
    throw this.#failure(acked, round.failure(end, { acked, needed: w, did }), quorum.lacksSpace);
  }

  /** From now on no failure proves that the write did nothing, as if there had been an earlier attempt. */
  #doubt(stamp: HlcTimestamp): void {
    this.#inDoubt ??= stamp;
    this.#plan = { ...this.#plan, attempt: 2 };
  }

  #failure(acked: number, detail: string, lacksSpace = false): KvError {
    const stamp = this.#inDoubt;
    return writeFailure(this.#plan, {
      outcome: stamp === undefined ? "not-applied" : "unknown",
      needed: this.#plan.w,
      acked,
      lacksSpace,
      ...(stamp !== undefined && { stamp }),
      detail,
    });
  }
}
