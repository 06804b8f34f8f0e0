import { utf8Text } from "../../../../../core/encoding/bytes.ts";
import { decodeText } from "./charset.ts";

/** The detected kind of a value, which selects how it is displayed. */
export type Kind = "empty" | "json" | "text" | "image" | "binary";

/** The magic bytes of the image types that browsers can display. `?` matches any byte. */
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
/**
 * The control characters allowed in text: backspace, tabs, line and page breaks, and the escape of terminal colours.
 */
const PRINTED = new Set([0x08, 0x09, 0x0a, 0x0b, 0x0c, 0x0d, 0x1b]);

export interface Seen {
  readonly kind: Kind;
  /** undefined if the value is not text. */
  readonly text: string | undefined;
  /** The media type, if the value is an image. */
  readonly imageType: string | undefined;
}

/**
 * Detects the kind of a value from its bytes. The content type is often wrong, so it is used only where the bytes are
 * ambiguous.
 */
export function seen(value: Uint8Array, contentType = ""): Seen {
  if (value.length === 0) return { kind: "empty", text: "", imageType: undefined };
  const imageType = imageTypeOf(value);
  // Plain text can also start with "BM" or "GIF8".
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

/** Only objects and arrays count as JSON. A scalar needs no formatting. */
function isJson(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
