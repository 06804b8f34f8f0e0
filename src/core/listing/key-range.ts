import { compareBytes, concatBytes, copyBytes, equalBytes } from "../encoding/bytes.ts";
import { KEY_BYTES_MAX } from "../ids.ts";
import type { BucketName, Key } from "../ids.ts";
import { recordKeyIn } from "../record-key.ts";

/** Keys of one bucket, in byte order. */
export interface KeyRange {
  readonly bucket: BucketName;
  /** Their common prefix; empty for all keys. */
  readonly prefix: Uint8Array;
  /** The keys are above this one, which begins with the prefix too; undefined: from the first key on. */
  readonly after: Key | undefined;
}

/** Appending this to a key yields its successor in byte order. */
const NEXT_KEY = Uint8Array.of(0);

export function isWithin({ prefix, after }: KeyRange, key: Key): boolean {
  return beginsWith(key, prefix) && (after === undefined || compareBytes(key, after) > 0);
}

/**
 * The greatest possible key below this one, to turn an inclusive start into an exclusive one; undefined if there is
 * none.
 */
export function keyBelow(key: Key): Key | undefined {
  const head = key.subarray(0, -1);
  const last = key.at(-1) ?? 0;
  if (last === 0) return head.length === 0 ? undefined : (head as Key);
  const rest = new Uint8Array(KEY_BYTES_MAX - key.length).fill(0xff);
  return concatBytes([head, Uint8Array.of(last - 1), rest]) as Key;
}

export function beginsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return equalBytes(key.subarray(0, prefix.length), prefix);
}

/**
 * The exclusive storage key bounds of the range within a partition.
 *
 * @param through the last key requested; undefined for the entire range
 */
export function boundsIn(
  { bucket, prefix, after }: KeyRange,
  partition: number,
  through?: Key,
): { readonly after: Uint8Array; readonly before: Uint8Array } {
  const begin = recordKeyIn(partition, bucket, prefix);
  return {
    after:
      after === undefined ? justBelow(begin, prefix.length) : recordKeyIn(partition, bucket, after),
    before:
      through === undefined
        ? justAbove(begin)
        : concatBytes([recordKeyIn(partition, bucket, through), NEXT_KEY]),
  };
}

/**
 * An exclusive lower bound for all addresses that begin with `begin`: no address lies between the two.
 *
 * - Without a prefix, `begin` itself is the bound, because no key is empty.
 * - For x 00 the bound is x: nothing lies between them.
 * - For x c the bound is x (c-1) ff ff …, longer than any key and so above everything that sorts before x c.
 */
function justBelow(begin: Uint8Array, prefixBytes: number): Uint8Array {
  if (prefixBytes === 0) return begin;
  const head = begin.subarray(0, -1);
  const last = begin.at(-1) ?? 0;
  if (last === 0) return head;
  return concatBytes([head, Uint8Array.of(last - 1), new Uint8Array(KEY_BYTES_MAX).fill(0xff)]);
}

/** Above every address that begins with `begin`, and below whatever comes after them. */
function justAbove(begin: Uint8Array): Uint8Array {
  let length = begin.length;
  // Stops at the 00 after the bucket name at the latest.
  while (begin[length - 1] === 0xff) length -= 1;
  const above = copyBytes(begin.subarray(0, length));
  above[length - 1] = (above[length - 1] ?? 0) + 1;
  return above;
}
