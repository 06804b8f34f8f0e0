// In a bucket with the property `partitionSegments`, only the first segments of a key decide its partition. With 2
// segments, `user/7/cart` and `user/7/name` both have the partition key `user/7`, so they have the same replicas, and a
// listing of `user/7/` reads one partition. See docs/design/014-partition-keys.md.

/**
 * A record's storage key has `partitionSegments` in the byte that ends the bucket name. So the number must be lower
 * than any character of a name.
 */
export const PARTITION_SEGMENTS_MAX = 8;

const SLASH = 0x2f;

/**
 * The part of a key that places it: its first segments without the slash after them, or the entire key if it has no
 * more segments than that. It decides where records are stored, so it must never change.
 */
export function partitionKeyOf(key: Uint8Array, partitionSegments: number): Uint8Array {
  return partitionKeyOfPrefix(key, partitionSegments) ?? key;
}

/** @returns undefined unless all keys with this prefix have the same partition key */
export function partitionKeyOfPrefix(
  prefix: Uint8Array,
  partitionSegments = 0,
): Uint8Array | undefined {
  const end = segmentsEnd(prefix, 0, partitionSegments);
  return end === undefined ? undefined : prefix.subarray(0, end);
}

/** The offset of the slash after that many segments of the key at `start`; undefined if there is none. */
export function segmentsEnd(
  bytes: Uint8Array,
  start: number,
  segments: number,
): number | undefined {
  for (let at = start, left = segments; left > 0 && at < bytes.length; at++) {
    if (bytes[at] === SLASH && --left === 0) return at;
  }
  return undefined;
}
