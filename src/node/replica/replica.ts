import { assert } from "../../core/assert.ts";
import {
  gather,
  type Failure,
  type OnGroupResponse,
  type OnResponse,
} from "../../core/response.ts";
import { GROUPED_VALUE_BYTES_MAX } from "../../core/limits/batch-limits.ts";
import type { GroupWrite, TimestampQuery } from "../../core/messages/key-group.ts";
import type { WritePurpose } from "../../core/limits/free-space.ts";
import { NO_TIMESTAMP, timestampOfMs, type HlcTimestamp } from "../../core/hlc.ts";
import type { LogResponse, LogRequest } from "../../core/messages/changes.ts";
import type {
  DigestResponse,
  TimestampQueryResponse,
  ReadResponse,
} from "../../core/messages/response.ts";
import type { Vote, AcceptRequest, PromiseRequest, VoteRequest } from "../../core/messages/vote.ts";
import type { ListResponse, ListRequest } from "../../core/messages/list.ts";
import {
  bucketOfRecordKey,
  partitionOfRecordKey,
  recordKey,
  type RecordKey,
} from "../../core/record-key.ts";
import {
  lastBallotAt,
  NO_BALLOT,
  timestampOfBallot,
  type Ballot,
} from "../../core/version/strong/ballot.ts";
import { findRecent, newestListed } from "../../core/version/recent-writes.ts";
import { digestOf, versionWithTtl, asRegister, type KvRecord } from "../../core/version/record.ts";
import { accept, promise } from "../../core/version/strong/strong.ts";
import { IncrementWindow } from "../../core/version/strong/increment-window.ts";
import { kindOfLease } from "../../core/version/strong/lease.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { WriteIdHash } from "../../core/version/write-identity.ts";
import type { Instant } from "../../ports/clock.ts";
import { requestVote, type PeerHandler, type ReplicaWrite } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";
import { LogReader } from "./log-reader.ts";
import { Lister } from "./lister.ts";
import { ReadQueue, type KeyRead } from "./read-queue.ts";
import type { KnownRecord } from "./store/record-cache.ts";
import type { HistoryReport } from "../../core/attempts/attempt.ts";
import { AttemptLog } from "./attempt-log.ts";
import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import type { ReplicaModules } from "./replica-modules.ts";

/** Limit on the record bytes in one response to `readMany` or `voteMany`. */
const GROUP_RESPONSE_BYTES_MAX = 1024 * 1024;

/**
 * The local replica. It serves the reads, writes, Paxos votes and listings of any coordinator, local or remote. Reads
 * go to `ReadQueue`, writes and votes to the store's commit queue, listings to `Lister`, and the change feed to
 * `LogReader`.
 *
 * Invariant: the replica reads and votes only for partitions that are in sync. A quorum works because each replica
 * remembers what it acknowledged. If n1 acknowledged a write with n2, lost its disk, and then reported the key as
 * absent, a read of n1 and n3 would miss the write. A partition can turn out to be out of sync at any moment, so this
 * is checked both before and after the storage is used. Plain writes are accepted, except on `Probation`,
 * because they only add data.
 *
 * The write fence is enforced here for ballots, and in the commit queue for client writes.
 *
 * A replica recognises a retry by its write id, which it remembers in three places:
 *
 * - The record lists the key's latest writes in `recent`, and a counter's latest increments in `window`.
 * - `history` has the ids that were evicted from those lists.
 * - `#attemptLog` has the attempts that have only queried so far. Each announces the timestamp that it means to use.
 */
export class Replica implements PeerHandler {
  readonly #modules: ReplicaModules;
  readonly #reads: ReadQueue;
  readonly #lister: Lister;
  readonly #logReader: LogReader;
  readonly #attemptLog: AttemptLog;

  constructor(options: { readonly readQueueMax: number }, modules: ReplicaModules) {
    this.#modules = modules;
    this.#reads = new ReadQueue(options, modules);
    this.#lister = new Lister(modules);
    this.#logReader = new LogReader(modules);
    this.#attemptLog = new AttemptLog(modules.clock);
  }

