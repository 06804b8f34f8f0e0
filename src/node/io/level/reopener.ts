import { readdir, rm, writeFile } from "node:fs/promises";
import type { Level } from "level";
import type { StorageWrite } from "../../../ports/storage.ts";
import { sizeOfFiles } from "../files/size-of-files.ts";
import { syncDirectory } from "../files/sync-directory.ts";
import { logsIn } from "./format/files.ts";
import { LogReplay } from "./integrity/log-replay.ts";
import { storageError } from "./level-errors.ts";
import { hasOutgrown, tableBytesFor } from "./level-options.ts";
import { markOrdered } from "./misordered-keys.ts";
import type { SnapshotGate } from "./snapshot-gate.ts";

/** The free space that LevelDB may need to open, in addition to that for rewriting its logs as tables. */
const OPEN_BYTES = 4 * 1024 * 1024;
/** LevelDB appends to these files at every flush and compaction, and replaces them only when it is opened. */
const HISTORY_FILE = /^(LOG|MANIFEST-\d+)$/;
const HISTORY_GROWTH_BYTES_MAX = 32 * 1024 * 1024;

interface ReopenerOptions {
  readonly path: string;
  /** The table size with which LevelDB was opened. */
  readonly maxFileSize: number;
  readonly writeBufferSize: number;
}

interface ReopenerModules {
  readonly db: Level<Uint8Array, Uint8Array>;
  readonly gate: Pick<SnapshotGate, "idle">;
  /** The size of all tables. */
  readonly tableBytes: () => number;
  /** Whether the database is known to have no misordered key (misordered-keys.ts). */
  readonly isOrdered: () => boolean;
  /** Called if LevelDB had skipped log entries, with the number of keys that were restored. */
  readonly onReplayed: (keys: number) => void;
  /** Called after a successful reopen, before the waiting reads and writes continue. */
  readonly onReopened: () => void;
}

/**
 * Closes and opens LevelDB for `LevelStorage`, to recover from a failed write, to change the table size, or to replace
 * its `LOG` and manifest:
 *
 *     step                                              writes   reads   `isUsable`
 *     1. test for free space                            wait     run
 *     2. let running writes, scans and flushes end      wait     wait
 *     3. close, open, and fsync the directory           wait     wait    false until this step succeeds
 */
export class Reopener {
  readonly #path: string;
  readonly #writeBufferSize: number;
  readonly #modules: ReopenerModules;
  /** The scans and flushes in progress. Closing LevelDB would fail a scan, and would wait for a flush. */
  readonly #longCalls = new Set<Promise<unknown>>();
  #maxFileSize: number;
  /** The size of the history files at the first check since the open. A new manifest lists all tables, so may be large. */
  #firstHistoryBytes: number | undefined;
  #inProgress: Promise<void> | undefined;
  #blocksReads = false;
  #isUsable = true;

  constructor({ path, maxFileSize, writeBufferSize }: ReopenerOptions, modules: ReopenerModules) {
    this.#path = path;
    this.#maxFileSize = maxFileSize;
    this.#writeBufferSize = writeBufferSize;
    this.#modules = modules;
  }

  get blocksWrites(): boolean {
    return this.#inProgress !== undefined;
  }

  get blocksReads(): boolean {
    return this.#blocksReads;
  }

  get isUsable(): boolean {
    return this.#isUsable;
  }

  /** Whether the database has outgrown the table size with which it was last opened. */
  needsLargerTables(): boolean {
    const options = { maxFileSize: this.#maxFileSize, writeBufferSize: this.#writeBufferSize };
    return hasOutgrown(options, this.#modules.tableBytes());
  }

  /** Whether LevelDB's `LOG` and manifest have grown enough to be worth a reopen. */
  async hasLongHistory(): Promise<boolean> {
    const names = (await readdir(this.#path)).filter((name) => HISTORY_FILE.test(name));
    const bytes = await sizeOfFiles(this.#path, names);
    this.#firstHistoryBytes ??= bytes;
    return bytes - this.#firstHistoryBytes > HISTORY_GROWTH_BYTES_MAX;
  }

  /** Keeps a reopen from closing LevelDB until this scan or flush has ended. */
  keepOpenDuring<T>(call: Promise<T>): Promise<T> {
    this.#longCalls.add(call);
    return call.finally(() => this.#longCalls.delete(call));
  }

  /** Resolves when the calls that were passed to `keepOpenDuring` so far have ended. */
  longCallsEnded(): Promise<unknown> {
    return Promise.allSettled(this.#longCalls);
  }

  /** Waits for a reopen in progress. Only the caller of `reopen` gets its error; other calls then fail on their own. */
  async idle(): Promise<void> {
    await this.#inProgress?.catch(() => {});
  }

  /** Concurrent calls share one reopen. */
  reopen(): Promise<void> {
    this.#inProgress ??= this.#run().finally(() => {
      this.#inProgress = undefined;
    });
    return this.#inProgress;
  }

  async #run(): Promise<void> {
    try {
      await this.#checkFreeSpace();
      this.#blocksReads = true;
      await this.#closeAndOpen();
      // The marker spares the next startup the search for misordered keys. Each open of LevelDB invalidates it.
      if (this.#modules.isOrdered()) await markOrdered(this.#path);
      this.#modules.onReopened();
    } catch (error) {
      throw storageError(error);
    } finally {
      this.#blocksReads = false;
    }
  }

  /**
   * Tests for free space by writing a file, because a quota may apply. This must happen before LevelDB is closed, as it
   * could not be reopened without space.
   */
  async #checkFreeSpace(): Promise<void> {
    const probe = `${this.#path}.room`;
    try {
      const logBytes = await sizeOfFiles(this.#path, await logsIn(this.#path));
      const chunk = new Uint8Array(OPEN_BYTES);
      const chunks = Array.from({ length: 1 + Math.ceil(logBytes / OPEN_BYTES) }, () => chunk);
      await writeFile(probe, chunks, { flush: true });
    } finally {
      await rm(probe, { force: true });
    }
  }

  async #closeAndOpen(): Promise<void> {
    const { db, gate, tableBytes } = this.#modules;
    await gate.idle();
    await this.longCallsEnded();
    const maxFileSize = tableBytesFor(tableBytes(), this.#writeBufferSize);
    this.#isUsable = false;
    await db.close();
    const replay = new LogReplay(this.#path);
    try {
      await replay.hold();
      await db.open({ maxFileSize });
      await replay.complete(db, (skipped) => this.#restore(skipped));
    } catch (error) {
      // The waiting reads must not see a database that lacks acknowledged writes.
      await db.close();
      throw error;
    } finally {
      await replay.close();
    }
    this.#maxFileSize = maxFileSize;
    this.#firstHistoryBytes = undefined;
    await syncDirectory(this.#path);
    this.#isUsable = true;
  }

  /** Bypasses `LevelStorage`, whose writes wait for this reopen. Its key filter has these keys already. */
  async #restore(skipped: readonly StorageWrite[]): Promise<void> {
    const batch = this.#modules.db.batch();
    for (const { key, value } of skipped) {
      if (value === undefined) batch.del(key);
      else batch.put(key, value);
    }
    await batch.write({ sync: true });
    this.#modules.onReplayed(skipped.length);
  }
}
