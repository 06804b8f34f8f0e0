// The limits of `POST /v1/batch`. The coordinator runs a batch in groups: keys with the same bucket and quorum, which
// share one message per replica.

/** Maximum operations in one batch. */
export const BATCH_ITEMS_MAX = 256;
/** Maximum body size of a batch request. */
export const BATCH_BYTES_MAX = 4 * 1024 * 1024;
/** A larger value is read or written by itself, not together with other keys of its batch. */
export const GROUPED_VALUE_BYTES_MAX = 16 * 1024;
/** Limit on the value bytes of one group, so that its message does not delay others on the connection. */
export const GROUP_BYTES_MAX = 256 * 1024;

/** Writes that wait for their group to start, and the size of their records. */
export interface Backlog {
  readonly count: number;
  readonly bytes: number;
}
