import { assert } from "../../../core/assert.ts";
import type { ReplicaResponse, Failure, OnResponse, Refusal } from "../../../core/response.ts";
import type { MaintenanceWrite, WritePurpose } from "../../../core/limits/free-space.ts";
import { reserveWriteOfRecord } from "../../../core/usage/reserve-writes.ts";
import { NO_HASH } from "../../../core/merkle/record-hash.ts";
import { compareBytes, concatBytes, latin1Text } from "../../../core/encoding/bytes.ts";
import { livenessOf, rowOf } from "../../../core/listing/index-row.ts";
import { isHistoryKey, type RecordKey } from "../../../core/record-key.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import { keyTextOf } from "../../../core/version/strong/intent.ts";
import { NO_CHARGE } from "../../../core/usage/quota.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { ReplicaWrite } from "../../../ports/peer-handler.ts";
import {
  sizeOfBatch,
  StorageError,
  storageErrorKind,
  type Storage,
  type StorageWrite,
} from "../../../ports/storage.ts";
import type { Span } from "../../../ports/tracing.ts";
import { BatchBudget } from "./batch-budget.ts";
import {
  bufferedAfter,
  planBatch,
  type BatchDurability,
  type BufferedWrites,
} from "./batch-durability.ts";
import { BatchMerger } from "./batch-merger.ts";
import type { ChangeLog } from "./change-log.ts";
import {
  queuedMaintenanceOf,
  queuedWriteOf,
  respondTo,
  type CopiedRange,
  type MaintenanceTask,
  type MetadataWrite,
  type QueuedWrite,
} from "./commit-requests.ts";
import { CommitReporter } from "./commit-reporter.ts";
import type { GcWatermark } from "./gc-watermark.ts";
import { KeyCommit } from "./key-commit.ts";
import { indexWritesOf } from "./indexes/key-index.ts";
import type { IntentLog } from "./indexes/intent-log.ts";
import type { ListingIndex } from "./indexes/listing-index.ts";
import type { OpenIntents } from "./indexes/open-intents.ts";
import type { LeaseTimers } from "./leases/lease-timers.ts";
import { MirrorGate } from "./mirror-gate.ts";
import type { Quarantine } from "./quarantine.ts";
import type { RecordCache } from "./record-cache.ts";
import type { SpaceWatch } from "./space-watch.ts";
import type { StoredRecords } from "./stored-records.ts";
import type { RecordChange, TreeStore } from "./trees/tree-store.ts";
import { sizeOf, WaitingWrites } from "./waiting-writes.ts";
import { StoredSizes } from "./quotas/stored-sizes.ts";
import type { MirrorConfig } from "../../../core/mirror/mirror.ts";
import type { WriteHistory } from "./history/write-history.ts";
import type { Backlog } from "../../../core/limits/batch-limits.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { BatchEntries } from "./key-history/batch-entries.ts";

type WaitingPut = MetadataWrite & {
  /** Set if the writes are a copied range: the records in it. None of their keys was stored before. */
  readonly copied?: readonly CopiedRecord[];
  readonly onDone: (error: unknown) => void;
};

interface CopiedRecord extends RecordChange {
  readonly merged: KvRecord;
  readonly isCopy: true;
  readonly isVisibleChange: boolean;
}

interface WaitingCopy extends CopiedRange {
  readonly onDone: (rest: CopiedRange["entries"]) => void;
}

/** All that one write to the storage contains. It has either `commits` or `copied` records, never both. */
interface Batch {
  /** The keys that queued writes were merged into. */
  readonly commits: readonly KeyCommit[];
  readonly copied: readonly CopiedRecord[];
  /** Whichever of `commits` and `copied` the batch has. */
  readonly records: readonly (KeyCommit | CopiedRecord)[];
  /** Keys whose TTL has ended. Their records do not change, but change feeds must report them. */
  readonly expired: readonly RecordKey[];
  readonly puts: readonly WaitingPut[];
  readonly durability: BatchDurability;
  readonly writes: readonly StorageWrite[];
}

