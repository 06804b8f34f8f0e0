export interface StorageWrite {
  readonly key: Uint8Array;
  /** undefined removes the key. */
  readonly value: Uint8Array | undefined;
  /** Size of the record that was there before, 0 if there was none; undefined: not known, which may cost a little. */
  readonly replacedBytes?: number | undefined;
}

/** Size of all keys and values together. */
export function sizeOfBatch(writes: readonly StorageWrite[]): number {
  return writes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
}

export interface BatchOptions {
  /** True: the call resolves only when the batch, and all batches before it in the same log, are on the disk. */
  readonly sync: boolean;
}

/** Space on the disk that holds the storage, whatever else uses that disk. */
export interface StorageSpace {
  readonly freeBytes: number;
  /** How many files and folders (inodes) it can have, and still take; both Infinity where it counts none. */
  readonly totalFiles: number;
  readonly freeFiles: number;
  readonly totalBytes: number;
}

/**
 * Why a call failed. `no-space`: the disk is full; what was written before stays readable. `corruption`: what
 * is stored for one of the keys, or the database itself, is damaged. `io`: anything else, most often a broken
 * disk.
 */
export type StorageErrorKind = "no-space" | "corruption" | "io";

export class StorageError extends Error {
  override readonly name = "StorageError";
  readonly kind: StorageErrorKind;

  constructor(kind: StorageErrorKind, detail: string, options?: ErrorOptions) {
    super(detail, options);
    this.kind = kind;
  }
}

/** Any error that is not known to be of a milder kind counts as a broken disk. */
export function storageErrorKind(error: unknown): StorageErrorKind {
  return error instanceof StorageError ? error.kind : "io";
}

/** Everything between two keys, both exclusive. */
export interface ScanRange {
  readonly after: Uint8Array;
  readonly before: Uint8Array;
}

export interface ScanBounds {
  readonly entriesMax: number;
  /** Size of keys and values together. The last entry of a page may exceed it, so every page has room for one. */
  readonly bytesMax: number;
}

export interface StoragePage {
  /** In key order, from the beginning of the range. */
  readonly entries: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[];
  /** True: nothing in the range follows the last entry. False: something may. */
  readonly ended: boolean;
  /** Something within the page could not be read and was skipped: a key that is missing here may exist. */
  readonly damaged: boolean;
}

export interface KeyPage {
  /** In order, from the beginning of the range. */
  readonly keys: readonly Uint8Array[];
  /** True: nothing in the range follows the last key. False: something may. */
  readonly ended: boolean;
  /** Something within the page could not be read and was skipped: the page proves nothing. */
  readonly damaged: boolean;
}

/**
 * One ordered map of bytes to bytes. Keys and values handed in must not change afterwards; what is handed out
 * belongs to the caller. Every rejection is a {@link StorageError}.
 *
 * A batch whose promise is rejected is in doubt: it may be there after the next opening, so its owner must
 * answer "unknown", never "not applied". **No later write counts** until the map has been reopened: LevelDB
 * goes on writing to a log whose end is torn, acknowledges synced batches there, and does not find them when it
 * reads the log again.
 */
export interface Storage {
  /**
   * One value per key, in the order of `keys`; undefined for a key that is not there. Damage to what is stored
   * for one key rejects the whole call, and so may damage to its neighbours.
   */
  getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]>;
  /** The first entries of a range. Only a page is held in memory, however large the range. */
  scan(range: ScanRange, bounds: ScanBounds): Promise<StoragePage>;
  /**
   * The first keys of a range, at least one and at most `keysMax` unless it is empty. What they cost does not depend
   * on the size of their values.
   */
  scanKeys(range: ScanRange, keysMax: number): Promise<KeyPage>;
  /**
   * True once a scan had to skip something unreadable. Writing the keys again does not mend that: only a new
   * map does.
   */
  readonly isDamaged: boolean;
  /** All or nothing, also across a crash. Of two writes of one key the later wins. */
  batch(writes: readonly StorageWrite[], options: BatchOptions): Promise<void>;
  /** Puts everything written before on the disk, including batches that were not synced. */
  flush(): Promise<void>;
  space(): Promise<StorageSpace>;
  /**
   * Closes and reopens the map, which ends the doubt that a failed batch left. Calls made meanwhile wait. If
   * `reopen` is rejected for lack of space, the map stays open as it was; after any other rejection, every call
   * is rejected until a later `reopen` succeeds.
   */
  reopen(): Promise<void>;
  /** Waits for calls under way. Every later call is rejected. */
  close(): Promise<void>;
}

/** Large records are stored apart from their outlines, which can be read without them: `core/version/metadata-record.ts`. */
export interface MetadataStorage extends Storage {
  /** As `getMany`, but what is large comes as its outline. Those of `keys` that are in `whole` come whole. */
  getMetadata(
    keys: readonly Uint8Array[],
    whole?: ReadonlySet<Uint8Array>,
  ): Promise<readonly (Uint8Array | undefined)[]>;
  /** As `scan`, but what is large comes as its outline, and counts as large as that is. */
  scanMetadata(range: ScanRange, bounds: ScanBounds): Promise<StoragePage>;
}
