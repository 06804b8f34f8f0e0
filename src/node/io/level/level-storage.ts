import type { StatsFs } from "node:fs";
import { readdir, statfs } from "node:fs/promises";
import { Level } from "level";
import { KvError } from "../../../core/errors.ts";
import { FreeSpace, type StorageSpace } from "../../../core/limits/free-space.ts";
import { sleep, type Clock } from "../../../ports/clock.ts";
import {
  sizeOfBatch,
  StorageError,
  type BatchOptions,
  type CompactRequest,
  type KeyPage,
  type ScanBounds,
  type ScanRange,
  type Storage,
  type StoragePage,
  type StorageWrite,
} from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { systemClock } from "../system-clock.ts";
import { FileReaper } from "./file-reaper.ts";
import { logsIn } from "./format/files.ts";
import { readGarbage, writeGarbage } from "./garbage-file.ts";
import { LogReplay } from "./integrity/log-replay.ts";
import { KeyFilter, type KeyBits } from "./key-filter.ts";
import { KeyFilterSaver, loadKeyFilter } from "./key-filter-file.ts";
import { ENDING_CODES, isLocked, storageError } from "./level-errors.ts";
import { scanLevel, scanLevelKeys } from "./level-scan.ts";
import {
  COMPACTION_BUFFERS,
  HEADROOM_BUFFERS,
  levelOptions,
  TABLE_OR_LOG,
  type DiskUsage,
  type LevelOptions,
  type StorageLimits,
} from "./level-options.ts";
import { parseLevelStats, type LevelStats } from "./level-stats.ts";
import { RangeCompactor } from "./range-compactor.ts";
import { findMisorderedKeys, markOrdered, repairWritesFor } from "./misordered-keys.ts";
import { Reopener } from "./reopener.ts";
import { SnapshotGate } from "./snapshot-gate.ts";
import type { KeyRange } from "./split-range.ts";
import { WriteThrottle } from "./write-throttle.ts";
import { makePrivateFolder } from "../files/folders.ts";
import { sizeOfFiles } from "../files/size-of-files.ts";
import { syncDirectory } from "../files/sync-directory.ts";

declare module "level" {
  /** On Node.js it also has these, which its types leave out because browsers lack them. */
  interface Level<KDefault = string, VDefault = string> {
    compactRange(start: KDefault, end: KDefault): Promise<void>;
    approximateSize(start: KDefault, end: KDefault): Promise<number>;
    getProperty(name: string): string;
  }
}

/** The file from which LevelDB finds all others. Without it LevelDB makes a new database and removes all tables. */
const CURRENT = "CURRENT";
/** How often `#compactRange` checks whether LevelDB has switched to a new memtable and log. Writes wait for that. */
const SWITCH_POLL_MS = 1;
/** A manual compaction waits while level 0 has this many tables, because automatic ones are then more urgent. */
const BUSY_TABLES = 6;
/** How often, and for how long, `compact` checks whether level 0 is still busy. */
const BUSY_POLL_MS = 200;
const BUSY_MS_MAX = 600_000;
/** Sorts before all other keys, so compacting the range that has only this key is almost free. */
const LOWEST_KEY = Uint8Array.of(0);

interface LevelStorageModules {
  readonly clock?: Clock;
  readonly telemetry?: Telemetry;
}

/**
 * The `Storage` port on LevelDB. Keys and values are raw bytes. `CheckedStorage` wraps it with integrity checks.
 *
 * Its helpers each work around one weakness of LevelDB 1.20 (docs/design/016-leveldb.md):
 *
 * - `SnapshotGate` keeps compactions from reviving an overwritten value. That can happen if LevelDB switches memtables
 *   while a read's snapshot lacks the latest write, so the gate delays whatever may switch until such reads end.
 * - `findMisorderedKeys` finds the keys that this fault has hit under releases without the gate, up to 0.7.0.
 * - `KeyFilter`, a Bloom filter, answers most lookups of absent keys, which would otherwise cause compactions.
 *   `KeyFilterSaver` saves it for the next start. A new LevelDB log outdates the file, hence the calls of
 *   `checkForNewLogSoon`.
 * - `WriteThrottle` slows writes down gradually when compactions fall behind.
 * - `RangeCompactor` frees the space of deleted records.
 * - `FileReaper` keeps the deletion of large files from blocking reads and writes.
 * - `LogReplay` restores the log entries that LevelDB skips at an open.
 * - `Reopener` closes and opens LevelDB, to recover from a failed write, to change the table size, or to
 *   replace the files that grow while it is open.
 */
