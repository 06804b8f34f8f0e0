import { open, readdir, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import type { JobModules } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";
import { TABLE_OR_LOG } from "./level-options.ts";

/** The newest files are held. They include the logs and the tables of level 0, which are by far the largest. */
export const HELD_FILES_MAX = 128;
const POLL_MS = 500;
/** Files are held for this many polls after each {@link ACTIVE_BYTES} written, so an idle node has no timer. */
const ACTIVE_POLLS = 60;
const ACTIVE_BYTES = 4 * 1024 * 1024;

/**
 * Moves the cost of deleting files out of LevelDB's mutex. LevelDB blocks all reads and writes while it deletes a
 * compaction's input, and a file system can take a second to free that much. Deleting an open file is instant, so this
 * class keeps the files open, and frees their space by closing them in the thread pool.
 */
export class FileReaper extends Worker {
  readonly #path: string;
  readonly #openFiles = new Map<string, FileHandle>();
  #writtenBytes = 0;
  #pollsLeft = 0;

  constructor(path: string, modules: JobModules) {
    super(modules, { name: "file-reaper", run: () => this.#poll() });
    this.#path = path;
  }

  /** Call this after each write to the database. Compactions follow writes, so these start the polling. */
  written(bytes: number): void {
    this.#writtenBytes += bytes;
    if (this.#writtenBytes < ACTIVE_BYTES) return;
    this.#writtenBytes = 0;
    this.#pollsLeft = ACTIVE_POLLS;
    if (!this.isPending) this.wake();
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#keepOpenOnly(new Set());
  }

  /** Errors are harmless: a file that is not held only takes LevelDB longer to delete. */
  async #poll(): Promise<number> {
    const isActive = this.#pollsLeft > 0;
    this.#pollsLeft -= 1;
    const names = isActive
      ? await readdir(this.#path).catch((error: unknown) => this.noteFailure(error))
      : [];
    const files = (names ?? []).filter((name) => TABLE_OR_LOG.test(name));
    files.sort((a, b) => Number.parseInt(b, 10) - Number.parseInt(a, 10));
    await this.#keepOpenOnly(new Set(files.slice(0, HELD_FILES_MAX)));
    return this.#pollsLeft >= 0 ? POLL_MS : Infinity;
  }

  /** Handles one file at a time, because LevelDB's reads and writes share the thread pool. */
  async #keepOpenOnly(names: ReadonlySet<string>): Promise<void> {
    for (const [name, file] of this.#openFiles) {
      if (names.has(name)) continue;
      this.#openFiles.delete(name);
      await file.close().catch(() => {});
    }
    for (const name of names) {
      if (this.#openFiles.has(name)) continue;
      const file = await open(join(this.#path, name), "r").catch(() => undefined);
      if (file !== undefined) this.#openFiles.set(name, file);
    }
  }
}
