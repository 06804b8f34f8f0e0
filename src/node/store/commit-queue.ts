import type { ReplicaResponse, Failure, OnResponse, Refusal } from "../../core/response.ts";
import type { MaintenanceWrite, WritePurpose } from "../../core/limits/free-space.ts";
import { LogRateLimiter } from "../../core/limits/log-rate-limiter.ts";
import { reserveWriteIn } from "../../core/usage/reserve-writes.ts";
import { NO_HASH } from "../../core/merkle/record-hash.ts";
import { compareBytes, concatBytes, latin1Text } from "../../core/encoding/bytes.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { traceFields } from "../../core/trace-context.ts";
import { NO_CHARGE } from "../../core/usage/quota.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ReplicaWrite } from "../../ports/peer-handler.ts";
import {
  sizeOfBatch,
  StorageError,
  storageErrorKind,
  type Storage,
  type StorageWrite,
} from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Span } from "../../ports/tracing.ts";
import { BatchBudget } from "./batch-budget.ts";
import { bufferedAfter, planBatch, type BufferedWrites } from "./batch-durability.ts";
import type { ChangeLog } from "./change-log.ts";
import {
  queuedMaintenanceOf,
  queuedWriteOf,
  allowedByMirrors,
  type CopiedRange,
  type MaintenanceTask,
  type MetadataWrite,
  type RegisterWrite,
  type QueuedWrite,
} from "./commit-requests.ts";
import type { GcWatermark } from "./gc-watermark.ts";
import { KeyCommit } from "./key-commit.ts";
import { indexWritesOf } from "./indexes/key-index.ts";
import type { OpenIntents } from "./indexes/open-intents.ts";
import type { LeaseTimers } from "./leases/lease-timers.ts";
import type { Quarantine } from "./quarantine.ts";
import type { RecordCache } from "./record-cache.ts";
import type { SpaceWatch } from "./space-watch.ts";
import {
  KEYS_AT_A_TIME,
  NEWER,
  type StoredMetadata,
  type StoredRecords,
} from "./stored-records.ts";
import type { RecordChange, TreeStore } from "./trees/tree-store.ts";
import { sizeOf, WaitingWrites } from "./waiting-writes.ts";
import { StoredSizes } from "./quotas/stored-sizes.ts";
import type { MirrorConfig } from "../../core/mirror/mirror.ts";
import type { WriteHistory } from "./history/write-history.ts";
import type { Backlog } from "../../core/limits/batch-limits.ts";

type WaitingPut = MetadataWrite & {
  /** Set if the writes are a copied range: the records in it. None of their keys was stored before. */
  readonly copied?: readonly CopiedRecord[];
  readonly onDone: (error: unknown) => void;
};

interface CopiedRecord extends RecordChange {
  readonly merged: KvRecord;
  readonly isCopy: true;
  readonly isVisibleChange: true;
}

interface WaitingCopy extends CopiedRange {
  readonly onDone: (rest: CopiedRange["entries"]) => void;
}

interface CommitPhases {
  /** The writes left the queue. */
  readonly takenAt: Instant;
  /** The old records were read and merged, and the write to the storage began. */
  readonly readAt: Instant;
  readonly sync: boolean;
}

/** A shorter merge read nothing from disk, and is not worth a span. */
const TRACED_MERGE_MS_MIN = 1;
const NO_BACKLOG: Backlog = { count: 0, bytes: 0 };
/** Appended to a key, it gives the next possible key. */
const ZERO = Uint8Array.of(0);
/** The refusal of a write whose bucket accepts no records here (`admits`), for example because it was removed. */
const NO_BUCKET: Failure = { kind: "refused", reason: "epoch-mismatch" };
const OUTCOME_UNKNOWN: Failure = { kind: "unknown", reason: "storage-error" };

export interface CommitQueueOptions {
  readonly commitQueueMax: number;
  readonly commitQueueBytesMax: number;
  readonly commitBatchBytesMax: number;
  readonly slowOperationMs: number;
}

