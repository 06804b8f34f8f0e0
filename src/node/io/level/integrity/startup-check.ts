import { appendFile, readdir, readFile, rm, stat, truncate } from "node:fs/promises";
import { join } from "node:path";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import type { Telemetry } from "../../../../ports/telemetry.ts";
import { exists } from "../../files/exists.ts";
import { sizeOfFiles } from "../../files/size-of-files.ts";
import { filesIn, orDamage } from "../format/files.ts";
import { readManifest, type Manifest } from "../format/manifest.ts";
import { ORDERING } from "../misordered-keys.ts";
import { findTableDamage, HeldTables } from "./held-tables.ts";
import { findLogDamage } from "./log-check.ts";
import { removeSyncWitness } from "./sync-witness.ts";

// Checks LevelDB's files (manifest, logs and tables) before LevelDB opens them. A database that fails is salvaged: its
// readable records are copied into a new one.

/** How many bytes of tables a start verifies. The others are verified in the background. */
const STARTUP_BYTES_MAX = 256 * 1024 * 1024;
/** A file whose size is the number of consecutive runs that crashed before they had verified all tables. */
const UNVERIFIED_RUNS = "UNVERIFIED";
/** After this many, a damaged table may be what makes LevelDB abort, so a start verifies all tables. */
const UNVERIFIED_RUNS_MAX = 2;

export interface StartupCheckOptions {
  readonly startupCheckBytesMax?: number;
}

export interface CheckedTables {
  /** The names of the live tables, by number. */
  readonly live: ReadonlyMap<number, string>;
  /** The numbers of those that are left for the background. */
  readonly unverified: readonly number[];
}

export type StartupCheck =
  | { readonly kind: "damaged"; readonly damage: string }
  | ({ readonly kind: "passed" } & CheckedTables);

/**
 * Checks a database that no process has open. LevelDB must not open one that fails: it would delete the evidence, serve
 * wrong data, or abort the process. The check also removes harmless remains of a crash, such as a torn manifest record.
 */
export async function checkAtStartup(
  database: string,
  { startupCheckBytesMax = STARTUP_BYTES_MAX }: StartupCheckOptions,
  { log }: Telemetry,
): Promise<StartupCheck> {
  await undoInterruptedCreation(database);
  if (await isYetToBeCreated(database)) {
    // A new database reuses log numbers, so an old witness would mislead.
    await removeSyncWitness(database);
    return { kind: "passed", live: new Map(), unverified: [] };
  }
  const manifest = await orDamage(readManifest(database));
  if (manifest instanceof DecodeError) return damaged(`the manifest: ${manifest.message}`);
  const tables = await liveTables(database, manifest);
  if (typeof tables === "string") return damaged(tables);
  // A compaction gives damaged input new, valid checksums, so hard links hold its input tables until they are verified.
  // `releaseDeleted` verifies and frees those that LevelDB no longer uses, and returns any damage that it finds.
  const held = await HeldTables.open(database);
  const logDamage = await findLogDamage(database, manifest);
  if (logDamage !== undefined) return damaged(logDamage);
  const heldDamage = await held.releaseDeleted(manifest);
  if (heldDamage !== undefined) return damaged(heldDamage);

  // The last run was stopped before LevelDB opened, so no table made it crash.
  if (await exists(join(database, ORDERING))) await resetUnverifiedRuns(database);
  const isCrashLoop = (await sizeOfFiles(database, [UNVERIFIED_RUNS])) >= UNVERIFIED_RUNS_MAX;
  if (isCrashLoop)
    log.warn({}, "the last runs crashed early; verifying all tables before the start");
  let budget = isCrashLoop ? Infinity : startupCheckBytesMax;
  const unverified: number[] = [];
  for (const { number, name, bytes } of tables) {
    budget -= bytes;
    if (budget < 0) {
      unverified.push(number);
      continue;
    }
    const damage = await findTableDamage(database, name);
    if (damage !== undefined) return damaged(damage);
  }
  // The manifest may end in a torn record. All files that the records before it name still exist, so LevelDB never
  // acted on it. Cut it off, because LevelDB may refuse to skip it.
  if (manifest.tornAt !== undefined) await truncate(manifest.path, manifest.tornAt);
  if (unverified.length === 0) await resetUnverifiedRuns(database);
  // Count this run as a crash in advance; `resetUnverifiedRuns` takes that back. A failure is ignored: on a full disk,
  // LevelDB reports the problem next.
  else await appendFile(join(database, UNVERIFIED_RUNS), ".").catch(() => {});
  const live = new Map(tables.map(({ number, name }) => [number, name]));
  return { kind: "passed", live, unverified };
}

