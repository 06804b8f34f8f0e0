/** Maximum operations in one batch. */
export const BATCH_ITEMS_MAX = 256;
/** Maximum body size of a batch request. */
export const BATCH_BYTES_MAX = 4 * 1024 * 1024;
