import { createHash } from "node:crypto";
import { gunzip, gzip } from "node:zlib";
import { promisify } from "node:util";
import { crc32 } from "../../core/encoding/hash.ts";

/** An uncompressed gzip member, whose length and bytes are predictable. Used for the header and trailer of a backup. */
export function plainMember(text: string): Buffer {
  const bytes = Buffer.from(text);
  const head = Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255, 1, 0, 0, 0, 0]);
  head.writeUInt16LE(bytes.length, 11);
  head.writeUInt16LE(~bytes.length & 0xffff, 13);
  const tail = Buffer.alloc(8);
  tail.writeUInt32LE(crc32(bytes), 0);
  tail.writeUInt32LE(bytes.length, 4);
  return Buffer.concat([head, bytes, tail]);
}

/** As hex. */
export function sha256Of(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

export const compress = promisify(gzip) as (text: string | Uint8Array) => Promise<Buffer>;
const gunzipAsync = promisify(gunzip) as (
  compressed: Uint8Array,
  options: { readonly maxOutputLength: number },
) => Promise<Buffer>;

/** @throws Error when it is damaged, or longer than `bytesMax` */
export function decompress(compressed: Uint8Array, bytesMax: number): Promise<Buffer> {
  return gunzipAsync(compressed, { maxOutputLength: bytesMax });
}
