import type { Outcome } from "../core/errors.ts";
import type { BucketName, Key } from "../core/ids.ts";
import { newerBucketError } from "../core/layout/bucket-change.ts";
import type { CursorTokens } from "../core/listing/cursor-tokens.ts";
import type { RecordKey } from "../core/record-key.ts";
import type { Intent } from "../core/version/strong/intent.ts";
import type {
  AtomicReadRequest,
  BatchRequest,
  TransactionRequest,
  TransactionResult,
  BatchResult,
  ChangesRequest,
  ChangesResult,
  ExplainRequest,
  ExplainResult,
  ListRequest,
  ListResult,
  Operations,
  Placement,
  ReadRequest,
  ReadResult,
  SentRequest,
  ValueLimits,
  WriteRequest,
  WriteResult,
} from "../ports/operations.ts";
import type { Rng } from "../ports/rng.ts";
import { Admission, type AdmissionModules } from "./admission/admission.ts";
import { Budgets, type BudgetsOptions } from "./admission/budgets.ts";
import { LeadingSlashLog } from "./admission/leading-slash-log.ts";
import type { QuotasModules } from "./admission/quotas.ts";
import { awaitClientClose, checkNotAbandoned } from "./admission/write-guards.ts";
import { Batches } from "./batching/batches.ts";
import { ChangeFeed } from "./changes/change-feed.ts";
import type { WaitingSubscribers } from "./changes/waiting-subscribers.ts";
import { resolveIntent } from "./intents/resolve.ts";
import {
  checkPut,
  explain,
  readKey,
  writeKey,
  writeWithinBudgets,
  type KeyRequestModules,
} from "./key-requests.ts";
import { Histories } from "./key-history/histories.ts";
import { listValues } from "./listing/list-values.ts";
import { Listings } from "./listing/listings.ts";
import { RecordFeed, type RecordFeedModules } from "./mirror/record-feed.ts";
import type { ProtocolModules } from "./protocol.ts";
import { BackgroundRepairs } from "./quorum/read-repair.ts";
import { repairKey } from "./repair-key.ts";
import { placementOf } from "./target.ts";
import { Transactions } from "./transactions/transactions.ts";
import { WaitingWrites } from "./waiting/waiting-writes.ts";
import { Watcher } from "./watching/watcher.ts";
import type { Watches } from "./watching/watches.ts";
import { WriteIds } from "./write-ids.ts";

export interface CoordinatorOptions extends BudgetsOptions {
  readonly backgroundRepairsMax: number;
}

export interface CoordinatorModules
  extends Omit<ProtocolModules, "backgroundRepairs" | "generateWriteId">, AdmissionModules {
  readonly cursors: CursorTokens;
  readonly measureBucket: QuotasModules["measureBucket"];
  readonly subscribers: WaitingSubscribers;
  readonly rng: Rng;
  readonly watches: Watches;
}

/**
 * Runs client operations against the replicas of their keys. Every node has one, and it can coordinate any key.
 *
 * This class only creates the parts, and delegates to them: `key-requests.ts` runs a read or write of one key, and
 * listings, batches, transactions, change feeds and watches each have a folder. All of them pass `admission`.
 */
export class Coordinator implements Operations {
  readonly history: Histories;
  readonly waitingWrites: WaitingWrites;
  readonly #modules: CoordinatorModules & KeyRequestModules;
  readonly #admission: Admission;
  readonly #batches: Batches;
  readonly #changeFeed: ChangeFeed;
  /** Warns of keys like `/a/1` in a bucket that is partitioned by its first segment: they all share a partition. */
  readonly #leadingSlashes: LeadingSlashLog;
  readonly #listings: Listings;
  readonly #transactions: Transactions;
  readonly #watcher: Watcher;
  readonly #writeIds = new WriteIds();

