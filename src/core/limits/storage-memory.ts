/** The default of `--storage-memory-bytes`, the one option from which the sizes of all storage caches derive. */
export const STORAGE_MEMORY_BYTES = 256 * 1024 * 1024;

interface StorageMemory {
  readonly recordCacheBytes: number;
  /** LevelDB holds two write buffers while it writes one of them to a table. */
  readonly writeBufferBytes: number;
  readonly blockCacheBytes: number;
  readonly keyFilterBytes: number;
}

/**
 * Divides `--storage-memory-bytes` into sixteenths: 4 for the record cache, 4 for each of the two write buffers, and 1
 * each for the block cache and the key filter. The remaining 2 are left for the indexes of open tables.
 */
export function divideStorageMemory(bytes: number): StorageMemory {
  const sixteenth = Math.floor(bytes / 16);
  return {
    recordCacheBytes: 4 * sixteenth,
    writeBufferBytes: 4 * sixteenth,
    blockCacheBytes: sixteenth,
    keyFilterBytes: sixteenth,
  };
}