interface CommitPosition {
  positionWrite(): StorageWrite;
  advance(): void;
}

interface CommitQueueModules {
  readonly cache: RecordCache;
  readonly changeLog: Pick<ChangeLog, "stage" | "stored">;
  readonly clock: Clock;
  readonly clusterConfig?: () => MirrorConfig;
  readonly watermark: GcWatermark;
  /** The ids of applied writes, by which retries are recognised. */
  readonly history: WriteHistory;
  /** The keys that have an intent: a transaction's lock or commit record. */
  readonly intents: OpenIntents;
  readonly leases: LeaseTimers;
  /** The keys whose stored record was found corrupt. They are not trusted until they have been restored. */
  readonly quarantine: Quarantine;
  readonly space: SpaceWatch;
  readonly storage: Storage;
  readonly stored: StoredRecords;
  readonly telemetry: Telemetry;
  readonly trees: TreeStore;
  /** Keeps the commit position: the number of tracked batches, which is stored in each of them. */
  readonly commitPosition: CommitPosition;
  /** Called when a batch fails for any reason but a full disk. Only a restart shows whether it was written. */
  readonly onStorageError: (error: unknown) => void;
}

type ProposedWrite = Pick<QueuedWrite, "record"> & Partial<Pick<QueuedWrite, "key">>;

/**
 * The only path by which a node writes records (group commit). It takes the queued writes, reads the old records that
 * are not cached, merges (`KeyCommit`), writes one batch with at most one fsync, and then responds to all writers. The
 * next batch accumulates meanwhile, so a single write is not delayed and a busy node shares each fsync among many.
 *
 * There are four entry points: `write` for requests from coordinators, `maintain` for background work on a record,
 * `put` for metadata, and `copy` for bulk loads. `#commit` shows the steps of a batch.
 *
 * A filling disk refuses writes in this order: `client` writes; `repair` writes and leases; deletes; and last `upkeep`
 * (metadata and the removal of records). The space that ordinary client writes may not use is the reserve.
 *
 * A batch is `buffered` (no fsync), `synced` (fsync, for local metadata) or `tracked`. A tracked batch has an fsync and
 * also advances the commit position, a counter that peers remember, so that they notice if this node comes back with
 * less data than it had. A `KeyCommit` is one key's part of a batch, and its `writers` are the queued requests.
 *
 * What must hold:
 *
 * - Only one batch is in progress at a time, because a merge is a read-modify-write without locks. If two batches both
 *   read version 1 of a key, and one stored version 3 before the other stored version 2, version 3 would be lost
 *   although it was acknowledged.
 * - A writer is acknowledged only after its batch is stored, with fsync unless it asked for none
 *   (`batch-durability.ts`). The batch includes all that describes its records: index entries, change log, Merkle
 *   trees and write history. So after a crash these agree with the records.
 * - After a failed batch, nothing is acknowledged until the database has been reopened. LevelDB would append the next
 *   batch after a torn log entry, where a restart does not find it. The failed batch may or may not be on disk, so its
 *   writers get the outcome `unknown`: a refusal would tell the client that the write can never appear.
 */
export class CommitQueue {
  /**
   * Whether the key's bucket accepts records; unrelated to `space.admits`, which is about disk space. The node sets it
   * before the first write.
   */
  admits: (key: RecordKey) => boolean = () => true;
  /** The bytes stored of each bucket with a quota. Every commit updates them. */
  readonly sizes: StoredSizes;
  readonly #options: CommitQueueOptions;
  readonly #modules: CommitQueueModules;
  readonly #slowLogBudget = new LogRateLimiter({ perSecond: 1, burst: 5 });
  #waiting = new WaitingWrites();
  #puts: WaitingPut[] = [];
  /** At most one for each partition that is being copied. */
  #copies: WaitingCopy[] = [];
  /** At most one for each caller of `betweenCommits`. */
  readonly #reads: (() => Promise<void>)[] = [];
  #running: Promise<void> | undefined;
  #scheduled = false;
  #state: "open" | "closing" | "failed" = "open";
  /**
   * Whether any batch since opening had no fsync. If so, a record that looks stored may not be durable, so `planBatch`
   * writes even unchanged records again before they are acknowledged with fsync.
   */
  #buffered: BufferedWrites = "none";
  readonly #listeners: ((key: RecordKey) => void)[] = [];

