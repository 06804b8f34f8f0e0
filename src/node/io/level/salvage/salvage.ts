import { readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { hasCode, KvError } from "../../../../core/errors.ts";
import type { Storage, StorageReader } from "../../../../ports/storage.ts";
import { exists } from "../../files/exists.ts";
import { syncDirectory } from "../../files/sync-directory.ts";
import {
  DATABASE,
  directoryError,
  ownerOf,
  refuseIfInUse,
  type DatabaseOptions,
  type DatabaseModules,
} from "../data-directory.ts";
import { checkAtStartup, hasAllWrites } from "../integrity/startup-check.ts";
import type { StorageLimits } from "../level-options.ts";
import { diskUsageAt, LevelStorage } from "../level-storage.ts";
import { COPY_SPACE_FACTOR, spaceAdvice } from "../salvage-space.ts";
import { SalvageReader } from "./salvage-reader.ts";
import { TableRelease } from "./table-release.ts";

// The salvage of a damaged database: what can be read is copied into a new one,
// and the damaged one is set aside. If the disk has no room for both, the old tables are freed as they are copied; see
// `TableRelease`. If a start is interrupted, the next one resumes at the interrupted step:
//
// 1. Rename `db` to `db.damaged`.
// 2. Copy its records to `db.salvaging`, or to `db.moved` if tables are freed.
// 3. Rename the copy to `db`.
// 4. Remove the marker file that asked for the salvage.
// 5. Rename `db.damaged` to `db.damaged-N`.
//
// What must hold: a salvage deletes no last copy of a record, wherever it is interrupted. The other replicas may be
// damaged too, or there may be none. So the damaged database is kept, and an unfinished new one is deleted only while
// the damaged one still has all its tables. Once a table has been freed, `db.moved` has the only copy of its records:
// deleting it after a crash, to start again, would lose them.

/**
 * A file beside the database: as long as it exists, the database must be salvaged before it is used. Its content is:
 *
 * - "startup": the startup check found the damage, so it is visible in the database's files.
 * - empty: it was found after LevelDB had opened, and may have left no trace in the files.
 * - "in parts": release 0.7.0 asked for its own kind of salvage.
 */
const MARKER = "salvage";
export const FOUND_AT_STARTUP = "startup";
/** During a salvage: the damaged database, and the new one until it is complete. */
const DAMAGED = "db.damaged";
const UNFINISHED = "db.salvaging";
/**
 * Replaces {@link UNFINISHED} if the salvage frees the old tables as it goes. It may then have the only copy of their
 * records, so it needs another name: every Quorate release deletes a leftover `db.salvaging`.
 */
const MOVED = "db.moved";
/** What an interrupted salvage of release 0.7.0 or earlier may have left behind. */
const PARTS = "db.parts";
/** How many damaged databases are kept, as `db.damaged-1` and so on. When there are that many, no salvage begins. */
const KEPT_MAX = 8;

/** Makes the next start salvage the database before it uses it. */
export async function markForSalvage(data: string, content = ""): Promise<void> {
  await writeFile(join(data, MARKER), content, { flush: true });
  await syncDirectory(data);
}

export function isMarkedForSalvage(data: string): Promise<boolean> {
  return exists(join(data, MARKER));
}

/** Tidies up after an interrupted salvage. @returns whether it must be resumed with {@link finishSalvage} */
export async function hasUnfinishedSalvage(
  data: string,
  modules: DatabaseModules,
): Promise<boolean> {
  const has = (name: string): Promise<boolean> => exists(join(data, name));
  // It was interrupted after step 3.
  if ((await has(DAMAGED)) && (await has(DATABASE))) await completeSalvage(data);
  if (!(await has(DAMAGED)) && (await has(MOVED))) await recoverOrphanedCopy(data, modules);
  return has(DAMAGED);
}

/** Step 1. */
export async function beginSalvage(data: string): Promise<void> {
  await refuseIfTooManyKept(data);
  await rename(join(data, DATABASE), join(data, DAMAGED));
  await syncDirectory(data);
}

/** Steps 2 to 5. */
export async function finishSalvage(
  options: DatabaseOptions,
  modules: DatabaseModules,
): Promise<void> {
  const { data } = options;
  const { name, count } = await salvage(options, modules);
  await rename(join(data, name), join(data, DATABASE));
  const setAside = await completeSalvage(data);
  modules.telemetry.log.warn({ ...count, setAside }, "the database was salvaged");
}

/**
 * Call this once the new database has its final name. The marker must last until then: it may be the only evidence of a
 * loss, which a repeated salvage would need.
 * @returns the new name of the damaged database
 */
async function completeSalvage(data: string): Promise<string> {
  // If only the last rename survived a power cut, the node would start with an empty database.
  await syncDirectory(data);
  await rm(join(data, MARKER), { force: true });
  return setAsideAsDamaged(data);
}

/** Handles a `db.moved` without its source, `db.damaged`. It may have the only copy of some records. */
async function recoverOrphanedCopy(data: string, { telemetry }: DatabaseModules): Promise<void> {
  const path = join(data, DATABASE);
  await refuseIfInUse(path);
  if (await TableRelease.hasBegun(path)) {
    // `db` is the source, because a salvage has begun to free its tables. This happens after a downgrade: the earlier
    // release fails to salvage `db.damaged`, and renames it to `db`.
    await rename(path, join(data, DAMAGED));
  } else if (await exists(path)) {
    // Another database has taken the source's place, so the salvage cannot resume.
    const setAside = await setAsideAsDamaged(data, MOVED);
    telemetry.log.warn({ setAside }, "the records of an abandoned salvage were set aside");
  } else {
    // Only the partial copy is left, so it becomes the database.
    // `copyRecords` writes a data-loss entry before the first record, so the node will know that it is incomplete.
    telemetry.log.error({}, `${DAMAGED} is gone; only the records that were salvaged remain`);
    await rename(join(data, MOVED), path);
    await rm(join(data, MARKER), { force: true });
  }
  await syncDirectory(data);
}

/**
 * Makes the new database. If that fails while the damaged one certainly still has all its tables, the new one is
 * removed and the damaged one gets its old name back. Otherwise both stay, and the next start resumes.
 */
async function salvage(
  options: DatabaseOptions,
  modules: DatabaseModules,
): Promise<{ name: string; count: object }> {
  const { data } = options;
  const damaged = join(data, DAMAGED);
  // Another process that is salvaging this directory has the new database open.
  for (const name of [UNFINISHED, MOVED]) await refuseIfInUse(join(data, name));
  await rm(join(data, UNFINISHED), { recursive: true, force: true });
  await rm(join(data, PARTS), { recursive: true, force: true });
  // Empty the marker, in case it says "in parts". After a downgrade, 0.7.0 would run that salvage, which ignores the
  // seal by which `TableRelease` keeps earlier releases from using a database with freed tables.
  if (!(await isDamageVisibleInFiles(data))) await markForSalvage(data);
  const isResumed = await exists(join(data, MOVED));
  const name = isResumed || (await isShortOfSpace(options, modules)) ? MOVED : UNFINISHED;
  const freesTables = name === MOVED;
  let tableRelease: TableRelease | undefined;
  try {
    if (isResumed) await refuseIfCopyDamaged(data, modules);
    // A new salvage discards the progress that an earlier one recorded, because that describes another copy.
    else await TableRelease.reset(damaged);
    // LevelDB's write buffers are sized to fit in `diskFreeBytesMin`, but less than that may be free here. With 0, they
    // are sized from the actual free space.
    const limits = freesTables ? { ...options, diskFreeBytesMin: 0 } : options;
    const count = await withNewDatabase(join(data, name), limits, async (to) => {
      // The new database must not lose its name in a power cut.
      await syncDirectory(data);
      const from = await SalvageReader.open(damaged);
      try {
        await checkOwner(from, options, modules);
        // A resumed salvage may have freed tables, so a loss cannot be ruled out. On a failing disk, a file that `from`
        // could not read may be readable a moment later, so the check of the files is not enough.
        const hasEveryWrite =
          !isResumed && !from.hasUnreadableFile && (await filesHaveAllWrites(data));
        if (freesTables) tableRelease = await TableRelease.open(damaged, from);
        return await modules.copyRecords({
          from,
          to,
          isIncomplete: from.isIncomplete,
          hasAllWrites: hasEveryWrite,
          progress: tableRelease,
        });
      } finally {
        await from.close();
      }
    });
    if (tableRelease === undefined) return { name, count };
    return { name, count: { ...count, freedTables: tableRelease.freedTables } };
  } catch (error) {
    // Another process began to salvage at the same moment. Leave the damaged database and the copy to it.
    if (hasCode(error, "directory-in-use")) throw error;
    const hasFreed = tableRelease !== undefined && tableRelease.freedTables > 0;
    if (isResumed || hasFreed || (await TableRelease.hasBegun(damaged))) {
      modules.telemetry.log.error(
        { data },
        `the salvage is incomplete, and the next start resumes it; do not delete ${DAMAGED} or ${MOVED}, which each have part of the records`,
      );
      throw await withSpaceAdvice(directoryError(options, error), damaged);
    }
    // No table was freed, so undo the salvage. The copy is renamed before it is removed: after a crash, the next start
    // would otherwise resume with a half-deleted `db.moved`.
    if (await exists(join(data, MOVED))) await rename(join(data, MOVED), join(data, UNFINISHED));
    await rm(join(data, UNFINISHED), { recursive: true, force: true });
    await rename(damaged, join(data, DATABASE));
    await syncDirectory(data);
    throw await withSpaceAdvice(directoryError(options, error), join(data, DATABASE));
  }
}

async function isShortOfSpace(
  { data, diskFreeBytesMin = 0 }: DatabaseOptions,
  { telemetry }: DatabaseModules,
): Promise<boolean> {
  const { freeBytes, databaseBytes } = await diskUsageAt(join(data, DAMAGED));
  const neededBytes = Math.ceil(COPY_SPACE_FACTOR * databaseBytes) + diskFreeBytesMin;
  if (freeBytes >= neededBytes) return false;
  telemetry.log.warn(
    { freeBytes, neededBytes },
    "there is no room for a second copy of the database; intact tables are deleted once they are copied, and damaged ones are kept",
  );
  return true;
}

async function refuseIfCopyDamaged(data: string, { telemetry }: DatabaseModules): Promise<void> {
  const all = { startupCheckBytesMax: Infinity };
  const check = await checkAtStartup(join(data, MOVED), all, telemetry);
  if (check.kind === "passed") return;
  throw new KvError(
    "directory-damaged",
    `${data}: ${MOVED}, the new database of an interrupted salvage, is damaged too (${check.damage}); replace the disk, and keep this directory until the node has resynced`,
  );
}

async function withNewDatabase<T>(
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

/** Records of another cluster must not be merged into this one. */
async function checkOwner(
  from: StorageReader,
  { data, owner, salvage: isForced }: DatabaseOptions,
  { ownership }: DatabaseModules,
): Promise<void> {
  const isOwn = (await ownership(from)) === "own" || (await ownerOf(join(data, DAMAGED))) === owner;
  if (isOwn || isForced) return;
  throw new KvError(
    "directory-damaged",
    `${data}: the damaged database does not say which node it belongs to, so it was not salvaged; if it is this node's, start once with --salvage true`,
  );
}

async function filesHaveAllWrites(data: string): Promise<boolean> {
  return (await isDamageVisibleInFiles(data)) && hasAllWrites(join(data, DAMAGED));
}

/** Whether the files can be trusted to show all damage: the startup check found it, or `--salvage` left no marker. */
async function isDamageVisibleInFiles(data: string): Promise<boolean> {
  const marker = join(data, MARKER);
  return !(await exists(marker)) || (await readFile(marker, "utf8")) === FOUND_AT_STARTUP;
}

async function withSpaceAdvice(error: unknown, source: string): Promise<unknown> {
  if (!hasCode(error, "disk-full")) return error;
  const detail = `${error.message}; ${await spaceAdvice(source)}`;
  return new KvError("disk-full", detail, {}, { cause: error.cause });
}

async function refuseIfTooManyKept(data: string): Promise<void> {
  const kept = await damagedNumbers(data);
  if (kept.length < KEPT_MAX) return;
  throw new KvError(
    "directory-damaged",
    `${data}: ${kept.length} damaged databases are kept already, so this one cannot be salvaged; remove those that you do not need (${DAMAGED}-…) and start the node again`,
  );
}

async function setAsideAsDamaged(data: string, folder = DAMAGED): Promise<string> {
  const name = `${DAMAGED}-${Math.max(0, ...(await damagedNumbers(data))) + 1}`;
  await rename(join(data, folder), join(data, name));
  await syncDirectory(data);
  return name;
}

async function damagedNumbers(data: string): Promise<readonly number[]> {
  const names = await readdir(data);
  const numbers = names.map((name) => /^db\.damaged-(\d{1,6})$/.exec(name)?.[1]);
  return numbers.filter((digits) => digits !== undefined).map(Number);
}
