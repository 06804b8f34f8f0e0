import { KvError } from "../../core/errors.ts";
import type { StorageWrite } from "../../ports/storage.ts";
import { metaKey, encodeMeta, decodeMeta } from "../store/meta.ts";

/**
 * Why partitions are missing. `new`: the directory was just made, and it is not known yet whether the node ever had
 * another one. `lost`: a peer remembers more of the node than the directory has.
 */
export type ResyncCause = "new" | "lost";

/** What a directory knows of its own gaps, stored in it. */
export interface ResyncEntry {
  readonly cause: ResyncCause | undefined;
  readonly missing: readonly number[];
  /** Ids of the directories that this one succeeds. Peers may go on remembering them for a long time. */
  readonly predecessors: readonly string[];
}

/** The same as it is stored. */
interface StoredEntry extends Omit<ResyncEntry, "predecessors"> {
  readonly settled: ResyncEntry["predecessors"];
}

export const RESYNC_KEY = metaKey("resync");
export const NOTHING_MISSING: ResyncEntry = { cause: undefined, missing: [], predecessors: [] };

const CAUSES: readonly unknown[] = ["new", "lost", undefined];

export function resyncWrite({ cause, missing, predecessors }: ResyncEntry): StorageWrite {
  const stored: StoredEntry = { cause, missing, settled: predecessors };
  return { key: RESYNC_KEY, value: encodeMeta(RESYNC_KEY, stored) };
}

/** @throws KvError `directory-damaged`, because forgotten gaps would pass for absence. */
export function parseResyncEntry(bytes: Uint8Array): ResyncEntry {
  const value = decodeMeta(RESYNC_KEY, bytes);
  if (!isStoredEntry(value)) {
    throw new KvError("directory-damaged", "the data directory's resync entry is damaged");
  }
  const { settled: predecessors, ...entry } = value;
  return { ...entry, predecessors };
}

function isStoredEntry(value: unknown): value is StoredEntry {
  if (typeof value !== "object" || value === null) return false;
  const fields = new Map<string, unknown>(Object.entries(value));
  return (
    CAUSES.includes(fields.get("cause")) &&
    isArrayOf(fields.get("missing"), (item) => Number.isSafeInteger(item)) &&
    isArrayOf(fields.get("settled"), (item) => typeof item === "string")
  );
}

function isArrayOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem);
}
