import { VALUE_BYTES_MAX } from "../../core/buckets/bucket.ts";
import { compareBytes } from "../../core/encoding/bytes.ts";
import { crc32OfText, hash32, mix32 } from "../../core/encoding/hash.ts";
import { KvError, type Outcome } from "../../core/errors.ts";
import type { BucketName, WriteId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isCanonicalId } from "../../core/attempts/derived-id.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { checkWritable, isWritable } from "../../core/mirror/mirror.ts";
import {
  keyTextOf,
  TRANSACTION_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
} from "../../core/version/strong/intent.ts";
import { writeIdentity } from "../../core/version/write-identity.ts";
import type { Instant } from "../../ports/clock.ts";
import type {
  AtomicReadRequest,
  KeyAddress,
  ReadResult,
  Traced,
  TransactionOperation,
  TransactionRequest,
  TransactionResult,
  WriteRequest,
} from "../../ports/operations.ts";
import { checkNotAbandoned } from "../admission/abandoned-writes.ts";
import { AdmissionQueue } from "../admission/admission-queue.ts";
import type { Admission, AdmissionOptions } from "../admission/admission.ts";
import { confirmConfig } from "../admission/config-guard.ts";
import type { Quotas } from "../admission/quotas.ts";
import type { WriteBudget } from "../admission/write-budget.ts";
import type { Batches } from "../batching/batches.ts";
import { checkNotDelayed, type ProtocolModules } from "../protocol.ts";
import type { Deadline } from "../engine/deadline.ts";
import { targetOf, type Target } from "../target.ts";
import type { Participant, TransactionPlan } from "./plan.ts";
import { runTransaction, type RunModules } from "./run-transaction.ts";
import { Strategies } from "./strategy.ts";
import type { StepWrite } from "../intents/steps.ts";
import { RESPONSE_BYTES_MAX } from "../admission/response-budget.ts";
import { sizeOf } from "../batching/batch.ts";

/**
 * The share of `operationsMax`, the node's limit on concurrent operations, that the keys of running transactions may
 * use. Further transactions are queued.
 */
const OPERATIONS_SHARE = 0.25;
/** The share of its timeout in which a transaction must get its locks. The rest is to commit or release them. */
const LOCKING_SHARE = 0.75;

interface TransactionsModules extends ProtocolModules {
  readonly admission: Admission;
  readonly batches: Pick<Batches, "run">;
  readonly quotas: Pick<Quotas, "transaction">;
  readonly writeBudget: WriteBudget;
}

/** An operation with its position in the request, and its key's bucket and replicas. */
type Placed<T> = T & { readonly index: number; readonly target: Target };

/**
 * The coordinator's entry for transactions and atomic reads, which span several `strong` keys. It validates a request,
 * admits it, and plans the order of its locks. `runTransaction` then runs the two-phase commit.
 */
export class Transactions {
  readonly #modules: TransactionsModules & RunModules;
  readonly #queue: AdmissionQueue;

  constructor(options: AdmissionOptions, modules: TransactionsModules) {
    this.#modules = { ...modules, strategies: new Strategies(modules) };
    const keysMax = Math.max(TRANSACTION_KEYS_MAX, options.operationsMax * OPERATIONS_SHARE);
    // `bound` and `what` name the limit when a request is refused. The budget counts the keys of all transactions.
    const queueOptions = { bound: "transactionKeysMax", what: "transactions" };
    this.#queue = new AdmissionQueue(queueOptions, new ByteBudget(keysMax), modules);
  }

