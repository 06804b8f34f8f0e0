import { WATERMARK_FRACTION } from "../../../core/limits/free-space.ts";
import { divideStorageMemory, STORAGE_MEMORY_BYTES } from "../../../core/limits/storage-memory.ts";

// Sizes LevelDB's write buffer, tables and caches from the node's memory and disk.

const MiB = 1024 * 1024;
/** LevelDB's default. */
export const WRITE_BUFFER_BYTES_MIN = 4 * MiB;
/** A start after a crash replays up to two write buffers from the log. */
const WRITE_BUFFER_BYTES_MAX = 128 * MiB;
/** `KeyFilter`, which rules out absent keys, uses 32-bit hashes, so more memory would gain it little. */
const KEY_FILTER_BYTES_MAX = 1024 * MiB;
/**
 * The size of a large compaction, in write buffers: 12 tables of level 0, or 25 half-size tables of other levels. Its
 * input is deleted only when its output is complete.
 */
export const COMPACTION_BUFFERS = 13;
/**
 * The free disk space to keep, in write buffers. Client writes stop below it, but repairs may go on until a quarter is
 * left (see `FreeSpace`). Those 16 buffers still have space for a compaction.
 */
export const HEADROOM_BUFFERS = 64;

/**
 * The table size aims at this number of tables. LevelDB keeps at most 990 open, so the database can nearly double
 * before a read must open a file.
 */
const TABLES_WANTED = 500;
/** The database is reopened once the wanted table size is this multiple of the current one: at about 750 tables. */
const TABLE_GROWTH = 1.5;
/** Below the 10 MiB that level 1 holds. */
const TABLE_BYTES_MIN = 8 * MiB;

/** The files that hold the data. */
export const TABLE_OR_LOG = /^\d+\.(ldb|sst|log)$/;

export interface DiskUsage {
  readonly totalBytes: number;
  readonly freeBytes: number;
  readonly databaseBytes: number;
}

export interface StorageLimits {
  readonly storageMemoryBytes?: number;
  readonly diskFreeBytesMin?: number | undefined;
  /** Replaces the computed size, so that tests reach many compactions with little data. */
  readonly writeBufferBytes?: number;
}

export interface LevelOptions {
  readonly writeBufferSize: number;
  readonly maxFileSize: number;
  readonly cacheSize: number;
  readonly keyFilterBytes: number;
}

/**
 * Larger write buffers mean fewer rewrites of each byte, but larger compactions. So the buffer is as large as both the
 * memory and `diskFreeBytesMin` allow. If that is unset or 0, the buffer is sized for its default.
 */
export function levelOptions(
  { storageMemoryBytes = STORAGE_MEMORY_BYTES, diskFreeBytesMin = 0, ...fixed }: StorageLimits,
  { totalBytes, freeBytes, databaseBytes }: DiskUsage,
): LevelOptions {
  const { writeBufferBytes, blockCacheBytes, keyFilterBytes } =
    divideStorageMemory(storageMemoryBytes);
  // The default watermark grows with the buffer (`HEADROOM_BUFFERS`). Only half of the free space counts, so that a
  // large buffer does not make a node read-only that starts on a nearly full disk.
  const defaultHeadroom = Math.min(totalBytes * WATERMARK_FRACTION, freeBytes / 2);
  const headroom = diskFreeBytesMin > 0 ? diskFreeBytesMin : defaultHeadroom;
  const allowed = Math.min(writeBufferBytes, headroom / HEADROOM_BUFFERS, WRITE_BUFFER_BYTES_MAX);
  const writeBufferSize =
    fixed.writeBufferBytes ?? Math.max(WRITE_BUFFER_BYTES_MIN, Math.floor(allowed / MiB) * MiB);
  return {
    writeBufferSize,
    maxFileSize: tableBytesFor(databaseBytes, writeBufferSize),
    cacheSize: blockCacheBytes,
    keyFilterBytes: Math.min(keyFilterBytes, KEY_FILTER_BYTES_MAX),
  };
}

/** Small tables make LevelDB collect four buffers in level 0 and merge them together, instead of one at a time. */
export function tableBytesFor(databaseBytes: number, writeBufferBytes: number): number {
  const bytes = Math.max(TABLE_BYTES_MIN, Math.ceil(databaseBytes / TABLES_WANTED));
  return Math.min(bytes, writeBufferBytes / 2);
}

/** Whether larger tables are worth reopening the database, which is the only way to change their size. */
export function hasOutgrown(
  { maxFileSize, writeBufferSize }: Pick<LevelOptions, "maxFileSize" | "writeBufferSize">,
  databaseBytes: number,
): boolean {
  const bytes = tableBytesFor(databaseBytes, writeBufferSize);
  return bytes > maxFileSize && bytes >= Math.min(TABLE_GROWTH * maxFileSize, writeBufferSize / 2);
}