  /** The number of storage reads that are queued or in progress. */
  get readsWaiting(): number {
    return this.#reads.length;
  }

  /** Aborts the listings in progress. */
  async close(): Promise<void> {
    await Promise.all([this.#lister.close(), this.#logReader.close()]);
  }

  read(key: RecordKey, deadline: Instant, onResponse: OnResponse<ReadResponse>, span?: Span): void {
    this.#read({ key, withValues: true, span }, deadline, (response) => {
      if (response.kind !== "ok") return onResponse(response);
      assert(response.value.kind === "full", "the record was read with its values");
      const { record } = response.value;
      onResponse({ kind: "ok", value: { record, clock: this.#clockFor(key, record) } });
    });
  }

  /**
   * Like `read`, but returns only a digest of the record, which the coordinator compares with another replica's record.
   */
  digest(
    key: RecordKey,
    deadline: Instant,
    onResponse: OnResponse<DigestResponse>,
    span?: Span,
  ): void {
    this.#read({ key, withValues: false, span }, deadline, (response) => {
      if (response.kind !== "ok") return onResponse(response);
      onResponse({ kind: "ok", value: this.#digestOf(key, response.value) });
    });
  }

  /**
   * The first phase of an `lww` or `siblings` write. Reports a timestamp that the write must exceed, and whether this
   * replica has already seen its write id, in which case it is a retry.
   */
  queryTimestamp(
    query: TimestampQuery,
    deadline: Instant,
    onResponse: OnResponse<TimestampQueryResponse>,
    span?: Span,
  ): void {
    // Noted before the read. Another attempt of this write may be committed during the read, and not show in its
    // result.
    this.#attemptLog.note(query);
    this.#read({ key: query.key, withValues: false, span }, deadline, (response) => {
      if (response.kind !== "ok") return onResponse(response);
      const found = response.value;
      const record = found.kind === "full" ? found.record : found.metadata.record;
      onResponse({ kind: "ok", value: this.#queryResponse(query, record) });
    });
  }

  #queryResponse(query: TimestampQuery, record: KvRecord | undefined): TimestampQueryResponse {
    const { key, idHash, attempt } = query;
    const { history } = this.#modules;
    const fence = this.#modules.fence();
    // The highest timestamp that another attempt of the same write has announced. That attempt may still arrive.
    const rival = this.#attemptLog.rivalOf(query);
    const recent = record?.recent;
    // The list can be ahead of the record: a retry adds a placeholder at its rival's timestamp (`placeholderEntry`).
    const inRecord = Math.max(
      record?.timestamp ?? NO_TIMESTAMP,
      newestListed(recent ?? EMPTY_BYTES),
    );
    const newest = Math.max(inRecord, fence, rival) as HlcTimestamp;
    const applied = recent && (findRecent(recent, idHash) ?? history.find(key, idHash));
    // An attempt that announced 100 will write at 151 if `newest` is 150. Its rivals must learn of that timestamp.
    if (applied === undefined) this.#attemptLog.noteAbove(query, newest);
    // "Write id not found" proves something only as far back as this replica remembers ids (`knownMs`). Likewise, "no
    // rival" proves nothing if a restart or an overflow has just lost attempts (`hasAllAttempts`).
    const report = attempt && {
      knownMs: history.knownMs(key, record, fence),
      rival,
      hasAllAttempts: this.#attemptLog.isComplete,
    };
    // A `siblings` write needs the versions that this replica has seen. An `lww` write copies `recent` into its record.
    const seen = record?.mode === "siblings" ? record.context : undefined;
    return {
      newest,
      known: applied,
      seen,
      recent: seen === undefined ? recent : undefined,
      report,
    };
  }

  write(
    write: ReplicaWrite,
    deadline: Instant,
    onResponse: OnResponse<"applied">,
    span?: Span,
  ): void {
    // Counts the load, so that background work can yield to clients.
    this.#modules.onRequest();
    if (this.#modules.probation.isActive) return onResponse(RESYNCHRONISING);
    // During a resync or a rebalance, the local `siblings` record may be from an old disk. Say that the other replicas
    // have had every version up to 100 (`staleUpTo`), and the incoming record lacks a local value from 90. They have
    // deleted that value and collected its tombstone, so `correctsUpTo` tells the commit to drop it before the merge.
    //
    // This is not done for a record from another cluster (`isMirrored`), or for a repair that may itself be older than
    // the GC watermark (`above`: it was pulled by anti-entropy, or sent by a node that stores no data).
    const canCorrect = write.isMirrored !== true && write.above === undefined;
    const correctsUpTo =
      write.record.mode === "siblings" && canCorrect
        ? this.#modules.staleUpTo(write.key)
        : undefined;
    const queued = correctsUpTo === undefined ? write : { ...write, correctsUpTo };
    this.#modules.commits.write(queued, deadline, onResponse, span);
  }

  /**
   * The read queue combines the keys into one storage read, so only the first is traced. A record that is large, or no
   * longer fits into the response, is returned as a digest.
   */
  readMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<ReadResponse | DigestResponse>,
    span?: Span,
  ): void {
    let bytesLeft = GROUP_RESPONSE_BYTES_MAX;
    const respond = (key: RecordKey, found: KnownRecord): ReadResponse | DigestResponse => {
      if (found.kind !== "full") return this.#digestOf(key, found);
      const { record } = found;
      const bytes = record?.bytes.length ?? 0;
      if (bytes > Math.min(GROUPED_VALUE_BYTES_MAX, bytesLeft)) return this.#digestOf(key, found);
      bytesLeft -= bytes;
      return { record, clock: this.#clockFor(key, record) };
    };
    const readOne = (key: RecordKey, onKey: OnResponse<ReadResponse | DigestResponse>): void => {
      // `withValues: false` only permits metadata in place of a large record. A small one still comes in full.
      const read = { key, withValues: false, span: key === keys[0] ? span : undefined };
      this.#read(read, deadline, (response) => {
        if (response.kind !== "ok") return onKey(response);
        onKey({ kind: "ok", value: respond(key, response.value) });
      });
    };
    gather(keys, readOne, onResponse);
  }

  digestMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<DigestResponse>,
    span?: Span,
  ): void {
    gather(
      keys,
      (key, onKey) => this.digest(key, deadline, onKey, key === keys[0] ? span : undefined),
      onResponse,
    );
  }

