import { KvError } from "../../core/errors.ts";
import { parseWriteId } from "../../core/ids.ts";
import { checkNames, checkOptions, isTextOrBytes, shown } from "../arguments.ts";
import type { CallOptions, UpdateOptions } from "../calls/call-options.ts";
import type { IncrementHistory } from "../calls/increment-history.ts";
import type { Failures, Subject } from "../failures.ts";
import type { ClientLimits, ClientModules } from "../options.ts";
import type { Absent, Found } from "../responses/reading.ts";
import { sendBatch } from "../send-batch.ts";
import { discountWait } from "../sending/call.ts";
import type { Sender } from "../sending/sender.ts";
import { ContentionBackoff } from "../updating/contention-backoff.ts";
import type { Hold } from "../sending/order/hold.ts";
import { isRejection } from "../sending/retries.ts";
import {
  contention,
  isOvertaken,
  newDeadline,
  retryConflicts,
  ROUNDS_MAX,
  WRITE_SHARE,
  type Deadline,
} from "../updating/conflict-retries.ts";
import { TransactionBuilder, type CommitOptions } from "./builder.ts";
import { addressOf, Operations, type Address, type Key, type Operation } from "./operations.ts";
import { ReadSet } from "./read-set.ts";
import { commit, readAtomically, type Limits, type TransactionResult } from "./requests.ts";
import { UNSCOPED } from "./scope.ts";
import { Transaction } from "./transaction.ts";

const CONTENDED_KEYS_MAX = 1_000;
const WITH_FUNCTION = { hasFunction: true };
const OUT_OF_TIME = "the function took up the whole timeout; nothing was written";
/** Ends a first round whose commit would be rejected, because an earlier call has overwritten what it has read. */
const OVERWRITTEN = new Error("an earlier call of this client has written a key that was read");
const LATE_WRITE =
  "the function of transact returned while a tx.get() was pending, and wrote afterwards; nothing was written. Await every read that a write depends on: replace forEach(async …) with for…of or Promise.all";

/** A key of the call's bucket, or of another one. */
export type KeyInBucket = Key | { readonly bucket?: string | undefined; readonly key: Key };
export type TransactOptions = Pick<UpdateOptions, "timeoutMs" | "signal" | "roundsMax">;
export type Work<T> = (tx: Transaction) => T | Promise<T>;

interface Modules extends ClientModules {
  readonly sender: Sender;
  readonly failures: Failures;
  readonly increments: IncrementHistory;
}

/** Performs the client's transactions and atomic reads. */
export class Transactions {
  readonly #limits: ClientLimits;
  readonly #modules: Modules;
  /** One for all keys, because transactions that overlap in part compete too. */
  readonly #backoff: ContentionBackoff;
  /** The keys of rounds that were lost. Only transactions that read one of them wait for the backoff. */
  readonly #contended = new Set<string>();

  constructor(limits: ClientLimits, modules: Modules) {
    this.#limits = limits;
    this.#modules = modules;
    this.#backoff = new ContentionBackoff(modules.random);
  }

  builder(): TransactionBuilder {
    return new TransactionBuilder(new Operations("builder"), UNSCOPED, (all, options) =>
      this.#commit(all, options),
    );
  }

  async read(
    keys: readonly KeyInBucket[],
    options: CallOptions,
  ): Promise<readonly (Found | Absent)[]> {
    const { sender, failures } = this.#modules;
    const limits = this.#limitsOf(options, ["bucket"]);
    if (!Array.isArray(keys))
      throw new TypeError(`getAtomically takes a list of keys, not ${shown(keys)}`);
    const addresses = keys.map((one) =>
      isTextOrBytes(one) || typeof one !== "object" || one === null
        ? addressOf(one, options.bucket)
        : addressOf(one.key, one.bucket ?? options.bucket),
    );
    const subject = subjectOfAll("getAtomically", addresses, limits);
    return failures.naming(subject, () => readAtomically(addresses, limits, sender));
  }

  async transact<T>(work: Work<T>, options: TransactOptions): Promise<T> {
    const { sender, failures } = this.#modules;
    const limits = { ...this.#limitsOf(options, ["roundsMax"]), roundsMax: options.roundsMax };
    if (typeof work !== "function")
      throw new TypeError(`transact takes a function, not ${shown(work)}`);
    const last: LastRequest = { keys: [] };
    const run = (hold?: Hold) => this.#runRounds(work, limits, { last, hold });
    let ended: PromiseSettledResult<T>;
    try {
      ended = await sender.limitedOperation(() =>
        sender.isOrdered ? sender.hold(WITH_FUNCTION, run) : run(),
      );
    } catch (error) {
      throw failures.named(...explained(error, last.keys, limits));
    }
    if (ended.status === "rejected") throw ended.reason;
    return ended.value;
  }

  async #commit(all: readonly Operation[], options: CommitOptions): Promise<TransactionResult> {
    const { sender, failures, mintWriteId } = this.#modules;
    const limits = this.#limitsOf(options, ["writeId", "isRetry"]);
    const writeId = parseWriteId(options.writeId ?? mintWriteId());
    // As for a single increment, another process may have sent the caller's own write id before.
    const increments = all.some(({ write }) => write?.op === "increment");
    const isRetry = options.isRetry ?? (increments && typeof options.writeId === "string");
    try {
      return await commit(all, { ...limits, writeId, isRetry }, sender);
    } catch (error) {
      throw failures.named(...explained(error, all, limits));
    }
  }

