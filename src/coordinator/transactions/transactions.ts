import { assert } from "../../core/assert.ts";
import { compareBytes } from "../../core/encoding/bytes.ts";
import { crc32OfText, hash32, mix32 } from "../../core/encoding/hash.ts";
import { KvError } from "../../core/errors.ts";
import type { WriteId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isCanonicalId } from "../../core/attempts/derived-id.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { isWritable } from "../../core/mirror/mirror.ts";
import {
  keyTextOf,
  TRANSACTION_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
} from "../../core/version/strong/intent.ts";
import { clientWriteOf, PLAIN_ATTEMPT, type ClientWrite } from "../../core/version/client-write.ts";
import type { Instant } from "../../ports/clock.ts";
import type {
  AtomicReadRequest,
  ReadResult,
  Traced,
  TransactionOperation,
  TransactionRequest,
  TransactionResult,
  WriteRequest,
} from "../../ports/operations.ts";
import { AdmissionQueue } from "../admission/admission-queue.ts";
import type { Admission, AdmissionOptions } from "../admission/admission.ts";
import type { Budgets } from "../admission/budgets.ts";
import type { Admitted, Operation, Route, RoutedKey } from "../admission/operation.ts";
import type { Batches } from "../batching/batches.ts";
import type { ProtocolModules } from "../protocol.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { targetOf, type Target } from "../target.ts";
import type { Participant, TransactionPlan } from "./plan.ts";
import { runTransaction, type RunModules } from "./run-transaction.ts";
import { Strategies } from "./strategy.ts";
import { RESPONSE_BYTES_MAX } from "../admission/response-budget.ts";
import { sizeOf } from "../batching/batch.ts";
import { authorIn } from "../../core/key-history/origin.ts";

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
  readonly budgets: Budgets;
}

/** An operation with its position in the request, and its key's bucket and replicas. */
interface Placed extends RoutedKey {
  readonly index: number;
  readonly condition: TransactionOperation["condition"];
}