  constructor(options: CommitQueueOptions, modules: CommitQueueModules) {
    this.#options = options;
    this.#modules = modules;
    this.sizes = new StoredSizes(modules.clock);
  }

  /** Calls the listener whenever a read of the key may return something new. */
  watch(listener: (key: RecordKey) => void): void {
    this.#listeners.push(listener);
  }

  /** The number of record writes that wait for the next commit. */
  get length(): number {
    return this.#waiting.length;
  }

  /**
   * Why a write of this record would be refused now; undefined if it would be accepted.
   * @param ahead the writes that will be queued before it
   */
  refusalOf(
    write: ProposedWrite,
    purpose: WritePurpose | MaintenanceWrite,
    ahead: Backlog = NO_BACKLOG,
  ): Refusal | undefined {
    const { space, telemetry } = this.#modules;
    if (this.#state !== "open") return "stopping";
    const hasSpace = space.admits(purpose) || this.#mayUseReserve(write, purpose);
    const limit = hasSpace ? this.#limitExceededBy(write, ahead) : "diskFreeBytesMin";
    if (limit === undefined) return undefined;
    telemetry.metrics.refused.with(limit).add();
    return limit === "diskFreeBytesMin" ? "no-space" : "overloaded";
  }

  /** Merges a record into the stored one, or updates the key's consensus register. */
  write(
    write: ReplicaWrite | RegisterWrite,
    deadline: Instant,
    onResponse: OnResponse<"applied">,
    span?: Span,
  ): void {
    const queuedAt = this.#modules.clock.now();
    this.#enqueue(queuedWriteOf(write, { queuedAt, deadline, onResponse, span }), write.purpose);
  }

  /** Purges, rewrites or restores the record of one key. */
  maintain(task: MaintenanceTask): Promise<ReplicaResponse<"applied">> {
    return new Promise((resolve) => {
      const write = queuedMaintenanceOf(task, this.#modules.clock.now(), resolve);
      this.#enqueue(write, task.kind === "restore" ? "repair" : "upkeep");
    });
  }

  /** Writes metadata in the next batch, atomically and with fsync. @throws StorageError */
  put(metadata: MetadataWrite): Promise<void> {
    if (this.#state !== "open") {
      const why = this.#state === "failed" ? "has failed" : "is closing";
      return Promise.reject(new StorageError("io", `the storage ${why}`));
    }
    if (!this.#modules.space.admits("upkeep")) {
      return Promise.reject(new StorageError("no-space", "the disk is full"));
    }
    return new Promise((resolve, reject) => {
      this.#puts.push({
        ...metadata,
        onDone: (error) => (error === undefined ? resolve() : reject(error)),
      });
      this.#schedule();
    });
  }

  /**
   * Stores in one batch those entries of a copied range whose keys the data directory lacks. This is the fast path of a
   * resync or rebalance: there are no old records to look up or merge.
   * @returns the entries that were not stored. The caller must write each of them separately.
   */
  copy(range: CopiedRange): Promise<CopiedRange["entries"]> {
    const isAdmitted = range.entries.every(({ key }) => this.admits(key));
    if (this.#state !== "open" || !isAdmitted || !this.#modules.space.admits("repair")) {
      return Promise.resolve(range.entries);
    }
    return new Promise((resolve) => {
      this.#copies.push({ ...range, onDone: resolve });
      this.#schedule();
    });
  }

