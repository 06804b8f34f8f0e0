import { KvError } from "../core/errors.ts";
import { refusalOf } from "./responses/response.ts";
import type { Call } from "./sending/call.ts";
import { Sender } from "./sending/sender.ts";
import { CallOrder } from "./sending/order/call-order.ts";
import { Admin } from "./admin.ts";
import { CountsBucket, SetsBucket } from "./crdt/buckets.ts";
import type { CrdtModules } from "./crdt/keys.ts";
import { UnknownPuts } from "./crdt/unknown-puts.ts";
import { JsonBucket, type JsonBucketOptions } from "./json-bucket.ts";
import { Failures, subjectOf } from "./failures.ts";
import { ADAPTER_HOST, type AdapterHost } from "./adapter-host.ts";
import {
  checkGuards,
  checkBatchBucket,
  checkOptions,
  copyOfKey,
  copyOfOptions,
} from "./arguments.ts";
import {
  GET_ONCE,
  IDEMPOTENT,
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
  type PutOptions,
  type RefundOptions,
  type RepairOptions,
  type TouchOptions,
  type UpdateOptions,
  type WatchOptions,
} from "./calls/call-options.ts";
import { OPTIONS } from "./calls/option-names.ts";
import type { BatchOperation, BatchResult, BatchUpdate, BatchUpdateResult } from "./batch.ts";
import { sendBatch } from "./send-batch.ts";
import {
  changesCall,
  type Change,
  type ChangedValue,
  type ChangesPage,
} from "./calls/changes-page.ts";
import {
  historyCall,
  versionsOf,
  type HistoryOptions,
  type HistoryPage,
  type HistoryScope,
  type KeyVersion,
  type ValueVersion,
} from "./calls/history-calls.ts";
import type { Value } from "./calls/content.ts";
import {
  interpretExplanation,
  interpretPlacement,
  type KeyExplanation,
  type KeyPlacement,
} from "./responses/key-explanation.ts";
import {
  interpretCount,
  interpreterOf,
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
  type ClientSettings,
  type TwoSiteSettings,
} from "./options.ts";
import type { Absent, Found, ReadResult } from "./responses/reading.ts";
import {
  interpretRepair,
  writtenResult,
  type IncrementResult,
  type TouchResult,
  type WriteResult,
} from "./responses/results.ts";
import {
  deletePrefix,
  type DeletePrefixOptions,
  type DeletePrefixResult,
} from "./prefix/delete-prefix.ts";
import { countKeys, type CountOptions } from "./prefix/count.ts";
import { listTargetOf, targetOf } from "./calls/target.ts";
import { fetchPersistently, type PageRequest } from "./updating/feed-pages.ts";
import { subscribe, type ChangeEvent } from "./updating/subscribe.ts";
import { KeyUpdates } from "./updating/update.ts";
import { watchKey } from "./updating/watch.ts";
import { IncrementHistory } from "./calls/increment-history.ts";
import { incrementResult, refundIncrement } from "./calls/increment-call.ts";
import { touchResult } from "./calls/touch-call.ts";
import type { TransactionBuilder } from "./transactions/builder.ts";
import type { Transaction } from "./transactions/transaction.ts";
import {
  Transactions,
  type KeyInBucket,
  type TransactOptions,
} from "./transactions/transactions.ts";
import { LiveCopy } from "./live-copy/live-copy.ts";
import type { LiveCopyOptions } from "./live-copy/options.ts";
import { Requests } from "./requests.ts";
import { entriesOf, keysOf, ListResumption, pagesOf } from "./prefix/listing.ts";
import { linkSignals, withEitherSignal } from "./shared-signal.ts";

