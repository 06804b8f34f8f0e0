import { DecodeError } from "../../../core/encoding/codec.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Rng } from "../../../ports/rng.ts";
import {
  StorageError,
  storageErrorKind,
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
import { ClientLoad } from "../../background/client-load.ts";
import { Worker } from "../../background/worker.ts";
import { SerialQueue } from "../../background/serial-queue.ts";
import { systemClock } from "../system-clock.ts";
import { systemRng } from "../system-rng.ts";
import { orDamage } from "./format/files.ts";
import { readManifest } from "./format/manifest.ts";
import { findLogDamage } from "./integrity/log-check.ts";
import { LostLogError } from "./integrity/log-replay.ts";
import type { CheckedTables } from "./integrity/startup-check.ts";
import { SyncWitness } from "./integrity/sync-witness.ts";
import { TableVerifier } from "./integrity/table-verifier.ts";
import { storageError } from "./level-errors.ts";
import type { StorageLimits } from "./level-options.ts";
import type { LevelStats } from "./level-stats.ts";
import { LevelStorage } from "./level-storage.ts";
import type { StorageSpace } from "../../../core/limits/free-space.ts";

/** The minimum delay from a write to the check of whether the database must be reopened. */
export const GROWTH_CHECK_MS = 60_000;
/** Replicas reach a size at about the same time. Each adds a random part of this, to spread their reopens. */
export const GROWTH_JITTER_MS = 240_000;

export interface CheckedStorageModules {
  readonly clock?: Clock;
  readonly rng?: Pick<Rng, "fraction">;
  readonly telemetry: Telemetry;
  /**
   * Called once if the open database turns out to be damaged, or cannot be reopened after it has grown. It then rejects
   * all reads and writes.
   */
  readonly onDamage?: (error: StorageError) => void;
}

interface Parts {
  readonly clientLoad: ClientLoad;
  readonly level: LevelStorage;
  readonly verifier: TableVerifier;
  readonly witness: SyncWitness;
}

/**
 * The storage of a running node: `LevelStorage` plus the integrity checks that LevelDB lacks, for a database that has
 * passed `checkAtStartup`. LevelDB silently skips damaged log records, and does not verify the tables that it reads, so
 * damage could drop an acknowledged write unnoticed. `SyncWitness` records how much of the log was fsynced, and
 * `TableVerifier` checks the tables in the background. Once a check finds damage, every read and write fails.
 *
 * It also reopens a database that has grown, because only that lets LevelDB switch to larger tables, and replace
 * its `LOG` and manifest.
 */
export class CheckedStorage implements Storage {
  readonly #path: string;
  readonly #modules: CheckedStorageModules;
  /** Slows the verifier down while clients are busy. Only `getMany` reports load, since a write begins with a read. */
  readonly #clientLoad: ClientLoad;
  readonly #level: LevelStorage;
  readonly #verifier: TableVerifier;
  readonly #witness: SyncWitness;
  /** The background job that reopens the database if it has grown. Writes wake it. */
  readonly #growthCheck: Worker;
  /** Random, but chosen only once. If each write chose again, the shortest delay would win on every replica. */
  readonly #growthCheckMs: number;
  /** The witness and the check of the logs rely on one batch at a time. */
  readonly #writeQueue = new SerialQueue();
  /**
   * After a failed batch, an fsync no longer makes the log readable up to its end. So the witness must not record any
   * more of it, until a reopen begins a new log.
   */
  #isLogTorn = false;
  /** Once set, every read and write fails with this error. */
  #fatalError: StorageError | undefined;

  private constructor(path: string, parts: Parts, modules: CheckedStorageModules) {
    this.#path = path;
    this.#modules = modules;
    this.#clientLoad = parts.clientLoad;
    this.#level = parts.level;
    this.#verifier = parts.verifier;
    this.#witness = parts.witness;
    const { rng = systemRng() } = modules;
    this.#growthCheckMs = GROWTH_CHECK_MS + Math.floor(rng.fraction() * GROWTH_JITTER_MS);
    const jobModules = { clock: modules.clock ?? systemClock, telemetry: modules.telemetry };
    this.#growthCheck = new Worker(jobModules, {
      name: "database-reopen",
      run: () =>
        this.#level.reopenIfGrown(() => this.#writeQueue.run(() => this.#reopenForGrowth())),
      onError: (err) =>
        modules.telemetry.log.warn({ err }, "could not reopen the database, which has grown"),
    });
  }

  /** @throws KvError as `LevelStorage.open` does */
  static async open(
    path: string,
    options: StorageLimits & { readonly tables: CheckedTables },
    modules: CheckedStorageModules,
  ): Promise<CheckedStorage> {
    const { clock = systemClock, telemetry } = modules;
    // `storage` is assigned below, before `verifier.start` lets the verifier report anything.
    const onDamage = (damage: string): void => storage.#failAsCorrupt(damage);
    const clientLoad = new ClientLoad(clock);
    const verifier = await TableVerifier.open(path, options.tables, {
      clientLoad,
      clock,
      telemetry,
      onDamage,
    });
    const level = await LevelStorage.open(path, options, modules);
    const witness = await SyncWitness.open(path, (err) =>
      telemetry.log.warn({ err }, "damage to the end of the write-ahead log cannot be detected"),
    );
    const storage = new CheckedStorage(path, { clientLoad, level, verifier, witness }, modules);
    verifier.start(options.tables);
    return storage;
  }

  getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    if (this.#fatalError !== undefined) return Promise.reject(this.#fatalError);
    this.#clientLoad.onRequest(keys.length);
    return this.#level.getMany(keys).catch((error: unknown) => {
      if (storageErrorKind(error) === "corruption") this.#verifier.verifyUrgently();
      throw error;
    });
  }

  /** Whether a scan has skipped unreadable data. Unlike `#fatalError`, that alone does not stop reads and writes. */
  get isDamaged(): boolean {
    return this.#level.isDamaged;
  }

  scan(range: ScanRange, bounds: ScanBounds): Promise<StoragePage> {
    return this.#runScan(() => this.#level.scan(range, bounds));
  }

  scanKeys(range: ScanRange, keysMax: number): Promise<KeyPage> {
    return this.#runScan(() => this.#level.scanKeys(range, keysMax));
  }

  async #runScan<T extends { readonly damaged: boolean }>(scan: () => Promise<T>): Promise<T> {
    if (this.#fatalError !== undefined) throw this.#fatalError;
    const page = await scan();
    if (page.damaged) this.#verifier.verifyUrgently();
    return page;
  }

  batch(writes: readonly StorageWrite[], options: BatchOptions): Promise<void> {
    return this.#writeQueue.run(async () => {
      if (this.#fatalError !== undefined) throw this.#fatalError;
      try {
        await this.#level.batch(writes, options);
        if (!this.#isLogTorn) await this.#witness.written(options);
      } catch (error) {
        this.#isLogTorn = true;
        throw storageError(error);
      }
      this.#growthCheck.wake(this.#growthCheckMs);
    });
  }

  flush(): Promise<void> {
    return this.#level.flush();
  }

  space(): Promise<StorageSpace> {
    return this.#level.space();
  }

  sizeBytes(): Promise<number> {
    return this.#level.sizeBytes();
  }

  compact(request: CompactRequest): Promise<string | undefined> {
    if (this.#fatalError !== undefined) return Promise.reject(this.#fatalError);
    return this.#level.compact(request);
  }

  stats(): LevelStats {
    return this.#level.stats();
  }

  reopen(): Promise<void> {
    return this.#writeQueue.run(() => this.#checkLogsAndReopen());
  }

  async close(): Promise<void> {
    await this.#growthCheck.close();
    return this.#writeQueue.run(async () => {
      await this.#level.close();
      await this.#verifier.close();
      await this.#witness.close();
    });
  }

  /** LevelDB replays its logs as at a start, so they are checked as at a start. */
  async #checkLogsAndReopen(): Promise<void> {
    try {
      await this.#verifier.prepareReopen();
      // LevelDB is still running, and deletes a log when a flush completes, which can look like damage. So check again
      // until there is no finding, or the same one twice in a row.
      let previous: string | undefined;
      let damage = await this.#findLogDamage();
      while (damage !== undefined && damage !== previous) {
        previous = damage;
        damage = await this.#findLogDamage();
      }
      if (damage !== undefined) this.#failAsCorrupt(damage);
    } catch (error) {
      throw storageError(error);
    }
    if (this.#fatalError !== undefined) throw this.#fatalError;
    await this.#level.reopen().catch((error: unknown) => {
      if (error instanceof LostLogError) this.#failWith(error);
      throw error;
    });
    this.#isLogTorn = false;
  }

  /** Runs in the queue of writes, so that a failure ends the storage before the next write can be acknowledged. */
  async #reopenForGrowth(): Promise<void> {
    if (this.#growthCheck.isStopped) return;
    try {
      await this.#checkLogsAndReopen();
    } catch (error) {
      // A reopen that failed after closing LevelDB is fatal: a power cut could then lose even fsynced writes.
      if (!this.#level.isUsable) this.#failWith(storageError(error));
      throw error;
    }
    this.#modules.telemetry.log.info(
      {},
      "the database has grown, and was reopened to adjust its table size and shorten its manifest",
    );
  }

  async #findLogDamage(): Promise<string | undefined> {
    const manifest = await orDamage(readManifest(this.#path));
    if (manifest instanceof DecodeError) return `the manifest: ${manifest.message}`;
    return findLogDamage(this.#path, manifest);
  }

  #failAsCorrupt(damage: string): void {
    this.#failWith(new StorageError("corruption", damage));
  }

  #failWith(error: StorageError): void {
    if (this.#fatalError !== undefined) return;
    this.#fatalError = error;
    this.#growthCheck.stop();
    this.#modules.onDamage?.(error);
  }
}
