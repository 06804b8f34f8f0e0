import { join } from "node:path";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import type { BaseModules } from "../../../../ports/base-modules.ts";
import type { Instant } from "../../../../ports/clock.ts";
import type { ClientLoad } from "../../../background/client-load.ts";
import { Pacer } from "../../../background/pacer.ts";
import { Worker } from "../../../background/worker.ts";
import { SerialQueue } from "../../../background/serial-queue.ts";
import { filesIn, orDamage } from "../format/files.ts";
import { readManifest } from "../format/manifest.ts";
import { TableFile } from "../format/table-file.ts";
import { findTableDamage, HeldTables } from "./held-tables.ts";
import { resetUnverifiedRuns, type CheckedTables } from "./startup-check.ts";

const MiB = 1024 * 1024;
const POLL_MS = 1_000;
/**
 * A table is held (hard-linked, so that it can be verified after its deletion) from this age on. A younger one is still
 * in the page cache, out of the reach of disk faults. Most compactions read only those, and need no verification.
 */
export const HOLD_AFTER_MS = 60_000;
export const PASS_EVERY_MS = 3_600_000;
/** The read rate of a pass. */
const BYTES_PER_SECOND = { urgent: 128 * MiB, routine: 4 * MiB } as const;

/**
 * Why a pass runs: its hourly turn, tables that the startup check had no time for, or a read that met corruption. All
 * but a routine one are urgent.
 */
type Urgency = "routine" | "unverified" | "corruption";

interface TableVerifierModules extends BaseModules {
  readonly clientLoad?: Pick<ClientLoad, "checkBusy">;
  /** Called at most once. */
  readonly onDamage: (damage: string) => void;
}

/**
 * Verifies the checksums of LevelDB's table files in the background, because LevelDB reads them unverified, and a
 * damaged block can hide a key or expose an older version. It runs two jobs:
 *
 * - A pass over all tables, every hour and when a read has met corruption. The check before LevelDB opens the database
 *   (`startup-check.ts`) verifies only the first 256 MiB of tables, so a pass over the rest follows it at once.
 * - A poll that keeps a hard link to each table (`HeldTables`), and verifies the table once more after a compaction has
 *   deleted it. The compaction's output has new, valid checksums, so only its input can show the damage.
 */
export class TableVerifier {
  readonly #database: string;
  readonly #modules: TableVerifierModules;
  readonly #held: HeldTables;
  readonly #poller: Worker;
  readonly #passes: Worker;
  readonly #pacer: Pacer;
  readonly #pollQueue = new SerialQueue();
  /** When each table that is not held yet was first seen. */
  #seenAt = new Map<number, Instant>();
  /** The tables that the startup check has left for the first pass; undefined if the next pass covers all tables. */
  #unverified: readonly number[] | undefined;
  #lastUrgentAt = -Infinity;
  /** The urgency of the running pass, which sets its read rate. */
  #urgency: Urgency = "routine";
  #nextUrgency: Urgency = "routine";
  #hasReportedDamage = false;
  #hasWarned = false;

