import { KvError } from "../core/errors.ts";
import { parseWriteId } from "../core/ids.ts";
import { refusalOf } from "./responses/response.ts";
import type { Call } from "./sending/call.ts";
import { CallRunner, type ReadBody } from "./sending/call-runner.ts";
import { KeyQueue } from "./sending/key-queue.ts";
import { Admin } from "./admin.ts";
import {
  JsonBucket,
  type JsonBucketOptions,
  type JsonChange,
  type JsonEntry,
  type JsonPage,
  type JsonUpdateResult,
} from "./json-bucket.ts";
import { Failures, subjectOf } from "./failures.ts";
import { ADAPTER_HOST, type AdapterHost } from "./adapter-host.ts";
import {
  checkOptions,
  checkTouchOptions,
  copyOfKey,
  copyOfOptions,
  INCREMENT_ONLY,
  PUT_ONLY,
  UNFIT_FOR_DELETE,
  UNFIT_FOR_PUT,
} from "./arguments.ts";
import { batchableRead, batchableWrite } from "./calls/batchable.ts";
import {
  GET_ONCE,
  IDEMPOTENT,
  SHARED_START,
  type RequestOptions,
  type CallOptions,
  type ChangesOptions,
  type ChangesPageOptions,
  type DeleteOptions,
  type GetOptions,
  type IncrementOptions,
  type ListEntriesOptions,
  type ListOptions,
  type Merge,
  type Merged,
  type PutOptions,
  type RefundOptions,
  type RepairOptions,
  type TouchOptions,
  type UpdateOptions,
  type WatchOptions,
} from "./calls/call-options.ts";
import type { BatchOperation, BatchResult, BatchUpdate, BatchUpdateResult } from "./batch.ts";
import { sendBatch } from "./send-batch.ts";
import type {
  Bucket,
  BucketExpectation,
  BucketSettings,
  BucketList,
} from "./calls/bucket-calls.ts";
import {
  changesCall,
  type Change,
  type ChangedValue,
  type ChangesPage,
} from "./calls/changes-page.ts";
import type { ClusterStatus, UpgradeStatus } from "./calls/cluster-status.ts";
import { copyOfBytes } from "./calls/copies.ts";
import { isStream, streamBytes, type Value } from "./calls/content.ts";
import {
  interpretExplanation,
  interpretPlacement,
  type KeyExplanation,
  type KeyPlacement,
} from "./responses/key-explanation.ts";
import { waitingPut } from "./updating/waiting-put.ts";
import { KeyUpdates } from "./updating/key-updates.ts";
import {
  interpreterOf,
  type KeyMetadata,
  type KeyValue,
  type ListPage,
  type MetadataPage,
  type ValuesPage,
} from "./calls/list-page.ts";
import type { Lease } from "./leases/lease.ts";
import {
  checkLeaseOptions,
  OBSERVE_OPTIONS,
  type LeaseOptions,
  type LockOptions,
  type ObserveOptions,
} from "./leases/lease-options.ts";
import { Leases } from "./leases/leases.ts";
import { discover, leaders, type Instance, type Observing } from "./leases/observe.ts";
import type { Leader } from "./leases/leader.ts";
import type { Registration } from "./leases/registration.ts";
import {
  MODULES,
  limitsOf,
  sitesOf,
  type ClientLimits,
  type ClientModules,
  type ClientOptions,
  type ClientSettings,
  type TwoSiteSettings,
} from "./options.ts";
import {
  interpretReading,
  type Absent,
  type Conflict,
  type Found,
  type ReadResult,
  type Sibling,
  type SiblingContent,
} from "./responses/reading.ts";
import type { Member, MemberList, MemberPlace } from "./calls/member-calls.ts";
import type { Plan, PlanRequest, PlanStatus, TransferLimit } from "./calls/plan-calls.ts";
import {
  interpretRepair,
  unappliedResult,
  writtenResult,
  type Counted,
  type IncrementResult,
  type Limited,
  type Readiness,
  type Touched,
  type TouchResult,
  type WriteResult,
} from "./responses/results.ts";
import {
  deletePrefix,
  type DeletePrefixOptions,
  type DeletePrefixProgress,
  type DeletePrefixResult,
} from "./prefix/delete-prefix.ts";
import { countKeys, type CountOptions } from "./prefix/scan.ts";
import { ListResumption } from "./prefix/list-resumption.ts";
import { Session } from "./session.ts";
import { listTargetOf, targetOf } from "./calls/target.ts";
import { subscribe, type ChangeEvent } from "./updating/subscribe.ts";
import { update } from "./updating/update.ts";
import { RETURNED_MS, ShownVersions, WATCH_MIN_MS, WATCH_MS, watchCall } from "./updating/watch.ts";
import { deleteCall, putCall, type Identity, type WriteCall } from "./calls/write-call.ts";
import { IncrementHistory } from "./calls/increment-history.ts";
import { incrementCall, refundIncrement } from "./calls/increment-call.ts";
import { touchCall } from "./calls/touch-call.ts";
import type { CommitOptions, TransactionBuilder } from "./transactions/builder.ts";
import type { TransactionResult } from "./transactions/requests.ts";
import type { Transaction } from "./transactions/transaction.ts";
import {
  Transactions,
  type KeyInBucket,
  type TransactOptions,
} from "./transactions/transactions.ts";
import type { CompactionStatus } from "../core/compaction.ts";
import type { RepairStatus } from "../core/convergence.ts";
import type { ClusterUsage } from "../core/usage/cluster-usage.ts";