  /**
   * A burst of one client's transactions must not keep conflicting with itself. In call order, each waits for those
   * before it, and then runs again at once. With `ordered: false`, it queues for the key that had changed.
   */
  async #runRounds<T>(
    work: Work<T>,
    { roundsMax = ROUNDS_MAX, ...limits }: Limits & Pick<TransactOptions, "roundsMax">,
    progress: Progress,
  ): Promise<PromiseSettledResult<T>> {
    const { now, sleep, sender } = this.#modules;
    const { last, hold } = progress;
    const [what, backoff] = ["transaction", this.#backoff] as const;
    const runRound = (deadline: Deadline, seen?: Map<string, number>) =>
      this.#runRound(work, { ...limits, ...deadline }, { ...progress, seen });
    const first = newDeadline(limits.timeoutMs, now);
    const retry = (lostMs: number, ms = limits.timeoutMs - first.leftMs()) => {
      const rounds = { ...limits, what, roundsMax, spent: { rounds: 1, ms, lostMs } };
      return () => retryConflicts(runRound, rounds, { ...this.#modules, backoff });
    };
    try {
      const ended = await runRound(first, roundsMax > 1 ? new Map() : undefined);
      if (this.#isContended(last.keys)) backoff.win(now());
      return ended;
    } catch (error) {
      if (error === OVERWRITTEN) return retry(0)();
      if (!isOvertaken(error)) throw error;
      const tookMs = limits.timeoutMs - first.leftMs();
      const leftMs = first.leftMs() - limits.timeoutMs * WRITE_SHARE;
      if (roundsMax <= 1) throw contention(error, { what, rounds: 1, ms: tookMs });
      if (backoff.isFree || this.#contended.size > CONTENDED_KEYS_MAX) this.#contended.clear();
      for (const { path } of last.keys) this.#contended.add(path);
      await sleep(backoff.lose({ tookMs, lostMs: tookMs, leftMs }), limits.signal);
      const again = retry(tookMs);
      if (hold !== undefined) return again();
      return sender.hold(WITH_FUNCTION, async (queued) => {
        queued.claim(last.keys[error.data.index ?? 0]?.path ?? "", "write");
        await queued.turn(limits);
        return again();
      });
    }
  }

  #isContended(keys: readonly Address[]): boolean {
    return !this.#backoff.isFree && keys.some(({ path }) => this.#contended.has(path));
  }

  /** A batch costs half as much as an atomic read and takes no locks. The commit's checks make up for the difference. */
  async #readInRound(
    keys: readonly Address[],
    limits: Limits,
  ): Promise<readonly (Found | Absent)[]> {
    const { sender, now, sleep } = this.#modules;
    // A new transaction yields to those that have lost a round. Its timeout starts afterwards.
    if (limits.sharedStart?.begunAt === undefined && this.#isContended(keys))
      await sleep(this.#backoff.begin(now()), limits.signal);
    if (keys.length === 1) return readAtomically(keys, limits, sender);
    const gets = keys.map(({ bucket, key }) => ({ op: "get", bucket, key }) as const);
    const results = await sendBatch(gets, limits, this.#modules);
    const entries = keys.map(async (key, at) => {
      const result = results[at];
      if (result?.kind === "value" || result?.kind === "absent") return [result];
      // A batch does not retry its operations.
      return readAtomically([key], limits, sender);
    });
    return (await Promise.all(entries)).flat();
  }

  /**
   * The function may have read different keys at different times, and so have seen a state that never existed. Nothing
   * that follows from its reads is reported before they are checked: no result, exception or failed increment.
   * @returns how the function ended. Its exception is a value here, so that it is never taken for a conflict.
   */
  async #runRound<T>(
    work: Work<T>,
    { leftMs, ...limits }: Limits & Deadline,
    { last, hold, seen }: Progress,
  ): Promise<PromiseSettledResult<T>> {
    const { sender, mintWriteId, now } = this.#modules;
    limits.signal?.throwIfAborted();
    const operations = new Operations("function", (path, access) => hold?.claim(path, access));
    const reads = new ReadSet(async (keys) => {
      const read = () => this.#readInRound((last.keys = keys), limits);
      if (hold === undefined) return read();
      const entries = await hold.awaitRequest(hold.within(read));
      for (const { path } of keys) seen?.set(path, hold.writesOf(path));
      return entries;
    });
    const send = (all: readonly Operation[]) =>
      commit(all, { ...limits, writeId: mintWriteId() }, sender).finally(() => (last.keys = all));
    const running = (async () => {
      const result = await work(new Transaction(operations, UNSCOPED, reads));
      await awaitPendingReads(reads, operations);
      return result;
    })();
    const settled = this.#settled(running, reads, { leftMs, ...limits }).finally(() =>
      operations.close(),
    );
    const ended = await (hold?.awaitFunction(settled) ?? settled);
    const { checks, failure } = reads;
    if (ended.status === "rejected" && failure !== undefined && ended.reason === failure.error)
      throw failure.error;
    const all = ended.status === "rejected" ? checks : operations.withChecks(checks);
    if (leftMs() <= 0) throw new KvError("write-unavailable", OUT_OF_TIME);
    if (hold !== undefined && all.some(({ write }) => write !== undefined)) {
      const from = now();
      await hold.turn(limits);
      discountWait(limits.sharedStart, now() - from);
      for (const [path, writes] of seen ?? []) if (hold.writesOf(path) > writes) throw OVERWRITTEN;
    }
    try {
      await send(all);
    } catch (error) {
      if (!isRejection(error) || error.code === "condition-unmet") throw error;
      await send(checks);
      last.keys = all;
      throw error;
    }
    return ended;
  }

  /** Waits for the function until the deadline, which moves while a read is queued or rate-limited. */
  async #settled<T>(
    running: Promise<T>,
    reads: ReadSet,
    { leftMs, signal, sharedStart }: Limits & Deadline,
  ): Promise<PromiseSettledResult<T>> {
    const { waits } = this.#modules.sender;
    const settled = Promise.allSettled([running]).then(([ended]) => ended);
    for (;;) {
      try {
        return await waits.wait(settled, { timeoutMs: leftMs(), signal, detail: OUT_OF_TIME });
      } catch (error) {
        signal?.throwIfAborted();
        await reads.settled();
        if (sharedStart.begunAt === undefined || leftMs() <= 1) throw reads.failure?.error ?? error;
      }
    }
  }

  #limitsOf(options: CallOptions, others: readonly string[]): Limits {
    checkNames(options, ["timeoutMs", "signal", ...others]);
    checkOptions(options);
    return { timeoutMs: options.timeoutMs ?? this.#limits.timeoutMs, signal: options.signal };
  }
}

/**
 * Only its response shows whether a write depends on a read that the function has left pending.
 * @throws if a write directly follows such a read, or the read fails
 */
async function awaitPendingReads(reads: ReadSet, operations: Operations): Promise<void> {
  const earlier = reads.failure;
  while (await reads.hasPending()) {
    operations.closeWrites();
    await reads.settled();
  }
  if (reads.failure !== earlier) throw reads.failure?.error;
  if (operations.isClosed) throw new TypeError(LATE_WRITE);
}

interface Progress {
  readonly last: LastRequest;
  /** The transaction's place in the call order. It claims a key when the function first uses that. */
  readonly hold: Hold | undefined;
  /** In the first round: the client's count of writes for each key, when the function read it. */
  readonly seen?: Map<string, number> | undefined;
}

/** The keys of the latest request of a `transact`, to which the `index` of its error refers. */
interface LastRequest {
  keys: readonly Operation[];
}

/** Finds the operation that an error is about. A node numbers the merged operations, and the caller its own. */
function explained(error: unknown, all: readonly Operation[], limits: Limits): [unknown, Subject] {
  const subject = subjectOfAll("transaction", all, limits);
  if (!(error instanceof KvError) || error === limits.signal?.reason) return [error, subject];
  const { code, message, cause } = error;
  const { index: sentIndex, ...data } = error.data;
  const failed = all[sentIndex ?? Number(/\boperation (\d+)/.exec(message)?.[1])];
  if (failed === undefined) return [error, subject];
  const { bucket, key, check, write } = failed;
  const about = { ...subject, bucket, key };
  if (code === "contention") return [new KvError(code, message, data, { cause }), about];
  const { index = 0 } = (code === "condition-unmet" ? check : write) ?? check ?? {};
  const detail = message.replace(/\boperation \d+/, `operation ${index}`);
  const operation = index === write?.index ? write.op : "check";
  const own = sentIndex === undefined ? data : { ...data, index };
  return [new KvError(code, detail, own), { ...about, operation }];
}

function subjectOfAll(name: string, keys: readonly Address[], { signal }: Limits): Subject {
  const [bucket, ...others] = new Set(keys.map((key) => key.bucket));
  if (others.length === 0) return { operation: name, bucket, signal };
  return { operation: `${name} in buckets '${[bucket, ...others].join("', '")}'`, signal };
}
