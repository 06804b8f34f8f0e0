import type { BucketProperties } from "../core/buckets/bucket.ts";
import { withoutExtra } from "../core/buckets/quorum-sizes.ts";
import { KvError, type Outcome } from "../core/errors.ts";
import { type BucketName, type Key, parseWriteId, type WriteId } from "../core/ids.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import { newerBucketError } from "../core/layout/bucket-change.ts";
import { dependsOnConfig } from "../core/layout/replica-set.ts";
import type { CursorTokens } from "../core/listing/cursor-tokens.ts";
import { bucketOfRecordKey, partitionOfRecordKey, type RecordKey } from "../core/record-key.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { Content } from "../core/version/version.ts";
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
import type { Instant } from "../ports/clock.ts";
import type { Rng } from "../ports/rng.ts";
import { Admission, type AdmissionModules, type AdmissionOptions } from "./admission/admission.ts";
import { awaitClientClose, checkNotAbandoned } from "./admission/abandoned-writes.ts";
import type { AdmissionRequest } from "./admission/config-guard.ts";
import { LeadingSlashLog } from "./admission/leading-slash-log.ts";
import { Quotas, type QuotasModules } from "./admission/quotas.ts";
import { WriteBudget } from "./admission/write-budget.ts";
import { Batches } from "./batching/batches.ts";
import { ChangeFeed } from "./changes/change-feed.ts";
import type { WaitingSubscribers } from "./changes/waiting-subscribers.ts";
import { explainKey } from "./explain.ts";
import { listValues } from "./listing/list-values.ts";
import { Listings } from "./listing/listings.ts";
import { measureRead, measureWrite } from "./measure.ts";
import type { ProtocolModules } from "./protocol.ts";
import { PROTOCOLS } from "./protocols.ts";
import { BackgroundRepairs } from "./quorum/read-repair.ts";
import { Deadline } from "./engine/deadline.ts";
import { bucketFor, placementOf, propertiesOf, quorumOf, targetOf, type Target } from "./target.ts";
import { WaitingWrites } from "./waiting/waiting-writes.ts";
import { Watcher } from "./watching/watcher.ts";
import type { Watches } from "./watching/watches.ts";
import { checkWritable } from "../core/mirror/mirror.ts";
import { RecordFeed, type RecordFeedModules } from "./mirror/record-feed.ts";
import { labelOfWrite } from "../core/key-operations.ts";
import type { Intent } from "../core/version/strong/intent.ts";
import { resolveIntent } from "./intents/resolve.ts";
import { Transactions } from "./transactions/transactions.ts";
import { assert } from "../core/assert.ts";
import { hex } from "../core/encoding/bytes.ts";

/** Each process draws a random prefix for its write ids. With 96 bits, no two draw the same in practice. */
const WRITE_ID_PREFIX_BYTES = 12;

export interface CoordinatorOptions extends AdmissionOptions {
  readonly backgroundRepairsMax: number;
  /** How many processes coordinate for this node: the main one and its worker processes. Default: 1. */
  readonly processes?: number | undefined;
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
 * `#coordinate` shows the steps of a read or write of one key. Listings, batches, transactions, change feeds and
 * watches have classes of their own, which this one creates and delegates to.
 */
export class Coordinator implements Operations {
  readonly waitingWrites: WaitingWrites;
  readonly #modules: CoordinatorModules & ProtocolModules;
  readonly #admission: Admission;
  readonly #batches: Batches;
  readonly #changeFeed: ChangeFeed;
  /** Warns of keys like `/a/1` in a bucket that is partitioned by its first segment: they all share a partition. */
  readonly #leadingSlashes: LeadingSlashLog;
  readonly #listings: Listings;
  readonly #quotas: Quotas;
  readonly #transactions: Transactions;
  readonly #watcher: Watcher;
  readonly #writeBudget: WriteBudget;
  readonly #writeIds = new WriteIds();