  /** Refuses the queued writes that `admits` no longer allows. Once it has resolved, none of them is being stored. */
  rejectUnadmitted(): Promise<void> {
    const waiting = this.#waiting;
    this.#waiting = new WaitingWrites();
    const refused: QueuedWrite[] = [];
    for (const write of waiting.all()) {
      if (this.#isAdmitted(write)) this.#waiting.push(write);
      else refused.push(write);
    }
    for (const { onResponse } of refused) onResponse(NO_BUCKET);
    for (const { entries, onDone } of this.#copies.splice(0)) onDone(entries);
    return this.betweenCommits(() => Promise.resolve());
  }

  /** Runs a short read while no commit is in progress, so that it sees exactly the commits that have finished. */
  betweenCommits<T>(read: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#reads.push(() => read().then(resolve, reject));
      this.#schedule();
    });
  }

  /** Makes all buffered batches durable. @throws StorageError */
  async flush(): Promise<void> {
    if (this.#buffered !== "none") await this.#modules.storage.flush();
  }

  /**
   * Commits the queued writes and refuses new ones.
   * @returns whether every batch has succeeded since the storage was opened.
   */
  async close(): Promise<boolean> {
    if (this.#state === "open") this.#state = "closing";
    while (this.#running !== undefined || this.#hasWork()) {
      this.#running ??= this.#run();
      await this.#running;
    }
    return this.#state !== "failed" && !this.#modules.space.isFull;
  }

  #enqueue(write: QueuedWrite, purpose: WritePurpose | MaintenanceWrite): void {
    if (!this.#isAdmitted(write)) return write.onResponse(NO_BUCKET);
    const reason = this.refusalOf(write, purpose);
    if (reason !== undefined) return write.onResponse({ kind: "refused", reason });
    this.#waiting.push(write);
    this.#schedule();
  }

  /** Maintenance without a record is always admitted, because it purges the records of removed buckets. */
  #isAdmitted({ isMaintenance, key, record }: QueuedWrite): boolean {
    return (isMaintenance === true && record === undefined) || this.admits(key);
  }

  /**
   * A second chance for a write whose purpose the disk refuses: it may be a delete or a lease, which are accepted for
   * longer. The record shows that. A Paxos promise has no record, so the proposer of a delete or a lease marks its
   * promise with the purpose `repair`, and such a promise is accepted as long as deletes are.
   */
  #mayUseReserve(
    { key, record }: ProposedWrite,
    purpose: WritePurpose | MaintenanceWrite,
  ): boolean {
    const { intents, space } = this.#modules;
    // Releasing a transaction's lock (its intent) may use more of the reserve than taking it did. Otherwise the key
    // could stay locked, and could then not even be deleted to free space.
    if (purpose === "repair" && key !== undefined && intents.has(key))
      return space.admits("upkeep");
    if (record === undefined) return purpose === "repair" && space.admits("delete");
    const kind = reserveWriteIn(record);
    return kind !== undefined && space.admits(kind);
  }

