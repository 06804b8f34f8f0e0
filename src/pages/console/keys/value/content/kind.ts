import { utf8Text } from "../../../../../core/encoding/bytes.ts";
import { decodeText } from "./charset.ts";

/** How a value is best looked at. */
export type Kind = "empty" | "json" | "text" | "image" | "binary";

/** The bytes with which images of these types begin, `?` for any. Browsers show each of them. */
const IMAGES: readonly (readonly [type: string, beginning: string])[] = [
  ["image/png", "\x89PNG\r\n\x1a\n"],
  ["image/jpeg", "\xff\xd8\xff"],
  ["image/gif", "GIF8"],
  ["image/webp", "RIFF????WEBP"],
  ["image/avif", "????ftypavif"],
  ["image/bmp", "BM"],
  ["image/x-icon", "\0\0\x01\0"],
];
const BLANK = 0x20;
/** Of the signs below the blank text has only these: backspaces, tabs, ends of lines and pages, and colours of terminals. */
const PRINTED = new Set([0x08, 0x09, 0x0a, 0x0b, 0x0c, 0x0d, 0x1b]);

export interface Seen {
  readonly kind: Kind;
  /** undefined: it is no text. */
  readonly text: string | undefined;
  /** Of an image. */
  readonly imageType: string | undefined;
}

/** What a value is, by its bytes. Its content type counts only where they leave a doubt: many are stored with a wrong one. */
export function seen(value: Uint8Array, contentType = ""): Seen {
  if (value.length === 0) return { kind: "empty", text: "", imageType: undefined };
  const imageType = imageTypeOf(value);
  // "BM" and "GIF8" begin words as well.
  if (imageType !== undefined && utf8Text(value.subarray(0, 64)) === undefined) {
    return { kind: "image", text: undefined, imageType };
  }
  const text = decodeText(value, contentType);
  if (text === undefined || value.some((byte) => byte < BLANK && !PRINTED.has(byte))) {
    return imageType === undefined
      ? { kind: "binary", text: undefined, imageType }
      : { kind: "image", text: undefined, imageType };
  }
  if (/^image\/svg\+xml\b/i.test(contentType)) {
    return { kind: "image", text, imageType: "image/svg+xml" };
  }
  return { kind: isJson(text) ? "json" : "text", text, imageType: undefined };
}

function imageTypeOf(value: Uint8Array): string | undefined {
  return IMAGES.find(([, beginning]) =>
    Array.from(beginning).every((sign, at) => sign === "?" || sign.charCodeAt(0) === value[at]),
  )?.[0];
}

/** Objects and lists. A number or a word is as readable as it is. */
function isJson(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
