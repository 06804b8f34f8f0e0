/**
 * Values for all benchmarks: slices of one pool of random data, which cost the load generator almost nothing. One random
 * value for all keys would not do, because LevelDB compresses neighbouring records together.
 */
import { createCipheriv } from "node:crypto";

const POOL_BYTES = 12 * 2 ** 20;
/** The key stream of a fixed key, so that one process can verify what another wrote. */
const BYTES = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(
  Buffer.alloc(POOL_BYTES),
);
/** Base64 needs no escaping in any protocol. Snappy, which LevelDB uses, cannot shrink it; gzip saves a quarter. */
const TEXT = BYTES.toString("base64");

/** The result shares memory with other values and must not be modified. */
export function randomValue(length: number): Uint8Array<ArrayBuffer> {
  const start = offset(Math.random(), length);
  return new Uint8Array(BYTES.buffer, BYTES.byteOffset + start, length);
}

export function randomText(length: number): string {
  const start = offset(Math.random(), length);
  return TEXT.slice(start, start + length);
}

/** The same text for the same seed. */
export function seededText(seed: string, length: number): string {
  let hash = 1;
  for (let at = 0; at < seed.length; at += 1) {
    hash = Math.imul(hash ^ (hash >>> 15) ^ seed.charCodeAt(at), 0x9e3779b1);
  }
  const start = offset((hash >>> 0) / 2 ** 32, length);
  return TEXT.slice(start, start + length);
}

function offset(fraction: number, length: number): number {
  if (length > POOL_BYTES)
    throw new Error(`a value has at most ${POOL_BYTES} bytes, not ${length}`);
  return Math.floor(fraction * (POOL_BYTES - length));
}
