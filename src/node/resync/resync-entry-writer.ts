import type { StorageWrite } from "../../ports/storage.ts";
import type { Directory } from "../store/directory.ts";
import { resyncWrite, type ResyncEntry } from "./resync-entry.ts";

/** `entry` writes the resync entry alone. `new-identity` gives the data directory a new id in the same batch. */
type WriteKind = "entry" | "new-identity";

interface ResyncEntryWriterModules {
  readonly directory: Pick<Directory, "replace">;
  readonly entry: () => ResyncEntry;
  readonly put: (...writes: readonly StorageWrite[]) => Promise<void>;
  /** Called when a write fails, but not again when its retries fail. */
  readonly onFailure: (error: unknown) => void;
}

/**
 * Writes the current resync entry in the background, and remembers a failed write until it is retried. The retry
 * matters: without the entry, this run could commit so much that peers no longer detect the data loss after a restart.
 */
export class ResyncEntryWriter {
  readonly #modules: ResyncEntryWriterModules;
  /** The write to retry; `none` if the entry is on disk or on its way there. */
  #failed: WriteKind | "none" = "none";

  constructor(modules: ResyncEntryWriterModules) {
    this.#modules = modules;
  }

  write(requested: WriteKind): void {
    const { directory, entry, onFailure, put } = this.#modules;
    const isRetry = this.#failed !== "none";
    const kind = this.#includingFailed(requested);
    this.#failed = "none";
    const written =
      kind === "new-identity"
        ? // This waits for a renewal of the directory that is in progress, and writes the entry as it is by then.
          directory.replace([], (writes) => put(...writes, resyncWrite(entry())))
        : put(resyncWrite(entry()));
    written.catch((error: unknown) => {
      this.#failed = this.#includingFailed(kind);
      if (!isRetry) onFailure(error);
    });
  }

  retryFailed(): void {
    if (this.#failed !== "none") this.write(this.#failed);
  }

  /** A new identity that could not be written stays due, whichever write comes next. */
  #includingFailed(kind: WriteKind): WriteKind {
    return this.#failed === "new-identity" ? "new-identity" : kind;
  }
}
