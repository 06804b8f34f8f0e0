import { utf8Text } from "../../../core/encoding/bytes.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import type { Peeked } from "./peeked.ts";

/** The usual encoding of non-Unicode files from Windows. */
export const ANSI = "windows-1252";
const MARK = [0xef, 0xbb, 0xbf];
const MARKS: readonly (readonly [string, readonly number[]])[] = [
  ["utf-16le", [0xff, 0xfe]],
  ["utf-16be", [0xfe, 0xff]],
  ["utf-8", MARK],
];

/** Detects the encoding by a byte order mark, or UTF-16 by its zero bytes. @returns "" if there is no sign of one */
export function markedEncoding(peeked: Peeked): Promise<string | undefined> {
  return peeked.look((head, isAll) => {
    if (head.length < 3 && !isAll) return undefined;
    const marked = MARKS.find(([, mark]) => mark.every((byte, at) => head[at] === byte));
    if (marked !== undefined) return marked[0];
    // Text has no zero bytes, except in UTF-16, where every ASCII character has one.
    if (head[0] !== 0 && head[1] === 0 && head[2] !== 0) return "utf-16le";
    return head[0] === 0 && head[1] !== 0 && head[2] === 0 ? "utf-16be" : "";
  });
}

/** The stream without the byte order mark with which it begins. */
async function* withoutMark(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let passed = 0;
  for await (const chunk of chunks) {
    let from = 0;
    while (passed < MARK.length && from < chunk.length && chunk[from] === MARK[passed]) {
      from += 1;
      passed += 1;
    }
    if (from < chunk.length) passed = MARK.length;
    yield chunk.subarray(from);
  }
}

/** Converts the stream to UTF-8 without a byte order mark. @throws CliError on bytes that are invalid in the encoding */
export async function* inUtf8(
  chunks: AsyncIterable<Uint8Array>,
  encoding: string,
): AsyncGenerator<Uint8Array> {
  // UTF-8 is validated per row, so that an error can name the line.
  if (isUtf8(encoding)) return yield* withoutMark(chunks);
  const { default: iconv } = await import("iconv-lite");
  const decoder = iconv.getDecoder(encoding, { stripBOM: true });
  // A high surrogate whose low surrogate comes with the next chunk.
  let half = "";
  const encoded = (text: string): Uint8Array => {
    if (!text.includes("\uFFFD") && !/\p{Surrogate}/u.test(text)) return Buffer.from(text);
    throw new CliError(EXIT.usage, `the file has bytes that are invalid in ${encoding}`);
  };
  for await (const chunk of chunks) {
    const text = half + decoder.write(Buffer.from(chunk));
    half = /[\uD800-\uDBFF]$/.exec(text)?.[0] ?? "";
    yield encoded(text.slice(0, text.length - half.length));
  }
  yield encoded(half + (decoder.end() ?? ""));
}

export function isUtf8(encoding: string): boolean {
  return /^utf-?8$/i.test(encoding);
}

export async function isEncoding(name: string): Promise<boolean> {
  const { default: iconv } = await import("iconv-lite");
  return iconv.encodingExists(name);
}

/** The letters ÄÖÜäöüßÉéÓó: every code page with which Windows writes Latin text has them in the same place. */
const SHARED = new Set([0xc4, 0xd6, 0xdc, 0xe4, 0xf6, 0xfc, 0xdf, 0xc9, 0xe9, 0xd3, 0xf3]);

/**
 * Decodes UTF-8, or a Windows code page if the bytes mean the same in all Latin ones. A wrong guess of the code page
 * would store the wrong letters.
 */
export function textOfAny(bytes: Uint8Array): { text: string; isAnsi: boolean } | undefined {
  const text = utf8Text(bytes);
  if (text !== undefined) return { text, isAnsi: false };
  if (bytes.some((byte) => byte >= 0x80 && !SHARED.has(byte))) return undefined;
  return { text: Buffer.from(bytes).toString("latin1"), isAnsi: true };
}