  queryTimestamps(
    queries: readonly TimestampQuery[],
    deadline: Instant,
    onResponse: OnGroupResponse<TimestampQueryResponse>,
    span?: Span,
  ): void {
    gather(
      queries,
      (query, onKey) =>
        this.queryTimestamp(query, deadline, onKey, query === queries[0] ? span : undefined),
      onResponse,
    );
  }

  /** The commit queue combines the keys into one commit, so only the first is traced. */
  writeMany(
    { writes, durability, isMirrored }: GroupWrite,
    deadline: Instant,
    onResponse: OnGroupResponse<"applied">,
    span?: Span,
  ): void {
    gather(
      writes,
      ({ key, record }, onKey) =>
        this.write(
          { key, record, durability, purpose: "client", isMirrored, isGrouped: true },
          deadline,
          onKey,
          key === writes[0]?.key ? span : undefined,
        ),
      onResponse,
    );
  }

  voteMany(
    requests: readonly VoteRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<Vote>,
  ): void {
    let bytesLeft = GROUP_RESPONSE_BYTES_MAX;
    const withinLimit = (vote: Vote): Vote => {
      if (vote.kind !== "granted" || vote.record === undefined) return vote;
      const { bytes, promised } = vote.record;
      // The record does not fit into the response. Report a preemption (`outbid`), after which the proposer retries.
      if (bytes.length > bytesLeft) return { kind: "outbid", promised };
      bytesLeft -= bytes.length;
      return vote;
    };
    gather<VoteRequest, Vote>(
      requests,
      (request, onKey) =>
        requestVote(this, request, deadline, (vote) =>
          onKey(vote.kind === "ok" ? { kind: "ok", value: withinLimit(vote.value) } : vote),
        ),
      onResponse,
    );
  }

