import { u32At, type ByteWriter } from "./codec.ts";
import { crc32 } from "./hash.ts";

/**
 * Stored and replicated records end in a CRC-32 of their key and all preceding bytes, so a record found under the wrong
 * key also counts as corrupt.
 */
export const CHECKSUM_BYTES = 4;

/** Appends the checksum of the key and the bytes written from `start` on. */
export function writeChecksum(writer: ByteWriter, key: Uint8Array, start = 0): void {
  writer.u32(writer.crc32(crc32(key), start));
}

export function hasValidChecksum(key: Uint8Array, bytes: Uint8Array): boolean {
  const end = bytes.length - CHECKSUM_BYTES;
  return end >= 0 && crc32(bytes, crc32(key), 0, end) === u32At(bytes, end);
}

export function checksumOf(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(bytes.length - CHECKSUM_BYTES);
}
