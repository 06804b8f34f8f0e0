import { KEY_BYTES_MAX } from "../../../core/ids.ts";

/** Hex digits of a key as a number: more than any storage key has, with its prefix and bucket name. */
const KEY_DIGITS = 2 * (KEY_BYTES_MAX + 256);

export interface KeyRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

type SizeOf = (range: KeyRange) => Promise<number>;

/**
 * Splits a key range into consecutive parts of at most `bytesMax` on disk, so that `RangeCompactor` can compact it in
 * short steps. Only a single larger block exceeds that. LevelDB can only estimate the size of a given range, so the
 * boundaries are found by bisection, with keys treated as large numbers.
 */
export async function splitRange(
  range: KeyRange,
  bytesMax: number,
  sizeOf: SizeOf,
): Promise<readonly KeyRange[]> {
  const parts: KeyRange[] = [];
  let rest = range;
  while ((await sizeOf(rest)) > bytesMax) {
    const key = await splitKey(rest, bytesMax, sizeOf);
    parts.push({ start: rest.start, end: key });
    rest = { start: key, end: rest.end };
  }
  return [...parts, rest];
}

/** Bisects the key space for a key that has between half of `bytesMax` and all of it before it. */
async function splitKey(
  { start, end }: KeyRange,
  bytesMax: number,
  sizeOf: SizeOf,
): Promise<Uint8Array> {
  let [low, high] = [numberOf(start), numberOf(end)];
  while (high - low > 1n) {
    const middle = (low + high) / 2n;
    const bytes = await sizeOf({ start, end: keyOf(middle) });
    if (bytes > bytesMax) high = middle;
    else if (bytes < bytesMax / 2) low = middle;
    else return keyOf(middle);
  }
  return keyOf(high);
}

function numberOf(key: Uint8Array): bigint {
  return BigInt(`0x${Buffer.from(key).toString("hex").padEnd(KEY_DIGITS, "0")}`);
}

function keyOf(number: bigint): Uint8Array {
  const padded = Buffer.from(number.toString(16).padStart(KEY_DIGITS, "0"), "hex");
  return padded.subarray(0, padded.findLastIndex((byte) => byte !== 0) + 1);
}