  /** Applies all of the request's writes if all of its checks hold, and otherwise none. */
  async transact(request: TransactionRequest): Promise<TransactionResult> {
    const { admission, clock, clusterConfig, quotas, writeBudget } = this.#modules;
    const { operations, user } = request;
    // The outcome to report if the request is refused before it runs. A retry's earlier attempt may have committed.
    const refused = request.attempt === 1 ? "not-applied" : "unknown";
    const writeId = request.writeId ?? this.#modules.generateWriteId();
    // The earliest time at which the client can have sent this attempt, which bounds how long it has been delayed.
    const sentAfter = request.sentAfter ?? clock.now();
    const until = admission.deadlineOf(clock.now(), request.timeoutMs);
    await this.#awaitConfig(operations, refused, until);
    const size = checkWrites(place(operations, clusterConfig()), clusterConfig(), refused);
    const writes = operations.flatMap((one) => writeRequestOf(one, request) ?? []);
    // A delayed request may be meant for a removed bucket of the same name. If it could be that old, wait briefly, so
    // that `checkNotDelayed` below sees whether the client has closed the connection.
    for (const write of writes) {
      const closeWait = this.#modules.reusedNames.awaitClientClose(write);
      if (closeWait !== undefined) await closeWait;
    }
    const onRejected = ({ code }: KvError): void =>
      this.#modules.telemetry.metrics.requests.with("transaction", "strong", code).add();
    const runAdmitted = async (admitted: readonly WriteRequest[]) => {
      // Again, because the configuration may have changed, or a mirror taken over, while the request was queued.
      await this.#awaitConfig(operations, refused, until);
      const closeWait = request.arrival?.awaitClose?.();
      if (closeWait !== undefined) await closeWait;
      checkNotAbandoned(request);
      const placed = place(operations, clusterConfig());
      checkWrites(placed, clusterConfig(), refused);
      const isRetry = request.attempt > 1;
      const stepWrites = this.#stepWritesOf(placed, admitted, { writeId, sentAfter, isRetry });
      const leftMs = Math.max(1, until - clock.now());
      return this.#run(placed, stepWrites, { ...request, timeoutMs: leftMs, refused });
    };
    // The request passes three gates: the buckets' quotas, the limit on the keys of running transactions, and the memory
    // for values being written.
    const claim = { until, refused, user, onRejected } as const;
    const { timestamp, isRepeated } = await quotas
      .transaction(writes, Math.max(1, until - clock.now()), (admitted) =>
        this.#queue.run({ size: operations.length, ...claim }, () =>
          writeBudget.run({ size, ...claim }, () => runAdmitted(admitted)),
        ),
      )
      .catch((error: unknown) => {
        throw withWriteId(error, writeId);
      });
    return { writeId, version: writes.length > 0 ? { timestamp, writeId } : undefined, isRepeated };
  }

  /**
   * What each operation writes; undefined for one that only checks its key.
   *
   * @param admitted the writes alone, in the same order. The quota check has set `mustNotGrow` if a bucket is full.
   */
  #stepWritesOf(
    operations: readonly Placed<TransactionOperation>[],
    admitted: readonly WriteRequest[],
    { writeId, sentAfter, isRetry }: { writeId: WriteId; sentAfter: Instant; isRetry: boolean },
  ): (StepWrite | undefined)[] {
    const remaining = admitted.values();
    return operations.map((operation) => {
      const write = operation.write === undefined ? undefined : remaining.next().value;
      if (write === undefined) return undefined;
      checkNotDelayed(write, this.#modules);
      const { content, update, ttlSeconds, keepTtl, mustNotGrow } = write;
      const isPermanent = operation.write?.kind === "put" ? operation.write.isPermanent : undefined;
      const stored = { content, update, ttlSeconds, keepTtl, isPermanent };
      const identity = writeIdentity({ writeId, ...stored });
      return { ...stored, mustNotGrow, identity, sentAfter, isRetry };
    });
  }

  /**
   * Reads the keys as they were at one moment. If two reads of all keys, one after the other, find the same versions,
   * the keys had them all at the moment in between. Otherwise the keys are locked for a third read.
   */
  async readAtomically(request: AtomicReadRequest): Promise<readonly ReadResult[]> {
    const { admission, clock, clusterConfig } = this.#modules;
    const { keys, user } = request;
    const until = admission.deadlineOf(clock.now(), request.timeoutMs);
    await this.#awaitConfig(keys, "not-applied", until);
    // Keys in a read-only mirror of another cluster's bucket are read, but not compared or locked. Such a mirror
    // receives each key separately, so no order of reads could make it show whole transactions.
    const checkedKeys = place(keys, clusterConfig()).filter(
      ({ target: { mirror } }) => mirror?.role !== "target" || isWritable(mirror),
    );
    const first = await this.#readAll(request, until);
    if (checkedKeys.length <= 1) return first;
    let last = await this.#readAll(request, until);
    if (checkedKeys.every(({ index }) => isSameVersion(first[index], last[index]))) return last;
    const refused = "not-applied";
    // The third read runs inside a transaction that locks the keys and writes nothing.
    const waits = {
      size: checkedKeys.length,
      until,
      refused,
      user,
    } as const;
    const readAgain = async (): Promise<void> => {
      last = await this.#readAll(request, until);
    };
    await this.#queue
      .run(waits, () => {
        const timeoutMs = Math.max(1, until - clock.now());
        return this.#run(checkedKeys, [], { ...request, timeoutMs, refused }, readAgain);
      })
      .catch((error: unknown) => {
        throw asReadError(error);
      });
    return last;
  }

  async #readAll(request: AtomicReadRequest, until: Instant): Promise<readonly ReadResult[]> {
    const { batches, clock } = this.#modules;
    const traced = tracedOf(request);
    const items = request.keys.map(
      ({ bucket, key }) => ({ kind: "read", bucket, key, r: undefined, ...traced }) as const,
    );
    const readBatch = (some: typeof items): ReturnType<Batches["run"]> =>
      batches.run({ items: some, timeoutMs: Math.max(1, until - clock.now()) });
    const results: ReadResult[] = [];
    let bytes = 0;
    for (const [at, first] of (await readBatch(items)).entries()) {
      // A busy replica may refuse some of many keys. Repeating them all together would meet the same limit.
      const shouldRetry =
        first.kind === "failed" && first.error.retry !== "no" && clock.now() < until;
      let result = first;
      if (shouldRetry) result = (await readBatch(items.slice(at, at + 1)))[0] ?? first;
      if (result.kind === "failed" && result.error.code !== "batch-too-large") throw result.error;
      // The only failure left is `batch-too-large`: the value did not fit into the batch's response.
      if (result.kind !== "read") throw readTooLarge();
      bytes += sizeOf(result.result);
      if (bytes > RESPONSE_BYTES_MAX) throw readTooLarge();
      results.push(result.result);
    }
    return results;
  }

  async #awaitConfig(keys: readonly KeyAddress[], refused: Outcome, until: Instant): Promise<void> {
    const { admission } = this.#modules;
    for (const bucket of new Set(keys.map((one) => one.bucket))) {
      const request = { op: "transaction", bucket } as const;
      await confirmConfig({ outcome: refused, until, request }, admission);
    }
  }

  /** Runs the transaction as one operation of the node. @param writes by operation; undefined for a mere check */
  #run(
    placed: readonly Placed<Pick<TransactionOperation, "bucket" | "condition">>[],
    writes: readonly (StepWrite | undefined)[],
    request: Traced & { readonly timeoutMs: number | undefined; readonly refused: Outcome },
    whileLocked?: () => Promise<void>,
  ): ReturnType<typeof runTransaction> {
    const { admission, clock } = this.#modules;
    const { timeoutMs, refused } = request;
    const logged = { ...tracedOf(request), bucket: placed[0]?.bucket as BucketName };
    const about = { op: "transaction", mode: "strong", key: undefined, request: logged } as const;
    // Each step picks its own replicas, and rechecks the lease itself.
    const facts = { ...about, timeoutMs, begun: clock.now(), refused, needsLease: false };
    return admission.run(facts, (deadline) =>
      runTransaction(this.#planOf(placed, writes, deadline), this.#modules, whileLocked),
    );
  }

  #planOf(
    placed: readonly Placed<Pick<TransactionOperation, "condition">>[],
    writes: readonly (StepWrite | undefined)[],
    deadline: Deadline,
  ): TransactionPlan {
    const { endsAt, span } = deadline;
    const { clock, clusterConfig } = this.#modules;
    // All transactions wait for their keys in this order, which prevents deadlocks.
    const participants = placed
      .toSorted(
        ({ target: a }, { target: b }) =>
          b.properties.n - a.properties.n || compareBytes(a.key, b.key),
      )
      .map(({ index, target: { key, preferenceList, properties }, condition }) => ({
        index,
        key,
        n: properties.n,
        preferenceList,
        condition,
        write: writes[index],
      }));
    // The anchor is the written key that remembers the write id, to recognise retries. All attempts must choose the
    // same one, so the choice ignores N, which may change between them.
    const [anchor] = participants
      .filter(({ write }) => write !== undefined)
      .toSorted((a, b) => compareBytes(a.key, b.key));
    // A canonical id is the same for any order of the operations.
    const isUnordered = anchor?.write !== undefined && isCanonicalId(anchor.write.identity);
    const hashed = participants.toSorted((a, b) =>
      isUnordered ? compareBytes(a.key, b.key) : a.index - b.index,
    );
    return {
      participants,
      anchor,
      contentHash: hashOf(hashed),
      hashed,
      configVersion: clusterConfig().version,
      beganAtMs: clock.wallMs(),
      locksUntil: clock.now() + (endsAt - clock.now()) * LOCKING_SHARE,
      until: endsAt,
      span,
      parent: deadline,
    };
  }
}

