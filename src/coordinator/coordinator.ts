import type { BucketProperties } from "../core/buckets/bucket.ts";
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
  QuorumChoice,
  ReadRequest,
  ReadResult,
  Received,
  SentRequest,
  ValueLimits,
  WriteRequest,
  WriteResult,
} from "../ports/operations.ts";
import type { Instant } from "../ports/clock.ts";
import type { Rng } from "../ports/rng.ts";
import {
  Admission,
  type AdmissionModules,
  type AdmissionOptions,
  type AdmissionRequest,
  checkLease,
} from "./admission/admission.ts";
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
import { BackgroundRepairs } from "./rounds/background-repairs.ts";
import { Deadline } from "./rounds/deadline.ts";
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

export interface CoordinatorOptions extends AdmissionOptions {
  readonly backgroundRepairsMax: number;
  /** How many processes coordinate for this node: a member and its workers. Default: 1. */
  readonly processes?: number | undefined;
}

export interface CoordinatorModules
  extends Omit<ProtocolModules, "backgroundRepairs" | "generateWriteId">, AdmissionModules {
  readonly cursors: CursorTokens;
  readonly clusterConfig: () => ClusterConfig;
  readonly measureBucket: QuotasModules["measureBucket"];
  readonly subscribers: WaitingSubscribers;
  readonly rng: Rng;
  readonly watches: Watches;
}

