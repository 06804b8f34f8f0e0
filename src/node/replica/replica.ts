import { assert } from "../../core/assert.ts";
import {
  collect,
  type Failure,
  type OnGroupResponse,
  type OnResponse,
  type OnResponseAt,
} from "../../core/response.ts";
import { GROUPED_VALUE_BYTES_MAX } from "../../core/limits/batch-limits.ts";
import type { GroupWrite, TimestampQuery } from "../../core/messages/key-group.ts";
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
import { findRecent, newestListed } from "../../core/version/recent-writes.ts";
import { digestOf, versionWithTtl, type KvRecord } from "../../core/version/record.ts";
import { kindOfLease } from "../../core/version/strong/lease.ts";
import type { Instant } from "../../ports/clock.ts";
import type { PeerHandler, ReplicaWrite } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";
import { LogReader } from "./log-reader.ts";
import { Lister } from "./lister.ts";
import { QueuedVote } from "./queued-vote.ts";
import { ReadQueue } from "./read-queue.ts";
import { queuedWriteOf, type WriteOptions } from "./store/commit-requests.ts";
import { recordIn, type KnownRecord } from "./store/record-cache.ts";
import { AttemptLog } from "./attempt-log.ts";
import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import type { ReplicaModules } from "./replica-modules.ts";

/** Limit on the record bytes in one response to `readMany` or `voteMany`. */
const GROUP_RESPONSE_BYTES_MAX = 1024 * 1024;

/** One kind of read, whose request has an item of type `I` for each key. */
interface ReadKind<I, T> {
  /** If false, a large record may be found as metadata only. A small one still comes in full. */
  readonly withValues: boolean;
  readonly keyOf: (item: I) => RecordKey;
  readonly resultOf: (item: I, found: KnownRecord) => T;
}

