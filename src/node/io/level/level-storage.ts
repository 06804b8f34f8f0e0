import type { StatsFs } from "node:fs";
import { readdir, rm, statfs, writeFile } from "node:fs/promises";
import { Level } from "level";
import { KvError } from "../../../core/errors.ts";
import { StorageError } from "../../../ports/storage.ts";
import type {
  BatchOptions,
  KeyPage,
  ScanBounds,
  ScanRange,
  Storage,
  StoragePage,
  StorageSpace,
  StorageWrite,
} from "../../../ports/storage.ts";
import { ENDING_CODES, isLocked, storageError } from "./level-errors.ts";
import { scanLevel, scanLevelKeys } from "./level-scan.ts";
import { makePrivateFolder } from "../files/private-folder.ts";
import { syncDirectory } from "../files/sync-directory.ts";

declare module "level" {
  /** On Node.js it also has these, which its types leave out because browsers have neither. */
  interface Level<KDefault = string, VDefault = string> {
    compactRange(start: KDefault, end: KDefault): Promise<void>;
  }
  namespace Level {
    function repair(location: string): Promise<void>;
  }
}

/** The file from which LevelDB finds all others. Without it LevelDB makes a new database and removes all tables. */
const CURRENT = "CURRENT";
/** The free space that LevelDB may need to open: its log rewritten as a table, and a new log. */
const OPEN_BYTES = 8 * 1024 * 1024;
/** Sorts before all other keys. */
const NO_KEY = Uint8Array.of(0);
/** The files from which LevelDB can repair a database. It writes none of them before {@link CURRENT} exists. */
export const TABLE_OR_LOG = /^\d+\.(ldb|sst|log)$/;

/** The `Storage` port on LevelDB. Keys and values are raw bytes. */
export class LevelStorage implements Storage {
  readonly #path: string;
  readonly #db: Level<Uint8Array, Uint8Array>;
  #reopening: Promise<void> | undefined;
  #isDamaged = false;

  private constructor(path: string, db: Level<Uint8Array, Uint8Array>) {
    this.#path = path;
    this.#db = db;
  }

  /** @throws KvError `directory-in-use`, or one of ENDING_CODES; its cause is a StorageError. */
  static async open(path: string): Promise<LevelStorage> {
    try {
      await makePrivateFolder(path);
      await checkCurrentFile(path);
      const db = new Level<Uint8Array, Uint8Array>(path, {
        keyEncoding: "buffer",
        valueEncoding: "buffer",
      });
      await db.open();
      // LevelDB has just renamed CURRENT into place, and does not fsync the directory after that.
      await syncDirectory(path).catch(async (error: unknown) => {
        await db.close();
        throw error;
      });
      return new LevelStorage(path, db);
    } catch (error) {
      const cause = storageError(error);
      const code = isLocked(error) ? "directory-in-use" : ENDING_CODES[cause.kind];
      throw new KvError(
        code,
        `the database in ${path} could not be opened: ${cause.message}`,
        {},
        { cause },
      );
    }
  }

  /**
   * Rebuilds a database that does not open from its readable tables and logs. LevelDB moves the others to the
   * subdirectory `lost`.
   */
  static async repair(path: string): Promise<void> {
    try {
      await Level.repair(path);
    } catch (error) {
      const cause = storageError(error);
      throw new KvError(
        "directory-damaged",
        `the damaged database in ${path} could not be repaired (${cause.message}); if the other replicas are in sync, start the node with an empty data directory and it resyncs from them`,
        {},
        { cause },
      );
    }
  }

  async getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    if (this.#reopening !== undefined) await this.#reopened();
    try {
      return await this.#db.getMany([...keys]);
    } catch (error) {
      throw storageError(error);
    }
  }

  get isDamaged(): boolean {
    return this.#isDamaged;
  }

  scan(range: ScanRange, bounds: ScanBounds): Promise<StoragePage> {
    return this.#scanned(() => scanLevel(this.#db, range, bounds));
  }