  constructor(options: CoordinatorOptions, modules: CoordinatorModules) {
    this.#modules = {
      ...modules,
      backgroundRepairs: new BackgroundRepairs(options),
      generateWriteId: () => this.#writeIds.next(),
    };
    this.#admission = new Admission(options, modules);
    this.#writeBudget = new WriteBudget(options, modules);
    const shared = { ...modules, admission: this.#admission, writeBudget: this.#writeBudget };
    this.#leadingSlashes = new LeadingSlashLog(modules);
    this.#listings = new Listings(shared);
    const read = (request: ReadRequest): Promise<ReadResult> => this.read(request);
    this.#quotas = new Quotas(options.processes ?? 1, { ...shared, read });
    // A batch has acquired the quotas and the byte budget for all of its writes.
    const write = async (request: WriteRequest): Promise<WriteResult> =>
      await this.#coordinate(keyWriteOf(request, request.timeoutMs));
    this.#batches = new Batches(options, {
      ...this.#modules,
      ...shared,
      operations: { read, write },
    });
    this.#transactions = new Transactions(options, {
      ...this.#modules,
      ...shared,
      batches: this.#batches,
      quotas: this.#quotas,
    });
    this.#changeFeed = new ChangeFeed({
      ...shared,
      batches: this.#batches,
      readAndRepair: (key, replicas, until) => this.#readAndRepair(key, replicas, { until }),
      isEnding: () => modules.watches.isEnded,
    });
    this.waitingWrites = new WaitingWrites({
      ...this.#modules,
      ...shared,
      write: (request) => this.#write(request),
    });
    this.#watcher = new Watcher({ ...shared, operations: this });
  }

  /** To be called before the first operation. */
  start(): void {
    this.#writeIds.start(this.#modules.rng);
  }

  read(request: ReadRequest): Promise<ReadResult> {
    return this.#coordinate(keyReadOf(request));
  }

  write(request: WriteRequest): Promise<WriteResult> {
    if (request.content !== undefined) this.#leadingSlashes.observe(request);
    // A write with `wait` queues for its key first, and comes back to `#write` when it is its turn.
    return request.wait === undefined ? this.#write(request) : this.waitingWrites.write(request);
  }

  /**
   * Reserves the write's bytes in its bucket's quota, if there is one, and in the budget for large values, if it is
   * large. Then coordinates the write, and releases both. Most writes need neither, and do not wait here.
   */
  async #write(request: WriteRequest): Promise<WriteResult> {
    const quota = this.#quotas.appliesTo(request) ? await this.#quotas.acquire(request) : undefined;
    try {
      return await this.#writeWithinBudget(quota?.request ?? request);
    } catch (error) {
      // `errorOf` adds the bucket's sizes to a `quota-exceeded` error, and returns any other unchanged.
      throw quota === undefined ? error : this.#quotas.errorOf(quota, error);
    } finally {
      if (quota !== undefined) this.#quotas.release(quota);
    }
  }

  #writeWithinBudget(request: WriteRequest): Promise<WriteResult> {
    const { content, timeoutMs, user, wait } = request;
    const size = content?.value.length ?? 0;
    // A write with `wait` has already queued for its key, and its value is limited in size, so it skips the budget.
    if (wait !== undefined || !this.#writeBudget.appliesTo(size))
      return this.#coordinate(keyWriteOf(request, timeoutMs));
    const deadline = this.#admission.queueDeadlineOf(request);
    const onRejected = (error: unknown): void =>
      this.#admission.countRejected(keyWriteOf(request, undefined), error);
    const claim = { size, until: deadline.at, refused: refusedOutcome(request), user, onRejected };
    return this.#writeBudget.run(claim, () =>
      this.#coordinate(keyWriteOf(request, deadline.timeoutMs)),
    );
  }

  /**
   * The steps of every read and write of one key. Each wait is undefined unless it is needed, so that a request
   * normally reaches the engine synchronously. All steps share one timeout.
   */
  #coordinate(operation: KeyRead): Promise<ReadResult>;
  #coordinate(operation: KeyWrite): Promise<WriteResult>;
  async #coordinate(operation: KeyRead | KeyWrite): Promise<ReadResult | WriteResult> {
    const { op, request, timeoutMs, refused } = operation;
    const { clock, clusterConfig, reusedNames, telemetry } = this.#modules;
    const admission = this.#admission;
    const begun = clock.now();
    const until = admission.deadlineOf(begun, timeoutMs);

    // 1. Wait for a newer cluster configuration, if this node knows of one.
    const configWait = admission.caughtUp(refused, until, operation);
    if (configWait !== undefined) await configWait;
    // A delayed write is refused if its client has closed the connection, so wait briefly for such a close to be read.
    const closeWait = op === "read" ? undefined : awaitClientClose(request, reusedNames);
    if (closeWait !== undefined) await closeWait;

    // 2. Pick the replicas and the quorum size. The configuration may change during a wait for its lease.
    let route = routeOf(operation, clusterConfig());
    const leaseWait = route.needsLease
      ? admission.awaitLease(refused, until, operation)
      : undefined;
    if (leaseWait !== undefined) {
      await leaseWait;
      route = routeOf(operation, clusterConfig());
    }
    const { properties, key } = route.target;
    const { mode } = properties;

    // 3. Check a write against its bucket, which may have changed while the value was received or queued.
    if (op !== "read") {
      checkNotAbandoned(request);
      checkWritable(clusterConfig(), request.bucket, refused);
      checkSize(request.content, properties);
      measureWrite(request.attempt, request.content, telemetry.metrics);
    }

    // 4. Count the operation as in flight. An await since step 2 would let a rebalance miss this operation.
    const { version, needsLease } = route;
    const facts = { op, mode, key, request, timeoutMs, begun, refused, version, needsLease };
    const admitted = admission.begin(facts);
    try {
      // 5. Run the rounds against the replicas.
      const result = await this.#runProtocol(operation, route, admitted.deadline);
      const recheck = admission.succeed(admitted);
      if (recheck !== undefined) await recheck;
      // Only the result of a read has this field, in every mode.
      if ("siblings" in result) measureRead(mode, result, telemetry.metrics);
      return result;
    } catch (error) {
      throw admission.fail(admitted, error);
    }
  }

  #runProtocol(
    { op, request }: KeyRead | KeyWrite,
    { target, quorum }: Route,
    deadline: Deadline,
  ): Promise<ReadResult | WriteResult> {
    const protocol = PROTOCOLS[target.properties.mode];
    if (op === "read")
      return protocol.read({ request, target, r: quorum, deadline }, this.#modules);
    const write = { request, content: request.content, target, w: quorum, deadline };
    return protocol.write(write, this.#modules);
  }

  /** Checks a put before its value is uploaded. It reserves nothing, and `write` repeats the checks. */
  checkPut(request: Omit<WriteRequest, "content">): ValueLimits | Promise<ValueLimits> {
    const { clock, clusterConfig } = this.#modules;
    const { bucket, timeoutMs } = request;
    const until = this.#admission.deadlineOf(clock.now(), timeoutMs);
    const refused = refusedOutcome(request);
    const configWait = this.#admission.caughtUp(refused, until, { op: "write", bucket });
    if (configWait === undefined) return valueLimitsOf(request, clusterConfig(), timeoutMs);
    return configWait.then(() =>
      valueLimitsOf(request, clusterConfig(), Math.max(1, until - clock.now())),
    );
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
      this.#readAndRepair(key, replicas, { wMax: replicas });
    return new RecordFeed({ ...this.#modules, changeFeed: this.#changeFeed, scan, readAndRepair });
  }

  batch(request: BatchRequest): Promise<readonly BatchResult[]> {
    for (const item of request.items) {
      if (item.kind === "write" && item.content !== undefined) this.#leadingSlashes.observe(item);
    }
    const run = (): Promise<readonly BatchResult[]> =>
      this.#quotas.batch(request, (admitted) => this.#batches.run(admitted));
    // As in step 1 of `#coordinate`. The items came in one request, so one wait serves them all.
    for (const item of request.items) {
      const closeWait =
        item.kind === "write" ? this.#modules.reusedNames.awaitClientClose(item) : undefined;
      if (closeWait !== undefined) return closeWait.then(run);
    }
    return run();
  }

  transact(request: TransactionRequest): Promise<TransactionResult> {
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
   * Guards an operator's change of a bucket against delay, as `#coordinate` does for a write.
   *
   * @throws KvError if the request may have been meant for an earlier bucket of the same name
   */
  async checkNotDelayed(request: SentRequest): Promise<void> {
    const { reusedNames } = this.#modules;
    await awaitClientClose(request, reusedNames);
    if (reusedNames.isDelayed(request)) throw newerBucketError(request.bucket);
    checkNotAbandoned(request);
  }

  /** Waits for the newest configuration that this node knows of. Returns undefined if it has that already. */
  caughtUp(outcome: Outcome, timeoutMs?: number): Promise<void> | undefined {
    const until = this.#admission.deadlineOf(this.#modules.clock.now(), timeoutMs);
    return this.#admission.caughtUp(outcome, until);
  }

  locate(bucket: BucketName, key: Key): Placement {
    return placementOf(this.#modules.clusterConfig(), bucket, key);
  }

  async explain(request: ExplainRequest): Promise<ExplainResult> {
    const target = targetOf(this.#modules.clusterConfig(), request);
    const { properties, key } = target;
    const about = { op: "explain", mode: properties.mode, key, needsLease: false } as const;
    const { timeoutMs } = request;
    const begun = this.#modules.clock.now();
    const facts = { ...about, request, timeoutMs, begun, refused: "not-applied" } as const;
    return this.#admission.run(facts, (deadline) => explainKey(target, deadline, this.#modules));
  }

  /**
   * Reads the key from this many replicas, repairs the stale ones, and removes long-expired values from all. This is
   * not a client request, so it bypasses admission control and the request metrics.
   *
   * @returns the size of the record in bytes
   * @throws KvError as a read does
   */
  async repair(key: RecordKey, replicas: number): Promise<number> {
    const record = await this.#readAndRepair(key, replicas);
    return record?.bytes.length ?? 0;
  }

  /**
   * @param replicas how many to read, including the `extra` ones beyond N that a moving partition has
   * @param wMax caps the W that the repair uses
   */
  async #readAndRepair(
    key: RecordKey,
    replicas: number,
    { wMax = Infinity, until = Infinity }: { wMax?: number; until?: Instant | undefined } = {},
  ): Promise<KvRecord | undefined> {
    const { clock, clusterConfig, running } = this.#modules;
    const bucket = propertiesOf(clusterConfig(), bucketOfRecordKey(key));
    const { mode } = bucket;
    const set = clusterConfig().layout.replicaSet(partitionOfRecordKey(key), bucket);
    const { extra, list: preferenceList, w } = set;
    // N may have been lowered since the caller counted.
    const r = Math.min(set.n, Math.max(1, withoutExtra(replicas, set)));
    const timeoutMs = this.#admission.timeoutMs(undefined);
    const deadline = new Deadline(clock, Math.min(timeoutMs, until - clock.now()), timeoutMs);
    // Makes a rebalance wait for this repair, as for a client's operation.
    const cohort = running.begin();
    try {
      const plan = { key, preferenceList, extra, r, w: Math.min(w, wMax), deadline };
      return await PROTOCOLS[mode].repair(plan, this.#modules);
    } finally {
      running.end(cohort);
      deadline.cancel();
    }
  }

  /** Whether client operations are in flight. */
  get isServing(): boolean {
    return this.#admission.inFlight > 0;
  }

  idle(): Promise<void> {
    return this.#admission.idle();
  }
}

interface KeyOperation extends AdmissionRequest {
  /** What is left of the client's timeout; undefined if it set none. */
  readonly timeoutMs: number | undefined;
  /** The outcome to report if this attempt is rejected. */
  readonly refused: Outcome;
}

interface KeyRead extends KeyOperation {
  readonly op: "read";
  readonly request: ReadRequest;
}

interface KeyWrite extends KeyOperation {
  readonly op: "write" | "delete";
  readonly request: WriteRequest;
}

/** Where an operation goes, according to one version of the cluster configuration. */
interface Route {
  readonly target: Target;
  /** R or W. */
  readonly quorum: number;
  /** The quorum is valid only while this node has the configuration lease. */
  readonly needsLease: boolean;
  readonly version: number;
}

function keyReadOf(request: ReadRequest): KeyRead {
  const { bucket, timeoutMs } = request;
  return { op: "read", bucket, request, timeoutMs, refused: "not-applied" };
}

function keyWriteOf(request: WriteRequest, timeoutMs: number | undefined): KeyWrite {
  const { bucket, content, update } = request;
  const op = labelOfWrite(content, update);
  return { op, bucket, request, timeoutMs, refused: refusedOutcome(request) };
}

/** @throws KvError as {@link targetOf} and {@link quorumOf} */
function routeOf({ op, request }: KeyRead | KeyWrite, config: ClusterConfig): Route {
  const target = targetOf(config, request);
  const quorum =
    op === "read" ? quorumOf("r", request.r, target) : quorumOf("w", request.w, target);
  const needsLease = dependsOnConfig(quorum, target.replicas);
  return { target, quorum, needsLease, version: config.version };
}

/** @throws KvError as {@link bucketFor} */
function valueLimitsOf(
  request: Omit<WriteRequest, "content">,
  config: ClusterConfig,
  timeoutMs: number | undefined,
): ValueLimits {
  const { valueBytesMax: bytesMax } = bucketFor(config, request);
  return { bytesMax, timeoutMs, refused: refusedOutcome(request) };
}

/**
 * The outcome to report if this attempt does nothing: `unknown` for a retry, as an earlier attempt may have applied.
 */
function refusedOutcome({ attempt }: Pick<WriteRequest, "attempt">): Outcome {
  return attempt === 1 ? "not-applied" : "unknown";
}

/** @throws KvError `value-too-large` */
function checkSize(content: Content | undefined, { valueBytesMax }: BucketProperties): void {
  const bytes = content?.value.length ?? 0;
  if (bytes <= valueBytesMax) return;
  const detail = `the value has ${bytes} bytes, but the bucket allows ${valueBytesMax}`;
  throw new KvError("value-too-large", detail);
}

/** Generates ids for writes that have none. They are unique across nodes and restarts. */
class WriteIds {
  #prefix = "";
  #count = 0;

  /** Must be called before the first id is generated. */
  start(rng: Rng): void {
    this.#prefix = hex(rng.bytes(WRITE_ID_PREFIX_BYTES));
  }

  next(): WriteId {
    assert(this.#prefix !== "", "ids are generated only after start()");
    this.#count += 1;
    return parseWriteId(`${this.#prefix}-${this.#count.toString(36)}`);
  }
}