/** @throws KvError if the keys cannot be in one transaction */
function place<T extends TransactionOperation>(
  keys: readonly T[],
  config: ClusterConfig,
): Placed<T>[] {
  if (keys.length === 0 || keys.length > TRANSACTION_KEYS_MAX) {
    const detail = `a transaction takes 1 to ${TRANSACTION_KEYS_MAX} keys, not ${keys.length}`;
    throw new KvError(keys.length === 0 ? "request-invalid" : "batch-too-large", detail);
  }
  const indexes = new Map<string, number>();
  return keys.map((one, index) => {
    const { bucket, key } = one;
    const target = targetOf(config, { bucket, key });
    const { mode } = target.properties;
    if (mode !== "strong") {
      const detail = `bucket '${bucket}' has mode ${mode}, but transactions need strong buckets: kv bucket create NAME --mode strong`;
      throw new KvError("bucket-mode-unfit", detail);
    }
    const first = indexes.get(keyTextOf(target.key));
    if (first !== undefined) {
      const detail = `operations ${first} and ${index} name the same key; give each key one operation, which may both check and write`;
      throw new KvError("request-invalid", detail);
    }
    indexes.set(keyTextOf(target.key), index);
    return Object.assign({ index, target }, one);
  });
}

/** @returns the size of all values @throws KvError `bucket-read-only`, `value-too-large`, `batch-too-large` */
function checkWrites(
  placed: readonly Placed<TransactionOperation>[],
  config: ClusterConfig,
  refused: Outcome,
): number {
  let total = 0;
  for (const { bucket, index, target, write } of placed) {
    // Also for a key that is only checked: in a read-only mirror, the source's writes would ignore the key's lock.
    checkWritable(config, bucket, refused);
    const bytes = write?.kind === "put" ? write.content.value.length : 0;
    const bytesMax = Math.min(target.properties.valueBytesMax, VALUE_BYTES_MAX);
    if (bytes > bytesMax) {
      const detail = `the value of operation ${index} has ${bytes} bytes, but bucket '${bucket}' allows ${bytesMax}`;
      throw new KvError("value-too-large", detail);
    }
    total += bytes;
  }
  if (total <= TRANSACTION_BYTES_MAX) return total;
  const detail = `the transaction's values have ${total} bytes, but at most ${TRANSACTION_BYTES_MAX} are allowed`;
  throw new KvError("batch-too-large", detail);
}

