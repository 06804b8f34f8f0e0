import {
  base64url,
  fromBase64url,
  latin1,
  latin1Text,
  utf8,
  utf8Text,
} from "../../../../core/encoding/bytes.ts";

/**
 * A key or part of a key as a string with one character per byte. Such strings have the same prefixes and order as the
 * bytes, and ASCII keys stay readable.
 */
export type ByteText = string;

/** A key in a JSON response: text if it is valid UTF-8, otherwise base64url. */
export type NamedKey = { readonly key: string } | { readonly key64: string };

const ASCII = /^[\0-\x7f]*$/;
/** What a URL cannot carry unescaped. That includes "+", which is a space in a query. */
const PLAIN = /[^A-Za-z0-9\-._~!$'()*,;:@/]/g;

export function byteText(text: string): ByteText {
  return ASCII.test(text) ? text : latin1Text(utf8(text));
}

export function byteTextOf(named: NamedKey): ByteText {
  return "key" in named
    ? byteText(named.key)
    : latin1Text(fromBase64url(named.key64) ?? new Uint8Array());
}

/** @returns undefined if the bytes are not valid UTF-8 */
export function textOf(bytes: ByteText): string | undefined {
  return ASCII.test(bytes) ? bytes : utf8Text(latin1(bytes));
}

export function base64urlOf(bytes: ByteText): string {
  return base64url(latin1(bytes));
}

/** Percent-encodes the bytes for a URL. Slashes are kept. */
export function percentOf(bytes: ByteText): string {
  return bytes.replace(
    PLAIN,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`,
  );
}

/**
 * Decodes leniently, because URLs can be truncated or contain typed non-ASCII text. Anything that is not an escape is
 * taken literally.
 */
export function fromPercent(text: string): ByteText {
  return byteText(text).replace(/%([0-9a-f]{2})/gi, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 16)),
  );
}