export { hasCode, KvError } from "../core/errors.ts";
export { Session } from "./session.ts";
export * from "./public-types.ts";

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
  // A method checks its options, hands the work to one of these parts, and names the call in its error. It creates that
  // error itself, so that the stack trace shows the method and then the application's frames (`Failures.named`).
  readonly #limits: ClientLimits;
  readonly #modules: ClientModules;
  readonly #sender: Sender;
  readonly #requests: Requests;
  readonly #updates: KeyUpdates;
  readonly #failures: Failures;
  readonly #leases: Leases;
  readonly #transactions: Transactions;
  readonly #increments: IncrementHistory;
  readonly #crdt: CrdtModules;
  readonly #listings = new ListResumption();
  /** Buckets, members, rebalances, repair and upgrades. */
  readonly admin: Admin = new Admin(
    (call, options) => {
      checkOptions(options, OPTIONS.request);
      return this[IDEMPOTENT](call, options);
    },
    (...args) => this.#sender.requestOnce(...args),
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
    this.#sender = new Sender({ sites, limits, closing }, allModules);
    this.#updates = new KeyUpdates(this, this.#sender, allModules);
    this.#failures = new Failures({ ...limits, plainErrors: modules.plainErrors === true });
    const parts = { sender: this.#sender, increments: this.#increments, failures: this.#failures };
    this.#requests = new Requests(limits, { ...allModules, ...parts });
    this.#transactions = new Transactions(limits, { ...allModules, ...parts });
    this.#crdt = {
      ...allModules,
      ...parts,
      client: this,
      unknownPuts: new UnknownPuts(allModules.now),
    };
    this.#leases = new Leases(closing, {
      ...allModules,
      limits,
      failures: this.#failures,
      hasSites: this.#sender.hasSites,
      wallNow: () => Date.now(),
      perform: async (call) => (await this.#sender.performOwn(call)).value,
    });
  }

  /** Returns a handle for an existing bucket whose values are JSON of type `T`. It sends no request. */
  jsonBucket<T = unknown>(name: string, options: JsonBucketOptions<T> = {}): JsonBucket<T> {
    return new JsonBucket(name, options, this, this.#failures);
  }

  /** Returns a handle for an existing `siblings` bucket whose keys hold counts that merge themselves, such as carts. */
  counts(bucket: string): CountsBucket {
    return new CountsBucket(bucket, this.#crdt);
  }

  /** Returns a handle for an existing `siblings` bucket whose keys hold sets of strings that merge themselves. */
  sets(bucket: string): SetsBucket {
    return new SetsBucket(bucket, this.#crdt);
  }

  /** Reads a key. The result's `kind` is `value`, `absent`, or `siblings` (concurrent values for you to merge). */
  async get(key: string | Uint8Array, options: GetOptions = {}): Promise<ReadResult> {
    const subject = subjectOf("get", key, options);
    try {
      return (await this.#requests.get(key, options)).value;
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
    return watchKey(copyOfKey(key), copyOfOptions(options), {
      client: this,
      failures: this.#failures,
      sleep: this.#modules.sleep,
      closing: this.#closing.signal,
    });
  }

  /** Triggers read repair: reads the key from R replicas, and updates those that are stale. */
  async repair(key: string | Uint8Array, options: RepairOptions = {}): Promise<void> {
    checkOptions(options, OPTIONS.repair);
    const target = targetOf(key, options.bucket, { r: options.r });
    await this.#read(target, options, interpretRepair);
  }

  /**
   * Shows what each replica stores for the key and what reads would return. Requires the role `operator`. It needs no
   * quorum and gives no consistency guarantee. The supplied proxies do not forward it, so the endpoints must be nodes.
   */
  async explain(key: string | Uint8Array, options: CallOptions = {}): Promise<KeyExplanation> {
    checkOptions(options, OPTIONS.explain);
    const target = targetOf(key, options.bucket, { explain: "" });
    return this.#read(target, options, interpretExplanation);
  }

  /** Returns the key's partition and replicas, without querying the replicas. */
  async locate(key: string | Uint8Array, options: CallOptions = {}): Promise<KeyPlacement> {
    checkOptions(options, OPTIONS.explain);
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
      checkOptions(options, OPTIONS.put);
      const writing = this.#requests.writing(options);
      if (options.wait === true) return await this.#requests.waitingPut(key, value, writing);
      return writtenResult(await this.#requests.put(key, value, writing), writing.writeId);
    } catch (error) {
      throw this.#failures.named(error, subject);
    }
  }

  /** Deletes a key by writing a tombstone. Also succeeds if the key is absent; in mode `strong`, see `removed`. */
  async delete(key: string | Uint8Array, options: DeleteOptions = {}): Promise<WriteResult> {
    const subject = subjectOf("delete", key, options);
    try {
      checkOptions(options, OPTIONS.delete);
      const writing = this.#requests.writing(options);
      return writtenResult(await this.#requests.delete(key, writing), writing.writeId);
    } catch (error) {
      throw this.#failures.named(error, subject);
    }
  }

  /**
   * Deletes all keys with a prefix, or those of them from `start` to below `end`, except held leases. It is not atomic:
   * after a failure or an abort, call it again. A key that another client writes meanwhile may or may not be deleted.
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
    const { timeoutMs, ordered } = this.#limits;
    const order = ordered ? { sender: this.#sender, timeoutMs } : undefined;
    return deletePrefix(prefix, options, { client: this, now, sleep, batches, order });
  }

  /**
   * Renews or removes a key's TTL without sending its value, so it undoes no concurrent write and never brings back a
   * deleted value. The key gets a new ETag. Requires mode `strong`.
   */
  async touch(key: string | Uint8Array, options: TouchOptions): Promise<TouchResult> {
    const subject = subjectOf("touch", key, options);
    try {
      checkOptions(options, OPTIONS.touch);
      const writing = this.#requests.writing(options);
      return touchResult(await this.#requests.touch(key, writing), writing.writeId);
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
      checkOptions(options, OPTIONS.increment);
      const writing = this.#requests.writing(options);
      return incrementResult(await this.#requests.increment(key, writing), writing.writeId);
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
   * covers all rounds. The key keeps its expiry and content type unless the options give others.
   * @returns undefined if `merge` left the key unchanged.
   * @throws KvError `bucket-mode-unfit` in other modes, before anything is written; otherwise the errors of `get`,
   * `put` and `delete`.
   */
  async update(
    key: string | Uint8Array,
    merge: Merge<Value>,
    options: UpdateOptions = {},
  ): Promise<WriteResult | undefined> {
    checkOptions(options, OPTIONS.update);
    checkGuards(options as PutOptions);
    const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
    const run = () => this.#updates.run(key, merge, options, timeoutMs);
    const subject = subjectOf("update", key, options);
    return this.#failures.naming(subject, () => this.#sender.limitedOperation(run));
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
   * Runs up to 256 operations, and returns their results in the order given. A batch is not a transaction. Those on one
   * key take effect in their order, with a request and a timeout for each step, and are skipped after a failure.
   *
   * If no node responds, the client resends the batch with the same write ids. It does not retry individual operations
   * that failed. The promise rejects only if there is no result for any operation.
   */
  batch(
    operations: readonly BatchOperation<Value>[],
    options?: RequestOptions,
  ): Promise<readonly BatchResult[]>;
  /** A batch that may contain touches and increments. */
  batch(
    operations: readonly (BatchOperation<Value> | BatchUpdate)[],
    options?: RequestOptions,
  ): Promise<readonly (BatchResult | BatchUpdateResult)[]>;
  async batch(
    operations: readonly (BatchOperation<Value> | BatchUpdate)[],
    options: RequestOptions = {},
  ): Promise<readonly (BatchResult | BatchUpdateResult)[]> {
    checkOptions(options, OPTIONS.request);
    checkBatchBucket(operations, options);
    const timeoutMs = options.timeoutMs ?? this.#limits.timeoutMs;
    const modules = { ...this.#modules, sender: this.#sender, increments: this.#increments };
    const { signal } = options;
    const send = () => sendBatch(operations, { timeoutMs, signal }, modules);
    return this.#failures.naming({ operation: "batch", signal }, send);
  }

  /**
   * Yields the keys of a bucket, page by page. Each page has its own retries and timeout. A key that exists throughout
   * is listed exactly once; a key that is written or deleted during the listing may or may not appear. An empty page is
   * not necessarily the last. With `values`, each page also has the values, and with `delimiter` the folders.
   */
  list(options: ListOptions & WithValues): AsyncGenerator<ValuesPage, void, undefined>;
  list(options: ListOptions & WithMetadata): AsyncGenerator<MetadataPage, void, undefined>;
  list(options?: ListOptions): AsyncGenerator<ListPage, void, undefined>;
  list(options: ListOptions = {}): AsyncGenerator<ListPage, void, undefined> {
    return pagesOf(this, copyOfOptions(options));
  }

  /** Like {@link list}, but yields one key at a time. */
  listKeys(options: ListEntriesOptions = {}): AsyncGenerator<string | Uint8Array, void> {
    return keysOf(this, copyOfOptions(options));
  }

  /** Like {@link list}, but yields one key at a time, with its value or siblings. */
  listEntries(options: ListEntriesOptions = {}): AsyncGenerator<KeyValue, void> {
    return entriesOf(this, copyOfOptions(options));
  }

  /** Counts the keys that {@link list} would yield. The replicas count them, and send no keys. */
  countKeys(options: CountOptions = {}): Promise<number> {
    const countPage = (page: ListOptions) =>
      this.#failures.naming(subjectOf("count", undefined, page), () =>
        this.#read(`${listTargetOf(page)}&count`, page, interpretCount),
      );
    return countKeys(options, { client: this, countPage, sleep: this.#modules.sleep });
  }

  /** Returns one page of a bucket's keys, starting at `cursor`. */
  listPage(options: ListOptions & WithValues): Promise<ValuesPage>;
  listPage(options: ListOptions & WithMetadata): Promise<MetadataPage>;
  listPage(options?: ListOptions): Promise<ListPage>;
  async listPage(options: ListOptions = {}): Promise<ListPage> {
    checkOptions(options, OPTIONS.list);
    const fetch = (page: ListOptions) => this.#read(listTargetOf(page), page, interpreterOf(page));
    return this.#failures.naming(subjectOf("list", undefined, options), () =>
      this.#sender.hasSites ? this.#listings.page(options, fetch) : fetch(options),
    );
  }

  /**
   * Yields the versions of a key, newest first, or those of all keys with a prefix, key by key. Deletes and the current
   * version are among them. Requires the bucket's history. Each page has its own retries and timeout.
   * @throws KvError `history-off`; `history-not-covered` if `since` is too early
   */
  history(
    scope: HistoryScope,
    options: HistoryOptions & WithValues,
  ): AsyncGenerator<ValueVersion, void, undefined>;
  history(
    scope: HistoryScope,
    options?: HistoryOptions,
  ): AsyncGenerator<KeyVersion, void, undefined>;
  history(
    scope: HistoryScope,
    options: HistoryOptions = {},
  ): AsyncGenerator<KeyVersion, void, undefined> {
    const [own, copy] = [structuredClone(scope), copyOfOptions(options)];
    return versionsOf((cursor) => this.historyPage(own, { ...copy, cursor }), copy.cursor);
  }

  /** Returns one page of {@link history}, starting at `cursor`. */
  historyPage(
    scope: HistoryScope,
    options: HistoryOptions & WithValues,
  ): Promise<HistoryPage<ValueVersion>>;
  historyPage(scope: HistoryScope, options?: HistoryOptions): Promise<HistoryPage>;
  async historyPage(scope: HistoryScope, options: HistoryOptions = {}): Promise<HistoryPage> {
    const call = historyCall(scope, options);
    return this.#failures.naming(subjectOf("history", undefined, options), () =>
      this[IDEMPOTENT](call, options),
    );
  }

  /**
   * Subscribes to the bucket's change feed: yields each changed key, including deletes and expiries, until you leave
   * the loop. Each change has a `cursor` to resume from. Of several changes to a key in quick succession, only the last
   * may be yielded. Temporary failures are retried indefinitely, and reported to `onStatus`. Each loop uses one
   * connection.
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
    const { signal } = options;
    return subscribe(copyOfOptions(options), (request) => this.#feedPage(bucket, request, signal));
  }

  /**
   * Keeps the keys of a bucket or prefix in memory, and follows their changes until you close the copy or the client.
   * Requires the bucket's change feed. Await the copy's `ready` before you read it. Each copy uses one connection.
   */
  liveCopy(bucket: string, options: LiveCopyOptions = {}): LiveCopy {
    return new LiveCopy(bucket, copyOfOptions(options), {
      ...this.#modules,
      closing: this.#closing.signal,
      fetchPage: (request, signal) => this.#feedPage(bucket, request, signal),
    });
  }

  /** Returns one page of the bucket's change feed, starting at `since`. */
  changesPage(
    bucket: string,
    options: ChangesPageOptions & { readonly values: true },
  ): Promise<ChangesPage<ChangedValue>>;
  changesPage(bucket: string, options?: ChangesPageOptions): Promise<ChangesPage>;
  async changesPage(bucket: string, options: ChangesPageOptions = {}): Promise<ChangesPage> {
    checkOptions(options, OPTIONS.changesPage);
    const call = changesCall(bucket, options);
    const { waitMs = 0, timeoutMs = this.#limits.timeoutMs } = options;
    const send = (signal: AbortSignal | undefined): Promise<ChangesPage> =>
      this.#failures.naming({ operation: "changes", bucket, signal }, () =>
        this[IDEMPOTENT](call, { timeoutMs: timeoutMs + waitMs, signal }),
      );
    // Closing the client aborts a long poll.
    if (waitMs > 0) return withEitherSignal(options.signal, this.#closing.signal, send);
    return send(options.signal);
  }

  /** Internal: the body of a path at this endpoint. Not retried. */
  [GET_ONCE](endpoint: string, path: string, options: RequestOptions): Promise<Uint8Array> {
    return this.#sender.requestOnce(endpoint, path, options, (response) => {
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
    const isOwn = #sender in client;
    const limits = isOwn ? client.#limits : limitsOf({ endpoints: [] });
    const order = isOwn
      ? client.#sender.newOrder()
      : new CallOrder(limits, { now: MODULES.now, stalledSince: () => undefined });
    const { timeoutMs } = limits;
    return {
      isOrdered: isOwn && limits.ordered,
      runInOrder: (path, access, task) => order.run([{ path, access }], { timeoutMs }, task),
      deletePrefix: (prefix, options, adapter) =>
        deletePrefix(prefix, options, { client, now: MODULES.now, sleep: MODULES.sleep, adapter }),
      operations: isOwn ? client.#adapterOperations : new Set(),
    };
  }

  #feedPage(
    bucket: string,
    request: PageRequest,
    callerSignal: AbortSignal | undefined,
  ): Promise<ChangesPage> {
    return withEitherSignal(callerSignal, this.#closing.signal, (signal) =>
      this.#failures.naming({ operation: "changes", bucket, signal }, () =>
        fetchPersistently(this, bucket, request, signal),
      ),
    );
  }

  async #close(): Promise<void> {
    const { hasHolders } = this.#leases;
    this.#closing.abort(new KvError("unreachable", "the client is closed"));
    const released = this.#leases.close();
    if (hasHolders) await released;
    if (this.#adapterOperations.size > 0) await Promise.allSettled(this.#adapterOperations);
    await Promise.all([released, this.#sender.drain()]);
    await this.#sender.disconnect();
  }

  async *#observe<T>(
    observe: (name: string, ...observing: Observing) => AsyncGenerator<T, never, undefined>,
    name: string,
    options: ObserveOptions,
  ): AsyncGenerator<T, never, undefined> {
    checkLeaseOptions(options, OBSERVE_OPTIONS);
    const { sleep } = this.#modules;
    const { signal, unlink } = linkSignals(options.signal, this.#closing.signal);
    try {
      return yield* observe(name, { ...options, signal }, { calls: this, sleep });
    } finally {
      unlink();
    }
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
    return (await this.#requests.idempotent(call, options)).value;
  }
}
