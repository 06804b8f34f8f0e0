import { readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { KvError } from "../../../core/errors.ts";
import {
  StorageError,
  type CopyProgress,
  type Storage,
  type StorageReader,
} from "../../../ports/storage.ts";
import { exists } from "../files/exists.ts";
import { syncDirectory } from "../files/sync-directory.ts";
import type { CheckedStorageModules } from "./checked-storage.ts";
import type { StartupCheckOptions } from "./integrity/startup-check.ts";
import { ENDING_CODES, isLocked, storageError } from "./level-errors.ts";
import type { StorageLimits } from "./level-options.ts";

/** Where LevelDB lives within the data directory. */
export const DATABASE = "db";
/** A file in the database that names its node, in case the damage destroys the LevelDB entry that does. */
const OWNER = "OWNER";

export interface DatabaseOptions extends StorageLimits, StartupCheckOptions {
  readonly data: string;
  /** Identifies this node and its cluster; see {@link recordOwner}. */
  readonly owner?: string;
  /** Salvage the database even if it opens, and even if it does not say which node it belongs to. */
  readonly salvage: boolean;
}

export interface DatabaseModules extends CheckedStorageModules {
  /**
   * Whether the database is marked as this node's.
   * @throws KvError `directory-refused` if it is another node's
   */
  readonly ownership: (storage: StorageReader) => Promise<"own" | "unknown">;
  /**
   * Copies the intact records.
   * @returns counts of the copied and skipped records, for the log
   */
  readonly copyRecords: (parts: {
    from: StorageReader;
    to: Storage;
    /** Files or log records of `from` are missing or unreadable, so related entries may be missing. */
    isIncomplete?: boolean;
    /** `from` is known to have every fsynced write. If all its records are intact too, no data loss is recorded. */
    hasAllWrites?: boolean;
    /** Set if the old tables are freed as they are copied. */
    progress?: CopyProgress | undefined;
  }) => Promise<object>;
}

/**
 * Turns an error of the storage or the operating system into a KvError that names the data
 * directory. Returns any other error unchanged.
 */
export function directoryError({ data }: { readonly data: string }, error: unknown): unknown {
  const isSystemError = error instanceof Error && "syscall" in error;
  if (!isSystemError && !(error instanceof StorageError)) return error;
  const code = ENDING_CODES[storageError(error).kind];
  return new KvError(
    code,
    `a file operation in ${data} failed: ${error.message}`,
    {},
    { cause: error },
  );
}

export function hasDatabase(data: string): Promise<boolean> {
  return exists(join(data, DATABASE));
}

/**
 * Writes the {@link OWNER} file, which lets a salvage go ahead even if the database's identity entry is destroyed. Call
 * this once that entry is known to name this node.
 */
export async function recordOwner(data: string, owner: string): Promise<void> {
  const path = join(data, DATABASE);
  if ((await ownerOf(path)) === owner) return;
  await writeFile(join(path, OWNER), owner, { flush: true });
  await syncDirectory(path);
}

export function ownerOf(database: string): Promise<string> {
  return readFile(join(database, OWNER), "utf8").catch(() => "");
}

/**
 * Takes and releases LevelDB's lock. These options make the open fail right after that, whether or not the database
 * exists, so nothing is read or replayed.
 */
export async function refuseIfInUse(path: string): Promise<void> {
  if (!(await exists(join(path, "LOCK")))) return;
  const probe = new Level(path, { createIfMissing: false, errorIfExists: true });
  const error: unknown = await probe.open().catch((reason: unknown) => reason);
  // Every attempt replaces LevelDB's diagnostic log with an empty one.
  await rename(join(path, "LOG.old"), join(path, "LOG")).catch(() => {});
  if (!isLocked(error)) return;
  const cause = storageError(error);
  const detail = `the database in ${path} could not be opened: ${cause.message}`;
  throw new KvError("directory-in-use", detail, {}, { cause });
}