  /** An empty queue takes a write of any size, or a record above the byte limit could never be stored. */
  #limitExceededBy(
    write: Pick<QueuedWrite, "record">,
    ahead: Backlog,
  ): "commitQueueMax" | "commitQueueBytesMax" | undefined {
    const { commitQueueMax, commitQueueBytesMax } = this.#options;
    const count = this.#waiting.length + ahead.count;
    if (count >= commitQueueMax) return "commitQueueMax";
    const bytes = this.#waiting.bytes + ahead.bytes + sizeOf(write);
    if (bytes > commitQueueBytesMax && count > 0) return "commitQueueBytesMax";
    return undefined;
  }

  #hasWork(): boolean {
    return this.#hasWrites() || this.#reads.length > 0;
  }

  #hasWrites(): boolean {
    return this.#waiting.length > 0 || this.#puts.length > 0 || this.#copies.length > 0;
  }

  /** Starts the loop soon instead of now, so that writes that arrive together share a batch. */
  #schedule(): void {
    if (this.#scheduled || this.#running !== undefined) return;
    this.#scheduled = true;
    this.#modules.clock.soon(() => {
      this.#scheduled = false;
      // `close` may have done the work. `#run` would then clear `#running` before this line sets it, and it would stay
      // set.
      if (this.#hasWork()) this.#running ??= this.#run();
    });
  }

  /** Each round runs at most one read, one copy and one batch of writes, so that none of them starves the others. */
  async #run(): Promise<void> {
    while (this.#hasWork()) {
      const read = this.#reads.shift();
      if (read !== undefined) await read();
      if (!this.#hasWrites()) continue;
      const copy = this.#copies.shift();
      if (copy !== undefined) await this.#commitCopy(copy);
      const [writers, puts] = [this.#takeWriters(), this.#takePuts()];
      // Skip the batch if the copy was the only work.
      if (copy === undefined || writers.length > 0 || puts.length > 0) {
        await this.#commit(writers, puts);
      }
    }
    this.#running = undefined;
  }

  /** A copy gets its own batch, so nothing can be written into the range between the check and the write. */
  async #commitCopy({ after, entries, onDone }: WaitingCopy): Promise<void> {
    const { intents, leases, quarantine, storage } = this.#modules;
    const stored = await keysInRange(storage, after, entries);
    // `onDone(entries)` hands everything back for the slow path. A quarantined (corrupt) key may look absent here, and
    // only a merge handles it correctly.
    if (stored === undefined || !quarantine.isEmpty) return onDone(entries);
    const isStored = (key: RecordKey): boolean => stored.size > 0 && stored.has(latin1Text(key));
    const rest = entries.filter(({ key }) => isStored(key));
    if (rest.length === entries.length) return onDone(entries);
    const writes: StorageWrite[] = [];
    const copied: CopiedRecord[] = [];
    for (const { key, record } of entries) {
      if (isStored(key)) continue;
      // What `KeyCommit` would do for a key without an old record.
      intents.note(key, undefined, record);
      leases.note(key, undefined, record);
      writes.push({ key, value: record.bytes, replacedBytes: 0 });
      writes.push(...(indexWritesOf(key, undefined, record) ?? []));
      copied.push({
        key,
        merged: record,
        replacedHash: NO_HASH,
        isCopy: true,
        isVisibleChange: true,
      });
    }
    const onWritten = (error: unknown): void => onDone(error === undefined ? rest : entries);
    await this.#commit([], [{ kind: "tracked", writes, copied, onDone: onWritten }]);
  }

  #takePuts(): readonly WaitingPut[] {
    const puts = this.#puts;
    this.#puts = [];
    return puts;
  }

  #takeWriters(): readonly QueuedWrite[] {
    const { clock, telemetry } = this.#modules;
    const now = clock.now();
    const { first } = this.#waiting;
    if (first === undefined) return [];
    telemetry.metrics.commitWait.with().observe((now - first.queuedAt) / 1_000);
    const writers = this.#waiting.take(this.#options.commitBatchBytesMax, now);
    // Refuses, for example, client writes to a bucket that is a read-only mirror of another cluster's.
    return allowedByMirrors(writers, this.#modules.clusterConfig?.() ?? {});
  }

  /**
   * Stores one batch. The order matters in three places. The change log is staged before `planBatch`, because it may
   * need an fsync. The trees and the history append to `writes` after it, and so never cause one. And each key's cache
   * entry is updated before its writers get their response.
   *
   * A failed batch skips `cache.endWrite`, because the storage may still differ from the cache.
   */
  async #commit(writers: readonly QueuedWrite[], puts: readonly WaitingPut[]): Promise<void> {
    const { cache, changeLog, clock, commitPosition, space, storage, telemetry } = this.#modules;
    const takenAt = clock.now();

    // Merge the writes, and assemble the batch. The budget limits the disk space that its large records may take. A
    // batch has either `copied` records or `commits`, never both (see `#commitCopy`).
    const budget = new BatchBudget(space.largeBytesMax, telemetry);
    const commits = await this.#merge(KeyCommit.group(writers, this.#modules), budget);
    // An `expiry` put lists keys whose TTL has ended. Their records do not change, but change feeds must report them.
    const expired = flatten(puts.map((put) => (put.kind === "expiry" ? put.expired : undefined)));
    const copied = flatten(puts.map((put) => put.copied));
    const logEntries = changeLog.stage(copied.length > 0 ? copied : commits, expired, puts);
    const content = { writers, commits, metadata: puts, changeLog: logEntries };
    const { durability, writes } = planBatch(content, this.#buffered);
    if (durability === "tracked") writes.push(commitPosition.positionWrite());
    writes.push(...logEntries.writes);
    this.#updateTrees(commits, copied, writes);
    this.#modules.history.stage(writes);

    // Store it.
    const sync = durability !== "buffered";
    const startedAt = clock.now();
    // From here until `endWrite`, the storage may already show records that the cache does not reflect.
    cache.beginWrite(copied.length > 0 ? copied : commits);
    try {
      if (writes.length > 0) await storage.batch(writes, { sync });
    } catch (error) {
      // It is unknown whether these records changed, so their partitions are counted again for the quotas.
      for (const { key } of [...commits, ...copied]) this.sizes.changed(key, undefined, undefined);
      this.#fail(
        error,
        commits.flatMap((commit) => commit.writers),
        puts,
      );
      return;
    }

    // Update what is kept in memory, and respond.
    if (durability === "tracked") commitPosition.advance();
    changeLog.stored();
    this.#modules.trees.stored();
    this.#modules.history.stored();
    if (writes.length > 0) this.#buffered = bufferedAfter(this.#buffered, durability);
    space.spent(sizeOfBatch(writes), budget.spentBytes);
    // A batch of metadata alone would distort the histogram of batch sizes.
    if (writers.length > 0) telemetry.metrics.commitBatch.with().observe(writers.length);
    telemetry.metrics.commitDuration
      .with(sync ? "sync" : "async")
      .observe((clock.now() - startedAt) / 1000);
    const phases = { takenAt, readAt: startedAt, sync };
    if (telemetry.tracer !== undefined) traceCommit(writers, phases, clock);
    this.#logIfSlow(writers, phases);
    for (const commit of commits) this.#finish(commit);
    for (const { key, merged } of copied) {
      this.sizes.changed(key, merged, NO_CHARGE);
      cache.drop(key);
      for (const listener of this.#listeners) listener(key);
    }
    cache.endWrite();
    for (const key of expired) for (const listener of this.#listeners) listener(key);
    for (const { onDone } of puts) onDone(undefined);
  }

  /**
   * Appends the batch's entry in the trees' journal, whose entries are numbered, to `writes`. Even a batch that only
   * rewrites unchanged records gets one. Say that buffered batch 7 changes k, batch 8 rewrites k with fsync, and a
   * power loss undoes only 7. The trees then lack the change of k, and only entry 8 without entry 7 reveals that.
   */
  #updateTrees(
    commits: readonly KeyCommit[],
    copied: readonly CopiedRecord[],
    writes: StorageWrite[],
  ): void {
    const { trees } = this.#modules;
    if (copied.length > 0) trees.stage(copied, writes);
    else if ((commits.length > 0 && writes.length > 0) || trees.hasUnsaved) {
      // A key that stays quarantined is not `isConfirmed`.
      const changed = commits.filter((commit) => commit.isChanged && commit.isConfirmed);
      trees.stage(changed, writes);
    }
  }

  /** Logs the duration of each phase if the first writer of a commit had to wait too long. */
  #logIfSlow(writers: readonly QueuedWrite[], { takenAt, readAt, sync }: CommitPhases): void {
    const { clock, telemetry } = this.#modules;
    const now = clock.now();
    const queuedAt = writers[0]?.queuedAt ?? takenAt;
    if (now - queuedAt < this.#options.slowOperationMs) return;
    const suppressed = this.#slowLogBudget.take(now);
    if (suppressed === undefined) {
      telemetry.metrics.refused.with("commitLinesMax").add();
      return;
    }
    const phases = {
      queueMs: Math.round(takenAt - queuedAt),
      readMs: Math.round(readAt - takenAt),
      [sync ? "fsyncMs" : "writeMs"]: Math.round(now - readAt),
    };
    const traced = traceFields(writers.find(({ span }) => span !== undefined)?.span);
    telemetry.log.info(
      { ...phases, ...traced, writes: writers.length, suppressed },
      "a commit was slow",
    );
  }

  /** Merges each key with its stored record. Omits unreadable or over-budget keys, and fails their writers. */
  async #merge(commits: readonly KeyCommit[], budget: BatchBudget): Promise<readonly KeyCommit[]> {
    const { cache, watermark, stored } = this.#modules;
    const merged: KeyCommit[] = [];
    const uncached: KeyCommit[] = [];
    // Keys whose merge needs the stored values, not only the record metadata.
    const needingValues: KeyCommit[] = [];
    for (const commit of commits) {
      const cached = cache.lookUpMetadata(commit.key, commit.id);
      if (cached === undefined) uncached.push(commit);
      else if (budget.charge(commit, cached)) {
        // The fence is the timestamp that every new write must exceed, so that old tombstones can be collected.
        commit.merge(cached, watermark.fence, this.sizes);
        (commit.needsValues ? needingValues : merged).push(commit);
      }
    }
    for (let at = 0; at < uncached.length; at += KEYS_AT_A_TIME) {
      const chunk = uncached.slice(at, at + KEYS_AT_A_TIME);
      const storedRecords = await stored.getMetadata(chunk.map(({ key }) => key));
      for (const commit of this.#mergeWith(chunk, storedRecords, budget)) {
        (commit.needsValues ? needingValues : merged).push(commit);
      }
    }
    for (let at = 0; at < needingValues.length; at += KEYS_AT_A_TIME) {
      const chunk = needingValues.slice(at, at + KEYS_AT_A_TIME);
      merged.push(...this.#mergeWith(chunk, await stored.getMany(chunk.map(({ key }) => key))));
    }
    return merged;
  }

  /**
   * @param budget undefined if the commits have been charged
   * @returns the commits that were merged; the writers of the others have been given a failure
   */
  #mergeWith(
    commits: readonly KeyCommit[],
    storedRecords: readonly StoredMetadata[],
    budget?: BatchBudget,
  ): readonly KeyCommit[] {
    const { watermark } = this.#modules;
    return commits.filter((commit, i) => {
      const old = storedRecords[i];
      // `newer`: a newer release wrote the stored record, so this one cannot merge it and must not replace it.
      if (old === undefined || old.kind === "failed" || old.kind === "newer") {
        for (const { onResponse } of commit.writers)
          onResponse(old?.kind === "newer" ? NEWER : OUTCOME_UNKNOWN);
        return false;
      }
      if (budget?.charge(commit, old) === false) return false;
      commit.merge(old, watermark.fence, this.sizes);
      return true;
    });
  }

  /** Updates the key's quota, quarantine and cache entry after its batch was stored, and responds to its writers. */
  #finish(commit: KeyCommit): void {
    const { cache, quarantine } = this.#modules;
    const { key, merged } = commit;
    if (commit.isConfirmed && commit.isChanged)
      this.sizes.changed(key, merged, commit.replacedCharge);
    if (commit.endsQuarantine) quarantine.release(key);
    if (commit.isVisibleChange) for (const listener of this.#listeners) listener(key);
    // Quarantined records are not cached, and the tombstones of a bulk delete would push out live ones. `commit.id` is
    // the key as text, and only saves converting it again.
    if (!commit.isConfirmed || merged === undefined || quarantine.has(key)) cache.drop(key);
    else if (commit.isBulkDelete) cache.drop(key, commit.id);
    else if (commit.isChanged) cache.addCommitted(key, merged, commit.id);
    for (const writer of commit.writers) writer.onResponse(commit.responseTo(writer));
  }

  /**
   * The writes of the failed batch get an unknown outcome, and the writes that are still queued are refused. After a full
   * disk, `space` admits nothing until the storage has been reopened. After any other failure the queue stays closed.
   */
  #fail(error: unknown, writers: readonly QueuedWrite[], puts: readonly WaitingPut[]): void {
    const isFull = storageErrorKind(error) === "no-space";
    // These three already reflect the batch, which may not be on disk. They are rebuilt from the storage.
    this.#modules.intents.isComplete = false;
    this.#modules.leases.reset();
    this.#modules.trees.suspend();
    if (isFull) this.#modules.space.filled(error);
    else this.#state = "failed";
    for (const { onResponse } of writers) onResponse(OUTCOME_UNKNOWN);
    for (const { onDone } of puts) onDone(error);
    const waiting = this.#waiting;
    this.#waiting = new WaitingWrites();
    const reason = isFull ? "no-space" : "stopping";
    for (const { onResponse } of waiting.all()) onResponse({ kind: "refused", reason });
    for (const { entries, onDone } of this.#copies.splice(0)) onDone(entries);
    const waitingPuts = this.#puts;
    this.#puts = [];
    for (const { onDone } of waitingPuts) onDone(error);
    if (!isFull) this.#modules.onStorageError(error);
  }
}