/** Call this when all tables have been verified, or the node stops cleanly. */
export function resetUnverifiedRuns(database: string): Promise<void> {
  return rm(join(database, UNVERIFIED_RUNS), { force: true });
}

/**
 * Whether a database that is about to be salvaged still has every fsynced write, because only `CURRENT` or the end of
 * the manifest is damaged, or nothing is. Any doubt counts as a loss. For example, a table that the intact part of the
 * manifest names may be missing because a later record replaced it, but it may also be lost. And without a manifest,
 * nothing shows whether a table is missing.
 */
export async function hasAllWrites(database: string): Promise<boolean> {
  const manifest = await findManifest(database);
  if (manifest === undefined) return false;
  if ((await findLogDamage(database, manifest)) !== undefined) return false;
  // A damaged input of a past compaction is a loss too, even if a crash has kept LevelDB from deleting it.
  const held = await HeldTables.open(database);
  if ((await held.releaseDeleted(manifest)) !== undefined) return false;
  const tables = await filesIn(database, "table");
  for (const [number, bytes] of manifest.tables) {
    const name = tables.get(number);
    if (name === undefined || (await stat(join(database, name))).size !== bytes) return false;
    if ((await findTableDamage(database, name)) !== undefined) return false;
  }
  return true;
}

/** The manifest that `CURRENT` names, or else the newest readable one. */
async function findManifest(database: string): Promise<Manifest | undefined> {
  const names = (await readdir(database)).filter((name) => /^MANIFEST-\d+$/.test(name));
  const newestFirst = names.toSorted((a, b) => b.localeCompare(a, "en", { numeric: true }));
  // With undefined, `readManifest` follows `CURRENT`.
  for (const name of [undefined, ...newestFirst]) {
    const manifest = await orDamage(readManifest(database, name));
    if (!(manifest instanceof DecodeError)) return manifest;
  }
  return undefined;
}

function damaged(damage: string): StartupCheck {
  return { kind: "damaged", damage };
}

/**
 * LevelDB does not fsync its first manifest, so a power cut can leave `CURRENT` naming an empty file. The first open
 * replaces that manifest before it accepts a write. So if `CURRENT` still names it, and no table or log has content,
 * nothing was ever stored.
 */
async function undoInterruptedCreation(database: string): Promise<void> {
  const current = await readFile(join(database, "CURRENT"), "latin1").catch(() => "");
  if (current !== "MANIFEST-000001\n" || (await filesIn(database, "table")).size > 0) return;
  const logs = [...(await filesIn(database, "log")).values()];
  if ((await sizeOfFiles(database, logs)) > 0) return;
  for (const name of [...logs, "CURRENT"]) await rm(join(database, name));
}

/** LevelDB writes no table or log before `CURRENT` exists. */
async function isYetToBeCreated(database: string): Promise<boolean> {
  if ((await readdir(database)).includes("CURRENT")) return false;
  return (await filesIn(database, "table")).size + (await filesIn(database, "log")).size === 0;
}

interface LiveTable {
  readonly number: number;
  readonly name: string;
  readonly bytes: number;
  readonly modifiedMs: number;
}

/**
 * The last modified come first: those that a power cut or another program may have damaged.
 * @returns a description of the damage if a table is missing or has the wrong size
 */
async function liveTables(
  database: string,
  manifest: Manifest,
): Promise<readonly LiveTable[] | string> {
  const names = await filesIn(database, "table");
  const tables: LiveTable[] = [];
  for (const [number, bytes] of manifest.tables) {
    const name = names.get(number);
    if (name === undefined) return `table ${number} is missing, or the manifest is truncated`;
    const { size, mtimeMs } = await stat(join(database, name));
    if (size !== bytes) return `${name}: the file has ${size} bytes instead of ${bytes}`;
    tables.push({ number, name, bytes, modifiedMs: mtimeMs });
  }
  return tables.toSorted((a, b) => b.modifiedMs - a.modifiedMs);
}