  constructor(options: CoordinatorOptions, modules: CoordinatorModules) {
    const admission = new Admission(options, modules);
    const read = (request: ReadRequest): Promise<ReadResult> => this.read(request);
    const shared = {
      ...modules,
      admission,
      budgets: new Budgets(options, { ...modules, admission, read }),
      backgroundRepairs: new BackgroundRepairs(options),
      generateWriteId: () => this.#writeIds.next(),
    };
    this.#modules = shared;
    this.#admission = admission;
    this.#leadingSlashes = new LeadingSlashLog(modules);
    this.#listings = new Listings(shared);
    this.history = new Histories({ ...shared, read });
    const batches = new Batches(options, {
      ...shared,
      operations: { read, write: (request) => writeWithinBudgets(request, shared) },
    });
    this.#batches = batches;
    this.#transactions = new Transactions(options, { ...shared, batches });
    this.#changeFeed = new ChangeFeed({
      ...shared,
      batches,
      readAndRepair: (key, replicas, until) => repairKey({ key, replicas, until }, shared),
      isEnding: () => modules.watches.isEnded,
    });
    this.waitingWrites = new WaitingWrites({
      ...shared,
      write: (request) => writeKey(request, shared),
    });
    this.#watcher = new Watcher({ ...shared, operations: this });
  }

  /** To be called before the first operation. */
  start(): void {
    this.#writeIds.start(this.#modules.rng);
  }

  read(request: ReadRequest): Promise<ReadResult> {
    return readKey(request, this.#modules);
  }

  write(request: WriteRequest): Promise<WriteResult> {
    if (request.content !== undefined) this.#leadingSlashes.observe(request);
    // A write with `wait` queues for its key first, and calls `writeKey` when it is its turn.
    return request.wait === undefined
      ? writeKey(request, this.#modules)
      : this.waitingWrites.write(request);
  }

  checkPut(request: Omit<WriteRequest, "content">): ValueLimits | Promise<ValueLimits> {
    return checkPut(request, this.#modules);
  }

  watch(request: ReadRequest, isChanged: (found: ReadResult) => boolean): Promise<ReadResult> {
    return this.#watcher.watch(request, isChanged);
  }

  list(request: ListRequest): Promise<ListResult> {
    if (request.withValues !== true) return this.#listings.list(request);
    return listValues(request, {
      admission: this.#admission,
      batches: this.#batches,
      clock: this.#modules.clock,
      cursors: this.#modules.cursors,
      listings: this.#listings,
    });
  }

  changes(request: ChangesRequest): Promise<ChangesResult> {
    return this.#changeFeed.changes(request);
  }

  /**
   * The change feeds as mirrors read them. Their repairs wait for no more replicas than they read. Otherwise one failed
   * replica would stall a mirror of a bucket with W = N.
   */
  recordFeed(scan: RecordFeedModules["scan"]): RecordFeed {
    const readAndRepair: RecordFeedModules["readAndRepair"] = (key, replicas) =>
      repairKey({ key, replicas, wMax: replicas }, this.#modules);
    return new RecordFeed({ ...this.#modules, changeFeed: this.#changeFeed, scan, readAndRepair });
  }

  batch(request: BatchRequest): Promise<readonly BatchResult[]> {
    for (const item of request.items) {
      if (item.kind === "write" && item.content !== undefined) this.#leadingSlashes.observe(item);
    }
    return this.#batches.run(request);
  }

  transact(request: TransactionRequest): Promise<TransactionResult> {
    for (const operation of request.operations)
      if (operation.write?.kind === "put") this.#leadingSlashes.observe(operation);
    return this.#transactions.transact(request);
  }

  readAtomically(request: AtomicReadRequest): Promise<readonly ReadResult[]> {
    return this.#transactions.readAtomically(request);
  }

  /**
   * Aborts or completes the transaction that holds this intent.
   *
   * @throws KvError if one of its keys is unavailable
   */
  resolve(key: RecordKey, intent: Intent): Promise<void> {
    const until = this.#admission.deadlineOf(this.#modules.clock.now(), undefined);
    return resolveIntent(key, intent, { until }, this.#modules);
  }

  /**
   * Guards an operator's change of a bucket against delay, as admission does for a write.
   *
   * @throws KvError if the request may have been meant for an earlier bucket of the same name
   */
  async checkNotDelayed(request: SentRequest): Promise<void> {
    await awaitClientClose(request, [{ item: request }], this.#modules);
    if (this.#modules.reusedNames.isDelayed(request)) throw newerBucketError(request.bucket);
    checkNotAbandoned(request);
  }

  /** Waits for the newest configuration that this node knows of. Returns undefined if it has that already. */
  caughtUp(outcome: Outcome, timeoutMs?: number): Promise<void> | undefined {
    const until = this.#admission.deadlineOf(this.#modules.clock.now(), timeoutMs);
    return this.#modules.caughtUp(outcome, until);
  }

  locate(bucket: BucketName, key: Key): Placement {
    return placementOf(this.#modules.clusterConfig(), bucket, key);
  }

  explain(request: ExplainRequest): Promise<ExplainResult> {
    return explain(request, this.#modules);
  }

  /** See {@link repairKey}. @returns the size of the record in bytes */
  async repair(key: RecordKey, replicas: number): Promise<number> {
    const record = await repairKey({ key, replicas }, this.#modules);
    return record?.bytes.length ?? 0;
  }

  /** Whether client operations are in flight. */
  get isServing(): boolean {
    return this.#admission.inflight.count > 0;
  }

  idle(): Promise<void> {
    return this.#admission.inflight.idle();
  }
}
