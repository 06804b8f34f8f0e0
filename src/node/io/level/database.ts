import { readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { KvError } from "../../../core/errors.ts";
import { StorageError, storageErrorKind, type Storage } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { endedCompacting } from "./compaction-log.ts";
import { DatabaseParts } from "./database-parts.ts";
import { hasErrno } from "../files/has-errno.ts";
import { diesCompacting } from "./level-child.ts";
import { ENDING_CODES, storageError } from "./level-errors.ts";
import { levelOptions, type StorageLimits } from "./level-options.ts";
import { diskUsageAt, LevelStorage } from "./level-storage.ts";
import { sizeOfFiles } from "../files/size-of-files.ts";
import { closeToOthers, makePrivateFolder } from "../files/private-folder.ts";
import { syncDirectory } from "../files/sync-directory.ts";

/** Where LevelDB lives within the data directory. */
const DATABASE = "db";
/** A file beside the database: as long as it exists, the database must be salvaged before it is used. */
const MARKER = "salvage";
/** During a salvage: the damaged database, and the new one until it is complete. */
const DAMAGED = "db.damaged";
const UNFINISHED = "db.salvaging";
/** The damaged database taken apart, during a salvage in parts. */
const PARTS = "db.parts";
/** The marker's content for a database on which LevelDB aborts: it is salvaged in parts, never opened as a whole. */
const IN_PARTS = "in parts";
/** The marker's content for a database that LevelDB had to repair before it would open. It may have lost tables. */
const REPAIRED = "repaired";
/** How many damaged databases are kept, as `db.damaged-1` and so on. When there are that many, no salvage begins. */
const KEPT_MAX = 8;
/** The trial compaction of a database up to this size does not delay a start noticeably. */
const QUICK_TRIAL_BYTES_MAX = 64 * 1024 * 1024;

export interface DatabaseOptions extends StorageLimits {
  readonly data: string;
  /** Salvage the database even if it opens, and even if it does not say which node it belongs to. */
  readonly salvage: boolean;
}

export interface DatabaseModules {
  /**
   * Whether the database is marked as this node's.
   * @throws KvError `directory-refused` if it is another node's
   */
  readonly ownership: (storage: Storage) => Promise<"own" | "unknown">;
  /**
   * Copies the intact records.
   * @returns counts of the copied and skipped records, for the log
   */
  readonly rescue: (parts: { from: Storage; to: Storage; isPart?: boolean }) => Promise<object>;
  readonly telemetry: Telemetry;
}

/**
 * Opens the database of a data directory. A damaged database is salvaged: what can be read is copied
 * into a new one, and the damaged one is set aside, never deleted. If a start is interrupted, the
 * next one resumes at the interrupted step:
 *
 *     db → db.damaged │ copy to db.salvaging │ no marker │ db.salvaging → db │ db.damaged → db.damaged-N
 *
 * @throws KvError `directory-in-use`, `directory-damaged`, `directory-refused`, `directory-unusable`, `disk-full`
 */
export async function openDatabase(
  options: DatabaseOptions,
  modules: DatabaseModules,
): Promise<LevelStorage> {
  try {
    return await openOrSalvage(options, modules);
  } catch (error) {
    throw directoryError(options, error);
  }
}

/**
 * Turns an error of the storage or the operating system into a KvError that names the data
 * directory. Returns any other error unchanged.
 */
export function directoryError({ data }: { readonly data: string }, error: unknown): unknown {
  const isOfSystem = error instanceof Error && "syscall" in error;
  if (!isOfSystem && !(error instanceof StorageError)) return error;
  const code = ENDING_CODES[storageError(error).kind];
  return new KvError(
    code,
    `a file operation in ${data} failed: ${error.message}`,
    {},
    { cause: error },
  );
}

async function openOrSalvage(
  options: DatabaseOptions,
  modules: DatabaseModules,
): Promise<LevelStorage> {
  const { data } = options;
  const { telemetry } = modules;
  await makePrivateFolder(data);
  await restrictAccess(options, modules);
  if ((await exists(join(data, DAMAGED))) && (await exists(join(data, DATABASE)))) {
    await keepDamaged(data);
  }
  const isBegun = await exists(join(data, DAMAGED));
  const path = join(data, isBegun ? DAMAGED : DATABASE);
  // A salvage that an earlier start began is checked too: LevelDB may have aborted during it.
  const isSuspect = isBegun || options.salvage || (await markOf(data)) !== undefined;
  if ((await needsTrial(path, { isSuspect })) && (await crashesLevelDb(path, options, modules))) {
    telemetry.log.error({}, "LevelDB aborts on this database; it is being salvaged in parts");
    await markForSalvage(data, IN_PARTS);
  }
  if (!isBegun) {
    if ((await markOf(data)) !== IN_PARTS) {
      // Opened even when it is known to be damaged: this shows whether another process uses it.
      const opened = await openOrDamaged(path, options, modules);
      const isWanted = options.salvage || (await markOf(data)) !== undefined;
      if (opened instanceof LevelStorage && !isWanted) return opened;
      if (opened instanceof LevelStorage) await opened.close();
      else telemetry.log.error({ err: opened }, "the database is damaged; it is being salvaged");
    }
    await checkDamagedLimit(data);
    await rename(path, join(data, DAMAGED));
    await syncDirectory(data);
  }
  const count = await salvage(options, modules);
  await rm(join(data, MARKER), { force: true });
  await rename(join(data, UNFINISHED), join(data, DATABASE));
  // If only the next rename survived a power cut, the node would start with an empty database.
  await syncDirectory(data);
  const setAside = await keepDamaged(data);
  telemetry.log.warn({ ...count, setAside }, "the database was salvaged");
  return LevelStorage.open(join(data, DATABASE), options, modules);
}

/**
 * Removes other accounts' access to the databases, which earlier releases created world-readable. A failure is only
 * logged.
 */
async function restrictAccess(
  { data }: DatabaseOptions,
  { telemetry }: DatabaseModules,
): Promise<void> {
  const entries = await readdir(data, { withFileTypes: true });
  for (const entry of entries) {
    if (!entry.isDirectory() || !/^db(\.|$)/.test(entry.name)) continue;
    const path = join(data, entry.name);
    await closeToOthers(path).catch((error: unknown) =>
      telemetry.log.warn({ err: error, path }, "other accounts of this machine can read the data"),
    );
  }
}

/**
 * A large, busy database is compacting most of the time, so one run that ended during a compaction was probably just
 * killed. If LevelDB aborted, it will do so again.
 */
async function needsTrial(
  path: string,
  { isSuspect }: { readonly isSuspect: boolean },
): Promise<boolean> {
  if (!(await endedCompacting(path, "last"))) return false;
  if (isSuspect || (await endedCompacting(path, "second-last"))) return true;
  return (await sizeOfFiles(path, await readdir(path))) <= QUICK_TRIAL_BYTES_MAX;
}

async function crashesLevelDb(
  path: string,
  limits: StorageLimits,
  { telemetry }: DatabaseModules,
): Promise<boolean> {
  // With a large database this takes about a minute, during which the node logs nothing else.
  telemetry.log.info(
    {},
    "the last run ended during a compaction; testing the compaction in a child process first",
  );
  return diesCompacting(path, levelOptions(limits, await diskUsageAt(path)));
}

/** Makes the next start salvage the database before it uses it. */
export async function markForSalvage(data: string, how = ""): Promise<void> {
  await writeFile(join(data, MARKER), how, { flush: true });
  await syncDirectory(data);
}

/** @returns undefined when there is no marker. */
async function markOf(data: string): Promise<string | undefined> {
  const path = join(data, MARKER);
  return (await exists(path)) ? readFile(path, "utf8") : undefined;
}

/** Makes the new database. If that fails, the new one is removed and the damaged one gets its old name back. */
async function salvage(options: DatabaseOptions, modules: DatabaseModules): Promise<object> {
  const { data } = options;
  // Another process that is salvaging this directory has the new database open.
  await refuseIfInUse(join(data, UNFINISHED));
  await rm(join(data, UNFINISHED), { recursive: true, force: true });
  try {
    const copy = (await markOf(data)) === IN_PARTS ? salvageParts : salvageAll;
    return await withNew(join(data, UNFINISHED), options, (to) => copy(to, options, modules));
  } catch (error) {
    await rm(join(data, UNFINISHED), { recursive: true, force: true });
    await rename(join(data, DAMAGED), join(data, DATABASE));
    await syncDirectory(data);
    throw error;
  }
}

/** Other errors do not matter: this database is about to be removed. */
async function refuseIfInUse(path: string): Promise<void> {
  try {
    await (await LevelStorage.open(path)).close();
  } catch (error) {
    if (error instanceof KvError && error.code === "directory-in-use") throw error;
  }
}

async function salvageAll(
  to: Storage,
  { data, salvage: isVouchedFor }: DatabaseOptions,
  { ownership, rescue }: DatabaseModules,
): Promise<object> {
  const from = await openAnyhow(data);
  try {
    // Records of another cluster must not be merged into this one.
    if ((await ownership(from)) === "unknown" && !isVouchedFor) throw ownerless(data);
    return await rescue({ from, to, isPart: (await markOf(data)) === REPAIRED });
  } finally {
    await from.close();
  }
}

/** Several parts may contain the same key in different versions, so the salvaged records are merged. */
async function salvageParts(
  to: Storage,
  { data, salvage: isVouchedFor }: DatabaseOptions,
  { ownership, rescue }: DatabaseModules,
): Promise<object> {
  const parts = await DatabaseParts.take(join(data, DAMAGED), join(data, PARTS));
  try {
    let isOwn = isVouchedFor;
    await parts.forEach(async (part) => {
      if ((await ownership(part)) === "own") isOwn = true;
    });
    if (!isOwn) throw ownerless(data);
    const counts: object[] = [];
    await parts.forEach(async (from) => void counts.push(await rescue({ from, to, isPart: true })));
    return { parts: counts, lost: parts.lost };
  } finally {
    await parts.remove();
  }
}

async function withNew<T>(
  path: string,
  limits: StorageLimits,
  use: (storage: Storage) => Promise<T>,
): Promise<T> {
  const storage = await LevelStorage.open(path, limits);
  try {
    return await use(storage);
  } finally {
    await storage.close();
  }
}

async function openAnyhow(data: string): Promise<LevelStorage> {
  const path = join(data, DAMAGED);
  const opened = await openOrDamaged(path);
  if (opened instanceof LevelStorage) return opened;
  // The repair makes the database open normally, so record it first in case this start is interrupted.
  await markForSalvage(data, REPAIRED);
  await LevelStorage.repair(path);
  return LevelStorage.open(path);
}

async function openOrDamaged(
  ...args: Parameters<typeof LevelStorage.open>
): Promise<LevelStorage | KvError> {
  try {
    return await LevelStorage.open(...args);
  } catch (error) {
    // Only a damaged database is salvaged: copying does not help against a failing disk.
    const isDamage = error instanceof KvError && storageErrorKind(error.cause) === "corruption";
    if (isDamage) return error;
    throw error;
  }
}

function ownerless(data: string): KvError {
  return new KvError(
    "directory-damaged",
    `${data}: the damaged database does not say which node it belongs to, so it was not salvaged; if it is this node's, start once with --salvage true`,
  );
}

async function checkDamagedLimit(data: string): Promise<void> {
  const kept = await damagedNumbers(data);
  if (kept.length < KEPT_MAX) return;
  throw new KvError(
    "directory-damaged",
    `${data}: ${kept.length} damaged databases are kept already, so this one cannot be salvaged; remove those that you do not need (${DAMAGED}-…) and start the node again`,
  );
}

async function keepDamaged(data: string): Promise<string> {
  const name = `${DAMAGED}-${Math.max(0, ...(await damagedNumbers(data))) + 1}`;
  await rename(join(data, DAMAGED), join(data, name));
  await syncDirectory(data);
  return name;
}

async function damagedNumbers(data: string): Promise<readonly number[]> {
  const names = await readdir(data);
  const numbers = names.map((name) => /^db\.damaged-(\d{1,6})$/.exec(name)?.[1]);
  return numbers.filter((digits) => digits !== undefined).map(Number);
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (hasErrno(error, "ENOENT")) return false;
    throw error;
  }
}