  scanKeys(range: ScanRange, keysMax: number): Promise<KeyPage> {
    return this.#scanned(() => scanLevelKeys(this.#db, range, keysMax));
  }

  async #scanned<T extends { readonly damaged: boolean }>(scan: () => Promise<T>): Promise<T> {
    if (this.#reopening !== undefined) await this.#reopened();
    try {
      const page = await scan();
      this.#isDamaged ||= page.damaged;
      return page;
    } catch (error) {
      throw storageError(error);
    }
  }

  /** A chained batch: it costs half the CPU of handing over an array of operations. */
  async batch(writes: readonly StorageWrite[], { sync }: BatchOptions): Promise<void> {
    if (this.#reopening !== undefined) await this.#reopened();
    try {
      const batch = this.#db.batch();
      for (const { key, value } of writes) {
        if (value === undefined) batch.del(key);
        else batch.put(key, value);
      }
      await batch.write({ sync });
    } catch (error) {
      throw storageError(error);
    }
  }

  /**
   * Compacts an almost empty range, because before any compaction LevelDB writes its log to a table and replaces the
   * log. LevelDB does not report a failure to do so, so this checks that the old log is gone.
   */
  async flush(): Promise<void> {
    if (this.#reopening !== undefined) await this.#reopened();
    try {
      const before = await logsIn(this.#path);
      await this.#db.compactRange(NO_KEY, NO_KEY);
      const after = await logsIn(this.#path);
      if (before.some((log) => after.includes(log))) {
        throw new StorageError("io", "LevelDB could not write its log to a table");
      }
    } catch (error) {
      throw storageError(error);
    }
  }

  async space(): Promise<StorageSpace> {
    try {
      return spaceOf(await statfs(this.#path));
    } catch (error) {
      throw storageError(error);
    }
  }

  reopen(): Promise<void> {
    this.#reopening ??= this.#reopen().finally(() => {
      this.#reopening = undefined;
    });
    return this.#reopening;
  }

  async close(): Promise<void> {
    await this.#reopened();
    await this.#db.close();
  }

  async #reopen(): Promise<void> {
    try {
      await this.#checkCapacity();
      await this.#db.close();
      await this.#db.open();
    } catch (error) {
      throw storageError(error);
    }
  }

  /**
   * Tests for free space by writing a file, because a quota may apply. This must happen before LevelDB is closed, as it
   * could not be reopened without space.
   */
  async #checkCapacity(): Promise<void> {
    const probe = `${this.#path}.room`;
    try {
      await writeFile(probe, new Uint8Array(OPEN_BYTES), { flush: true });
    } finally {
      await rm(probe, { force: true });
    }
  }

  /**
   * Waits for a reopen in progress, ignoring its result. The caller of `reopen` gets the error; other calls then fail
   * on their own.
   */
  async #reopened(): Promise<void> {
    await this.#reopening?.catch(() => {});
  }
}

async function logsIn(path: string): Promise<readonly string[]> {
  return (await readdir(path)).filter((name) => name.endsWith(".log"));
}

async function checkCurrentFile(path: string): Promise<void> {
  const names = await readdir(path);
  if (names.includes(CURRENT) || !names.some((name) => TABLE_OR_LOG.test(name))) return;
  throw new StorageError("corruption", `LevelDB's file ${CURRENT} is missing`);
}

/** Converts the result of `statfs` to free and total bytes and inodes. */
export function spaceOf(disk: StatsFs & { readonly frsize?: number }): StorageSpace {
  const { bavail, blocks, bsize, files, ffree } = disk;
  // Blocks are counted in frsize, which only recent Node.js versions report. The fallback, bsize, is much larger on
  // some container file systems.
  const blockBytes = disk.frsize ?? bsize;
  // Btrfs and others allocate inodes on demand, and report a total of 0.
  const inodes = files === 0 ? { total: Infinity, free: Infinity } : { total: files, free: ffree };
  return {
    freeBytes: bavail * blockBytes,
    totalBytes: blocks * blockBytes,
    freeFiles: inodes.free,
    totalFiles: inodes.total,
  };
}