/** Coordinates client operations over the preference list of their key, on any node. */
export class Coordinator implements Operations {
  readonly waitingWrites: WaitingWrites;
  readonly #modules: CoordinatorModules & ProtocolModules;
  readonly #admission: Admission;
  readonly #batches: Batches;
  readonly #changeFeed: ChangeFeed;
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
    const write = (request: WriteRequest): Promise<WriteResult> => this.#write(request, request);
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
      write: (request) =>
        this.#quotas.write(request, request, (admitted, left) => this.#write(admitted, left)),
    });
    this.#watcher = new Watcher({ ...shared, operations: this });
  }

  /** To be called before the first operation. */
  start(): void {
    this.#writeIds.start(this.#modules.rng);
  }

  async read(request: ReadRequest): Promise<ReadResult> {
    const { timeoutMs } = request;
    const begun = this.#modules.clock.now();
    const until = this.#admission.endOf(begun, timeoutMs);
    const refused = "not-applied";
    const wanted = { op: "read", bucket: request.bucket } as const;
    const configWait = this.#admission.caughtUp(refused, until, wanted);
    if (configWait !== undefined) await configWait;
    let resolved = this.#resolve(request, "r", request.r);
    const leaseWait = this.#leaseFor(resolved, refused, until, wanted);
    if (leaseWait !== undefined) {
      await leaseWait;
      resolved = this.#resolve(request, "r", request.r);
    }
    const { target, size: r } = resolved;
    const { properties, key } = target;
    const { mode } = properties;
    const facts = { op: "read", mode, key, request, timeoutMs, begun, refused } as const;
    const result = await this.#admission.run(facts, async (deadline) => {
      const found = await PROTOCOLS[mode].read({ request, target, r, deadline }, this.#modules);
      const leaseCheck = this.#checkLease(resolved, refused, deadline);
      if (leaseCheck !== undefined) await leaseCheck;
      return found;
    });
    measureRead(mode, result, this.#modules.telemetry.metrics);
    return result;
  }

  watch(request: ReadRequest, isChanged: (found: ReadResult) => boolean): Promise<ReadResult> {
    return this.#watcher.watch(request, isChanged);
  }

  write(request: WriteRequest): Promise<WriteResult> {
    return this.#writeWithinBudget(request, request);
  }

  async put(
    request: Omit<WriteRequest, "content">,
    receive: (bounds: ValueLimits) => Promise<Received>,
  ): Promise<WriteResult> {
    const { clock } = this.#modules;
    let { timeoutMs } = request;
    const until = this.#admission.endOf(clock.now(), timeoutMs);
    const refused = refusedOutcome(request);
    const wanted = { op: "write", bucket: request.bucket } as const;
    const configWait = this.#admission.caughtUp(refused, until, wanted);
    if (configWait !== undefined) {
      await configWait;
      timeoutMs = Math.max(1, until - clock.now());
    }
    const { valueBytesMax: bytesMax } = bucketFor(this.#modules.clusterConfig(), request);
    return this.#writeWithinBudget(request, await receive({ bytesMax, timeoutMs, refused }));
  }

  #writeWithinBudget(
    request: Omit<WriteRequest, "content">,
    { content, timeoutMs }: Received,
  ): Promise<WriteResult> {
    if (content !== undefined) this.#leadingSlashes.observe(request);
    if (request.wait !== undefined) {
      return this.waitingWrites.write({ ...request, content, timeoutMs });
    }
    const size = content?.value.length ?? 0;
    const refused = refusedOutcome(request);
    return this.#quotas.write(request, { content, timeoutMs }, (admitted, left) =>
      this.#writeBudget.run(
        { size, timeoutMs: left.timeoutMs, refused, user: request.user },
        (leftMs) => this.#write(admitted, { content, timeoutMs: leftMs }),
      ),
    );
  }

  /** Uses the current cluster configuration, because receiving the value or queueing may have taken a long time. */
  async #write(
    request: Omit<WriteRequest, "content">,
    { content, timeoutMs }: Received,
  ): Promise<WriteResult> {
    const refused = refusedOutcome(request);
    const begun = this.#modules.clock.now();
    const until = this.#admission.endOf(begun, timeoutMs);
    const op = labelOfWrite(content, request.update);
    const wanted = { op, bucket: request.bucket } as const;
    const configWait = this.#admission.caughtUp(refused, until, wanted);
    if (configWait !== undefined) await configWait;
    const closeWait = this.#modules.reusedNames.settled(request);
    if (closeWait !== undefined) await closeWait;
    let resolved = this.#resolve(request, "w", request.w);
    const leaseWait = this.#leaseFor(resolved, refused, until, wanted);
    if (leaseWait !== undefined) {
      await leaseWait;
      resolved = this.#resolve(request, "w", request.w);
    }
    const { target, size: w } = resolved;
    const { properties, key } = target;
    const { mode } = properties;
    checkWritable(this.#modules.clusterConfig(), request.bucket, refused);
    checkSize(content, properties);
    measureWrite(request.attempt, content, this.#modules.telemetry.metrics);
    const facts = { op, mode, key, request, timeoutMs, begun, refused } as const;
    return await this.#admission.run(facts, async (deadline) => {
      const requested = { request, content, target, w, deadline };
      const written = await PROTOCOLS[mode].write(requested, this.#modules);
      const leaseCheck = this.#checkLease(resolved, "unknown", deadline);
      if (leaseCheck !== undefined) await leaseCheck;
      return written;
    });
  }

  /**
   * Resolves replicas and quorum size from the current configuration.
   *
   * @throws KvError as {@link targetOf} and {@link quorumOf}
   */
  #resolve(
    request: Parameters<typeof targetOf>[1],
    name: "r" | "w",
    choice: QuorumChoice | undefined,
  ): ResolvedRequest {
    const clusterConfig = this.#modules.clusterConfig();
    const target = targetOf(clusterConfig, request);
    return { target, size: quorumOf(name, choice, target), version: clusterConfig.version };
  }

  /** Checks the configuration lease after an operation whose quorum depends on it. @returns as {@link checkLease} */
  #checkLease(
    { target, size, version }: ResolvedRequest,
    outcome: Outcome,
    { endsAt }: Deadline,
  ): Promise<void> | undefined {
    if (!dependsOnConfig(size, target.replicas)) return undefined;
    return checkLease({ version, outcome, until: endsAt }, this.#modules);
  }

  #leaseFor(
    { target, size }: ResolvedRequest,
    outcome: Outcome,
    until: Instant,
    wanted: AdmissionRequest,
  ): Promise<void> | undefined {
    if (!dependsOnConfig(size, target.replicas)) return undefined;
    return this.#admission.awaitLease(outcome, until, wanted);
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

  /** The change feeds as mirrors read them. Their repairs wait for no more replicas than they read. */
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
    for (const item of request.items) {
      const closeWait = item.kind === "write" ? this.#modules.reusedNames.settled(item) : undefined;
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

  /** Aborts or completes the transaction that the intent belongs to. @throws KvError if one of its keys is unavailable */
  resolve(key: RecordKey, intent: Intent): Promise<void> {
    const until = this.#admission.endOf(this.#modules.clock.now(), undefined);
    return resolveIntent(key, intent, { until }, this.#modules);
  }

  async checkNotDelayed(request: SentRequest): Promise<void> {
    const { reusedNames } = this.#modules;
    await reusedNames.settled(request);
    if (reusedNames.isDelayed(request)) throw newerBucketError(request.bucket);
  }

  caughtUp(outcome: Outcome, timeoutMs?: number): Promise<void> | undefined {
    const until = this.#admission.endOf(this.#modules.clock.now(), timeoutMs);
    return this.#admission.caughtUp(outcome, until);
  }

  locate(bucket: BucketName, key: Key): Placement {
    return placementOf(this.#modules.clusterConfig(), bucket, key);
  }

  async explain(request: ExplainRequest): Promise<ExplainResult> {
    const target = targetOf(this.#modules.clusterConfig(), request);
    const { properties, key } = target;
    const about = { op: "explain", mode: properties.mode, key } as const;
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
    // N may have been lowered since the caller counted the replicas.
    const r = Math.min(set.n, Math.max(1, replicas - extra));
    const timeoutMs = this.#admission.timeoutMs(undefined);
    const deadline = new Deadline(clock, Math.min(timeoutMs, until - clock.now()), timeoutMs);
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

/** The replicas of a request and its quorum size. */
interface ResolvedRequest {
  readonly target: Target;
  readonly size: number;
  /** The version of the cluster configuration from which they were taken. */
  readonly version: number;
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

const PREFIX_BYTES = 12;

/** Generates ids for writes that have none. They are unique across nodes and restarts. */
class WriteIds {
  #prefix = "";
  #count = 0;

  /** Must be called before the first id is generated. */
  start(rng: Rng): void {
    this.#prefix = hex(rng.bytes(PREFIX_BYTES));
  }

  next(): WriteId {
    assert(this.#prefix !== "", "ids are generated only after start()");
    this.#count += 1;
    return parseWriteId(`${this.#prefix}-${this.#count.toString(36)}`);
  }
}
