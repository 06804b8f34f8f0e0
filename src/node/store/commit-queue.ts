import type { Answer, Failure, OnAnswer, Refusal } from "../../core/answer.ts";
import type { Upkeep, WritePurpose } from "../../core/bounds/free-space.ts";
import { LineBudget } from "../../core/bounds/line-budget.ts";
import { compareBytes, concatBytes } from "../../core/encoding/bytes.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ReplicaWrite } from "../../ports/peer-handler.ts";
import { sizeOfBatch, StorageError, storageErrorKind } from "../../ports/storage.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { ChangeLog } from "./change-log.ts";
import type { Floor } from "./floor.ts";
import { KeyCommit } from "./key-commit.ts";
import type { QueuedWrite } from "./key-commit.ts";
import type { Quarantine } from "./quarantine.ts";
import type { RecordCache } from "./record-cache.ts";
import type { SpaceWatch } from "./space-watch.ts";
import { KEYS_AT_A_TIME, NEWER } from "./stored-records.ts";
import type { StoredOutline, StoredRecords } from "./stored-records.ts";
import { sizeOf, WaitingWrites } from "./waiting-writes.ts";

interface WaitingPut {
  readonly writes: readonly StorageWrite[];
  /** Others rely on it, so it moves the position. */
  readonly isPledge: boolean;
  /** Keys with a value that has expired, of which followers are to hear. */
  readonly expired?: readonly RecordKey[];
  /** What the writes copy from another replica. Nothing was stored for these keys. */
  readonly copied?: readonly CopiedRecord[];
  readonly onDone: (error: unknown) => void;
}

interface CopiedRecord {
  readonly key: RecordKey;
  readonly merged: KvRecord;
  readonly isCopy: true;
  readonly isNews: true;
}

/** What another replica holds between the key `after` and the last one, in the order of the keys. */
interface CopiedRange {
  readonly after: Uint8Array;
  readonly entries: readonly { readonly key: RecordKey; readonly record: KvRecord }[];
}

interface WaitingCopy extends CopiedRange {
  readonly onDone: (isStored: boolean) => void;
}

interface RegisterMove extends Pick<QueuedWrite, "key" | "record" | "rewrites"> {
  readonly next: NonNullable<QueuedWrite["next"]>;
  readonly purpose: WritePurpose | Upkeep;
}

const ZERO = Uint8Array.of(0);
const DOUBT: Failure = { kind: "unknown", reason: "storage-error" };

export interface CommitQueueOptions {
  readonly commitQueueMax: number;
  readonly commitQueueBytesMax: number;
  readonly commitBatchBytesMax: number;
  readonly slowOperationMs: number;
}

interface CommitJournal {
  positionWrite(): StorageWrite;
  advance(): void;
}

interface CommitQueueModules {
  readonly cache: RecordCache;
  readonly changeLog: Pick<ChangeLog, "announce" | "stored">;
  readonly clock: Clock;
  readonly floor: Floor;
  readonly quarantine: Quarantine;
  readonly space: SpaceWatch;
  readonly storage: Storage;
  readonly stored: StoredRecords;
  readonly telemetry: Telemetry;
  /** Counts the synced batches of records; the count is stored in each such batch. */
  readonly journal: CommitJournal;
  /** Called when a batch failed for any other reason than lack of space: only a restart tells what became of it. */
  readonly onStorageError: (error: unknown) => void;
}

/**
 * The one way in which a node writes records. It takes what is queued, reads the old records that are not cached in
 * one `getMany`, merges, writes one batch with one fsync, then answers all (group commit). The next batch gathers
 * while one is under way, so a lone write waits for nobody and a busy node amortises. Because there is one batch at
 * a time, merge is a plain read-modify-write.
 */
export class CommitQueue {
  readonly #options: CommitQueueOptions;
  readonly #modules: CommitQueueModules;
  readonly #slowLines = new LineBudget({ perSecond: 1, burst: 5 });
  #waiting = new WaitingWrites();
  #puts: WaitingPut[] = [];
  /** One at most for each partition that is being copied. */
  #copies: WaitingCopy[] = [];
  #running: Promise<void> | undefined;
  #scheduled = false;
  #state: "open" | "closing" | "failed" = "open";
  /** Something has been written without fsync since the directory was opened. */
  #asyncCommitted = false;
  /** Records were written without fsync since the position last moved. */
  #isAhead = false;
  readonly #onNews: ((key: RecordKey) => void)[] = [];

