import { fieldsOf, isText } from "../../../core/encoding/json-fields.ts";
import type { DirectoryProgress } from "../../../core/resync/directory-history.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import { damagedEntry, metaKey, encodeMeta, decodeMeta } from "../../replica/store/meta.ts";
import { isDirectoryState } from "./directory-state.ts";
import type { Directory } from "../../replica/store/directory.ts";

// The state of a resync is stored as one metadata entry, so that a restart does not take an incomplete partition for a
// complete one.

/**
 * Why partitions are missing. `new`: the data directory was just created, and it is not yet known whether the node had
 * an earlier one. `lost`: a peer remembers a later state of this node than the data directory has.
 */
export type ResyncCause = "new" | "lost";

/** The part of `ResyncState` that survives a restart: which partitions of the data directory are missing, and why. */
export interface ResyncEntry {
  readonly cause: ResyncCause | undefined;
  readonly missing: readonly number[];
  /** The ids of the data directories that this one replaces. Peers may remember them for a long time. */
  readonly predecessors: readonly string[];
  /** Set from a start with `--accept-data-loss` until this resync ends. Releases up to 0.7.0 do not keep this field. */
  readonly acceptedLoss?: AcceptedLoss | undefined;
  /**
   * `--accept-data-loss` gives the directory a new id, but keeps its data. This lists how far it had got under each
   * such old id. If a peer remembers more progress under that id, the directory was rolled back, which the new id would
   * otherwise hide. Releases up to 0.7.0 do not keep this field.
   */
  readonly renamed?: readonly DirectoryProgress[] | undefined;
}

/** An operator has allowed the resync to end without the writes that no surviving replica has. */
export interface AcceptedLoss {
  /** The peers that have been up since the loss was accepted. The resync must copy from each of them. */
  readonly survivors: readonly string[];
}

/** The on-disk form of `ResyncEntry`, in which `predecessors` has the name `settled`. */
interface StoredEntry extends Omit<ResyncEntry, "predecessors"> {
  readonly settled: ResyncEntry["predecessors"];
}

export const RESYNC_KEY = metaKey("resync");
export const NOTHING_MISSING: ResyncEntry = { cause: undefined, missing: [], predecessors: [] };

const CAUSES: readonly unknown[] = ["new", "lost", undefined];

export function resyncWrite(entry: ResyncEntry): StorageWrite {
  const { cause, missing, predecessors, acceptedLoss, renamed } = entry;
  const stored: StoredEntry = { cause, missing, settled: predecessors, acceptedLoss, renamed };
  return { key: RESYNC_KEY, value: encodeMeta(RESYNC_KEY, stored) };
}

/** @throws KvError `directory-damaged`, because without the entry, missing data would be mistaken for absent keys. */
export function parseResyncEntry(bytes: Uint8Array): ResyncEntry {
  const value = decodeMeta(RESYNC_KEY, bytes);
  if (!isStoredEntry(value)) {
    throw damagedEntry("resync");
  }
  const { settled: predecessors, ...entry } = value;
  return { ...entry, predecessors };
}

/** `entry` writes the resync entry alone. `new-identity` gives the data directory a new id in the same batch. */
type WriteKind = "entry" | "new-identity";

interface ResyncEntryWriterModules {
  readonly directory: Pick<Directory, "replaceId">;
  readonly entry: () => ResyncEntry;
  readonly put: (...writes: readonly StorageWrite[]) => Promise<void>;
  /** Called when a write fails, but not again when its retries fail. */
  readonly onFailure: (error: unknown) => void;
}

/**
 * Writes the current resync entry in the background, and remembers a failed write until it is retried. The retry
 * matters: peers detect data loss because the directory has committed fewer batches than they remember. Once this
 * process has committed enough new ones, only the entry still shows the loss after a restart.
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
        ? // This waits for any other change of the identity, and then writes the entry as it is by then.
          directory.replaceId([], (writes) => put(...writes, resyncWrite(entry())))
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

function isStoredEntry(value: unknown): value is StoredEntry {
  if (typeof value !== "object" || value === null) return false;
  const fields = new Map<string, unknown>(Object.entries(value));
  const acceptedLoss = fields.get("acceptedLoss");
  return (
    CAUSES.includes(fields.get("cause")) &&
    isArrayOf(fields.get("missing"), (item) => Number.isSafeInteger(item)) &&
    isArrayOf(fields.get("settled"), isText) &&
    isArrayOf(fields.get("renamed") ?? [], isProgress) &&
    (acceptedLoss === undefined || isArrayOf(fieldsOf(acceptedLoss)?.get("survivors"), isText))
  );
}

/** Checks a `DirectoryProgress`. Its `runs` have the number of committed batches at the end of earlier starts. */
function isProgress(value: unknown): boolean {
  const isRun = (run: unknown): boolean =>
    ["epoch", "position"].every((name) => Number.isSafeInteger(fieldsOf(run)?.get(name)));
  return isDirectoryState(value) && isArrayOf(fieldsOf(value)?.get("runs"), isRun);
}

function isArrayOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem);
}