  /** Paxos phase 1 for a key of a `strong` bucket. */
  promise(
    request: PromiseRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    const { key, ballot, purpose } = request;
    const decide = (stored: StrongRecord | undefined): StrongRecord | undefined =>
      promise(key, stored, ballot);
    this.#vote(
      { key, ballot, record: undefined, purpose, decide, promiseRequest: request },
      deadline,
      onResponse,
      span,
    );
  }

  /** Paxos phase 2. */
  accept(
    { key, record, purpose }: AcceptRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    const decide = (stored: StrongRecord | undefined): StrongRecord | undefined =>
      accept(stored, record);
    this.#vote(
      { key, ballot: record.accepted, record, purpose, decide },
      deadline,
      onResponse,
      span,
    );
  }

  list(request: ListRequest, deadline: Instant, onResponse: OnResponse<ListResponse>): void {
    const { clockReading, isInSync, soleCopies } = this.#modules;
    // No resync can bring back the lost writes of a bucket whose only copy was here.
    if (soleCopies.refuses(request.range.bucket)) return onResponse(DATA_LOST);
    const areInSync = (): boolean => request.partitions.every(isInSync);
    if (!areInSync()) return onResponse(RESYNCHRONISING);
    this.#lister.page(request, deadline, (response) => {
      if (!areInSync()) return onResponse(RESYNCHRONISING);
      if (response.kind !== "ok") return onResponse(response);
      this.#restoreLeaseTimers(request, response.value.entries);
      const { entries, ended, through } = response.value;
      // `through` is the last key examined, and `scanned` the number of records read. Both can include dead keys.
      const scanned = request.withWork ? (response.value.scanned ?? entries.length) : undefined;
      onResponse({
        kind: "ok",
        value: { entries, ended, through, scanned, clock: clockReading() },
      });
    });
  }

  /**
   * A lock that a client asked for (`requested`) ends by a timer, not by the wall clock, so without one it would stay
   * in listings. A restart restores the timers from an index on disk. That index lacks the leases that release 0.6.0
   * stored, or that were salvaged from a corrupt database, so their timers start when they are listed.
   */
  #restoreLeaseTimers({ range }: ListRequest, entries: ListResponse["entries"]): void {
    for (const { key, value } of entries) {
      const version = versionWithTtl(value);
      if (version === undefined || kindOfLease(version.lease) !== "requested") continue;
      this.#modules.leases.restore(recordKey(range.bucket, key, range.partitionSegments), version);
    }
  }

  /** Returns a page of this replica's change log. */
  log(request: LogRequest, deadline: Instant, onResponse: OnResponse<LogResponse>): void {
    if (this.#modules.soleCopies.refuses(request.bucket)) return onResponse(DATA_LOST);
    void this.#logReader.respond(request, deadline).then(onResponse);
  }

  /**
   * A replica does not vote while its data directory may be missing earlier promises. Its write fence acts as a promise
   * for every key, and so replaces the promises of the registers that were garbage-collected.
   */
  #vote(
    { key, ballot, record, purpose, decide, promiseRequest }: VoteStep,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    const { commits, fence, isInSync } = this.#modules;
    this.#modules.onRequest();
    if (this.#hasLostData(key)) return onResponse(DATA_LOST);
    const partition = partitionOfRecordKey(key);
    if (!isInSync(partition)) return onResponse(RESYNCHRONISING);
    let vote: Vote | undefined;
    // The commit queue calls this with the stored record, and stores the result. The vote is sent only after that.
    const next = (stored: KvRecord | undefined): KvRecord | undefined => {
      const register = asRegister(stored);
      const granted = timestampOfBallot(ballot) > fence() ? decide(register) : undefined;
      if (granted === undefined) {
        vote = preemption(register, fence());
        return stored;
      }
      // Only phase 1, which has no proposal (`record`), returns the register.
      vote = this.#grantedVote(key, record === undefined ? granted : undefined, promiseRequest);
      return granted;
    };
    commits.write(
      { key, record, next, purpose },
      deadline,
      (response) => {
        if (response.kind !== "ok") return onResponse(response);
        // The partition may have been found out of sync during the write, which cannot be undone.
        if (vote === undefined || !isInSync(partition)) return onResponse(OUTCOME_UNKNOWN);
        onResponse({ kind: "ok", value: vote });
      },
      span,
    );
  }

  /** @param register the stored one in phase 1; undefined in phase 2, whose response needs none */
  #grantedVote(
    key: RecordKey,
    register: StrongRecord | undefined,
    promiseRequest: VoteStep["promiseRequest"],
  ): Vote {
    const leaseLeftMs = this.#modules.leases.leftMs(key, register?.version);
    const history = register && this.#lookUpWriteIds(key, register, promiseRequest);
    return { kind: "granted", record: register, leaseLeftMs, history };
  }

  #lookUpWriteIds(
    key: RecordKey,
    register: StrongRecord,
    request: VoteStep["promiseRequest"],
  ): HistoryReport | undefined {
    if (request?.idHashes === undefined) return undefined;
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

  #digestOf(key: RecordKey, found: KnownRecord): DigestResponse {
    const digest = found.kind === "full" ? digestOf(found.record) : found.metadata.digest;
    const record = found.kind === "full" ? found.record : found.metadata.record;
    return { digest, clock: this.#clockFor(key, record) };
  }

  /**
   * The clock reading to report with a record, against which the coordinator checks expiry. A lease ends by a monotonic
   * timer, possibly before the wall clock says so. The reading is then raised to the expiry, so that the value counts
   * as expired.
   */
  #clockFor(key: RecordKey, record: KvRecord | undefined): HlcTimestamp {
    const { clockReading, leases } = this.#modules;
    const version = versionWithTtl(record);
    if (version?.expiresAt === undefined || leases.leftMs(key, version) !== 0)
      return clockReading();
    return Math.max(clockReading(), timestampOfMs(version.expiresAt)) as HlcTimestamp;
  }

  /** Whether the key's bucket has no other replica, and has lost writes here. `refusesAny` saves parsing the key. */
  #hasLostData(key: RecordKey): boolean {
    const { soleCopies } = this.#modules;
    return soleCopies.refusesAny && soleCopies.refuses(bucketOfRecordKey(key));
  }

  #read(read: KeyRead, deadline: Instant, onResponse: OnResponse<KnownRecord>): void {
    const { isInSync } = this.#modules;
    this.#modules.onRequest();
    if (this.#hasLostData(read.key)) return onResponse(DATA_LOST);
    const partition = partitionOfRecordKey(read.key);
    if (!isInSync(partition)) return onResponse(RESYNCHRONISING);
    this.#reads.read(read, deadline, (response) =>
      // The partition may have been found out of sync during the read.
      onResponse(isInSync(partition) ? response : RESYNCHRONISING),
    );
  }
}

/**
 * The refusal of a ballot, `outbid`, with the ballot to exceed: the promised one, or the last that the fence rejects.
 */
function preemption(register: StrongRecord | undefined, fence: HlcTimestamp): Vote {
  const [promised, fenced] = [register?.promised ?? NO_BALLOT, lastBallotAt(fence)];
  return { kind: "outbid", promised: promised > fenced ? promised : fenced };
}

interface VoteStep {
  readonly key: RecordKey;
  readonly ballot: Ballot;
  /** The proposal of Paxos phase 2; undefined in phase 1. */
  readonly record: StrongRecord | undefined;
  readonly purpose: WritePurpose;
  /** In phase 1: the write ids that the proposer wants looked up. */
  readonly promiseRequest?: Pick<PromiseRequest, "idHashes" | "areIncrements">;
  /** Returns the register's new state; undefined if it has promised a higher ballot. */
  readonly decide: (stored: StrongRecord | undefined) => StrongRecord | undefined;
}

const OUTCOME_UNKNOWN: Failure = { kind: "unknown", reason: "storage-error" };
const DATA_LOST: Failure = { kind: "refused", reason: "data-lost" };
const RESYNCHRONISING: Failure = { kind: "refused", reason: "resynchronising" };
