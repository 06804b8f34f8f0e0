import * as crypto from "node:crypto";
import * as zlib from "node:zlib";

// Node's native hash functions. Browser bundles replace this file with `plain/hashes.ts`. Some supported versions of
// Node.js lack `zlib.crc32` or `crypto.hash`, so importing those by name would fail.

export { timingSafeEqual } from "node:crypto";

/** undefined on Node.js 21, 22.0 and 22.1. */
export const crc32: typeof zlib.crc32 | undefined = zlib.crc32;

/** Node.js 21 has the faster one-shot function only from 21.7 on. */
export const hash: (
  algorithm: "sha256",
  data: string | Uint8Array,
  encoding: "hex" | "binary",
) => string =
  crypto.hash ??
  ((algorithm, data, encoding) => crypto.createHash(algorithm).update(data).digest(encoding));