const NO_BACKLOG: Backlog = { count: 0, bytes: 0 };
/** Appended to a key, it gives the next possible key. */
const ZERO = Uint8Array.of(0);
/** The refusal of a write whose bucket accepts no records here (`acceptsRecords`), as after its removal. */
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

interface CommitQueueModules extends BaseModules {
  readonly cache: RecordCache;
  readonly changeLog: Pick<ChangeLog, "stage" | "stored">;
  readonly clusterConfig?: () => MirrorConfig & Partial<Pick<ClusterConfig, "buckets">>;
  readonly watermark: GcWatermark;
  /** The ids of applied writes, by which retries are recognised. */
  readonly history: WriteHistory;
  readonly intents: OpenIntents;
  readonly intentLog: IntentLog;
  readonly leases: LeaseTimers;
  readonly listingIndex: Pick<ListingIndex, "heads">;
  /** The keys whose stored record was found corrupt. They are not trusted until they have been restored. */
  readonly quarantine: Quarantine;
  readonly space: SpaceWatch;
  readonly storage: Storage;
  readonly stored: StoredRecords;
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
 * There are four entry points: `enqueue` (or `write`) for requests from coordinators, `maintain` for background work on
 * a record, `put` for metadata, and `copy` for bulk loads. `#commit` shows the steps of a batch.
 *
 * A `KeyCommit` is one key's part of a batch, and its `writers` are the queued requests for that key. A `tracked` batch
 * advances the commit position, a counter by which peers notice if this node comes back with less data than it had.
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
  /** Whether the key's bucket accepts records. The node sets it before the first write. */
  acceptsRecords: (key: RecordKey) => boolean = () => true;
  /** How many records have become short-lived since the start, which tombstone GC must keep pace with. */
  addedShortLived = 0;
  /** The bytes stored of each bucket with a quota. Every commit updates them. */
  readonly sizes: StoredSizes;
  readonly mirrorGate: MirrorGate;
  readonly #options: CommitQueueOptions;
  readonly #modules: CommitQueueModules;
  readonly #merger: BatchMerger;
  readonly #reporter: CommitReporter;
  #waitingWrites = new WaitingWrites();
  #waitingPuts: WaitingPut[] = [];
  /** At most one for each partition that is being copied. */
  #waitingCopies: WaitingCopy[] = [];
  /** At most one for each caller of `betweenCommits`. */
  readonly #waitingReads: (() => Promise<void>)[] = [];
  /** The current call of `#run`; undefined while the queue is idle. */
  #running: Promise<void> | undefined;
  #isRunScheduled = false;
  /** A batch has been taken, and has neither been stored nor failed. */
  #isCommitting = false;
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
    this.mirrorGate = new MirrorGate(modules.clock);
    this.#merger = new BatchMerger(modules, this.sizes);
    this.#reporter = new CommitReporter(options, modules);
  }

  /** Calls the listener whenever a read of the key may return something new. */
  watch(listener: (key: RecordKey) => void): void {
    this.#listeners.push(listener);
  }

  /** The number of record writes that wait for the next commit. */
  get length(): number {
    return this.#waitingWrites.length;
  }

  /**
   * Why a write of this record would be refused now; undefined if it would be accepted.
   *
   * A filling disk refuses writes in this order: `client` writes; `repair` writes and leases; deletes; and last
   * `upkeep` (metadata and the removal of records). The space that ordinary client writes may not use is the reserve.
   *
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
    if (!hasSpace) {
      telemetry.metrics.refused.with("diskFreeBytesMin").add();
      return "no-space";
    }
    const limit = this.#limitExceededBy(write, ahead);
    if (limit === undefined) return undefined;
    telemetry.metrics.refused.with(limit).add();
    return "overloaded";
  }

  /** Merges a record into the stored one. */
  write(
    write: ReplicaWrite,
    deadline: Instant,
    onResponse: OnResponse<"applied">,
    span?: Span,
  ): void {
    const queuedAt = this.#modules.clock.now();
    this.enqueue(
      queuedWriteOf(write, 0, write, { queuedAt, deadline, onResponse, span }),
      write.purpose,
    );
  }

  /** Queues the write, or responds to it with a refusal. */
  enqueue(write: QueuedWrite, purpose: WritePurpose | MaintenanceWrite): void {
    if (!this.#isAdmitted(write)) return respondTo(write, NO_BUCKET);
    const reason = this.refusalOf(write, purpose);
    if (reason !== undefined) return respondTo(write, { kind: "refused", reason });
    this.#waitingWrites.push(write);
    this.#schedule();
  }

  /** Purges, rewrites or restores the record of one key. */
  maintain(task: MaintenanceTask): Promise<ReplicaResponse<"applied">> {
    return new Promise((resolve) => {
      const write = queuedMaintenanceOf(task, this.#modules.clock.now(), resolve);
      this.enqueue(write, task.kind === "restore" ? "repair" : "upkeep");
    });
  }

  /** Writes metadata in the next batch, atomically and with fsync. @throws StorageError */
  put(metadata: MetadataWrite): Promise<void> {
    const obstacle = this.#obstacleToPut();
    if (obstacle !== undefined) return Promise.reject(obstacle);
    return new Promise((resolve, reject) => {
      this.#waitingPuts.push({
        ...metadata,
        onDone: (error) => (error === undefined ? resolve() : reject(error)),
      });
      this.#schedule();
    });
  }

  /**
   * Like `put`, for entries that are derived from records. No commit comes between `derive` and the write of its result.
   * @throws StorageError
   */
  putDerived(derive: () => Promise<readonly StorageWrite[]>): Promise<void> {
    return this.betweenCommits(async () => {
      const writes = await derive();
      let error: unknown = this.#obstacleToPut();
      const onDone = (failure: unknown): void => void (error = failure);
      if (error === undefined) await this.#commit([], [{ kind: "local", writes, onDone }]);
      if (error !== undefined) throw error;
    });
  }

  #obstacleToPut(): StorageError | undefined {
    if (this.#state !== "open") {
      const why = this.#state === "failed" ? "has failed" : "is closing";
      return new StorageError("io", `the storage ${why}`);
    }
    if (this.#modules.space.admits("upkeep")) return undefined;
    return new StorageError("no-space", "the disk is full");
  }

  /**
   * Stores in one batch those entries of a copied range whose keys the data directory lacks. This is the fast path of a
   * resync or rebalance: there are no old records to look up or merge.
   * @returns the entries that were not stored. The caller must write each of them separately.
   */
  copy(range: CopiedRange): Promise<CopiedRange["entries"]> {
    const isAdmitted = range.entries.every(({ key }) => this.acceptsRecords(key));
    if (this.#state !== "open" || !isAdmitted || !this.#modules.space.admits("repair")) {
      return Promise.resolve(range.entries);
    }
    return new Promise((resolve) => {
      this.#waitingCopies.push({ ...range, onDone: resolve });
      this.#schedule();
    });
  }

  /**
   * Refuses the queued writes that `acceptsRecords` no longer allows. Once it has resolved, none is being stored.
   */
  rejectUnadmitted(): Promise<void> {
    const waiting = this.#waitingWrites;
    this.#waitingWrites = new WaitingWrites();
    const refused: QueuedWrite[] = [];
    for (const write of waiting.all()) {
      if (this.#isAdmitted(write)) this.#waitingWrites.push(write);
      else refused.push(write);
    }
    for (const write of refused) respondTo(write, NO_BUCKET);
    for (const { entries, onDone } of this.#waitingCopies.splice(0)) onDone(entries);
    return this.betweenCommits(() => Promise.resolve());
  }

  /** Runs a short read while no commit is in progress, so that it sees exactly the commits that have finished. */
  betweenCommits<T>(read: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waitingReads.push(() => read().then(resolve, reject));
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

  /** Maintenance without a record is always admitted, because it purges the records of removed buckets. */
  #isAdmitted({ isMaintenance, key, record }: QueuedWrite): boolean {
    return (isMaintenance === true && record === undefined) || this.acceptsRecords(key);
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
    const kind = reserveWriteOfRecord(record);
    return kind !== undefined && space.admits(kind);
  }

  /** An empty queue takes a write of any size, or a record above the byte limit could never be stored. */
  #limitExceededBy(
    write: Pick<QueuedWrite, "record">,
    ahead: Backlog,
  ): "commitQueueMax" | "commitQueueBytesMax" | undefined {
    const { commitQueueMax, commitQueueBytesMax } = this.#options;
    const count = this.#waitingWrites.length + ahead.count;
    if (count >= commitQueueMax) return "commitQueueMax";
    const bytes = this.#waitingWrites.bytes + ahead.bytes + sizeOf(write);
    if (bytes > commitQueueBytesMax && count > 0) return "commitQueueBytesMax";
    return undefined;
  }

  #hasWork(): boolean {
    return this.#hasWrites() || this.#waitingReads.length > 0;
  }

  #hasWrites(): boolean {
    return (
      this.#waitingWrites.length > 0 ||
      this.#waitingPuts.length > 0 ||
      this.#waitingCopies.length > 0
    );
  }

  /** Starts the loop soon instead of now, so that writes that arrive together share a batch. */
  #schedule(): void {
    if (this.#isRunScheduled || this.#running !== undefined) return;
    this.#isRunScheduled = true;
    this.#modules.clock.soon(this.#runScheduled);
  }

  /** A field, because a closure in `#schedule` would allocate for every write, even one that schedules nothing. */
  readonly #runScheduled = (): void => {
    this.#isRunScheduled = false;
    // `close` may have done the work. `#run` would then clear `#running` before this line sets it, and it would stay
    // set.
    if (this.#hasWork()) this.#running ??= this.#run();
  };

  /** Each round runs at most one read, one copy and one batch of writes, so that none of them starves the others. */
  async #run(): Promise<void> {
    while (this.#hasWork()) {
      const read = this.#waitingReads.shift();
      if (read !== undefined) await read();
      if (!this.#hasWrites()) continue;
      const copy = this.#waitingCopies.shift();
      if (copy !== undefined) await this.#commitCopy(copy);
      const writers = this.#takeWriters();
      const puts = this.#takePuts();
      const wasOnlyCopy = copy !== undefined && writers.length === 0 && puts.length === 0;
      if (!wasOnlyCopy) await this.#commit(writers, puts);
    }
    this.#running = undefined;
  }

  /**
   * A copy gets its own batch, so nothing can be written into the range between the check and the write. `onDone` hands
   * back the entries that were not stored, for the caller to write one by one.
   */
  async #commitCopy({ after, entries, onDone }: WaitingCopy): Promise<void> {
    const { quarantine, storage } = this.#modules;
    const storedKeys = await keysInRange(storage, after, entries);
    // A quarantined (corrupt) key may look absent here, and only a merge handles it correctly.
    if (storedKeys === undefined || !quarantine.isEmpty) return onDone(entries);
    const isStored = (key: RecordKey): boolean =>
      storedKeys.size > 0 && storedKeys.has(latin1Text(key));
    const existing = entries.filter(({ key }) => isStored(key));
    const absent = entries.filter(({ key }) => !isStored(key));
    if (absent.length === 0) return onDone(entries);
    const { writes, copied } = this.#stageAbsent(absent);
    const onWritten = (error: unknown): void => onDone(error === undefined ? existing : entries);
    await this.#commit([], [{ kind: "tracked", writes, copied, onDone: onWritten }]);
  }

  /** Does what `KeyCommit` would do for keys without an old record. */
  #stageAbsent(entries: CopiedRange["entries"]): Pick<Batch, "copied" | "writes"> {
    const { intents, leases } = this.#modules;
    const writes: StorageWrite[] = [];
    const copied: CopiedRecord[] = [];
    for (const { key, record } of entries) {
      if (record.mode === "strong") intents.note(keyTextOf(key), undefined, record);
      leases.note(key, undefined, record);
      writes.push({ key, value: record.bytes, replacedBytes: 0 });
      writes.push(...(indexWritesOf(key, undefined, record) ?? []));
      const liveness = livenessOf(record);
      if (liveness !== undefined || this.#buffered !== "none") writes.push(rowOf(key, liveness));
      copied.push({
        key,
        merged: record,
        replacedHash: NO_HASH,
        isCopy: true,
        isVisibleChange: !isHistoryKey(key),
      });
    }
    return { writes, copied };
  }

  #takeWriters(): readonly QueuedWrite[] {
    const { clock, telemetry } = this.#modules;
    const now = clock.now();
    const { first } = this.#waitingWrites;
    if (first === undefined) return [];
    telemetry.metrics.commitWait.with().observe((now - first.queuedAt) / 1_000);
    const writers = this.#waitingWrites.take(this.#options.commitBatchBytesMax, now);
    // Refuses, for example, client writes to a bucket that is a read-only mirror of another cluster's.
    return this.mirrorGate.admit(writers, this.#modules.clusterConfig?.() ?? {});
  }

  #takePuts(): readonly WaitingPut[] {
    const puts = this.#waitingPuts;
    this.#waitingPuts = [];
    return puts;
  }

  /** Stores one batch: merge, assemble, write, respond. */
  async #commit(writers: readonly QueuedWrite[], puts: readonly WaitingPut[]): Promise<void> {
    const { clock, space, storage, telemetry } = this.#modules;
    assert(!this.#isCommitting, "only one batch is in progress at a time");
    assert(this.#state !== "failed", "no batch follows a failed one");
    this.#isCommitting = true;
    const takenAt = clock.now();
    const budget = new BatchBudget(space.largeBytesMax, telemetry);
    const commits = await this.#merge(writers, budget);
    const batch = this.#assemble(writers, commits, puts);

    const sync = batch.durability !== "buffered";
    const readAt = clock.now();
    this.#modules.cache.beginWrite(batch.records);
    try {
      if (batch.writes.length > 0) await storage.batch(batch.writes, { sync });
    } catch (error) {
      this.#fail(batch, error);
      return;
    } finally {
      this.#isCommitting = false;
    }

    this.#markStored(batch);
    space.spent(sizeOfBatch(batch.writes), budget.spentBytes);
    this.#reporter.report(writers, { takenAt, readAt, sync });
    this.#respond(batch);
  }

  /**
   * Merges the keys first, and then the records of their histories. An entry that a key's merge yields may also arrive
   * from a peer in this batch, and each address must have a single `KeyCommit`.
   */
  async #merge(
    writers: readonly QueuedWrite[],
    budget: BatchBudget,
  ): Promise<readonly KeyCommit[]> {
    const modules = this.#modules;
    const arrived = writers.filter(({ key }) => isHistoryKey(key));
    const ofKeys = arrived.length === 0 ? writers : writers.filter(({ key }) => !isHistoryKey(key));
    const history = new BatchEntries(budget, this.#options.commitBatchBytesMax, modules);
    const commits = await this.#merger.merge(KeyCommit.group(ofKeys, modules), history);
    for (const write of history.deferred) {
      if (this.#isAdmitted(write)) this.#waitingWrites.push(write);
      else respondTo(write, NO_BUCKET);
    }
    const entries = history.writesFor(commits).concat(arrived);
    if (entries.length === 0) return commits;
    return commits.concat(await this.#merger.merge(KeyCommit.group(entries, modules), budget));
  }

  /**
   * Collects the storage writes of the records, and of all that describes them. The change log is staged before
   * `planBatch`, because it may need an fsync. The trees and the history come after it, and so never cause one.
   */
  #assemble(
    writers: readonly QueuedWrite[],
    commits: readonly KeyCommit[],
    puts: readonly WaitingPut[],
  ): Batch {
    const { changeLog, commitPosition, history } = this.#modules;
    const expired = flatten(puts.map((put) => (put.kind === "expiry" ? put.expired : undefined)));
    const copied = flatten(puts.map((put) => put.copied));
    assert(copied.length === 0 || commits.length === 0, "a copy has a batch of its own");
    const records = copied.length > 0 ? copied : commits;
    const logEntries = changeLog.stage(records, expired, puts);
    const content = { writers, commits, metadata: puts, changeLog: logEntries };
    const { durability, writes } = planBatch(content, this.#buffered);
    assert(
      durability !== "buffered" || writers.every((writer) => writer.durability !== "sync"),
      "a writer that asks for fsync gets it",
    );
    assert(
      durability !== "synced" || (copied.length === 0 && !commits.some((it) => it.isChanged)),
      "an fsync of changed records advances the commit position",
    );
    if (durability === "tracked") writes.push(commitPosition.positionWrite());
    writes.push(...logEntries.writes);
    this.#updateTrees(commits, copied, writes);
    history.stage(writes);
    return { commits, copied, records, expired, puts, durability, writes };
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

  /** Tells the parts that `#assemble` has staged that their writes are now stored. */
  #markStored({ durability, writes }: Batch): void {
    const { changeLog, commitPosition, history, listingIndex, trees } = this.#modules;
    if (durability === "tracked") commitPosition.advance();
    changeLog.stored();
    trees.stored();
    history.stored();
    listingIndex.heads.stored(writes);
    if (writes.length > 0) this.#buffered = bufferedAfter(this.#buffered, durability);
  }

  /** Each key's cache entry is updated before its writers get their response. */
  #respond({ commits, copied, expired, puts }: Batch): void {
    const { cache } = this.#modules;
    for (const commit of commits) this.#finish(commit);
    for (const { isVisibleChange, key, merged } of copied) {
      this.sizes.changed(key, merged, NO_CHARGE);
      cache.drop(key);
      if (isVisibleChange) this.#notifyListeners(key);
    }
    cache.endWrite();
    for (const key of expired) this.#notifyListeners(key);
    for (const { onDone } of puts) onDone(undefined);
  }

  /** Updates the key's quota, quarantine and cache entry after its batch was stored, and responds to its writers. */
  #finish(commit: KeyCommit): void {
    const { cache, quarantine } = this.#modules;
    const { key, merged } = commit;
    if (commit.isConfirmed && commit.isChanged)
      this.sizes.changed(key, merged, commit.replacedCharge);
    this.addedShortLived += commit.addedShortLived;
    if (commit.endsQuarantine) quarantine.release(key);
    if (commit.isVisibleChange) this.#notifyListeners(key);
    // Quarantined records are not cached, and the tombstones of a bulk delete would push out live ones.
    // `commit.keyText` is the key as text, and only saves converting it again.
    if (!commit.isConfirmed || merged === undefined || quarantine.has(key)) cache.drop(key);
    else if (commit.isBulkDelete || commit.isOfHistory) cache.drop(key, commit.keyText);
    else if (commit.isChanged) cache.addCommitted(key, merged, commit.keyText);
    for (const writer of commit.writers) respondTo(writer, commit.responseTo(writer));
  }

  #notifyListeners(key: RecordKey): void {
    for (const listener of this.#listeners) listener(key);
  }

  /**
   * The writes of the failed batch get an unknown outcome, and the writes that are still queued are refused. After a
   * full disk, `space` admits nothing until the storage has been reopened. After any other failure the queue stays
   * closed.
   */
  #fail({ commits, puts, records }: Batch, error: unknown): void {
    const { intents, leases, space, trees } = this.#modules;
    // It is unknown whether these records changed, so their partitions are counted again for the quotas.
    for (const { key } of records) this.sizes.changed(key, undefined, undefined);
    // These three already reflect the batch, which may not be on disk. They are rebuilt from the storage.
    intents.isComplete = false;
    leases.reset();
    trees.suspend();
    const isFull = storageErrorKind(error) === "no-space";
    if (isFull) space.onDiskFull(error);
    else this.#state = "failed";
    for (const writer of commits.flatMap(({ writers }) => writers))
      respondTo(writer, OUTCOME_UNKNOWN);
    for (const { onDone } of puts) onDone(error);
    this.#refuseWaiting(isFull ? "no-space" : "stopping", error);
    if (!isFull) this.#modules.onStorageError(error);
  }

  #refuseWaiting(reason: Refusal, error: unknown): void {
    const waiting = this.#waitingWrites;
    this.#waitingWrites = new WaitingWrites();
    for (const write of waiting.all()) respondTo(write, { kind: "refused", reason });
    for (const { entries, onDone } of this.#waitingCopies.splice(0)) onDone(entries);
    for (const { onDone } of this.#takePuts()) onDone(error);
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