/**
 * The local replica. It serves the reads, writes, Paxos votes and listings of any coordinator, local or remote. Reads
 * go to `ReadQueue`, writes and votes to the store's commit queue, listings to `Lister`, and the change feed to
 * `LogReader`. A request for one key is served as a group of one. The keys of a group share their clock readings and
 * their callback, and only the first is traced, because the queues combine them into one read or commit.
 *
 * Invariant: the replica reads and votes only for partitions that are in sync. A quorum works because each replica
 * remembers what it acknowledged. If n1 acknowledged a write with n2, lost its disk, and then reported the key as
 * absent, a read of n1 and n3 would miss the write. A partition can turn out to be out of sync at any moment, so this
 * is checked both before and after the storage is used. Plain writes are accepted, except on `Probation`,
 * because they only add data.
 *
 * The write fence is enforced by `QueuedVote` for ballots, and by the commit queue for client writes.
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
  readonly #records: ReadKind<RecordKey, ReadResponse> = {
    withValues: true,
    keyOf: (key) => key,
    resultOf: (key, found) => {
      assert(found.kind === "full", "the record was read with its values");
      return { record: found.record, clock: this.#clockFor(key, found.record) };
    },
  };
  readonly #digests: ReadKind<RecordKey, DigestResponse> = {
    withValues: false,
    keyOf: (key) => key,
    resultOf: (key, found) => this.#digestOf(key, found),
  };
  readonly #timestamps: ReadKind<TimestampQuery, TimestampQueryResponse> = {
    withValues: false,
    keyOf: ({ key }) => key,
    resultOf: (query, found) => this.#queryResponse(query, recordIn(found)),
  };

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
    this.#readEach([key], this.#records, deadline, onResponse, span);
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
    this.#readEach([key], this.#digests, deadline, onResponse, span);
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
    this.#queryEach([query], deadline, onResponse, span);
  }

  #queryEach(
    queries: readonly TimestampQuery[],
    deadline: Instant,
    onResponse: OnResponseAt<TimestampQueryResponse>,
    span: Span | undefined,
  ): void {
    // Noted before the read. Another attempt of a write may be committed during the read, and not show in its result.
    this.#attemptLog.note(queries);
    this.#readEach(queries, this.#timestamps, deadline, onResponse, span);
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
    const found = recent && (findRecent(recent, idHash) ?? history.findStored(key, idHash));
    const applied = found === "elsewhere" ? undefined : found;
    // An attempt that announced 100 will write at 151 if `newest` is 150. Its rivals must learn of that timestamp.
    if (applied === undefined) this.#attemptLog.noteAbove(query, newest);
    // "Write id not found" proves something only as far back as this replica remembers ids (`knownMs`). Likewise, "no
    // rival" proves nothing if a restart or an overflow has just lost attempts (`hasAllAttempts`).
    const report = attempt && {
      // Another replica has the write, so this one must not count as one that rules it out.
      knownMs: found === "elsewhere" ? 0 : history.knownMs(key, record, fence),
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
    this.#writeEach([write], write, deadline, onResponse, span);
  }

  #writeEach(
    writes: GroupWrite["writes"],
    options: WriteOptions,
    deadline: Instant,
    onResponse: OnResponseAt<"applied">,
    span: Span | undefined,
  ): void {
    const { clock, commits, onRequest, probation, staleUpTo } = this.#modules;
    const submission = { queuedAt: clock.now(), deadline, onResponse, span };
    // During a resync or a rebalance, the local `siblings` record may be from an old disk. Say that the other replicas
    // have had every version up to 100 (`staleUpTo`), and the incoming record lacks a local value from 90. They have
    // deleted that value and collected its tombstone, so `correctsUpTo` tells the commit to drop it before the merge.
    //
    // This is not done for a record from another cluster (`isMirrored`), or for a repair that may itself be older than
    // the GC watermark (`above`: it was pulled by anti-entropy, or sent by a node that stores no data).
    const canCorrect = options.isMirrored !== true && options.above === undefined;
    writes.forEach((write, at) => {
      // Counts the load, so that background work can yield to clients.
      onRequest();
      if (probation.isActive) return onResponse(RESYNCHRONISING, at);
      const correctsUpTo =
        write.record.mode === "siblings" && canCorrect ? staleUpTo(write.key) : undefined;
      const ofKey = correctsUpTo === undefined ? options : { ...options, correctsUpTo };
      commits.enqueue(queuedWriteOf(write, at, ofKey, submission), options.purpose);
    });
  }

  /** A record that is large, or no longer fits into the response, is returned as a digest. */
  readMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<ReadResponse | DigestResponse>,
    span?: Span,
  ): void {
    let bytesLeft = GROUP_RESPONSE_BYTES_MAX;
    const resultOf = (key: RecordKey, found: KnownRecord): ReadResponse | DigestResponse => {
      if (found.kind !== "full") return this.#digestOf(key, found);
      const { record } = found;
      const bytes = record?.bytes.length ?? 0;
      if (bytes > Math.min(GROUPED_VALUE_BYTES_MAX, bytesLeft)) return this.#digestOf(key, found);
      bytesLeft -= bytes;
      return { record, clock: this.#clockFor(key, record) };
    };
    const kind = { withValues: false, keyOf: this.#records.keyOf, resultOf };
    this.#readEach(keys, kind, deadline, collect(keys, onResponse), span);
  }

  digestMany(
    keys: readonly RecordKey[],
    deadline: Instant,
    onResponse: OnGroupResponse<DigestResponse>,
    span?: Span,
  ): void {
    this.#readEach(keys, this.#digests, deadline, collect(keys, onResponse), span);
  }

  queryTimestamps(
    queries: readonly TimestampQuery[],
    deadline: Instant,
    onResponse: OnGroupResponse<TimestampQueryResponse>,
    span?: Span,
  ): void {
    this.#queryEach(queries, deadline, collect(queries, onResponse), span);
  }

  writeMany(
    { writes, durability, isMirrored }: GroupWrite,
    deadline: Instant,
    onResponse: OnGroupResponse<"applied">,
    span?: Span,
  ): void {
    const options: WriteOptions = { durability, purpose: "client", isMirrored, isGrouped: true };
    this.#writeEach(writes, options, deadline, collect(writes, onResponse), span);
  }

  voteMany(
    requests: readonly VoteRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<Vote>,
    span?: Span,
  ): void {
    const onEach = collect(requests, onResponse);
    let bytesLeft = GROUP_RESPONSE_BYTES_MAX;
    const withinLimit: OnResponseAt<Vote> = (vote, at) => {
      const record =
        vote.kind === "ok" && vote.value.kind === "granted" ? vote.value.record : undefined;
      if (record === undefined) return onEach(vote, at);
      const { bytes, promised } = record;
      // The record does not fit into the response. Report a preemption (`outbid`), after which the proposer retries.
      if (bytes.length > bytesLeft)
        return onEach({ kind: "ok", value: { kind: "outbid", promised } }, at);
      bytesLeft -= bytes.length;
      onEach(vote, at);
    };
    this.#voteEach(requests, deadline, withinLimit, span);
  }

  /** Paxos phase 1 for a key of a `strong` bucket. */
  promise(
    { key, ballot, purpose, idHashes, areIncrements }: PromiseRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    const request = { kind: "promise", key, ballot, purpose, idHashes, areIncrements } as const;
    this.#voteEach([request], deadline, onResponse, span);
  }

  /** Paxos phase 2. */
  accept(
    { key, record, purpose }: AcceptRequest,
    deadline: Instant,
    onResponse: OnResponse<Vote>,
    span?: Span,
  ): void {
    this.#voteEach([{ kind: "accept", key, record, purpose }], deadline, onResponse, span);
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
      const { entries, ended, through, counts } = response.value;
      // `through` is the last key examined, and `scanned` the number of records read. Both can include dead keys.
      const scanned = request.withWork ? (response.value.scanned ?? entries.length) : undefined;
      onResponse({
        kind: "ok",
        value: { entries, ended, through, scanned, counts, clock: clockReading() },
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

  log(request: LogRequest, deadline: Instant, onResponse: OnResponse<LogResponse>): void {
    if (this.#modules.soleCopies.refuses(request.bucket)) return onResponse(DATA_LOST);
    void this.#logReader.respond(request, deadline).then(onResponse);
  }

  /** A replica does not vote while its data directory may be missing earlier promises. */
  #voteEach(
    requests: readonly VoteRequest[],
    deadline: Instant,
    onResponse: OnResponseAt<Vote>,
    span: Span | undefined,
  ): void {
    const { clock, commits } = this.#modules;
    const submission = { queuedAt: clock.now(), deadline, onResponse, span };
    requests.forEach((request, at) => {
      const refusal = this.#admit(request.key);
      if (refusal !== undefined) return onResponse(refusal, at);
      commits.enqueue(new QueuedVote(request, at, submission, this.#modules), request.purpose);
    });
  }

  #digestOf(key: RecordKey, found: KnownRecord): DigestResponse {
    const digest = found.kind === "full" ? digestOf(found.record) : found.metadata.digest;
    return { digest, clock: this.#clockFor(key, recordIn(found)) };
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

  /** Counts a read or a vote as load. @returns the refusal if what is stored for the key cannot be trusted */
  #admit(key: RecordKey): Failure | undefined {
    const { isInSync, onRequest, soleCopies } = this.#modules;
    onRequest();
    // The key's bucket has no other replica, and has lost writes here. `refusesAny` saves parsing the key.
    if (soleCopies.refusesAny && soleCopies.refuses(bucketOfRecordKey(key))) return DATA_LOST;
    return isInSync(partitionOfRecordKey(key)) ? undefined : RESYNCHRONISING;
  }

  #readEach<I, T>(
    items: readonly I[],
    kind: ReadKind<I, T>,
    deadline: Instant,
    onResponse: OnResponseAt<T>,
    span: Span | undefined,
  ): void {
    const { cache, clock } = this.#modules;
    const lateness = clock.now() > deadline ? EXPIRED : undefined;
    items.forEach((item, at) => {
      const key = kind.keyOf(item);
      const refusal = this.#admit(key) ?? lateness;
      if (refusal !== undefined) return onResponse(refusal, at);
      const cached = kind.withValues ? cache.lookUp(key) : cache.lookUpMetadata(key);
      if (cached === undefined) return this.#readStored(item, at, kind, onResponse, span);
      onResponse({ kind: "ok", value: kind.resultOf(item, cached) }, at);
    });
  }

  #readStored<I, T>(
    item: I,
    at: number,
    { withValues, keyOf, resultOf }: ReadKind<I, T>,
    onResponse: OnResponseAt<T>,
    span: Span | undefined,
  ): void {
    const key = keyOf(item);
    this.#reads.read({ key, withValues, span: at === 0 ? span : undefined }, (response) => {
      // The partition may have been found out of sync during the read.
      if (!this.#modules.isInSync(partitionOfRecordKey(key)))
        return onResponse(RESYNCHRONISING, at);
      if (response.kind !== "ok") return onResponse(response, at);
      onResponse({ kind: "ok", value: resultOf(item, response.value) }, at);
    });
  }
}

const EXPIRED: Failure = { kind: "refused", reason: "expired" };
const DATA_LOST: Failure = { kind: "refused", reason: "data-lost" };
const RESYNCHRONISING: Failure = { kind: "refused", reason: "resynchronising" };
