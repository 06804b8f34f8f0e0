import {
  base64url,
  fromBase64url,
  latin1,
  latin1Text,
  utf8,
  utf8Text,
} from "../../../../core/encoding/bytes.ts";

/**
 * The bytes of a key or of a part of one, a character for each. Such texts begin, end and compare like the bytes do, and
 * most are what people read.
 */
export type ByteText = string;

/** A key as answers name it: as text where it is UTF-8. */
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

/** @returns undefined: it is not UTF-8 */
export function textOf(bytes: ByteText): string | undefined {
  return ASCII.test(bytes) ? bytes : utf8Text(latin1(bytes));
}

export function base64urlOf(bytes: ByteText): string {
  return base64url(latin1(bytes));
}

/** Percent-encoded for an address; slashes stay as they are. */
export function percentOf(bytes: ByteText): string {
  return bytes.replace(
    PLAIN,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`,
  );
}

/** People cut addresses off in the middle, and type umlauts into them: what is not encoded stands for itself. */
export function fromPercent(text: string): ByteText {
  return byteText(text).replace(/%([0-9a-f]{2})/gi, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 16)),
  );
}
