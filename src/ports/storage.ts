import type { StorageSpace } from "../core/limits/free-space.ts";

// The interface to a node's disk: `Storage`, an ordered key-value map. LevelDB implements it in production (`node/io/level`),
// and memory with injected faults in the simulator.

export interface StorageWrite {
  readonly key: Uint8Array;
  /** undefined removes the key. */
  readonly value: Uint8Array | undefined;
  /**
   * The size of the record being replaced, or 0 if there is none. If undefined, the write may cost slightly more,
   * and the space of the old record may be reclaimed later.
   */
  readonly replacedBytes?: number | undefined;
}

/**
 * The value of an entry whose key says everything, as in an index. It is not empty, because classic-level 3.0.0 leaks
 * 32 bytes of memory for each empty value. Readers must ignore it: releases up to 0.10.0 wrote empty ones.
 */
export const PLACEHOLDER_VALUE: Uint8Array = Uint8Array.of(0);

export function sizeOfBatch(writes: readonly StorageWrite[]): number {
  return writes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
}

export interface BatchOptions {
  /** If true, the call resolves only when this batch, and all earlier ones in the same log file, are on disk. */
  readonly sync: boolean;
}

export interface CompactRequest {
  /** Called once earlier writes are flushed. The storage cannot write by itself, because its caller must see failures. */
  readonly afterFlush: () => Promise<void>;
  /** Checked between the steps. */
  readonly isCancelled: () => boolean;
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

/** An error of unknown kind is treated as a broken disk. */
export function storageErrorKind(error: unknown): StorageErrorKind {
  return error instanceof StorageError ? error.kind : "io";
}

/** Everything between two keys, both exclusive. */
export interface ScanRange {
  readonly after: Uint8Array;
  readonly before: Uint8Array;
  /** Scans in descending order, so that the range begins just below `before`. */
  readonly reverse?: boolean | undefined;
}

/** What is left of the range once it has been scanned up to and including this key. */
export function restOfRange(range: ScanRange, last: Uint8Array): ScanRange {
  return range.reverse === true ? { ...range, before: last } : { ...range, after: last };
}

export interface ScanBounds {
  readonly entriesMax: number;
  /** The total size of keys and values. The last entry of a page may exceed it, so a page can always hold one entry. */
  readonly bytesMax: number;
  /**
   * All intact values of the range are ASCII, and others may come back changed. LevelDB's binding can then pass them
   * as text, instead of allocating a buffer for each, which is an eighth of the cost of a listing. It then does the
   * same for keys that are UTF-8.
   */
  readonly hasAsciiValues?: boolean | undefined;
}

export interface StoragePage {
  /** In key order, from the beginning of the range. */
  readonly entries: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[];
  /** True: nothing in the range follows the last entry. False: something may. */
  readonly ended: boolean;
  /** Part of the page was unreadable and was skipped, so a key that is missing from it may exist. */
  readonly damaged: boolean;
}

export interface KeyPage {
  /** In order, from the beginning of the range. */
  readonly keys: readonly Uint8Array[];
  /** True: nothing in the range follows the last key. False: something may. */
  readonly ended: boolean;
  /** Part of the page was unreadable and was skipped, so the page cannot be trusted. */
  readonly damaged: boolean;
}

/**
 * An ordered map of bytes to bytes. The caller must not modify keys and values after passing them in, and owns those
 * that are returned. Every rejection is a {@link StorageError}.
 *
 * The outcome of a rejected batch is unknown: it may be present after the next open, so the caller must report
 * "unknown", never "not applied". **No later write is durable** until the storage has been reopened. LevelDB keeps
 * appending to a log with a torn end and acknowledges synced batches there, but does not find them when it replays the
 * log.
 */
export interface Storage {
  /**
   * One value per key, in the order of `keys`; undefined for an absent key. Corruption of one key's entry rejects the
   * whole call, and corruption of its neighbours may too.
   */
  getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]>;
  /** The first entries of a range. Only a page is held in memory, however large the range. */
  scan(range: ScanRange, bounds: ScanBounds): Promise<StoragePage>;
  /**
   * The first keys of a range: at most `keysMax`, and at least one unless the range is empty. The cost does not depend
   * on the size of their values.
   */
  scanKeys(range: ScanRange, keysMax: number): Promise<KeyPage>;
  /** True once a scan has skipped unreadable data. Rewriting the keys does not fix that; only a new database does. */
  readonly isDamaged: boolean;
  /** Atomic, even across a crash. If a key is written twice, the later write wins. */
  batch(writes: readonly StorageWrite[], options: BatchOptions): Promise<void>;
  /** Makes all earlier writes durable, including batches without fsync. */
  flush(): Promise<void>;
  space(): Promise<StorageSpace>;
  /** The size of its files. Absent if it has none. */
  sizeBytes?(): Promise<number | undefined>;
  /**
   * Frees the space of all deleted and overwritten entries. Absent if writes do that at once.
   * @returns what prevented it, in words for an operator
   */
  compact?(request: CompactRequest): Promise<string | undefined>;
  /**
   * Closes and reopens the storage, which settles the outcome of a failed batch. Calls made meanwhile wait. If `reopen`
   * fails for lack of space, the storage stays open as it was. After any other failure, every call is rejected until a
   * later `reopen` succeeds.
   */
  reopen(): Promise<void>;
  /** Waits for calls in progress. Every later call is rejected. */
  close(): Promise<void>;
}

/** What a salvage needs of the damaged database. */
export type StorageReader = Pick<Storage, "getMany" | "scan">;

/**
 * Storage with key-value separation: large records' metadata can be read alone. See `core/version/metadata-record.ts`.
 */
export interface MetadataStorage extends Storage {
  /** Like `getMany`, but large records are returned as metadata only, unless their keys are in `keysWithValues`. */
  getMetadata(
    keys: readonly Uint8Array[],
    keysWithValues?: ReadonlySet<Uint8Array>,
  ): Promise<readonly (Uint8Array | undefined)[]>;
  /** Like `scan`, but large records are returned as metadata only, and only that counts towards `bytesMax`. */
  scanMetadata(range: ScanRange, bounds: ScanBounds): Promise<StoragePage>;
}

/** Follows a copy of a database's records that goes in key order and can be resumed. */
export interface CopyProgress {
  /** An earlier run has copied everything up to and including this key. */
  readonly resumeAfter: Uint8Array;
  /**
   * Call this once the records up to and including `through` have been fsynced. The source may then lose them.
   * @param lastSkipped the last key since the previous call whose record was corrupt, and so was not copied
   */
  copied(through: Uint8Array, lastSkipped: Uint8Array | undefined): Promise<void>;
}
