import { partitionKeyOfPrefix } from "../partition-key.ts";
import {
  compareBytes,
  concatBytes,
  copyBytes,
  equalBytes,
  EMPTY_BYTES,
} from "../encoding/bytes.ts";
import { KEY_BYTES_MAX, type Key } from "../ids.ts";
import { recordKeyIn, type PlacedBucket } from "../record-key.ts";

// The keys that a listing covers, in three forms: as the client selects them (`KeySelection`), as what remains for the
// next page (`KeyRange`), and as the storage keys between which a replica scans one partition (`boundsIn`).
// A storage key (`recordKeyIn`) consists of the partition, the bucket and the client's key, in that order.

/** Keys of one bucket. "After", "before" and "through" always refer to the order in which they are listed. */
export interface KeyRange extends PlacedBucket {
  /** Their common prefix; empty for all keys. */
  readonly prefix: Uint8Array;
  /** The keys come after this one, which begins with the prefix too; undefined: from the first key on. */
  readonly after: Key | undefined;
  /** The keys come before this one; undefined: up to the last key. */
  readonly before?: Key | undefined;
  /** Descending instead of ascending byte order. */
  readonly reverse?: boolean | undefined;
}

/** The keys that a client asks for. The bounds begin with the prefix, and do not depend on the direction. */
export interface KeySelection {
  /** Empty for all keys of the bucket. */
  readonly prefix: Uint8Array;
  /** The inclusive lower bound. */
  readonly start?: Key | undefined;
  /** The exclusive upper bound. */
  readonly end?: Key | undefined;
  readonly reverse?: boolean | undefined;
}

/** Negative if `a` is listed before `b`. */
export type KeyOrder = (a: Uint8Array, b: Uint8Array) => number;

const descending: KeyOrder = (a, b) => compareBytes(b, a);

export function orderOf({ reverse }: Pick<KeyRange, "reverse">): KeyOrder {
  return reverse === true ? descending : compareBytes;
}

/**
 * The range for the next page. Both bounds of a `KeyRange` are exclusive and follow the direction of the listing.
 *
 * @param last the last key that earlier pages have examined
 */
export function remainingRange(
  { bucket, partitionSegments }: PlacedBucket,
  selection: KeySelection,
  last: Key | undefined,
): KeyRange {
  const { prefix, start, end, reverse } = selection;
  const belowStart = start && keyBelow(start);
  const [after, before] = reverse === true ? [end, belowStart] : [belowStart, end];
  // `last` may only narrow the range, so it is ignored if it lies before the selection.
  const isResumed =
    last !== undefined && (after === undefined || orderOf(selection)(last, after) > 0);
  return { bucket, partitionSegments, prefix, after: isResumed ? last : after, before, reverse };
}

/**
 * In a bucket with `partitionSegments`, only that many leading segments of a key, its partition key, decide its
 * partition. A listing within one partition key therefore reads one partition.
 *
 * @returns undefined unless all selected keys have the same partition key
 */
export function partitionKeyOfSelection(
  { prefix, start, end }: KeySelection,
  partitionSegments: number | undefined,
): Uint8Array | undefined {
  const partitionKeyIn = (bytes: Uint8Array = EMPTY_BYTES): Uint8Array | undefined =>
    partitionKeyOfPrefix(bytes, partitionSegments);
  const [lowest, highest] = [partitionKeyIn(start), partitionKeyIn(end)];
  // If both bounds have the same partition key, so does every key between them. Otherwise the prefix decides.
  return lowest && highest && equalBytes(lowest, highest) ? lowest : partitionKeyIn(prefix);
}

/** Appending this to a key yields its successor in byte order. */
const NEXT_KEY = Uint8Array.of(0);
/** Shared, because a listing needs it for every partition. */
const HIGHEST_KEY = new Uint8Array(KEY_BYTES_MAX).fill(0xff);

export function isWithin(range: KeyRange, key: Key): boolean {
  const { prefix, after, before } = range;
  const order = orderOf(range);
  return (
    beginsWith(key, prefix) &&
    (after === undefined || order(key, after) > 0) &&
    (before === undefined || order(key, before) < 0)
  );
}

/**
 * The greatest possible key below this one, to turn an inclusive start into an exclusive one; undefined if there is
 * none.
 */
export function keyBelow(key: Key): Key | undefined {
  const head = key.subarray(0, -1);
  const last = key.at(-1) ?? 0;
  if (last === 0) return head.length === 0 ? undefined : (head as Key);
  // Decrement the last byte, and pad with 0xff to the maximum key length: below `ab` is `aa` ff ff ….
  const rest = HIGHEST_KEY.subarray(key.length);
  return concatBytes([head, Uint8Array.of(last - 1), rest]) as Key;
}

/** The part of the range up to and including one of its keys; all of it for undefined. */
export function rangeThrough(range: KeyRange, last: Key | undefined): KeyRange {
  const before = last && (range.reverse === true ? keyBelow(last) : keyAbove(last));
  return before === undefined ? range : { ...range, before };
}

/** The least possible key above this one; undefined if there is none. */
function keyAbove(key: Key): Key | undefined {
  if (key.length < KEY_BYTES_MAX) return concatBytes([key, NEXT_KEY]) as Key;
  return equalBytes(key, HIGHEST_KEY) ? undefined : (justAbove(key) as Key);
}

export function beginsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  for (let at = 0; at < prefix.length; at++) if (key[at] !== prefix[at]) return false;
  return true;
}

/**
 * The exclusive storage keys around the range within a partition. Unlike in a `KeyRange`, `after` is always the lower
 * one and `before` the upper one, whatever the direction.
 *
 * @param through the last key requested, which replaces the range's own end; undefined for the entire range
 */
export function boundsIn(
  range: KeyRange,
  partition: number,
  through?: Key,
): { readonly after: Uint8Array; readonly before: Uint8Array; readonly reverse: boolean } {
  const { prefix, reverse = false } = range;
  const { before } = rangeThrough(range, through);
  const [low, high] = reverse ? [before, range.after] : [range.after, before];
  const begin = recordKeyIn(partition, range, prefix);
  return {
    after: low === undefined ? justBelow(begin, prefix.length) : recordKeyIn(partition, range, low),
    before: high === undefined ? justAbove(begin) : recordKeyIn(partition, range, high),
    reverse,
  };
}

/**
 * An exclusive lower bound for all storage keys that begin with `begin`: no storage key lies between the two.
 *
 * - Without a prefix, `begin` itself is the bound, because no key is empty.
 * - If `begin` is some bytes x and then 00, the bound is x: nothing lies between them.
 * - If it is x and then another byte c, the bound is x (c-1) ff ff …, which is longer than any key and so above
 *   everything that sorts before `begin`.
 *
 * @param prefixBytes the length of the key prefix with which `begin` ends
 */
export function justBelow(begin: Uint8Array, prefixBytes: number = begin.length): Uint8Array {
  if (prefixBytes === 0) return begin;
  const head = begin.subarray(0, -1);
  const last = begin.at(-1) ?? 0;
  if (last === 0) return head;
  return concatBytes([head, Uint8Array.of(last - 1), HIGHEST_KEY]);
}

/** Above every storage key that begins with `begin`, and below whatever comes after them. */
function justAbove(begin: Uint8Array): Uint8Array {
  let length = begin.length;
  // Drop trailing 0xff bytes, and increment the last byte. The byte that ends the bucket name is never 0xff.
  while (begin[length - 1] === 0xff) length -= 1;
  const above = copyBytes(begin.subarray(0, length));
  above[length - 1] = (above[length - 1] ?? 0) + 1;
  return above;
}