export { hasCode, KvError } from "../core/errors.ts";
export { Session };
export type { ErrorCode, ErrorData, Outcome, Retry } from "../core/errors.ts";
export type { QuorumChoice } from "./calls/call-options.ts";
import { outwaitGateway } from "./responses/retry-after.ts";
export type {
  ChangesOptions,
  ChangesPageOptions,
  DeleteOptions,
  GetOptions,
  ListOptions,
  PutOptions,
  RepairOptions,
  UpdateOptions,
  WatchOptions,
};
export type { Counted, IncrementOptions, IncrementResult, Limited, RefundOptions };
export type { CountOptions, DeletePrefixOptions, DeletePrefixProgress, DeletePrefixResult };
export type { Touched, TouchOptions, TouchResult };
export type { JsonPage, JsonUpdateResult, Transaction, TransactOptions };
export type { CommitOptions, KeyInBucket, TransactionBuilder, TransactionResult };
export type { Merge, Merged, Value };
export type { Absent, Conflict, Found, ReadResult, Sibling, SiblingContent };
export type { ClientModules, ClientOptions, ClientSettings, Readiness, WriteResult };
export type { SiteSettings, TwoSiteSettings } from "./options.ts";
export type { Change, ChangedValue, ChangesPage, ChangeEvent };
export type { ClusterStatus, ClusterUsage, CompactionStatus, RepairStatus, UpgradeStatus };
export type { Bucket, BucketExpectation, BucketSettings, BucketList };
export type { Member, MemberList, MemberPlace };
export type { Instance, Leader, Lease, LeaseOptions, LockOptions, ObserveOptions, Registration };
export type { Plan, PlanRequest, PlanStatus, TransferLimit };
export type {
  BatchOperation,
  BatchResult,
  BatchUpdate,
  BatchUpdateResult,
  KeyExplanation,
  KeyPlacement,
};
export type { KeyMetadata, KeyValue, ListPage, MetadataPage, ValuesPage };
export type { Admin, JsonBucket, JsonBucketOptions, JsonChange, JsonEntry, ListEntriesOptions };

/** @deprecated Use {@link ReadResult}. */
export type Reading = ReadResult;
/** @deprecated Use {@link WriteResult}. */
export type Written = WriteResult;
/** @deprecated Use {@link BucketSettings}. */
export type BucketGiven = BucketSettings;
/** @deprecated Use {@link PlanRequest}. */
export type PlanGiven = PlanRequest;
/** @deprecated Use {@link ChangeEvent}. */
export type Followed<Item extends Change> = ChangeEvent<Item>;

type WithValues = { readonly values: true };
type WithMetadata = { readonly metadata: true };

/**
 * The Quorate client. It spreads requests over its endpoints and fails over between them.
 *
 * Failures are {@link KvError}s: `code` names the failure, and for a write `outcome` says whether it may still become
 * visible. Before it fails, the client has already retried within the limits in {@link ClientOptions}. Retries are
 * idempotent, because every attempt of a write has the same write id.
 *
 * Keys are strings or bytes. They are sent as base64url, so no proxy or URL library can rewrite them.
 */
