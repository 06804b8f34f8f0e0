import {
  FreeSpace,
  type ScarceResource,
  type DiskShortfall,
  type WriteClass,
  type StorageSpace,
} from "../../../core/limits/free-space.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import { storageErrorKind, type Storage } from "../../../ports/storage.ts";
import { Worker } from "../../background/worker.ts";

export interface SpaceWatchOptions {
  readonly diskFreeBytesMin: number | undefined;
  readonly diskPollMs: number;
}

interface SpaceWatchModules extends BaseModules {
  readonly storage: Storage;
  /** Reopens the storage and resets what depends on it. Retried if it fails for lack of space. */
  readonly recover: () => Promise<void>;
  readonly onStorageError: (error: unknown) => void;
}

/**
 * Decides whether this node's disk can accept writes. It measures the free space every `diskPollMs`. There are two
 * levels of shortage:
 *
 * - `readOnly`: the free space is below a threshold. Client writes are refused, but see `admits` for the rest.
 * - `isFull`: a batch has failed for lack of space, and all writes are refused. LevelDB must be reopened before it is
 *   written to again. It compacts as soon as it opens, so this waits until a compaction fits. It implies `readOnly`.
 */
export class SpaceWatch extends Worker {
  readonly #modules: SpaceWatchModules;
  readonly #freeSpace: FreeSpace;
  #lastMeasured: StorageSpace | undefined;
  #isFull = false;
  #loggedReadOnly = false;
  #isMeasurable = true;

  private constructor(opts: SpaceWatchOptions, modules: SpaceWatchModules) {
    super(modules, { name: "disk-space", run: () => this.#poll(), everyMs: opts.diskPollMs });
    this.#modules = modules;
    this.#freeSpace = new FreeSpace(opts);
  }

  /** Measures once before returning, so that a node on a full disk accepts no write at all. */
  static async open(opts: SpaceWatchOptions, modules: SpaceWatchModules): Promise<SpaceWatch> {
    const watch = new SpaceWatch(opts, modules);
    await watch.#measure();
    return watch;
  }

  /** The last measurement; undefined if none has succeeded. */
  get last(): StorageSpace | undefined {
    return this.#lastMeasured;
  }

  get readOnly(): boolean {
    return this.#isFull || this.#freeSpace.readOnly;
  }

  /** Whether the disk is short of bytes (`space`) or of inodes; undefined if it accepts writes. */
  get scarceResource(): ScarceResource | undefined {
    return this.readOnly ? this.#freeSpace.scarcest : undefined;
  }

  /** A batch failed for lack of space, and the storage has not been reopened since. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** As the disk fills, client writes are refused first. Repairs, deletes and metadata may use some of what is left. */
  admits(write: WriteClass): boolean {
    return !this.#isFull && this.#freeSpace.admits(write);
  }

  /** How many bytes must be freed; undefined if the disk accepts writes, or lacks inodes rather than bytes. */
  get spaceToFree(): DiskShortfall | undefined {
    return this.scarceResource === "space"
      ? this.#freeSpace.bytesToFree({ mustReopen: this.#isFull })
      : undefined;
  }

  /**
   * The most that the next batch may write in large records. `admits` ignores sizes, which suffices only for small ones
   * such as tombstones.
   */
  get largeBytesMax(): number {
    return this.#freeSpace.largeBytesMax;
  }

  /** Accounts for a stored batch until the next measurement. `largeBytes` is what it used of `largeBytesMax`. */
  spent(bytes: number, largeBytes: number): void {
    this.#freeSpace.spent(bytes, largeBytes);
    this.#reportState();
  }

  /** Called when a batch has failed for lack of space. No write is accepted until the storage has been reopened. */
  onDiskFull(error: unknown): void {
    this.#isFull = true;
    this.#modules.telemetry.log.error({ err: error }, "the disk is full");
    this.#reportState();
  }

  async #poll(): Promise<void> {
    await this.#measure();
    if (this.#isFull && this.#freeSpace.mayReopen && !this.isStopped) await this.#recover();
  }

  async #measure(): Promise<void> {
    const { storage, telemetry } = this.#modules;
    try {
      const space = await storage.space();
      this.#freeSpace.measured(space);
      this.#lastMeasured = space;
      telemetry.metrics.diskFree.with().set(space.freeBytes);
      telemetry.metrics.diskSize.with().set(space.totalBytes);
      this.#isMeasurable = true;
    } catch (error) {
      this.noteFailure(error);
      if (this.#isMeasurable) telemetry.log.warn({ err: error }, "free space cannot be measured");
      this.#isMeasurable = false;
    }
    this.#reportState();
  }

  async #recover(): Promise<void> {
    const { recover, telemetry, onStorageError } = this.#modules;
    try {
      await recover();
      this.#freeSpace.reopened();
      this.#isFull = false;
      this.#reportState();
    } catch (error) {
      this.noteFailure(error);
      if (storageErrorKind(error) === "no-space") {
        telemetry.log.warn({ err: error }, "the storage cannot be opened: too little disk space");
        return;
      }
      this.stop();
      onStorageError(error);
    }
  }

  #reportState(): void {
    const { telemetry } = this.#modules;
    telemetry.metrics.readOnly.with().set(this.readOnly ? 1 : 0);
    if (this.readOnly === this.#loggedReadOnly) return;
    this.#loggedReadOnly = this.readOnly;
    if (this.readOnly)
      telemetry.log.warn(
        { lacks: this.scarceResource },
        "the disk is nearly full: the node rejects client writes",
      );
    else telemetry.log.info({}, "the disk has free space again: the node accepts client writes");
  }
}
