import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { KvError } from "../../../core/errors.ts";
import { storageErrorKind } from "../../../ports/storage.ts";
import { closeToOthers, makePrivateFolder } from "../files/folders.ts";
import { CheckedStorage } from "./checked-storage.ts";
import {
  DATABASE,
  directoryError,
  refuseIfInUse,
  type DatabaseOptions,
  type DatabaseModules,
} from "./data-directory.ts";
import { LostLogError } from "./integrity/log-replay.ts";
import { checkAtStartup } from "./integrity/startup-check.ts";
import {
  FOUND_AT_STARTUP,
  markForSalvage,
  isMarkedForSalvage,
  hasUnfinishedSalvage,
  beginSalvage,
  finishSalvage,
} from "./salvage/salvage.ts";

/**
 * Opens the database of a data directory. A damaged one is salvaged first (`salvage/salvage.ts`).
 *
 * @throws KvError `directory-in-use`, `directory-damaged`, `directory-refused`, `directory-unusable`, `disk-full`
 */
export async function openDatabase(
  options: DatabaseOptions,
  modules: DatabaseModules,
): Promise<CheckedStorage> {
  try {
    return await openOrSalvage(options, modules);
  } catch (error) {
    throw directoryError(options, error);
  }
}

async function openOrSalvage(
  options: DatabaseOptions,
  modules: DatabaseModules,
): Promise<CheckedStorage> {
  const { data } = options;
  const { telemetry } = modules;
  await makePrivateFolder(data);
  await restrictAccess(options, modules);
  if (!(await hasUnfinishedSalvage(data, modules))) {
    const path = join(data, DATABASE);
    await makePrivateFolder(path);
    await refuseIfInUse(path);
    const isSalvageRequested = options.salvage || (await isMarkedForSalvage(data));
    if (!isSalvageRequested) {
      const opened = await openUnlessDamaged(options, modules);
      if (opened instanceof CheckedStorage) return opened;
      // The files also look inconsistent if another process has opened them during the check.
      await refuseIfInUse(path);
      telemetry.log.error({ damage: opened }, "the database is damaged; it is being salvaged");
      if (!(await isMarkedForSalvage(data))) await markForSalvage(data, FOUND_AT_STARTUP);
    }
    await beginSalvage(data);
  }
  await finishSalvage(options, modules);
  const opened = await openUnlessDamaged(options, modules);
  if (opened instanceof CheckedStorage) return opened;
  throw new KvError(
    "directory-damaged",
    `${data}: the database that was just salvaged is damaged too (${opened}); replace the disk, and keep this directory, which may have the only copy of some writes`,
  );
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

/** @returns the open database, or a description of the damage if it must be salvaged */
async function openUnlessDamaged(
  options: DatabaseOptions,
  modules: DatabaseModules,
): Promise<CheckedStorage | string> {
  const path = join(options.data, DATABASE);
  const check = await checkAtStartup(path, options, modules.telemetry);
  if (check.kind === "damaged") return check.damage;
  try {
    return await CheckedStorage.open(path, { ...options, tables: check }, modules);
  } catch (error) {
    // Only a damaged database is salvaged: copying does not help against a failing disk.
    const isDamage = error instanceof KvError && storageErrorKind(error.cause) === "corruption";
    if (!isDamage) throw error;
    if (error.cause instanceof LostLogError) await markForSalvage(options.data);
    return error.message;
  }
}
