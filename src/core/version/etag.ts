import { EMPTY_BYTES } from "../encoding/bytes.ts";
import { crc32OfText, hash32 } from "../encoding/hash.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { VersionIdentity } from "./version.ts";

/** Splitting a safe integer at this many base-36 digits gives two parts that each fit into 31 bits. */
const HALF_DIGITS = 5;
const HALF = 36 ** HALF_DIGITS;

/** A strong ETag: the same for one version on every node, and different for any two versions of a key. */
export function etagOf({ timestamp, writeId }: VersionIdentity): string {
  return `"${base36(timestamp)}-${base36(hash32(EMPTY_BYTES, crc32OfText(writeId)))}"`;
}

/** @returns undefined for text that cannot be a version's ETag. */
export function timestampOfEtag(etag: string): HlcTimestamp | undefined {
  const [, digits = ""] = /^"([0-9a-z]{1,11})-[0-9a-z]{1,7}"$/.exec(etag) ?? [];
  const timestamp = Number.parseInt(digits, 36);
  return Number.isSafeInteger(timestamp) ? (timestamp as HlcTimestamp) : undefined;
}

/** `toString(36)` is slow for a number beyond 31 bits, so it gets two halves. */
function base36(integer: number): string {
  const low = integer % HALF;
  const high = (integer - low) / HALF;
  const lowText = (low | 0).toString(36);
  return high === 0 ? lowText : (high | 0).toString(36) + lowText.padStart(HALF_DIGITS, "0");
}
