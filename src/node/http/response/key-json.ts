import { isUtf8 } from "node:buffer";
import { base64url } from "../../../core/encoding/bytes.ts";

/** A key in a JSON response: `key` if it is valid UTF-8, as most are, and otherwise `key64` in base64url. */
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