  private constructor(database: string, held: HeldTables, modules: TableVerifierModules) {
    this.#database = database;
    this.#modules = modules;
    this.#held = held;
    const onError = (error: unknown): void => this.#warnOnce(error);
    this.#poller = new Worker(modules, {
      name: "table-links",
      run: () => this.#pollQueue.run(() => this.#poll()),
      everyMs: POLL_MS,
      onError,
    });
    this.#passes = new Worker(modules, {
      name: "table-check",
      run: () => this.#runPass(),
      everyMs: PASS_EVERY_MS,
      onError,
    });
    this.#pacer = new Pacer(this.#passes, {
      // Once a read has met corruption, finding it matters more than latency.
      clientLoad: {
        checkBusy: () => this.#urgency !== "corruption" && modules.clientLoad?.checkBusy() === true,
      },
      isUrgent: () => this.#urgency !== "routine",
      perSecond: () => BYTES_PER_SECOND[this.#urgency === "routine" ? "routine" : "urgent"],
    });
  }

  /** Call this before LevelDB opens the database, because it may begin to compact at once. */
  static async open(
    database: string,
    { live }: CheckedTables,
    modules: TableVerifierModules,
  ): Promise<TableVerifier> {
    const verifier = new TableVerifier(database, await HeldTables.open(database), modules);
    await verifier.#hold(live);
    return verifier;
  }

  /** Starts both jobs, with an immediate pass over the tables that the startup check had no time for. */
  start({ unverified }: CheckedTables): void {
    this.#poller.start();
    this.#passes.start();
    if (unverified.length === 0) return;
    this.#unverified = unverified;
    this.#nextUrgency = "unverified";
    this.#passes.wake();
  }

  /**
   * Verifies all tables soon and quickly, but at most once an hour. Corruption with valid checksums is never found by a
   * pass, and would otherwise trigger one after another.
   */
  verifyUrgently(): void {
    const now = this.#modules.clock.now();
    if (now - this.#lastUrgentAt < PASS_EVERY_MS) return;
    this.#lastUrgentAt = now;
    // Speed up the running pass, if any. It may already be past the corrupt table, so another urgent one follows.
    this.#urgency = "corruption";
    this.#nextUrgency = "corruption";
    this.#passes.wake();
  }

  /**
   * Call this before LevelDB reopens the database. Its recovery reuses the numbers of a failed compaction's output, and
   * overwrites those files under their links too. So this releases the tables that the manifest does not name, and
   * restarts the wait before any table is held.
   */
  prepareReopen(): Promise<void> {
    return this.#pollQueue.run(async () => {
      this.#seenAt.clear();
      const manifest = await orDamage(readManifest(this.#database));
      if (manifest instanceof DecodeError) return;
      this.#reportIfDamaged(await this.#held.releaseDeleted(manifest));
    });
  }

  /** Call this after LevelDB has closed. Removes the links, or a copy of the directory would have each table twice. */
  async close(): Promise<void> {
    await Promise.all([this.#poller.close(), this.#passes.close()]);
    try {
      await this.#pollQueue.run(() => this.#releaseDeleted());
      if (this.#hasReportedDamage) return;
      await this.#held.releaseAll();
      // To detect a crash loop, the startup check counts each start of the node as a crash, until this resets it.
      await resetUnverifiedRuns(this.#database);
    } catch (error) {
      this.#warnOnce(error);
    }
  }

  async #poll(): Promise<void> {
    const now = this.#modules.clock.now();
    const tables = [...(await filesIn(this.#database, "table"))];
    const unheld = tables.filter(([number]) => !this.#held.has(number));
    const seenAt = (number: number): Instant => this.#seenAt.get(number) ?? now;
    this.#seenAt = new Map(unheld.map(([number]) => [number, seenAt(number)]));
    const heldAndPresent = tables.length - unheld.length;
    const hasDeletedTables = heldAndPresent < this.#held.size;
    if (hasDeletedTables) await this.#releaseDeleted();
    for (const [number, name] of unheld) {
      if (now - seenAt(number) < HOLD_AFTER_MS) continue;
      // If the table cannot be held now, the next attempt waits for another `HOLD_AFTER_MS`.
      this.#seenAt.set(number, now);
      if (await isComplete(join(this.#database, name))) await this.#hold([[number, name]]);
    }
  }

  async #releaseDeleted(): Promise<void> {
    this.#reportIfDamaged(await this.#held.releaseDeleted());
  }

  async #hold(tables: Iterable<readonly [number, string]>): Promise<void> {
    try {
      for (const [number, name] of tables) await this.#held.hold(number, name);
    } catch (error) {
      this.#poller.noteFailure(error);
      this.#warnOnce(error);
    }
  }

  async #runPass(): Promise<void> {
    const database = this.#database;
    const onlyTables = this.#unverified;
    this.#urgency = this.#nextUrgency;
    this.#nextUrgency = "routine";
    this.#unverified = undefined;
    // Called as the table is read. Returning false abandons the read.
    const pace = async (bytes: number): Promise<boolean> => {
      await this.#pacer.pace(bytes);
      return !this.#passes.isStopped;
    };
    for (const [number, name] of await filesIn(database, "table")) {
      if (this.#passes.isStopped) return;
      if (onlyTables !== undefined && !onlyTables.includes(number)) continue;
      if ((await findTableDamage(database, name, pace)) === undefined) continue;
      // This may be a false alarm: LevelDB may still have been writing the table, or may no longer use it. So damage is
      // reported only if the table is live and fails a second read.
      if (!(await isLive(database, number))) continue;
      const damage = await findTableDamage(database, name, pace);
      if (await isLive(database, number)) this.#reportIfDamaged(damage);
    }
    // All tables are verified, so a later crash must not count towards the startup check's crash loop detection.
    if (!this.#passes.isStopped) await resetUnverifiedRuns(database);
  }

  #reportIfDamaged(damage: string | undefined): void {
    if (damage === undefined || this.#hasReportedDamage) return;
    this.#hasReportedDamage = true;
    this.#poller.stop();
    this.#passes.stop();
    this.#modules.onDamage(damage);
  }

  #warnOnce(err: unknown): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#modules.telemetry.log.warn({ err }, "some tables cannot be checked for corruption");
  }
}

/** The output of a compaction that has stalled or failed has no index. */
async function isComplete(path: string): Promise<boolean> {
  const table = await orDamage(TableFile.open(path));
  if (table instanceof DecodeError) return false;
  await table.close();
  return true;
}

/** Whether LevelDB still uses the table. If the manifest is unreadable, it counts as live, so no damage is missed. */
async function isLive(database: string, number: number): Promise<boolean> {
  if (!(await filesIn(database, "table")).has(number)) return false;
  const manifest = await orDamage(readManifest(database));
  return manifest instanceof DecodeError || manifest.tables.has(number);
}