export class KvClient implements AsyncDisposable {
  readonly #limits: ClientLimits;
  readonly #modules: ClientModules;
  readonly #runner: CallRunner;
  readonly #updates: KeyUpdates;
  readonly #failures: Failures;
  readonly #leases: Leases;
  readonly #transactions: Transactions;
  readonly #increments: IncrementHistory;
  readonly #listings = new ListResumption();
  readonly #admin = new Admin(
    (call, options) => this[IDEMPOTENT](call, options),
    (...args) => this.#runner.requestOnce(...args),
  );
  /** Aborted by `close`, which ends watches and the waits for locks. */
  readonly #closing = new AbortController();
  readonly #adapterOperations = new Set<Promise<unknown>>();
  #closed: Promise<void> | undefined;

  constructor(options: ClientSettings | TwoSiteSettings, modules: Partial<ClientModules> = {}) {
    const sites = sitesOf(options);
    const limits = limitsOf(options);
    const allModules = { ...MODULES, ...modules };
    const closing = this.#closing.signal;
    this.#limits = limits;
    this.#increments = new IncrementHistory(this.#limits);
    this.#modules = allModules;
    this.#runner = new CallRunner({ sites, limits, closing }, allModules);
    this.#updates = new KeyUpdates(this.#runner.newKeyQueue(), allModules);
    this.#failures = new Failures({ ...limits, plainErrors: modules.plainErrors === true });
    const parts = { runner: this.#runner, increments: this.#increments, failures: this.#failures };
    this.#transactions = new Transactions(limits, { ...allModules, ...parts });
    this.#leases = new Leases(closing, {
      ...allModules,
      limits,
      wallNow: () => Date.now(),
      perform: async (call) => (await this.#runner.performOwn(call)).value,
    });
  }

  /** Buckets, members, rebalances, repair and upgrades. */
  get admin(): Admin {
    return this.#admin;
  }

  // Programs written before this property existed may assign their own.
  set admin(value: Admin) {
    const own = { value, configurable: true, enumerable: true, writable: true };
    Object.defineProperty(this, "admin", own);
  }

  /** Returns a handle for an existing bucket whose values are JSON of type `T`. It sends no request. */
  jsonBucket<T = unknown>(name: string, options: JsonBucketOptions<T> = {}): JsonBucket<T> {
    return new JsonBucket(name, options, this, this.#failures);
  }

  /** Reads a key. The result's `kind` is `value`, `absent`, or `siblings` (concurrent values for you to merge). */
  async get(key: string | Uint8Array, options: GetOptions = {}): Promise<ReadResult> {
    const subject = subjectOf("get", key, options);
    try {
      const { bucket, r, version } = options;
      const target = targetOf(key, bucket, { r, version });
      checkOptions(options);
      const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
      const { value } = await this.#runner.performOnKey({
        method: "GET",
        target,
        headers: {},
        body: undefined,
        writeId: undefined,
        timeoutMs,
        signal: options.signal,
        sharedStart: options[SHARED_START],
        session: options.session,
        batchable: this.#limits.autoBatch ? batchableRead(key, options, timeoutMs) : undefined,
        interpret: interpretReading,
      });
      return value;
    } catch (error) {
      throw this.#failures.named(error, subject);
    }
  }

  /**
   * Yields the key's current state, and again after each change, until you leave the loop. Of several changes in quick
   * succession, only the last may be yielded. Each watch uses one connection while it waits.
   * @throws KvError if no node responds within the timeout of one request
   */
  watch(
    key: string | Uint8Array,
    options: WatchOptions = {},
  ): AsyncGenerator<ReadResult, never, undefined> {
    return this.#watch(copyOfKey(key), copyOfOptions(options));
  }

  async *#watch(
    key: string | Uint8Array,
    options: WatchOptions,
  ): AsyncGenerator<ReadResult, never, undefined> {
    const { bucket, r, timeoutMs = WATCH_MS } = options;
    const signal = this.#untilClosed(options.signal);
    const waiting = { timeoutMs: Math.max(timeoutMs, WATCH_MIN_MS), signal };
    const outwait = (error: unknown) => outwaitGateway(error, signal, this.#modules);
    let reading = await this.get(key, options);
    const subject = subjectOf("watch", key, { bucket, signal });
    const shown = new ShownVersions();
    for (;;) {
      if (shown.add(reading)) {
        await this.#modules.sleep(RETURNED_MS, signal);
        signal.throwIfAborted();
      }
      yield reading;
      const call = watchCall(targetOf(key, bucket, { r, wait: "" }), reading);
      let next: ReadResult | undefined;
      const poll = () => this[IDEMPOTENT](call, waiting).catch(outwait);
      while (next === undefined) next = await this.#failures.naming(subject, poll);
      reading = next;
    }
  }

  /** Triggers read repair: reads the key from R replicas, and updates those that are stale. */
  async repair(key: string | Uint8Array, options: RepairOptions = {}): Promise<void> {
    const target = targetOf(key, options.bucket, { r: options.r });
    await this.#read(target, options, interpretRepair);
  }

  /**
   * Shows what each replica stores for the key and what reads would return. Requires the role `operator`. It needs no
   * quorum and gives no consistency guarantee. The supplied proxies do not forward it, so the endpoints must be nodes.
   */
  async explain(key: string | Uint8Array, options: CallOptions = {}): Promise<KeyExplanation> {
    const target = targetOf(key, options.bucket, { explain: "" });
    return this.#read(target, options, interpretExplanation);
  }

  /** Returns the key's partition and replicas, without querying the replicas. */
  async locate(key: string | Uint8Array, options: CallOptions = {}): Promise<KeyPlacement> {
    const target = targetOf(key, options.bucket, { explain: "placement" });
    return this.#read(target, options, interpretPlacement);
  }

  /** Writes a key. The value is copied at the call, and each chunk of a stream when it is yielded. */
  async put(
    key: string | Uint8Array,
    value: Value,
    options: PutOptions = {},
  ): Promise<WriteResult> {
    const subject = subjectOf("put", key, options);
    try {
      checkOptions(options, UNFIT_FOR_PUT);
      const runner = this.#runner;
      const readBody = isStream(value) ? () => streamBytes(value) : undefined;
      const call = putCall(key, readBody ? new Uint8Array() : value, this.#writing(options));
      if (typeof call.body === "object") call.body = copyOfBytes(call.body);
      if (options.wait === true)
        return await runner.operation(() => this.#waitingPut(call, readBody));
      const writing = readBody
        ? runner.performOnKey(call, readBody)
        : this.#write(key, options, call);
      return writtenResult(await writing, call.writeId);
    } catch (error) {
      throw this.#failures.named(error, subject);
    }
  }

  /** Deletes a key by writing a tombstone. Also succeeds if the key is absent; in mode `strong`, see `removed`. */
  async delete(key: string | Uint8Array, options: DeleteOptions = {}): Promise<WriteResult> {
    const subject = subjectOf("delete", key, options);
    try {
      checkOptions(options, UNFIT_FOR_DELETE);
      const call = deleteCall(key, this.#writing(options));
      return writtenResult(await this.#write(key, options, call), call.writeId);
    } catch (error) {
      throw this.#failures.named(error, subject);
    }
  }

  /**
   * Deletes all keys with a prefix, or those of them from `start` to below `end`, except held leases. It is not atomic:
   * after a failure or an abort, call it again. A key that is written meanwhile may or may not be deleted.
   * @throws TypeError for an empty prefix without `start`, `end` or `all: true`
   */
  deletePrefix(
    prefix: string | Uint8Array,
    options: DeletePrefixOptions = {},
  ): Promise<DeletePrefixResult> {
    const { now, sleep, mintWriteId } = this.#modules;
    const batches = this.#limits.autoBatch
      ? { batch: this.batch.bind(this), mintWriteId }
      : undefined;
    return deletePrefix(prefix, options, { client: this, now, sleep, batches });
  }

  /**
   * Renews or removes a key's TTL without sending its value, so it undoes no concurrent write and never brings back a
   * deleted value. The key gets a new ETag. Requires mode `strong`.
   */
  async touch(key: string | Uint8Array, options: TouchOptions): Promise<TouchResult> {
    const subject = subjectOf("touch", key, options);
    try {
      checkTouchOptions(options);
      const call = touchCall(key, this.#writing(options));
      const { writeId } = call;
      const { value, attempts, mayBeApplied } = await this.#runner.performOnKey(call);
      if (value.kind === "absent") return unappliedResult(value, { mayBeApplied, writeId });
      return { ...value, writeId, attempts };
    } catch (error) {
      throw this.#failures.named(error, subject);
    }
  }

  /**
   * Atomically adds `by` to a counter, and returns the result. An absent key counts as 0. If the result would cross
   * `min` or `max`, nothing changes and the `kind` is `limited`. Requires mode `strong`.
   * @throws KvError `not-a-counter`, `counter-overflow`; `increment-unknown` if the replicas cannot check a retry
   */
  async increment(
    key: string | Uint8Array,
    options: IncrementOptions = {},
  ): Promise<IncrementResult> {
    const subject = subjectOf("increment", key, options);
    try {
      checkOptions(options, PUT_ONLY);
      const writing = this.#writing(options);
      const { writeId } = writing;
      const increment = { ...options, key };
      const { value, attempts, mayBeApplied } = await this.#increments.track(
        (begin) =>
          this.#runner.performOnKey(incrementCall(key, writing, begin(increment, writeId))),
        (sent) => [sent.value],
      );
      if (value.kind === "limited") return unappliedResult(value, { mayBeApplied, writeId });
      return { ...value, writeId, attempts };
    } catch (error) {
      throw this.#failures.named(error, subject);
    }
  }

  /**
   * Subtracts `by` from a counter, such as that of a rate limit. Unlike a negative increment, it never creates the
   * counter: if that has expired or is below `by`, nothing changes and the `kind` is `limited`.
   */
  async refund(key: string | Uint8Array, options: RefundOptions = {}): Promise<IncrementResult> {
    return this.increment(key, refundIncrement(options));
  }

  /**
   * Read-modify-write without lost updates: reads the key, calls `merge` and writes the result. Requires mode
   * `siblings` or `strong`. In mode `strong` it reads and merges again whenever another write came first. `timeoutMs`
   * covers all rounds.
   * @returns undefined if `merge` left the key unchanged.
   * @throws KvError `bucket-mode-unfit` in other modes, before anything is written; otherwise the errors of `get`,
   * `put` and `delete`.
   */
  async update(
    key: string | Uint8Array,
    merge: Merge<Value>,
    options: UpdateOptions = {},
  ): Promise<WriteResult | undefined> {
    checkOptions(options, [
      "writeId",
      "isRetry",
      "repeats",
      "context",
      "ifMatch",
      "ifAbsent",
      "wait",
      "lease",
      ...INCREMENT_ONLY,
    ]);
    const modules = this.#modules;
    const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
    const { bucket, signal } = options;
    const { waits } = this.#runner;
    const ownKey = copyOfKey(key);
    const context = { options: { ...options, timeoutMs }, calls: this, modules, waits };
    const run = () =>
      this.#updates.run(targetOf(key, bucket, {}), { timeoutMs, signal }, (backoff) =>
        update(ownKey, merge, { ...context, backoff }),
      );
    const subject = subjectOf("update", key, options);
    return this.#failures.naming(subject, () => this.#runner.operation(run));
  }

  /** Starts a transaction on keys of `strong` buckets: add checks and writes, and then call `commit`. */
  transaction(): TransactionBuilder {
    return this.#transactions.builder();
  }

  /**
   * Calls `work`, and commits its writes if no key that it has read has changed; otherwise calls it again. So `work`
   * must have no effects except through `tx`. `timeoutMs` covers all rounds.
   * @returns the result of the round that committed
   * @throws what `work` throws, once its reads are checked; KvError `contention`, or as `commit` does
   */
  transact<T>(
    work: (tx: Transaction) => T | Promise<T>,
    options: TransactOptions = {},
  ): Promise<T> {
    return this.#transactions.transact(work, options);
  }

  /** Reads up to 100 keys of `strong` buckets as they were at one moment. The results are in the order of the keys. */
  getAtomically(
    keys: readonly KeyInBucket[],
    options: CallOptions = {},
  ): Promise<readonly (Found | Absent)[]> {
    return this.#transactions.read(keys, options);
  }

  /**
   * Acquires a lock, which is the key `name` in a `strong` bucket. Waiters are served roughly in order, and outlast
   * outages. The lock is not reentrant. With `work`, it is released when that function ends.
   * @throws KvError `lock-held` after `timeoutMs`; `lease-lost` if the lock was lost before `work` ended
   */
  lock(name: string, options?: LockOptions): Promise<Lease>;
  lock<T>(name: string, options: LockOptions, work: (lock: Lease) => T | Promise<T>): Promise<T>;
  async lock<T>(
    name: string,
    options: LockOptions = {},
    work?: (lock: Lease) => T | Promise<T>,
  ): Promise<Lease | T> {
    if (work === undefined) return this.#leases.lock(name, options);
    return this.#leases.withLock(name, options, work);
  }

  /** Like {@link lock}, but returns undefined instead of waiting if the lock is held. */
  async tryLock(name: string, options: LockOptions = {}): Promise<Lease | undefined> {
    return this.#leases.tryLock(name, options);
  }

  /** Campaigns until this caller is the leader. A leadership is a lock whose value {@link leaders} reports. */
  async elect(name: string, value: Value, options: LeaseOptions = {}): Promise<Lease> {
    return this.#leases.elect(name, value, options);
  }

  /**
   * Yields the current leader, or undefined if there is none, and again after each change. Of several changes in quick
   * succession, only the last may be yielded. Once it has reached the cluster, it outlasts outages.
   */
  leaders(
    name: string,
    options: ObserveOptions = {},
  ): AsyncGenerator<Leader | undefined, never, undefined> {
    return this.#observe(leaders, name, copyOfOptions(options));
  }

  /**
   * Registers an instance of a service under the key `service/instance`, in place of any earlier registration of that
   * name. It stays registered while this process lives, and registers again after an outage.
   */
  async register(
    service: string,
    instance: string,
    value: Value,
    options: LeaseOptions = {},
  ): Promise<Registration> {
    return this.#leases.register({ service, instance, value }, options);
  }

  /**
   * Yields all instances of a service, sorted by name, and again whenever the list changes. Requires the bucket's
   * change feed. Once it has reached the cluster, it outlasts outages.
   */
  discover(
    service: string,
    options: ObserveOptions = {},
  ): AsyncGenerator<readonly Instance[], never, undefined> {
    return this.#observe(discover, service, copyOfOptions(options));
  }

  /**
   * Runs up to 256 independent operations in one request. A batch is not a transaction, and its operations run in no
   * particular order. There is one result per operation, in the order given.
   *
   * If no node responds, the client resends the batch with the same write ids. It does not retry individual operations
   * that failed. The promise rejects only if there is no result for any operation.
   */
  batch(
    operations: readonly BatchOperation<Value>[],
    options?: RequestOptions,
  ): Promise<readonly BatchResult[]>;
  /**
   * A batch that may contain touches and increments. `Parameters<KvClient["batch"]>` selects this overload, so `Result`
   * lets a wrapper that is declared to return `BatchResult`s keep that type.
   */
  batch<Result extends BatchResult | BatchUpdateResult = BatchUpdateResult>(
    operations: readonly (BatchOperation<Value> | BatchUpdate)[],
    options?: RequestOptions,
  ): Promise<readonly (BatchResult | Result)[]>;
  async batch(
    operations: readonly (BatchOperation<Value> | BatchUpdate)[],
    options: RequestOptions = {},
  ): Promise<readonly (BatchResult | BatchUpdateResult)[]> {
    checkOptions(options);
    const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
    const modules = { ...this.#modules, runner: this.#runner, increments: this.#increments };
    const { signal } = options;
    const send = () => sendBatch(operations, { timeoutMs, signal }, modules);
    return this.#failures.naming({ operation: "batch", signal }, send);
  }

  /**
   * Yields the keys of a bucket, page by page. Each page has its own retries and timeout. A key that exists throughout
   * is listed exactly once; a key that is written or deleted during the listing may or may not appear. An empty page is
   * not necessarily the last. With `values`, each page also has the values.
   */
  list(options: ListOptions & WithValues): AsyncGenerator<ValuesPage, void, undefined>;
  list(options: ListOptions & WithMetadata): AsyncGenerator<MetadataPage, void, undefined>;
  list(options?: ListOptions): AsyncGenerator<ListPage, void, undefined>;
  list(options: ListOptions = {}): AsyncGenerator<ListPage, void, undefined> {
    return this.#list(copyOfOptions(options));
  }

  async *#list({ cursor, ...options }: ListOptions): AsyncGenerator<ListPage, void, undefined> {
    let next = cursor;
    let { limit } = options;
    do {
      const page = await this.listPage({ ...options, cursor: next, limit });
      if (limit !== undefined) limit -= page.keys.length;
      yield page;
      next = page.cursor;
    } while (next !== undefined && (limit ?? 1) > 0);
  }

  /** Like {@link list}, but yields one key at a time. */
  listKeys(options: ListEntriesOptions = {}): AsyncGenerator<string | Uint8Array, void> {
    return this.#listKeys(copyOfOptions(options));
  }

  async *#listKeys(options: ListEntriesOptions): AsyncGenerator<string | Uint8Array, void> {
    checkOptions(options, ["values", "metadata"]);
    for await (const page of this.list(options)) yield* page.keys;
  }

  /** Like {@link list}, but yields one key at a time, with its value or siblings. */
  listEntries(options: ListEntriesOptions = {}): AsyncGenerator<KeyValue, void> {
    return this.#listEntries(copyOfOptions(options));
  }

  async *#listEntries(options: ListEntriesOptions): AsyncGenerator<KeyValue, void> {
    checkOptions(options, ["metadata"]);
    for await (const page of this.list({ ...options, values: true })) yield* page.entries;
  }

  /** Counts the keys that {@link list} would yield, at the cost of listing them. */
  countKeys(options: CountOptions = {}): Promise<number> {
    return countKeys(options, { client: this, sleep: this.#modules.sleep });
  }

  /** Returns one page of a bucket's keys, starting at `cursor`. */
  listPage(options: ListOptions & WithValues): Promise<ValuesPage>;
  listPage(options: ListOptions & WithMetadata): Promise<MetadataPage>;
  listPage(options?: ListOptions): Promise<ListPage>;
  async listPage(options: ListOptions = {}): Promise<ListPage> {
    const fetch = (page: ListOptions) => this.#read(listTargetOf(page), page, interpreterOf(page));
    return this.#failures.naming(subjectOf("list", undefined, options), () =>
      this.#runner.hasSites ? this.#listings.page(options, fetch) : fetch(options),
    );
  }

  /**
   * Subscribes to the bucket's change feed: yields each changed key, including deletes and expiries, until you leave
   * the loop. Each change has a `cursor` to resume from. Of several changes to a key in quick succession, only the last
   * may be yielded. Temporary failures are retried indefinitely. Each loop uses one connection.
   * @throws KvError for permanent failures only, such as `cursor-too-old`, `changes-off` or `forbidden`
   */
  changes(
    bucket: string,
    options: ChangesOptions & { readonly values: true },
  ): AsyncGenerator<ChangeEvent<ChangedValue>, never, undefined>;
  changes(
    bucket: string,
    options?: ChangesOptions,
  ): AsyncGenerator<ChangeEvent<Change>, never, undefined>;
  changes(
    bucket: string,
    options: ChangesOptions = {},
  ): AsyncGenerator<ChangeEvent<Change>, never, undefined> {
    const indefinitely = { timeoutMs: Infinity, signal: this.#untilClosed(options.signal) };
    return subscribe(copyOfOptions(options), (query) =>
      this.#failures.naming({ operation: "changes", bucket, ...indefinitely }, () =>
        this[IDEMPOTENT](changesCall(bucket, query), indefinitely),
      ),
    );
  }

  /** Returns one page of the bucket's change feed, starting at `since`. */
  changesPage(
    bucket: string,
    options: ChangesPageOptions & { readonly values: true },
  ): Promise<ChangesPage<ChangedValue>>;
  changesPage(bucket: string, options?: ChangesPageOptions): Promise<ChangesPage>;
  async changesPage(bucket: string, options: ChangesPageOptions = {}): Promise<ChangesPage> {
    const call = changesCall(bucket, options);
    const { waitMs = 0, timeoutMs = this.#limits.timeoutMs } = options;
    const signal = waitMs > 0 ? this.#untilClosed(options.signal) : options.signal;
    return this.#failures.naming({ operation: "changes", bucket, signal }, () =>
      this[IDEMPOTENT](call, { timeoutMs: timeoutMs + waitMs, signal }),
    );
  }

  /** @deprecated Use `admin.buckets`. */
  buckets(...args: Parameters<Admin["buckets"]>): Promise<BucketList> {
    return this.#admin.buckets(...args);
  }

  /** @deprecated Use `admin.bucket`. */
  bucket(...args: Parameters<Admin["bucket"]>): Promise<Bucket> {
    return this.#admin.bucket(...args);
  }

  /** @deprecated Use `admin.putBucket`. */
  putBucket(...args: Parameters<Admin["putBucket"]>): Promise<Bucket> {
    return this.#admin.putBucket(...args);
  }

  /** @deprecated Use `admin.removeBucket`. */
  removeBucket(...args: Parameters<Admin["removeBucket"]>): Promise<void> {
    return this.#admin.removeBucket(...args);
  }

  /** @deprecated Use `admin.members`. */
  members(...args: Parameters<Admin["members"]>): Promise<MemberList> {
    return this.#admin.members(...args);
  }

  /** @deprecated Use `admin.addMember`. */
  addMember(...args: Parameters<Admin["addMember"]>): Promise<MemberList> {
    return this.#admin.addMember(...args);
  }

  /** @deprecated Use `admin.removeMember`. */
  removeMember(...args: Parameters<Admin["removeMember"]>): Promise<MemberList> {
    return this.#admin.removeMember(...args);
  }

  /** @deprecated Use `admin.plan`. */
  plan(...args: Parameters<Admin["plan"]>): Promise<PlanStatus> {
    return this.#admin.plan(...args);
  }

  /** @deprecated Use `admin.makePlan`. */
  makePlan(...args: Parameters<Admin["makePlan"]>): Promise<PlanStatus> {
    return this.#admin.makePlan(...args);
  }

  /** @deprecated Use `admin.cancelPlan`. */
  cancelPlan(...args: Parameters<Admin["cancelPlan"]>): Promise<PlanStatus> {
    return this.#admin.cancelPlan(...args);
  }

  /** @deprecated Use `admin.transferLimit`. */
  transferLimit(...args: Parameters<Admin["transferLimit"]>): Promise<TransferLimit> {
    return this.#admin.transferLimit(...args);
  }

  /** @deprecated Use `admin.setTransferLimit`. */
  setTransferLimit(...args: Parameters<Admin["setTransferLimit"]>): Promise<TransferLimit> {
    return this.#admin.setTransferLimit(...args);
  }

  /** @deprecated Use `admin.finaliseUpgrade`. */
  finaliseUpgrade(...args: Parameters<Admin["finaliseUpgrade"]>): Promise<UpgradeStatus> {
    return this.#admin.finaliseUpgrade(...args);
  }

  /** @deprecated Use `admin.cluster`. */
  cluster(...args: Parameters<Admin["cluster"]>): Promise<ClusterStatus> {
    return this.#admin.cluster(...args);
  }

  /** @deprecated Use `admin.usage`. */
  usage(...args: Parameters<Admin["usage"]>): Promise<ClusterUsage> {
    return this.#admin.usage(...args);
  }

  /** @deprecated Use `admin.startRepair`. */
  startRepair(...args: Parameters<Admin["startRepair"]>): Promise<RepairStatus> {
    return this.#admin.startRepair(...args);
  }

  /** @deprecated Use `admin.repairStatus`. */
  repairStatus(...args: Parameters<Admin["repairStatus"]>): Promise<RepairStatus> {
    return this.#admin.repairStatus(...args);
  }

  /** @deprecated Use `admin.ready`. */
  ready(...args: Parameters<Admin["ready"]>): Promise<Readiness> {
    return this.#admin.ready(...args);
  }

  /** Internal: the body of a path at this endpoint. Not retried. */
  [GET_ONCE](endpoint: string, path: string, options: RequestOptions): Promise<Uint8Array> {
    return this.#runner.requestOnce(endpoint, path, options, (response) => {
      if (response.status !== 200) throw refusalOf(response).error;
      return response.body;
    });
  }

  /**
   * Ends watches and releases leases, rejects further calls, waits for the operations in progress, then disconnects.
   * Calls are accepted until the leases are released, because their holders need them to stop cleanly.
   */
  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  /** `await using client = new KvClient(…)` */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Internal. An adapter gets the default limits if its client is a wrapper or comes from another package. */
  static [ADAPTER_HOST](client: KvClient): AdapterHost {
    const isOwn = #runner in client;
    const limits = isOwn ? client.#limits : limitsOf({ endpoints: [] });
    const queue = isOwn ? client.#runner.newKeyQueue() : new KeyQueue(limits, MODULES);
    const { timeoutMs } = limits;
    return {
      runInOrder: (key, access, task) => queue.run(key, { access, timeoutMs }, task),
      deletePrefix: (prefix, options, inOrder) =>
        deletePrefix(prefix, options, { client, now: MODULES.now, sleep: MODULES.sleep, inOrder }),
      operations: isOwn ? client.#adapterOperations : new Set(),
    };
  }

  async #close(): Promise<void> {
    const { hasHolders } = this.#leases;
    this.#closing.abort(new KvError("unreachable", "the client is closed"));
    const released = this.#leases.close();
    if (hasHolders) await released;
    if (this.#adapterOperations.size > 0) await Promise.allSettled(this.#adapterOperations);
    await Promise.all([released, this.#runner.drain()]);
    await this.#runner.disconnect();
  }

  /** The signal for a long poll, which closing the client also aborts. */
  #untilClosed(signal: AbortSignal | undefined): AbortSignal {
    const closing = this.#closing.signal;
    return signal ? AbortSignal.any([signal, closing]) : closing;
  }

  async *#observe<T>(
    observe: (name: string, ...observing: Observing) => AsyncGenerator<T, never, undefined>,
    name: string,
    options: ObserveOptions,
  ): AsyncGenerator<T, never, undefined> {
    checkLeaseOptions(options, OBSERVE_OPTIONS);
    const { sleep } = this.#modules;
    const signal = this.#untilClosed(options.signal);
    return yield* observe(name, { ...options, signal }, { calls: this, sleep });
  }

  async #read<T>(
    target: string,
    options: RequestOptions & Pick<Call<T>, "session">,
    interpret: Call<T>["interpret"],
  ): Promise<T> {
    const call = { method: "GET", target, headers: {}, body: undefined, interpret } as const;
    return this[IDEMPOTENT](call, options);
  }

  /** Internal: performs a call that writes no key. It is safe to repeat, so it needs no write id. */
  async [IDEMPOTENT]<T>(
    call: Omit<Call<T>, "writeId" | "timeoutMs" | "signal" | "session">,
    options: RequestOptions & Pick<Call<T>, "session">,
  ): Promise<T> {
    checkOptions(options);
    const { signal, session } = options;
    const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
    const about = {
      writeId: undefined,
      timeoutMs,
      signal,
      session,
      sharedStart: options[SHARED_START],
    };
    const { value } = await this.#runner.perform({ ...call, ...about });
    return value;
  }

  /** Its first long poll is sent even if the client closes meanwhile. Later ones are new calls, which closing rejects. */
  async #waitingPut(call: WriteCall, readBody: ReadBody | undefined): Promise<WriteResult> {
    const body = readBody ? await this.#runner.bodyOf(call, readBody) : call.body;
    let polls = 0;
    const perform = <T>(poll: Call<T>) =>
      this.#runner.perform(polls++ === 0 ? { ...poll, sharedStart: { begunAt: undefined } } : poll);
    return waitingPut({ ...call, body }, { now: this.#modules.now, perform });
  }

  #write(key: string | Uint8Array, options: PutOptions, call: WriteCall) {
    const batchable = this.#limits.autoBatch ? batchableWrite(key, options, call) : undefined;
    return this.#runner.performOnKey(Object.assign(call, { batchable }));
  }

  /** A write's options, with its write id and timeout. */
  #writing<Options extends DeleteOptions>(
    options: Options,
  ): Identity & { readonly options: Options } {
    return {
      options,
      writeId: parseWriteId(options.writeId ?? this.#modules.mintWriteId()),
      timeoutMs: options.timeoutMs ?? this.#limits.timeoutMs,
    };
  }
}
