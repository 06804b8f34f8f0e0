import { assert } from "../../core/assert.ts";
import type { HistoryReport } from "../../core/attempts/attempt.ts";
import type { Durability } from "../../core/buckets/bucket.ts";
import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import {
  GRANTED,
  type PromiseRequest,
  type Vote,
  type VoteRequest,
} from "../../core/messages/vote.ts";
import { partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import type { Failure, ReplicaResponse } from "../../core/response.ts";
import { findRecent } from "../../core/version/recent-writes.ts";
import { asRegister, versionWithTtl, type KvRecord } from "../../core/version/record.ts";
import { lastBallotAt, NO_BALLOT, timestampOfBallot } from "../../core/version/strong/ballot.ts";
import { IncrementWindow } from "../../core/version/strong/increment-window.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { accept, promise } from "../../core/version/strong/strong.ts";
import type { WriteIdHash } from "../../core/version/write-identity.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Span } from "../../ports/tracing.ts";
import type { ReplicaModules } from "./replica-modules.ts";
import type { QueuedWrite, Submission } from "./store/commit-requests.ts";

const OUTCOME_UNKNOWN: Failure = { kind: "unknown", reason: "storage-error" };

/**
 * A promise or an accept for the consensus register of a key, in the commit queue. The queue calls `next` with the
 * stored record, stores the result with fsync, and then calls `onResponse`. The vote is sent only after that.
 *
 * The write fence acts as a promise for every key, and so replaces the promises of the registers that were
 * garbage-collected.
 */
export class QueuedVote implements QueuedWrite {
  readonly key: RecordKey;
  /** The proposal of Paxos phase 2; undefined in phase 1. */
  readonly record: StrongRecord | undefined;
  readonly durability: Durability = "sync";
  readonly isRestore = false;
  readonly at: number;
  readonly #request: VoteRequest;
  readonly #submission: Submission<Vote>;
  readonly #modules: ReplicaModules;
  #vote: ReplicaResponse<Vote> = OUTCOME_UNKNOWN;

  constructor(
    request: VoteRequest,
    at: number,
    submission: Submission<Vote>,
    modules: ReplicaModules,
  ) {
    this.key = request.key;
    this.record = request.kind === "accept" ? request.record : undefined;
    this.at = at;
    this.#request = request;
    this.#submission = submission;
    this.#modules = modules;
  }

  get isClientWrite(): boolean {
    return this.#request.purpose === "client";
  }

  get queuedAt(): Instant {
    return this.#submission.queuedAt;
  }

  get deadline(): Instant {
    return this.#submission.deadline;
  }

  get span(): Span | undefined {
    return this.at === 0 ? this.#submission.span : undefined;
  }

  next(stored: KvRecord | undefined): KvRecord | undefined {
    const { fence } = this.#modules;
    const request = this.#request;
    const register = asRegister(stored);
    const ballot = request.kind === "accept" ? request.record.accepted : request.ballot;
    const granted = timestampOfBallot(ballot) > fence() ? decide(request, register) : undefined;
    if (granted === undefined) {
      this.#vote = { kind: "ok", value: preemption(register, fence()) };
      return stored;
    }
    const before = register?.accepted ?? NO_BALLOT;
    assert(granted.accepted >= before, "a vote never replaces a proposal with an earlier one");
    assert(granted.promised >= ballot, "a granted ballot is promised");
    // Only phase 1 returns the register.
    this.#vote =
      request.kind === "accept" ? GRANTED : { kind: "ok", value: this.#promised(request, granted) };
    return granted;
  }

  onResponse(response: ReplicaResponse<"applied">, at: number): void {
    const { onResponse } = this.#submission;
    if (response.kind !== "ok") return onResponse(response, at);
    // The partition may have been found out of sync during the write, which cannot be undone.
    const isInSync = this.#modules.isInSync(partitionOfRecordKey(this.key));
    onResponse(isInSync ? this.#vote : OUTCOME_UNKNOWN, at);
  }

  #promised(request: PromiseRequest, register: StrongRecord): Vote {
    const leaseLeftMs = this.#modules.leases.leftMs(request.key, versionWithTtl(register));
    const history = this.#lookUpWriteIds(request.key, register, request);
    return { kind: "granted", record: register, leaseLeftMs, history };
  }

  #lookUpWriteIds(
    key: RecordKey,
    register: StrongRecord,
    request: PromiseRequest,
  ): HistoryReport | undefined {
    if (request.idHashes === undefined) return undefined;
    return request.areIncrements === true
      ? this.#incrementsOf(key, register, request.idHashes)
      : this.#historyOf(key, register, request.idHashes);
  }

  /** Which of the write ids this replica has seen for the key, and how far back its memory of write ids reaches. */
  #historyOf(key: RecordKey, record: StrongRecord, ids: readonly WriteIdHash[]): HistoryReport {
    const { fence, history } = this.#modules;
    const writes = ids.map((idHash) => {
      const listed = findRecent(record.recent, idHash);
      // `history` comes first, because only it can show a write as decided. The record may be an abandoned proposal.
      return history.find(key, idHash) ?? (listed && { ...listed, isDecided: false });
    });
    return { knownMs: history.knownMs(key, record, fence()), writes };
  }

  /**
   * As `#historyOf`, for a counter. Its window has its own `isDecided` flags, so it is searched first. The hash of an
   * increment's operands serves as its content hash.
   */
  #incrementsOf(key: RecordKey, record: StrongRecord, ids: readonly WriteIdHash[]): HistoryReport {
    const { fence, history } = this.#modules;
    // No limits, so that decoding the window evicts nothing.
    const limits = { entriesMax: Infinity, agedUpTo: NO_TIMESTAMP };
    const window = new IncrementWindow(record.window ?? EMPTY_BYTES, limits);
    const writes = ids.map((idHash) => {
      const listed = window.entryOf(idHash);
      if (listed === undefined) return history.findIncrement(key, idHash);
      const { timestamp, operands: contentHash, isDecided, value: counter } = listed;
      return { timestamp, contentHash, isDecided, counter };
    });
    return { knownMs: history.incrementsKnownMs(key, fence()), writes };
  }
}

/** The register's new state; undefined if it has promised a higher ballot. */
function decide(request: VoteRequest, stored: StrongRecord | undefined): StrongRecord | undefined {
  return request.kind === "accept"
    ? accept(stored, request.record)
    : promise(request.key, stored, request.ballot);
}

/**
 * The refusal of a ballot, `outbid`, with the ballot to exceed: the promised one, or the last that the fence rejects.
 */
function preemption(register: StrongRecord | undefined, fence: HlcTimestamp): Vote {
  const [promised, fenced] = [register?.promised ?? NO_BALLOT, lastBallotAt(fence)];
  return { kind: "outbid", promised: promised > fenced ? promised : fenced };
}