  constructor(options: CommitQueueOptions, modules: CommitQueueModules) {
    this.#options = options;
    this.#modules = modules;
  }

  /** Calls back when a reader of the key may find something new. */
  watch(onNews: (key: RecordKey) => void): void {
    this.#onNews.push(onNews);
  }

  /** Writes that wait for the next commit. */
  get length(): number {
    return this.#waiting.length;
  }

  /** Why a write of this record would not be taken now. */
  refusalOf(
    write: Pick<QueuedWrite, "record">,
    purpose: WritePurpose | Upkeep,
  ): Refusal | undefined {
    const { space, telemetry } = this.#modules;
    if (this.#state !== "open") return "stopping";
    const bound = space.admits(purpose) ? this.#reachedBy(write) : "diskFreeBytesMin";
    if (bound === undefined) return undefined;
    telemetry.metrics.refused.with(bound).add();
    return bound === "diskFreeBytesMin" ? "no-space" : "overloaded";
  }

  write(write: ReplicaWrite, deadline: Instant, onAnswer: OnAnswer<"applied">): void {
    const { above, key, record, durability, purpose, isCopy } = write;
    const queuedAt = this.#modules.clock.now();
    this.#enqueue(
      {
        key,
        record,
        durability,
        isClients: purpose === "client",
        above,
        isCopy,
        proven: false,
        queuedAt,
        deadline,
        onAnswer,
      },
      purpose,
    );
  }

