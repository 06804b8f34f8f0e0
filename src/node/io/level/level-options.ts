import { WATERMARK_FRACTION } from "../../../core/limits/free-space.ts";
import { divideStorageMemory, STORAGE_MEMORY_BYTES } from "../../../core/limits/storage-memory.ts";

// Sizes LevelDB's write buffer, tables and caches from the node's memory and disk.

const MiB = 1024 * 1024;
/** LevelDB's default. */
export const WRITE_BUFFER_BYTES_MIN = 4 * MiB;
/** A start after a crash replays up to two write buffers from the log. */
const WRITE_BUFFER_BYTES_MAX = 128 * MiB;
/** A larger filter gains little from 32-bit hashes. */
const KEY_FILTER_BYTES_MAX = 1024 * MiB;
/**
 * The size of a large compaction, in write buffers: 12 tables of level 0, or 25 half-size tables of other levels. Its
 * input is deleted only when its output is complete.
 */
export const COMPACTION_BUFFERS = 13;
/** The free space to keep, in write buffers. Repairs may use three quarters of it, and a compaction must still fit. */
export const HEADROOM_BUFFERS = 64;

/** LevelDB keeps 990 tables open. With this many, the database can double before a read must open one. */
const TABLES_WANTED = 500;
/** A database is reopened for tables of this many times their size, well before it has 990 of them. */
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
 * memory and the free-space watermark allow. The watermark is the free disk space below which the node is read-only:
 * `diskFreeBytesMin`, or a default if that is 0.
 */
export function levelOptions(
  { storageMemoryBytes = STORAGE_MEMORY_BYTES, diskFreeBytesMin = 0, ...fixed }: StorageLimits,
  { totalBytes, freeBytes, databaseBytes }: DiskUsage,
): LevelOptions {
  const { writeBufferBytes, blockCacheBytes, keyFilterBytes } =
    divideStorageMemory(storageMemoryBytes);
  // The default watermark follows the buffer, and must not make a node read-only that starts with little free space.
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