export class LevelStorage implements Storage {
  readonly #path: string;
  readonly #db: Level<Uint8Array, Uint8Array>;
  readonly #writeBufferBytes: number;
  readonly #clock: Clock;
  readonly #gate: SnapshotGate;
  readonly #throttle: WriteThrottle;
  readonly #compactor: RangeCompactor;
  readonly #filter: KeyFilter;
  readonly #filterSaver: KeyFilterSaver;
  readonly #reaper: FileReaper;
  readonly #freeSpace: FreeSpace;
  readonly #reopener: Reopener;
  /** The batches in progress. */
  readonly #writes = new Set<Promise<void>>();
  #stats = parseLevelStats("");
  /** Cleared by a reopen. Until then no manual compaction starts, and the key filter is not saved. */
  #hasFailedWrite = false;
  /** A scan has met a corrupt block. */
  #isDamaged = false;
  /** No lookup can return an overwritten version: `findMisorderedKeys` completed, and those keys are repaired. */
  #isOrdered = false;

  private constructor(
    path: string,
    db: Level<Uint8Array, Uint8Array>,
    options: LevelOptions & StorageLimits & { readonly bits: KeyBits },
    { clock = systemClock, telemetry }: LevelStorageModules,
  ) {
    const { writeBufferSize, maxFileSize, bits, diskFreeBytesMin } = options;
    this.#path = path;
    this.#db = db;
    this.#writeBufferBytes = writeBufferSize;
    this.#clock = clock;
    this.#gate = new SnapshotGate(
      // Whether the memtable may be full, so that the next write switches it. This figure also counts the block cache
      // and a memtable that is being flushed, so it can only err towards "full".
      () => Number(db.getProperty("leveldb.approximate-memory-usage")) > writeBufferSize,
    );
    const stalled = telemetry?.metrics.writeStall.with();
    this.#throttle = new WriteThrottle({
      clock,
      level0Tables: () => this.stats().level0Tables,
      onStall: (ms) => stalled?.add(ms / 1_000),
    });
    this.#filter = new KeyFilter(bits, {
      clock,
      telemetry,
      db,
      settleWrites: async () => {
        await Promise.allSettled(this.#writes);
        return !this.#hasFailedWrite;
      },
      isReopening: () => this.#reopener.blocksReads,
      onRebuilt: (keys) =>
        telemetry?.log.info({ keys }, "the key filter was full, and was rebuilt"),
    });
    this.#filterSaver = new KeyFilterSaver(
      { database: path, filter: this.#filter, writeBufferBytes: writeBufferSize },
      {
        clock,
        telemetry,
        tableBytes: () => this.stats().tableBytes,
        hasSpace: () => this.#freeSpace.bytesToResumeWrites === 0 && !this.#hasFailedWrite,
        onError: (err) => telemetry?.log.warn({ err }, "the key filter could not be saved"),
      },
    );
    this.#freeSpace = new FreeSpace({ diskFreeBytesMin });
    this.#reaper = new FileReaper(path, { clock, telemetry });
    this.#compactor = new RangeCompactor({
      clock,
      telemetry,
      sizeOf: ({ start, end }) => db.approximateSize(start, end),
      canCompact: async () =>
        (await this.#compactionObstacle()) === undefined && !this.#isLevel0Busy,
      shortfallBytes: () => this.#freeSpace.bytesToResumeWrites,
      urgentGarbageBytes: () => this.#freeSpace.urgentGarbageBytes,
      compact: (range) => this.#compactRange(range),
      save: (counts) => writeGarbage(path, counts),
      onError: (err) => telemetry?.log.warn({ err }, "deleted data could not be compacted"),
    });
    this.#reopener = new Reopener(
      { path, maxFileSize, writeBufferSize },
      {
        db,
        gate: this.#gate,
        tableBytes: () => this.stats().tableBytes,
        isOrdered: () => this.#isOrdered,
        onReplayed: (keys) => logReplayed(telemetry, keys),
        onReopened: () => {
          this.#hasFailedWrite = false;
          this.#filterSaver.checkForNewLogSoon();
        },
      },
    );
  }

  /** @throws KvError `directory-in-use`, or a fatal error's code (`ENDING_CODES`); its cause is a StorageError. */
  static async open(
    path: string,
    limits: StorageLimits = {},
    modules: LevelStorageModules = {},
  ): Promise<LevelStorage> {
    const replay = new LogReplay(path);
    try {
      await makePrivateFolder(path);
      await checkCurrentFile(path);
      // Before LevelDB opens: a compaction could drop the deletion marker that exposes a revived value.
      const misordered = await findMisorderedKeys(path, modules.telemetry);
      const options = levelOptions(limits, await diskUsageAt(path));
      const bits = await loadKeyFilter(path, options.keyFilterBytes);
      await replay.hold();
      const db = new Level<Uint8Array, Uint8Array>(path, {
        ...options,
        keyEncoding: "buffer",
        valueEncoding: "buffer",
      });
      await db.open();
      const storage = new LevelStorage(path, db, { ...limits, ...options, bits }, modules);
      await storage.#syncAndRepair(replay, misordered, modules).catch(async (error: unknown) => {
        await storage.close();
        throw error;
      });
      // The compactor's counts of deleted bytes that still await compaction, as saved by the previous process.
      storage.#compactor.restore(await readGarbage(path));
      // Opening began a new log.
      storage.#filterSaver.checkForNewLogSoon();
      return storage;
    } catch (error) {
      const cause = storageError(error);
      const code = isLocked(error) ? "directory-in-use" : ENDING_CODES[cause.kind];
      throw new KvError(
        code,
        `the database in ${path} could not be opened: ${cause.message}`,
        {},
        { cause },
      );
    } finally {
      await replay.close();
    }
  }

  /**
   * Makes the opened database durable, and repairs its skipped log entries and misordered keys before anything else writes.
   *
   * @param misordered the keys whose lookup may return an overwritten version; undefined if damage prevented the search
   */
  async #syncAndRepair(
    replay: LogReplay,
    misordered: readonly Uint8Array[] | undefined,
    { telemetry }: LevelStorageModules,
  ): Promise<void> {
    let repairs = await repairWritesFor(this.#db, misordered ?? []);
    await replay.complete(this.#db, async (skipped) => {
      // The repairs were read without the skipped entries, so they must not follow them.
      await this.batch([...repairs, ...skipped], { sync: true });
      repairs = [];
      logReplayed(telemetry, skipped.length);
    });
    // LevelDB has just renamed CURRENT into place, and does not fsync the directory after that.
    await syncDirectory(this.#path);
    if (repairs.length > 0) {
      await this.batch(repairs, { sync: true });
      telemetry?.log.warn(
        { keys: repairs.length },
        "repaired keys of which LevelDB could return an overwritten version",
      );
    }
    this.#isOrdered = misordered !== undefined;
    if (this.#isOrdered) await markOrdered(this.#path);
  }

  async getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    if (this.#reopener.blocksReads) await this.#reopener.idle();
    try {
      const wanted = keys.filter((key) => this.#filter.mayHave(key));
      const values: readonly (Uint8Array | undefined)[] = await this.#gate.read(() =>
        this.#db.getMany(wanted),
      );
      // `wanted` is a subsequence of `keys`. A key that is not in it was ruled out by the filter.
      let next = 0;
      return keys.map((key) => {
        if (key !== wanted[next]) return undefined;
        const value = values[next++];
        // After enough misses in a partition, the filter loads that partition's keys.
        if (value === undefined) this.#filter.recordMiss(key);
        return value;
      });
    } catch (error) {
      throw storageError(error);
    }
  }

  get isDamaged(): boolean {
    return this.#isDamaged;
  }

  scan(range: ScanRange, bounds: ScanBounds): Promise<StoragePage> {
    return this.#runScan(() => scanLevel(this.#db, range, bounds));
  }

  scanKeys(range: ScanRange, keysMax: number): Promise<KeyPage> {
    return this.#runScan(() => scanLevelKeys(this.#db, range, keysMax));
  }

  async #runScan<T extends { readonly damaged: boolean }>(scan: () => Promise<T>): Promise<T> {
    if (this.#reopener.blocksReads) await this.#reopener.idle();
    try {
      const page = await this.#reopener.keepOpenDuring(scan());
      this.#isDamaged ||= page.damaged;
      return page;
    } catch (error) {
      throw storageError(error);
    }
  }

  batch(writes: readonly StorageWrite[], options: BatchOptions): Promise<void> {
    const writing = this.#write(writes, options).finally(() => this.#writes.delete(writing));
    this.#writes.add(writing);
    return writing;
  }

  /** A chained batch: it costs half the CPU of handing over an array of operations. */
  async #write(writes: readonly StorageWrite[], { sync }: BatchOptions): Promise<void> {
    if (this.#reopener.blocksWrites) await this.#reopener.idle();
    try {
      const batch = this.#db.batch();
      for (const { key, value } of writes) {
        if (value === undefined) {
          this.#filter.recordDeletion(key);
          batch.del(key);
        } else {
          this.#filter.add(key);
          batch.put(key, value);
        }
      }
      const bytes = sizeOfBatch(writes);
      await this.#throttle.run(bytes, () => this.#gate.write(() => batch.write({ sync })));
      this.#reaper.written(bytes);
      this.#compactor.written(writes);
      this.#filter.checkSoon();
      this.#filterSaver.checkForNewLogSoon();
    } catch (error) {
      this.#hasFailedWrite = true;
      throw storageError(error);
    }
  }

  /**
   * Compacts an almost empty range, because before any compaction LevelDB writes its log to a table and replaces the
   * log. LevelDB does not report a failure to do so, so this checks that the old log is gone.
   */
  async flush(): Promise<void> {
    while (this.#reopener.blocksWrites) await this.#reopener.idle();
    await this.#reopener.keepOpenDuring(this.#flush());
  }

  async #flush(): Promise<void> {
    try {
      const before = await logsIn(this.#path);
      await this.#compactRange({ start: LOWEST_KEY, end: LOWEST_KEY });
      const after = await logsIn(this.#path);
      const hasOldLog = before.some((log) => after.includes(log));
      if (hasOldLog) throw new StorageError("io", "LevelDB could not write its log to a table");
    } catch (error) {
      throw storageError(error);
    }
  }

  /** Measures the disk. It also updates `#freeSpace`, and has the compactor look for garbage if space is short. */
  async space(): Promise<StorageSpace> {
    try {
      const space: StorageSpace = {
        ...spaceOf(await statfs(this.#path)),
        // The free space that the node should keep.
        headroomBytes: this.#reserveBytes(HEADROOM_BUFFERS),
        // What a manual compaction needs. The two extra buffers are the current log and the one being flushed.
        compactionBytes: this.#reserveBytes(COMPACTION_BUFFERS) + 2 * this.#writeBufferBytes,
      };
      this.#freeSpace.measured(space);
      if (this.#freeSpace.bytesToResumeWrites > 0) this.#compactor.checkSoon();
      return space;
    } catch (error) {
      throw storageError(error);
    }
  }

  async sizeBytes(): Promise<number> {
    try {
      return await sizeOfFiles(this.#path, await readdir(this.#path));
    } catch (error) {
      throw storageError(error);
    }
  }

  /** Compacts all records, for `kv compact`. @returns what prevented it, if anything */
  async compact({ afterFlush, isCancelled }: CompactRequest): Promise<string | undefined> {
    let obstacle = await this.#compactionObstacle();
    if (obstacle !== undefined) return obstacle;
    await this.flush();
    // LevelDB rewrites a table of its lowest level only if a higher table overlaps it. So the caller now deletes the
    // unused keys 0x00 and 0xff, which gives a table that overlaps all others.
    await afterFlush();
    const mayContinue = async (): Promise<boolean> => {
      const until = this.#clock.now() + BUSY_MS_MAX;
      while (this.#isLevel0Busy && !isCancelled() && this.#clock.now() < until)
        await sleep(this.#clock, BUSY_POLL_MS);
      obstacle = this.#isLevel0Busy
        ? "LevelDB is behind with its own compactions"
        : await this.#compactionObstacle();
      return obstacle === undefined && !isCancelled();
    };
    await this.#compactor.compactAll(mayContinue).catch((error: unknown) => {
      throw storageError(error);
    });
    return obstacle;
  }

  /** The last known values while the database is not open. */
  stats(): LevelStats {
    if (this.#db.status === "open")
      this.#stats = parseLevelStats(this.#db.getProperty("leveldb.stats"));
    return this.#stats;
  }

  /** False from a reopen's close until its fsync of the directory, without which a power cut can lose synced writes. */
  get isUsable(): boolean {
    return this.#reopener.isUsable;
  }

  /**
   * Reopens the database if it has outgrown its table size, or if LevelDB's `LOG` and manifest have grown too much. It
   * does nothing during a manual compaction, or if the disk is short of space or damaged. Calls wait during the
   * reopening, so this first empties the log, which LevelDB would replay, and lets slow scans end.
   * @param reopen calls {@link reopen} in turn with the caller's own writes
   */
  async reopenIfGrown(reopen: () => Promise<void>): Promise<void> {
    if (!this.#reopener.needsLargerTables() && !(await this.#reopener.hasLongHistory())) return;
    await this.#compactor.runIfIdle(async () => {
      if ((await this.#compactionObstacle()) !== undefined) return;
      await this.flush();
      await this.#reopener.longCallsEnded();
      await reopen();
    });
  }

  reopen(): Promise<void> {
    return this.#reopener.reopen();
  }

  async close(): Promise<void> {
    await Promise.all([this.#compactor.close(), this.#filter.close(), this.#reaper.close()]);
    await this.#reopener.idle();
    await this.#gate.idle();
    await this.#filterSaver.close();
    await this.#db.close();
  }

  /**
   * A manual compaction, as opposed to those that LevelDB starts itself. `compactRange` first switches memtables, and
   * may then run for a long time. The gate must hold writes back only until none can overtake the switch. That is so
   * once the new log file exists, because LevelDB creates it while the switch heads its queue of writers.
   */
  async #compactRange({ start, end }: KeyRange): Promise<void> {
    const { compaction } = await this.#gate.switchMemtable(async () => {
      const before = await logsIn(this.#path);
      const compaction = this.#db.compactRange(start, end);
      const ended = Promise.allSettled([compaction]).then(() => "ended");
      // The loop ends with the compaction at the latest, also if the directory cannot be read.
      for (;;) {
        const logs = await logsIn(this.#path).catch(() => before);
        const hasSwitched = logs.some((log) => !before.includes(log));
        if (hasSwitched) break;
        const nextPoll = sleep(this.#clock, SWITCH_POLL_MS).then(() => "poll");
        if ((await Promise.race([ended, nextPoll])) === "ended") break;
      }
      // Wrapped in an object, so that the gate does not await the compaction itself.
      return { compaction };
    });
    this.#filterSaver.checkForNewLogSoon();
    await compaction;
  }

  /**
   * Why no manual compaction may start; undefined if one may. A compaction that meets corruption or a full disk makes
   * LevelDB reject all further writes.
   */
  async #compactionObstacle(): Promise<string | undefined> {
    const { freeBytes, compactionBytes = 0 } = await this.space();
    while (this.#reopener.blocksWrites) await this.#reopener.idle();
    if (this.#isDamaged) return "part of it is corrupt";
    if (this.#hasFailedWrite)
      return "a write has failed, and the disk must have free space again first";
    const missingMiB = Math.ceil((compactionBytes - freeBytes) / 2 ** 20);
    return missingMiB > 0 ? `that needs ${missingMiB} MiB more free disk space` : undefined;
  }

  get #isLevel0Busy(): boolean {
    return this.stats().level0Tables >= BUSY_TABLES;
  }

  /**
   * The size of this many write buffers, as disk space to reserve for compactions. It is capped, because they never
   * need more than a second copy of all tables.
   */
  #reserveBytes(writeBuffers: number): number {
    return Math.min(writeBuffers * this.#writeBufferBytes, this.stats().tableBytes);
  }
}

function logReplayed(telemetry: Telemetry | undefined, keys: number): void {
  telemetry?.log.warn({ keys }, "restored log entries that LevelDB had skipped");
}

export async function diskUsageAt(path: string): Promise<DiskUsage> {
  // A file system that does not report its size gets the smallest buffers.
  const space = await statfs(path).then(spaceOf, () => ({ totalBytes: 0, freeBytes: 0 }));
  return { ...space, databaseBytes: await sizeOfFiles(path, await readdir(path)) };
}

/** LevelDB writes no table or log before {@link CURRENT} exists. */
async function checkCurrentFile(path: string): Promise<void> {
  const names = await readdir(path);
  if (names.includes(CURRENT) || !names.some((name) => TABLE_OR_LOG.test(name))) return;
  throw new StorageError("corruption", `LevelDB's file ${CURRENT} is missing`);
}

/** Converts the result of `statfs` to free and total bytes and inodes. */
export function spaceOf({ bavail, blocks, frsize, files, ffree }: StatsFs): StorageSpace {
  // Btrfs and others allocate inodes on demand, and report a total of 0.
  const inodes = files === 0 ? { total: Infinity, free: Infinity } : { total: files, free: ffree };
  return {
    // Blocks are counted in frsize. bsize is much larger on some container file systems.
    freeBytes: bavail * frsize,
    totalBytes: blocks * frsize,
    freeFiles: inodes.free,
    totalFiles: inodes.total,
  };
}
