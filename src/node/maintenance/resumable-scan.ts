import { StorageError, type Storage } from "../../ports/storage.ts";
import type { CommitQueue } from "../replica/store/commit-queue.ts";
import { decodeMeta, encodeMeta, metaKey } from "../replica/store/meta.ts";
import type { Worker } from "../background/worker.ts";

/** How often the cursor is saved, and so the most work that a crash repeats. A shorter scan writes nothing. */
export const CHECKPOINT_EVERY_MS = 60_000;

export interface ResumableScanModules {
  readonly commits: Pick<CommitQueue, "put">;
  readonly storage: Pick<Storage, "getMany">;
}

/**
 * Lets a long background scan of the database, such as the scrub, continue after a restart where it was. Its cursor is
 * JSON, and is stored in the data directory, so it is lost or rolled back together with the records. A scan whose
 * cursor changes its shape needs a new name.
 */
export class ResumableScan<Cursor> {
  readonly #key: Uint8Array;
  readonly #worker: Worker;
  readonly #modules: ResumableScanModules;
  #cursor: Cursor | undefined;
  /** Whether the data directory may have a cursor; undefined until it has been read. */
  #isStored: boolean | undefined;

  constructor(name: string, worker: Worker, modules: ResumableScanModules) {
    this.#key = metaKey(`scan/${name}`);
    this.#worker = worker;
    this.#modules = modules;
  }

  /**
   * Runs the rest of the current pass, or a new one from `first`.
   * @param step moves the cursor, in place, past the work that it has completed, and returns whether more is left
   * @param applies whether the cursor of an unfinished pass can still be used
   * @returns the final cursor; undefined if the worker was stopped
   */
  async run(
    first: Cursor,
    step: (cursor: Cursor) => Promise<boolean>,
    applies: (cursor: Cursor) => boolean = () => true,
  ): Promise<Cursor | undefined> {
    const { clock } = this.#worker;
    const unfinished = await this.load();
    const cursor = unfinished !== undefined && applies(unfinished) ? unfinished : first;
    this.#cursor = cursor;
    let savedAt = clock.now();
    while (!this.#worker.isStopped) {
      if (!(await step(cursor))) {
        await this.save(undefined);
        return cursor;
      }
      if (clock.now() - savedAt < CHECKPOINT_EVERY_MS && !this.#worker.isStopped) continue;
      await this.save(cursor);
      savedAt = clock.now();
    }
    return undefined;
  }

  /** The cursor of the unfinished pass. One that cannot be read counts as absent. */
  async load(): Promise<Cursor | undefined> {
    if (this.#isStored === undefined) {
      const [bytes] = await this.#modules.storage.getMany([this.#key]).catch(() => []);
      this.#isStored = bytes !== undefined;
      // The checksum covers the name, so this is what `save` wrote.
      this.#cursor = bytes && (decodeMeta(this.#key, bytes) as Cursor | undefined);
    }
    return this.#cursor;
  }

  /** A failed write, as on a full disk, leaves an earlier cursor, which only repeats work after a restart. */
  async save(cursor: Cursor | undefined): Promise<void> {
    this.#cursor = cursor;
    if (cursor === undefined && this.#isStored === false) return;
    const value = cursor === undefined ? undefined : encodeMeta(this.#key, cursor);
    // Set first, because a write that fails may still have reached the disk.
    this.#isStored = true;
    try {
      await this.#modules.commits.put({ kind: "local", writes: [{ key: this.#key, value }] });
      this.#isStored = cursor !== undefined;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
    }
  }
}