/** Adds the phases of a commit that has just ended to each traced write in it. */
function traceCommit(
  writers: readonly QueuedWrite[],
  { takenAt, readAt, sync }: CommitPhases,
  clock: Clock,
): void {
  for (const { span, queuedAt } of writers) {
    if (span === undefined) continue;
    const now = clock.now();
    span.record("commit queue", { startedAgoMs: now - queuedAt, endedAgoMs: now - takenAt });
    if (readAt - takenAt >= TRACED_MERGE_MS_MIN) {
      span.record("merge", { startedAgoMs: now - takenAt, endedAgoMs: now - readAt });
    }
    const batch = { "quorate.commit.writes": writers.length };
    span.record(
      sync ? "fsync" : "buffered write",
      { startedAgoMs: now - readAt, endedAgoMs: 0 },
      batch,
    );
  }
}

/** Faster than `flatMap`, which matters for copied pages of 1,000 records. */
function flatten<T>(lists: readonly (readonly T[] | undefined)[]): readonly T[] {
  const all: T[] = [];
  for (const list of lists) for (const item of list ?? []) all.push(item);
  return all;
}

/**
 * The stored keys between `after` and the last entry.
 * @returns undefined if the fast path cannot be used: the entries do not ascend from `after`, the range has more
 * stored keys than there are entries, or it cannot be read
 */
async function keysInRange(
  storage: Pick<Storage, "scanKeys">,
  after: Uint8Array,
  entries: CopiedRange["entries"],
): Promise<ReadonlySet<string> | undefined> {
  let last = after;
  for (const { key } of entries) {
    if (compareBytes(last, key) >= 0) return undefined;
    last = key;
  }
  try {
    const range = { after, before: concatBytes([last, ZERO]) };
    const { keys, ended, damaged } = await storage.scanKeys(range, entries.length);
    return ended && !damaged ? new Set(keys.map((key) => latin1Text(key))) : undefined;
  } catch {
    // The caller falls back to writing each record separately, which reports the unreadable ones.
    return undefined;
  }
}
