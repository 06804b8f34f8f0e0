import { isUtf8 } from "node:buffer";
import { base64url } from "../../../../core/encoding/bytes.ts";

/** A key that is valid UTF-8, as most are, is given as text. */
export function keyJson(key: Uint8Array): { key: string } | { key64: string } {
  const text = textOf(key);
  return text === undefined ? { key64: base64url(key) } : { key: text };
}

/** Like `utf8Text`, but without its exception for binary data, which costs 10 µs. */
export function textOf(bytes: Uint8Array): string | undefined {
  if (!isUtf8(bytes)) return undefined;
  const buffer =
    bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return buffer.toString();
}
