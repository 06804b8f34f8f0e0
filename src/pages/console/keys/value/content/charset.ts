import { utf8, utf8Text } from "../../../../../core/encoding/bytes.ts";

/** Browsers treat these labels as windows-1252; other clients take them literally. */
const LATIN_1 = /^(iso[-_]?8859-1|latin-?1|l1)$/;
const ASCII = /^(us-)?ascii$/;

/** Decodes a value by the charset of its content type, or else as UTF-8. @returns undefined if it is neither */
export function decodeText(value: Uint8Array, contentType: string | undefined): string | undefined {
  const charset = charsetOf(contentType);
  if (charset === undefined) return utf8Text(value);
  const table = characterTable(charset);
  const characters = Array.from(value, (byte) => table[byte]);
  return characters.includes(undefined) ? utf8Text(value) : characters.join("");
}

/** Encodes text in the charset of a content type. @returns the bytes, or a message that says why it cannot */
export function encodeText(text: string, contentType: string | undefined): Uint8Array | string {
  const charset = charsetOf(contentType);
  if (charset === undefined) return utf8(text);
  const byteOf = new Map(characterTable(charset).map((character, byte) => [character, byte]));
  const bytes: number[] = [];
  for (const character of text) {
    const byte = byteOf.get(character);
    if (byte === undefined) {
      return `The console cannot encode “${character}” as ${charset}. Remove it, or set charset=utf-8 in the content type.`;
    }
    bytes.push(byte);
  }
  return Uint8Array.from(bytes);
}

/** @returns undefined for UTF-8, which is also the default */
function charsetOf(contentType = ""): string | undefined {
  const charset = /;\s*charset\s*=\s*"?([^\s";]+)/i.exec(contentType)?.[1]?.toLowerCase();
  return charset === undefined || /^utf-?8$/.test(charset) ? undefined : charset;
}

/** The character of each single byte. Browsers encode only UTF-8, so multi-byte sequences are not supported. */
function characterTable(charset: string): readonly (string | undefined)[] {
  const firstCodePoints = (length: number): readonly string[] =>
    Array.from({ length }, (_, byte) => String.fromCharCode(byte));
  if (LATIN_1.test(charset)) return firstCodePoints(256);
  if (ASCII.test(charset)) return firstCodePoints(128);
  try {
    const decoder = new TextDecoder(charset);
    return Array.from({ length: 256 }, (_, byte) => {
      const character = decoder.decode(Uint8Array.of(byte));
      return character === "" || character === "\uFFFD" ? undefined : character;
    });
  } catch {
    // The browser does not know the charset. Nearly all charsets contain ASCII; UTF-32 does not.
    return firstCodePoints(charset.startsWith("utf-32") ? 0 : 128);
  }
}