interface TransactionRoute extends Route {
  readonly keys: readonly Placed[];
}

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
    const { admission, budgets, clock } = this.#modules;
    const { attempt, operations, user } = request;
    const writeId = request.writeId ?? this.#modules.generateWriteId();
    // The earliest time at which the client can have sent this attempt, which bounds how long it has been delayed.
    const sent = { writeId, sentAfter: request.sentAfter ?? clock.now(), isRetry: attempt > 1 };
    const until = admission.deadlineOf(clock.now(), request.timeoutMs);
    const requested = operations.map((one) => writeRequestOf(one, request));
    const operationNow = (): Operation<TransactionRoute> =>
      this.#operationOf(operations, { ...request, access: "write", until }, (config) =>
        place(operations, config, requested),
      );
    checkTotalSize(await admission.precheck(operationNow()));
    const demand = {
      writes: requested.filter((write) => write !== undefined),
      isAtomic: true as const,
      attempt,
      keys: { queue: this.#queue, count: operations.length },
      timeoutMs: Math.max(1, until - clock.now()),
      user,
      onRejected: ({ code }: KvError): void =>
        this.#modules.telemetry.metrics.requests.with("transaction", "strong", code).add(),
    };
    try {
      const { timestamp, isRepeated } = await budgets.run(demand, (admitted) =>
        admission.run(operationNow(), ({ keys }, opContext) => {
          const remaining = admitted.values();
          const writes = keys.map(
            ({ target }, at) => requested[at] && stepWriteOf(remaining.next().value, target, sent),
          );
          return runTransaction(this.#planOf(keys, writes, opContext), this.#modules);
        }),
      );
      const version = demand.writes.length > 0 ? { timestamp, writeId } : undefined;
      return { writeId, version, isRepeated };
    } catch (error) {
      throw withWriteId(error, writeId);
    }
  }

  /**
   * Reads the keys as they were at one moment. If two reads of all keys, one after the other, find the same versions,
   * the keys had them all at the moment in between. Otherwise the keys are locked for a third read.
   */
  async readAtomically(request: AtomicReadRequest): Promise<readonly ReadResult[]> {
    const { admission, clock } = this.#modules;
    const { keys, user } = request;
    const until = admission.deadlineOf(clock.now(), request.timeoutMs);
    // Keys in a read-only mirror of another cluster's bucket are read, but not compared or locked. Such a mirror
    // receives each key separately, so no order of reads could make it show whole transactions.
    const isChecked = ({ target: { mirror } }: Placed): boolean =>
      mirror?.role !== "target" || isWritable(mirror);
    const operationNow = (): Operation<TransactionRoute> =>
      this.#operationOf(keys, { ...request, access: "read", until }, (config) =>
        place(keys, config).filter(isChecked),
      );
    const { keys: checked } = await admission.precheck(operationNow());
    const first = await this.#readAll(request, until);
    if (checked.length <= 1) return first;
    let last = await this.#readAll(request, until);
    if (checked.every(({ index }) => isSameVersion(first[index], last[index]))) return last;
    const readAgain = async (): Promise<void> => {
      last = await this.#readAll(request, until);
    };
    try {
      using _keys = await this.#queue.acquire({ size: checked.length, until, user });
      // The third read runs inside a transaction that locks the keys and writes nothing.
      await admission.run(operationNow(), async (route, opContext) => {
        // The buckets may have become read-only mirrors meanwhile.
        if (route.keys.length === 0) return await readAgain();
        await runTransaction(this.#planOf(route.keys, [], opContext), this.#modules, readAgain);
      });
    } catch (error) {
      throw asReadError(error);
    }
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

  /** @throws KvError if there are no keys, or too many */
  #operationOf(
    keys: readonly TransactionOperation[],
    request: Omit<Operation["request"], "bucket"> &
      Pick<Operation, "access" | "attempt"> & { until: Instant },
    placeKeys: (config: ClusterConfig) => readonly Placed[],
  ): Operation<TransactionRoute> {
    const { access, arrival, attempt = 1, until } = request;
    const buckets = [...new Set(keys.map(({ bucket }) => bucket))];
    const [bucket] = buckets;
    if (bucket === undefined || keys.length > TRANSACTION_KEYS_MAX) {
      const detail = `a transaction takes 1 to ${TRANSACTION_KEYS_MAX} keys, not ${keys.length}`;
      throw new KvError(keys.length === 0 ? "request-invalid" : "batch-too-large", detail);
    }
    return {
      op: "transaction",
      access,
      request: { ...tracedOf(request), bucket, arrival },
      buckets,
      attempt,
      route: (config) => ({ mode: "strong", needsLease: true, keys: placeKeys(config) }),
      timeoutMs: Math.max(1, until - this.#modules.clock.now()),
    };
  }

  /** @param writes by operation; undefined for a mere check */
  #planOf(
    placed: readonly Admitted<Placed>[],
    writes: readonly (ClientWrite | undefined)[],
    opContext: OperationContext,
  ): TransactionPlan {
    const { span } = opContext;
    const { endsAt } = opContext.deadline;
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
      parent: opContext,
    };
  }
}

/** @throws KvError if the keys cannot be in one transaction */
function place(
  keys: readonly TransactionOperation[],
  config: ClusterConfig,
  writes: readonly (WriteRequest | undefined)[] = [],
): Placed[] {
  const indexes = new Map<string, number>();
  return keys.map(({ bucket, condition, key }, index) => {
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
    return { index, item: writes[index] ?? { bucket }, target, condition };
  });
}

/** @throws KvError `batch-too-large` */
function checkTotalSize({ keys }: TransactionRoute): void {
  const total = keys.reduce((sum, { item }) => sum + (item.content?.value.length ?? 0), 0);
  if (total <= TRANSACTION_BYTES_MAX) return;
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
    isPermanent: write.kind === "put" ? write.isPermanent : undefined,
    w: undefined,
    durability: undefined,
    attempt,
    arrival,
    sentAfter,
    timeoutMs,
    writeId,
  };
}

/** @param write as admitted: the quota check has set `mustNotGrow` if its bucket is full */
function stepWriteOf(
  write: WriteRequest | undefined,
  { properties }: Target,
  { writeId, sentAfter, isRetry }: { writeId: WriteId; sentAfter: Instant; isRetry: boolean },
): ClientWrite {
  assert(write !== undefined, "each write has been admitted");
  const author = authorIn(properties, write.user);
  return clientWriteOf(writeId, write, { ...PLAIN_ATTEMPT, sentAfter, isRetry, author });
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
