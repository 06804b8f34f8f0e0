import { isRowKey, ROW_RANGE } from "../../../core/listing/index-row.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { isRecordKey, partitionOfRecordKey, recordKeyPrefix } from "../../../core/record-key.ts";
import { VALUE_RANGE } from "../../../core/value-key.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import type { JobModules } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";
import { SerialQueue } from "../../background/serial-queue.ts";
import type { GarbageCounts } from "./garbage-file.ts";
import { splitRange, type KeyRange } from "./split-range.ts";

const MiB = 1024 * 1024;
/** Each partition has two key ranges: its records, and its separated values, which are stored apart from them. */
const RANGE_COUNT = 2 * PARTITION_COUNT;
/** The range of the listing index, whose rows sort before the records. Releases up to 0.11.0 ignore its count. */
const ROWS = -1;
const CHECK_EVERY_MS = 5_000;
/** A range is compacted once this share of it is garbage, so a freed byte costs at most three rewritten ones. */
const GARBAGE_SHARE = 1 / 4;
/** Less is not worth flushing the write buffer, which each manual compaction does first. */
const GARBAGE_BYTES_MIN = 4 * MiB;
/** Deletions are in progress if they made this much garbage since the last check. */
const DELETING_BYTES_MIN = 256 * 1024;
/** How long a compaction waits for deletions to end. */
export const POSTPONE_MS_MAX = 600_000;
/** On a nearly full disk `GARBAGE_SHARE` does not apply. The garbage need only be this share of the missing space. */
const SHORTFALL_SHARE = 1 / 2;
/**
 * A range counts as bulk-loaded once the bytes written to it reach `LOAD_SHARE` of its size. Such ranges are compacted
 * if those bytes total `LOAD_BYTES_MIN`.
 */
const LOAD_SHARE = 1 / 2;
const LOAD_BYTES_MIN = 256 * MiB;
/** The storage is idle if less was written since the last check. */
const IDLE_BYTES_MAX = 1 * MiB;
/** A manual compaction cannot be cancelled, and delays automatic ones and closing. So it covers at most this much. */
const STEP_BYTES = 256 * MiB;
/** What lies before and after the records, up to the separated values. It has the names of keys too. */
const INDEXES_AND_LOGS: readonly KeyRange[] = [
  { start: Uint8Array.of(0), end: recordKeyPrefix(0) },
  { start: recordKeyPrefix(PARTITION_COUNT), end: VALUE_RANGE.after },
];

interface RangeCompactorModules extends JobModules {
  readonly sizeOf: (range: KeyRange) => Promise<number>;
  /** Whether the database can take a compaction now. */
  readonly canCompact: () => Promise<boolean>;
  /** How much must be freed for the node to accept client writes; 0 if the disk has enough. */
  readonly shortfallBytes: () => number;
  /** A lower threshold for garbage, which applies when deletes are about to be refused. Infinity until then. */
  readonly urgentGarbageBytes: () => number;
  readonly compact: (range: KeyRange) => Promise<void>;
  readonly save: (counts: GarbageCounts) => Promise<void>;
  readonly onError: (error: unknown) => void;
}

/** The bytes deleted from and written to a range since its last manual compaction. */
interface Changes {
  garbage: number;
  written: number;
}

/** Consecutive ranges that are compacted together. */
interface Step {
  readonly first: number;
  last: number;
}

/**
 * Compacts partitions in three cases that LevelDB handles badly:
 *
 * - **After deletions.** LevelDB compacts when a level grows. Deletions add almost nothing, so it would keep the
 *   deleted data indefinitely.
 * - **On a nearly full disk.** Much less garbage is then worth a compaction, and every overwrite counts as garbage.
 * - **When idle after a bulk load.** Reads that pass through several levels make LevelDB merge those levels ("seek
 *   compactions"). It would do that work just when clients begin to read.
 */
