/** Most operations of one batch. */
export const BATCH_ITEMS_MAX = 256;
/** Longest body of a request with a batch. */
export const BATCH_BYTES_MAX = 4 * 1024 * 1024;