/** The operation's write as a single-key request, the form that quotas take; undefined if it only checks its key. */
function writeRequestOf(
  { bucket, key, write }: TransactionOperation,
  request: TransactionRequest,
): WriteRequest | undefined {
  if (write === undefined) return undefined;
  const { attempt, arrival, requestId, sentAfter, timeoutMs, user, writeId } = request;
  return {
    user,
    requestId,
    bucket,
    key,
    content: write.kind === "put" ? write.content : undefined,
    update:
      write.kind === "increment"
        ? {
            kind: "increment",
            delta: write.delta,
            min: write.min,
            max: write.max,
            // Even on a retry: a transaction recognises retries on its anchor key, not on each counter.
            attempt: "first",
          }
        : undefined,
    ttlSeconds: write.kind === "delete" ? undefined : write.ttlSeconds,
    keepTtl: write.kind === "put" ? write.keepTtl : undefined,
    w: undefined,
    durability: undefined,
    attempt,
    arrival,
    sentAfter,
    timeoutMs,
    writeId,
  };
}

/** The hash distinguishes a retry from another use of its write id. */
function hashOf(participants: readonly Participant[]): number {
  return participants.reduce((hash, { key, condition, write }) => {
    const fields = [condition?.ifMatch, condition?.ifNoneMatch, write?.identity.contentHash];
    return mix32(crc32OfText(JSON.stringify(fields), hash32(key, hash)));
  }, 0);
}

function tracedOf({ user, requestId, traceparent, span }: Traced): Traced {
  return { user, requestId, traceparent, span };
}

/** Tombstones count, because a key that was written and deleted in between has changed. */
function isSameVersion(a: ReadResult | undefined, b: ReadResult | undefined): boolean {
  return a?.version?.timestamp === b?.version?.timestamp;
}

function readTooLarge(): KvError {
  const detail = `the values of an atomic read may have at most ${RESPONSE_BYTES_MAX} bytes`;
  return new KvError("batch-too-large", detail);
}

function withWriteId(error: unknown, writeId: WriteId): unknown {
  if (!(error instanceof KvError)) return error;
  return new KvError(error.code, error.message, { ...error.data, writeId }, { cause: error });
}

/** Locking is a write, so it fails with a write's errors. A client that only reads expects those of a read. */
function asReadError(error: unknown): unknown {
  if (!(error instanceof KvError) || !["write-unavailable", "no-space"].includes(error.code))
    return error;
  const detail = `the keys kept changing, and could not be locked: ${error.message}`;
  return new KvError("read-unavailable", detail, {}, { cause: error });
}