export class RangeCompactor extends Worker {
  readonly #modules: RangeCompactorModules;
  /** By range number. */
  readonly #changes = new Map<number, Changes>();
  #bytesSinceCheck = 0;
  #garbageSinceCheck = 0;
  /** Since when a due compaction has been waiting for deletions to end. */
  #postponedAt: Instant | undefined;
  readonly #compactions = new SerialQueue();
  /** The tasks in `#compactions`, including the running one. */
  #queued = 0;
  /** The garbage counts as they are on disk. */
  #savedJson = "[]";
  /** `restore` has added counts that no check has seen yet. */
  #hasUncheckedCounts = false;

  constructor(modules: RangeCompactorModules) {
    super(modules, {
      name: "range-compaction",
      run: () => this.#enqueue(() => this.#check()),
      onError: modules.onError,
    });
    this.#modules = modules;
  }

  /** Adds the garbage counts that the previous process saved. They are first checked after the next write. */
  restore(counts: GarbageCounts): void {
    for (const [range, bytes] of counts) this.#changesOf(range).garbage += bytes;
    this.#savedJson = JSON.stringify(counts);
    this.#hasUncheckedCounts = counts.length > 0;
  }

  /** Counts a committed batch. */
  written(writes: readonly StorageWrite[]): void {
    const isDiskShort = this.#modules.shortfallBytes() > 0;
    for (const write of writes) {
      const range = rangeOf(write.key);
      if (range === undefined) continue;
      const bytes = write.key.length + (write.value?.length ?? 0);
      const garbage = garbageOf(write, isDiskShort);
      const changes = this.#changesOf(range);
      changes.written += bytes;
      changes.garbage += garbage;
      this.#bytesSinceCheck += bytes;
      this.#garbageSinceCheck += garbage;
    }
    if (this.#bytesSinceCheck > 0 || this.#hasUncheckedCounts) this.wake(CHECK_EVERY_MS);
  }

  /**
   * Compacts everything, after the compaction in progress. Before each part it asks `mayContinue`, not `canCompact`.
   */
  compactAll(mayContinue: () => Promise<boolean>): Promise<void> {
    const ranges = Array.from({ length: RANGE_COUNT }, (_, range) => range);
    const { compact, sizeOf } = this.#modules;
    return this.#enqueue(async () => {
      await this.#compact(ranges, () => true, mayContinue);
      for (const range of INDEXES_AND_LOGS) {
        for (const part of await splitRange(range, STEP_BYTES, sizeOf)) {
          if (this.isStopped || !(await mayContinue())) return;
          await compact(part);
        }
      }
    });
  }

  /** Runs `work`, such as reopening the database, unless a compaction is queued. None starts until it has ended. */
  async runIfIdle(work: () => Promise<void>): Promise<void> {
    if (this.#queued === 0) await this.#enqueue(work);
  }

  /** Schedules a check, although nothing may have been written. */
  checkSoon(): void {
    this.wake(CHECK_EVERY_MS);
  }

  /** Waits for the compaction in progress, and saves the counts. */
  override async close(): Promise<void> {
    await super.close();
    await this.#compactions.run(() => this.#saveCounts());
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    this.#queued += 1;
    return this.#compactions.run(work).finally(() => (this.#queued -= 1));
  }

  #changesOf(range: number): Changes {
    return this.#changes.getOrInsertComputed(range, () => ({ garbage: 0, written: 0 }));
  }

  /** Saves the garbage counts if they have changed. Never rejects. */
  async #saveCounts(): Promise<void> {
    const counts: GarbageCounts = [...this.#changes]
      .filter(([, { garbage }]) => garbage > 0)
      .map(([range, { garbage }]) => [range, garbage]);
    const json = JSON.stringify(counts);
    if (json === this.#savedJson) return;
    await this.#modules.save(counts).then(() => (this.#savedJson = json), this.#modules.onError);
  }

  /** One check. It compacts the ranges with much garbage, then what a full disk needs, then bulk loads if idle. */
  async #check(): Promise<void> {
    const wasIdle = this.#hasFewWrites();
    const isDeleting = this.#garbageSinceCheck >= DELETING_BYTES_MIN;
    this.#bytesSinceCheck = 0;
    this.#garbageSinceCheck = 0;
    this.#hasUncheckedCounts = false;
    await this.#saveCounts();
    const due = await this.#dueRanges("garbage", GARBAGE_SHARE, GARBAGE_BYTES_MIN);
    if (due.length > 0 && isDeleting && (await this.#canPostpone(due))) {
      this.#postponedAt ??= this.clock.now();
      this.wake(CHECK_EVERY_MS);
    } else {
      this.#postponedAt = undefined;
      await this.#compact(due, () => true);
    }
    await this.#freeDiskSpace();
    // A bulk load may be in progress, so check again until the writes have stopped.
    if (!wasIdle) return this.wake(CHECK_EVERY_MS);
    const bulkLoaded = await this.#dueRanges("written", LOAD_SHARE, LOAD_BYTES_MIN);
    await this.#compact(bulkLoaded, () => this.#hasFewWrites());
  }

  /**
   * Whether to wait for a series of deletions, such as a handoff cleanup, to end. Each manual compaction first flushes
   * the write buffer to a table that spans all keys, and merging that down can rewrite the whole database. So one
   * compaction at the end is much cheaper than many, unless a quarter of the database is garbage already.
   */
  async #canPostpone(due: readonly number[]): Promise<boolean> {
    const now = this.clock.now();
    const postponedMs = now - (this.#postponedAt ?? now);
    if (postponedMs >= POSTPONE_MS_MAX) return false;
    if (this.#modules.shortfallBytes() > 0) return false;
    const garbage = due.reduce((sum, range) => sum + this.#changesOf(range).garbage, 0);
    return garbage < GARBAGE_SHARE * (await this.#modules.sizeOf(keysOf(0, RANGE_COUNT - 1)));
  }

  /** Compacts until the disk has enough free space, beginning with the ranges that have the most garbage. */
  async #freeDiskSpace(): Promise<void> {
    const { shortfallBytes, urgentGarbageBytes } = this.#modules;
    const bytesToFree = shortfallBytes();
    if (bytesToFree === 0) return;
    const ranges: number[] = [];
    let bytes = 0;
    const byGarbage = [...this.#changes].toSorted(([, a], [, b]) => b.garbage - a.garbage);
    for (const [range, { garbage }] of byGarbage) {
      if (garbage === 0 || bytes >= Math.max(bytesToFree, GARBAGE_BYTES_MIN)) break;
      ranges.push(range);
      bytes += garbage;
    }
    // Wait for more garbage if there is too little, unless deletes are about to be refused and so could add no more.
    const worthwhileBytes = Math.max(bytesToFree * SHORTFALL_SHARE, GARBAGE_BYTES_MIN);
    if (bytes < Math.min(worthwhileBytes, urgentGarbageBytes())) return;
    ranges.sort((a, b) => a - b);
    await this.#compact(ranges, () => shortfallBytes() > 0);
  }

  #hasFewWrites(): boolean {
    return this.#bytesSinceCheck < IDLE_BYTES_MAX;
  }

  /** The ranges, in order, in which a count has reached a share of the size; none if they total under `bytesMin`. */
  async #dueRanges(
    count: keyof Changes,
    share: number,
    bytesMin: number,
  ): Promise<readonly number[]> {
    const due = new Map([...this.#changes].map(([range, changes]) => [range, changes[count]]));
    let dueBytes = [...due.values()].reduce((sum, bytes) => sum + bytes, 0);
    // All ranges start as candidates, so `dueBytes` is an upper bound. Once it is too low, no more sizes are queried.
    for (const [range, bytes] of due) {
      if (dueBytes < bytesMin) break;
      const isDue =
        bytes > 0 && bytes >= share * (await this.#modules.sizeOf(keysOf(range, range)));
      if (isDue) continue;
      due.delete(range);
      dueBytes -= bytes;
    }
    return dueBytes < bytesMin ? [] : [...due.keys()].toSorted((a, b) => a - b);
  }

  /**
   * Compacts the ranges in steps. It gives up, and schedules a check, as soon as either condition is false.
   * @param isWanted whether the reason for this compaction still holds
   * @param canCompact whether the database can take a compaction now
   */
  async #compact(
    ranges: readonly number[],
    isWanted: () => boolean,
    canCompact = this.#modules.canCompact,
  ): Promise<void> {
    const { compact, sizeOf } = this.#modules;
    for (const step of await this.#stepsFor(ranges)) {
      let taken: ReadonlyMap<number, Changes> | undefined;
      for (const part of await splitRange(keysOf(step.first, step.last), STEP_BYTES, sizeOf)) {
        if (!(await canCompact()) || !isWanted() || this.isStopped) {
          this.#putCountsBack(taken);
          return this.wake(CHECK_EVERY_MS);
        }
        taken ??= this.#takeCounts(step);
        // Saved first: if LevelDB aborts on a corrupt table, the next start must not repeat the step.
        await this.#saveCounts();
        await compact(part);
      }
    }
  }

  /** Removes and returns the counts of the step's ranges, so that changes during its compaction count from zero. */
  #takeCounts({ first, last }: Step): ReadonlyMap<number, Changes> {
    const taken = new Map([...this.#changes].filter(([range]) => range >= first && range <= last));
    for (const range of taken.keys()) this.#changes.delete(range);
    return taken;
  }

  /** Restores the counts of an interrupted step, so that it becomes due again. */
  #putCountsBack(taken: ReadonlyMap<number, Changes> | undefined): void {
    for (const [range, { garbage, written }] of taken ?? []) {
      const changes = this.#changesOf(range);
      changes.garbage += garbage;
      changes.written += written;
    }
  }

  /** Joins nearby ranges, because they share tables that separate steps would rewrite several times. */
  async #stepsFor(ranges: readonly number[]): Promise<readonly Step[]> {
    const { sizeOf } = this.#modules;
    const steps: Step[] = [];
    for (const range of ranges) {
      const step = steps.at(-1);
      if (step !== undefined && (await sizeOf(keysOf(step.first, range))) <= STEP_BYTES) {
        step.last = range;
      } else steps.push({ first: range, last: range });
    }
    return steps;
  }
}

/**
 * The listing index, the partitions of records, then those of separated values, in key order. Listings step over each
 * deleted row until it is compacted. Other indexes and logs have no range: their entries are deleted all the time, and
 * are too small to be worth flushing the write buffer.
 */
function rangeOf(key: Uint8Array): number | undefined {
  if (isRowKey(key)) return ROWS;
  const isValue = key[0] === VALUE_RANGE.after[0];
  const recordKey = isValue ? key.subarray(1) : key;
  if (!isRecordKey(recordKey)) return undefined;
  return partitionOfRecordKey(recordKey) + (isValue ? PARTITION_COUNT : 0);
}

/** How much garbage a write counts as. `replacedBytes` is the size of the record that it has replaced. */
function garbageOf({ key, value, replacedBytes = 0 }: StorageWrite, isDiskShort: boolean): number {
  // To LevelDB, only this is a deletion. A client's delete is an overwrite with a small record, its tombstone.
  if (value === undefined) return key.length + replacedBytes;
  // On a nearly full disk every overwrite counts. Even if the new record is no smaller, a compaction frees the old.
  if (isDiskShort && replacedBytes > 0) return key.length + replacedBytes;
  // Otherwise only an overwrite with less than half the size counts, such as a tombstone. Larger ones make the levels
  // grow, so LevelDB compacts by itself.
  return 2 * value.length < replacedBytes ? replacedBytes - value.length : 0;
}

function keysOf(first: number, last: number): KeyRange {
  // No bucket name begins with 0xff.
  return { start: prefixOf(first), end: Uint8Array.of(...prefixOf(last), 0xff) };
}

function prefixOf(range: number): Uint8Array {
  if (range === ROWS) return ROW_RANGE.after;
  const prefix = recordKeyPrefix(range % PARTITION_COUNT);
  return range < PARTITION_COUNT ? prefix : Uint8Array.of(...VALUE_RANGE.after, ...prefix);
}
