import { textOf, type ByteText } from "./byte-text.ts";

/** Invisible characters, including those that change the text direction. */
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}]/gu;
const NO_ASCII = /[^\x20-\x7e]/g;

/** Formats a key for display. Unprintable bytes and characters are escaped, as in `\x00` and `\u202e`. */
export function labelOf(bytes: ByteText): string {
  const text = textOf(bytes);
  return text === undefined
    ? bytes.replace(NO_ASCII, (byte) => `\\x${hexOf(byte, 2)}`)
    : text.replace(INVISIBLE, (sign) =>
        sign < "\x80" ? `\\x${hexOf(sign, 2)}` : `\\u${hexOf(sign, 4)}`,
      );
}

function hexOf(sign: string, digits: number): string {
  return (sign.codePointAt(0) ?? 0).toString(16).padStart(digits, "0");
}