  /** Moves a register. `next` is called with the stored record when the write's turn has come. */
  move({ purpose, ...move }: RegisterMove, deadline: Instant, onAnswer: OnAnswer<"applied">): void {
    const queuedAt = this.#modules.clock.now();
    this.#enqueue(
      { ...move, durability: "sync", proven: false, queuedAt, deadline, onAnswer },
      purpose,
    );
  }

  /** Drops the record stored for the key, if it may still be forgotten when its turn has come. */
  forget(key: RecordKey, isForgettable: (stored: KvRecord) => boolean): Promise<Answer<"applied">> {
    const next = (stored: KvRecord | undefined): KvRecord | undefined =>
      stored !== undefined && isForgettable(stored) ? undefined : stored;
    return new Promise((resolve) => {
      const forget = { key, record: undefined, next, purpose: "upkeep" } as const;
      this.move(forget, Number.POSITIVE_INFINITY, resolve);
    });
  }

  /** Writes what is stored for the key once more, which removes a value that stands there without its outline. */
  rewrite(key: RecordKey): Promise<Answer<"applied">> {
    const next = (stored: KvRecord | undefined): KvRecord | undefined => stored;
    return new Promise((resolve) => {
      const rewrite = { key, record: undefined, next, rewrites: true, purpose: "upkeep" } as const;
      this.move(rewrite, Number.POSITIVE_INFINITY, resolve);
    });
  }

  /** Puts on the disk what was written without fsync. @throws StorageError */
  async flush(): Promise<void> {
    if (this.#asyncCommitted) await this.#modules.storage.flush();
  }

  /** Ends a quarantine by merging `record`, which is what enough peers hold; undefined when they hold nothing. */
  prove(
    { key, record }: { key: RecordKey; record: KvRecord | undefined },
    deadline: Instant,
    onAnswer: OnAnswer<"applied">,
  ): void {
    const queuedAt = this.#modules.clock.now();
    this.#enqueue(
      { key, record, durability: "sync", proven: true, queuedAt, deadline, onAnswer },
      "repair",
    );
  }

  /** Writes entries of the node's own, with fsync, in the next batch: all of them or none. */
  put(...writes: readonly StorageWrite[]): Promise<void> {
    return this.#put({ writes, isPledge: false });
  }

  /** The same for what other members rely on. A directory that has lost it is found out like one that lacks records. */
  pledge(...writes: readonly StorageWrite[]): Promise<void> {
    return this.#put({ writes, isPledge: true });
  }

  /**
   * Stores a copied range in one batch, if this directory holds nothing there. A directory that was lost then has no
   * record to look for, nor to merge.
   * @returns whether it did. If not, each record has to be written by itself.
   */
  copy(range: CopiedRange): Promise<boolean> {
    if (this.#state !== "open" || !this.#modules.space.admits("repair")) {
      return Promise.resolve(false);
    }
    return new Promise((resolve) => {
      this.#copies.push({ ...range, onDone: resolve });
      this.#schedule();
    });
  }

  /** Lets followers hear of keys that only time has changed, and writes entries of the node's own in the same batch. */
  expire(expired: readonly RecordKey[], writes: readonly StorageWrite[]): Promise<void> {
    return this.#put({ writes, isPledge: false, expired });
  }

  #put(put: Omit<WaitingPut, "onDone">): Promise<void> {
    if (this.#state !== "open") {
      const why = this.#state === "failed" ? "has failed" : "is closing";
      return Promise.reject(new StorageError("io", `the storage ${why}`));
    }
    if (!this.#modules.space.admits("upkeep")) {
      return Promise.reject(new StorageError("no-space", "the disk is full"));
    }
    return new Promise((resolve, reject) => {
      this.#puts.push({
        ...put,
        onDone: (error) => (error === undefined ? resolve() : reject(error)),
      });
      this.#schedule();
    });
  }

  /**
   * Commits what is queued and takes nothing more.
   * @returns whether every batch succeeded since the storage was opened.
   */
  async close(): Promise<boolean> {
    if (this.#state === "open") this.#state = "closing";
    while (this.#running !== undefined || this.#hasWork()) {
      this.#running ??= this.#run();
      await this.#running;
    }
    return this.#state !== "failed" && !this.#modules.space.isFull;
  }

  #enqueue(write: QueuedWrite, purpose: WritePurpose | Upkeep): void {
    const reason = this.refusalOf(write, purpose);
    if (reason !== undefined) return write.onAnswer({ kind: "refused", reason });
    this.#waiting.push(write);
    this.#schedule();
  }

  /** The bound of the queue that this write would exceed. */
  #reachedBy(
    write: Pick<QueuedWrite, "record">,
  ): "commitQueueMax" | "commitQueueBytesMax" | undefined {
    const { commitQueueMax, commitQueueBytesMax } = this.#options;
    if (this.#waiting.length >= commitQueueMax) return "commitQueueMax";
    const bytes = this.#waiting.bytes + sizeOf(write);
    if (bytes > commitQueueBytesMax && this.#waiting.length > 0) return "commitQueueBytesMax";
    return undefined;
  }

  #hasWork(): boolean {
    return this.#waiting.length > 0 || this.#puts.length > 0 || this.#copies.length > 0;
  }

  #schedule(): void {
    if (this.#scheduled || this.#running !== undefined) return;
    this.#scheduled = true;
    this.#modules.clock.soon(() => {
      this.#scheduled = false;
      this.#running ??= this.#run();
    });
  }

  async #run(): Promise<void> {
    while (this.#hasWork()) {
      const copy = this.#copies.shift();
      if (copy !== undefined) await this.#commitCopy(copy);
      const [writers, puts] = [this.#take(), this.#takePuts()];
      if (copy === undefined || writers.length > 0 || puts.length > 0) {
        await this.#commit(writers, puts);
      }
    }
    this.#running = undefined;
  }

  /** In a batch of its own: what is not there now is not there either when the batch is written. */
  async #commitCopy({ after, entries, onDone }: WaitingCopy): Promise<void> {
    const { quarantine, storage } = this.#modules;
    const isNew = await isNothingStored(storage, after, entries);
    if (!isNew || !quarantine.isEmpty) return onDone(false);
    const writes: StorageWrite[] = [];
    const copied: CopiedRecord[] = [];
    for (const { key, record } of entries) {
      writes.push({ key, value: record.bytes, replacedBytes: 0 });
      copied.push({ key, merged: record, isCopy: true, isNews: true });
    }
    const isDone = (error: unknown): void => onDone(error === undefined);
    await this.#commit([], [{ writes, isPledge: true, copied, onDone: isDone }]);
  }

  #takePuts(): readonly WaitingPut[] {
    const puts = this.#puts;
    this.#puts = [];
    return puts;
  }

  #take(): readonly QueuedWrite[] {
    const { clock, telemetry } = this.#modules;
    const now = clock.now();
    const { first } = this.#waiting;
    if (first === undefined) return [];
    telemetry.metrics.commitWait.with().observe((now - first.queuedAt) / 1_000);
    return this.#waiting.take(this.#options.commitBatchBytesMax, now);
  }

  async #commit(writers: readonly QueuedWrite[], puts: readonly WaitingPut[]): Promise<void> {
    const { changeLog, clock, journal, space, storage, telemetry } = this.#modules;
    const takenAt = clock.now();
    const commits = await this.#merge(KeyCommit.group(writers));
    const expired = joined(puts.map((put) => put.expired));
    const copied = joined(puts.map((put) => put.copied));
    const announced = changeLog.announce(copied.length > 0 ? copied : commits, expired);
    const sync =
      announced.sync || puts.length > 0 || writers.some(({ durability }) => durability === "sync");
    const entries = joined(puts.map((put) => put.writes));
    const writes = [...entries];
    for (const { changes, write } of commits) {
      // An unchanged record may never have been fsynced, so a synced batch writes it again.
      const isDurable = !sync || !this.#asyncCommitted;
      if (write !== undefined && (changes || !isDurable)) writes.push(write);
    }
    // Most of the node's own entries do not count: storing a peer's position would otherwise move this node's own position,
    // and idle nodes would write for ever.
    const hasNews = writes.length > entries.length || puts.some(({ isPledge }) => isPledge);
    const advances = sync && (hasNews || this.#isAhead);
    if (advances) writes.push(journal.positionWrite());
    writes.push(...announced.writes);
    const begun = clock.now();
    try {
      if (writes.length > 0) await storage.batch(writes, { sync });
    } catch (error) {
      this.#fail(
        error,
        commits.flatMap((commit) => commit.writers),
        puts,
      );
      return;
    }
    if (advances) journal.advance();
    changeLog.stored();
    this.#isAhead = !sync && (this.#isAhead || writes.length > 0);
    space.spent(sizeOfBatch(writes));
    this.#asyncCommitted ||= !sync && writes.length > 0;
    // A batch that holds only the node's own entries commits no write, so it is not measured here.
    if (writers.length > 0) telemetry.metrics.commitBatch.with().observe(writers.length);
    telemetry.metrics.commitDuration
      .with(sync ? "sync" : "async")
      .observe((clock.now() - begun) / 1000);
    this.#tellIfSlow(writers, { takenAt, readAt: begun, sync });
    for (const commit of commits) this.#finish(commit);
    for (const { key } of copied) {
      this.#modules.cache.drop(key);
      for (const onNews of this.#onNews) onNews(key);
    }
    for (const key of expired) for (const onNews of this.#onNews) onNews(key);
    for (const { onDone } of puts) onDone(undefined);
  }

  /** Logs where the time went in a commit that kept its first writer waiting. */
  #tellIfSlow(
    writers: readonly QueuedWrite[],
    { takenAt, readAt, sync }: { takenAt: Instant; readAt: Instant; sync: boolean },
  ): void {
    const { clock, telemetry } = this.#modules;
    const now = clock.now();
    const queuedAt = writers[0]?.queuedAt ?? takenAt;
    if (now - queuedAt < this.#options.slowOperationMs) return;
    const suppressed = this.#slowLines.take(now);
    if (suppressed === undefined) {
      telemetry.metrics.refused.with("commitLinesMax").add();
      return;
    }
    const phases = {
      queueMs: Math.round(takenAt - queuedAt),
      readMs: Math.round(readAt - takenAt),
      [sync ? "fsyncMs" : "writeMs"]: Math.round(now - readAt),
    };
    telemetry.log.info({ ...phases, writes: writers.length, suppressed }, "a commit was slow");
  }

  /** Answers the writers of a key whose old record cannot be read; the other keys are returned, merged. */
  async #merge(commits: readonly KeyCommit[]): Promise<readonly KeyCommit[]> {
    const { cache, floor, stored } = this.#modules;
    const merged: KeyCommit[] = [];
    const uncached: KeyCommit[] = [];
    /** Those for which an outline is not enough. */
    const whole: KeyCommit[] = [];
    for (const commit of commits) {
      const cached = cache.lookUpOutline(commit.key, commit.id);
      if (cached === undefined) uncached.push(commit);
      else {
        commit.merge(cached, floor.fence);
        (commit.needsValues ? whole : merged).push(commit);
      }
    }
    for (let at = 0; at < uncached.length; at += KEYS_AT_A_TIME) {
      const some = uncached.slice(at, at + KEYS_AT_A_TIME);
      const olds = await stored.getOutlines(some.map(({ key }) => key));
      for (const commit of this.#mergeWith(some, olds)) {
        (commit.needsValues ? whole : merged).push(commit);
      }
    }
    for (let at = 0; at < whole.length; at += KEYS_AT_A_TIME) {
      const some = whole.slice(at, at + KEYS_AT_A_TIME);
      merged.push(...this.#mergeWith(some, await stored.getMany(some.map(({ key }) => key))));
    }
    return merged;
  }

  #mergeWith(commits: readonly KeyCommit[], olds: readonly StoredOutline[]): readonly KeyCommit[] {
    const { floor } = this.#modules;
    return commits.filter((commit, i) => {
      const old = olds[i];
      if (old === undefined || old.kind === "failed" || old.kind === "newer") {
        for (const { onAnswer } of commit.writers) onAnswer(old?.kind === "newer" ? NEWER : DOUBT);
        return false;
      }
      commit.merge(old, floor.fence);
      return true;
    });
  }

  #finish(commit: KeyCommit): void {
    const { cache, quarantine } = this.#modules;
    const { key, merged } = commit;
    if (commit.lifts) quarantine.lift(key);
    if (commit.isNews) for (const onNews of this.#onNews) onNews(key);
    if (!commit.isWhole || merged === undefined || quarantine.has(key)) cache.drop(key);
    else if (commit.changes) cache.enterCommit(key, merged, commit.id);
    for (const writer of commit.writers) writer.onAnswer(commit.answerTo(writer));
  }

  /**
   * Writes of the failed batch are answered as in doubt, and those that still wait are refused. After a full disk,
   * `space` admits nothing until the storage has been reopened. After any other failure the queue takes no more
   * writes.
   */
  #fail(error: unknown, writers: readonly QueuedWrite[], puts: readonly WaitingPut[]): void {
    const isFull = storageErrorKind(error) === "no-space";
    if (isFull) this.#modules.space.filled(error);
    else this.#state = "failed";
    for (const { onAnswer } of writers) onAnswer(DOUBT);
    for (const { onDone } of puts) onDone(error);
    const waiting = this.#waiting;
    this.#waiting = new WaitingWrites();
    const reason = isFull ? "no-space" : "stopping";
    for (const { onAnswer } of waiting.all()) onAnswer({ kind: "refused", reason });
    for (const { onDone } of this.#copies.splice(0)) onDone(false);
    const waitingPuts = this.#puts;
    this.#puts = [];
    for (const { onDone } of waitingPuts) onDone(error);
    if (!isFull) this.#modules.onStorageError(error);
  }
}

/** A copied page has a thousand entries, and `flatMap` is slow for each of them. */
function joined<T>(lists: readonly (readonly T[] | undefined)[]): readonly T[] {
  const all: T[] = [];
  for (const list of lists) for (const item of list ?? []) all.push(item);
  return all;
}

/** Whether the keys ascend from `after` on, and nothing is stored up to the last of them. */
async function isNothingStored(
  storage: Pick<Storage, "scanKeys">,
  after: Uint8Array,
  entries: CopiedRange["entries"],
): Promise<boolean> {
  let last = after;
  for (const { key } of entries) {
    if (compareBytes(last, key) >= 0) return false;
    last = key;
  }
  try {
    const range = { after, before: concatBytes([last, ZERO]) };
    const { keys, ended, damaged } = await storage.scanKeys(range, 1);
    return keys.length === 0 && ended && !damaged;
  } catch {
    // Whoever writes the records one by one finds out which of them cannot be read.
    return false;
  }
}
