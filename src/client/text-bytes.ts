import { Buffer } from "../core/encoding/native/buffer.ts";

/** UTF-8 in a pooled Buffer, which is several times cheaper than a `TextEncoder`'s allocation. */
export function textBytes(text: string): Uint8Array {
  return Buffer.from(text);
}
