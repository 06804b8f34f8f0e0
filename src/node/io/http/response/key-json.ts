import { base64url, utf8Text } from "../../../../core/encoding/bytes.ts";
import type { Key } from "../../../../core/ids.ts";

/** A key that is valid UTF-8, as most are, is given as text. */
export function keyJson(key: Key): { key: string } | { key64: string } {
  const text = utf8Text(key);
  return text === undefined ? { key64: base64url(key) } : { key: text };
}
