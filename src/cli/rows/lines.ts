/** Longest line that is read: the 4 MiB that siblings may have together, each byte escaped to six. */
export const LINE_BYTES_MAX = 32 * 1024 * 1024;
const LINE_FEED = 10;

export interface Line {
  /** From 1, as editors count. */
  readonly number: number;
  /** Without the line feed; undefined if the line is too long. */
  readonly bytes: Uint8Array | undefined;
}

/** Splits a stream into its non-blank lines, with backpressure. */
export async function* linesOf(
  chunks: AsyncIterable<Uint8Array>,
  lineBytesMax = LINE_BYTES_MAX,
): AsyncGenerator<Line> {
  let number = 0;
  let parts: Uint8Array[] = [];
  let length = 0;
  const take = (): Line => {
    const bytes = length > lineBytesMax ? undefined : Buffer.concat(parts);
    parts = [];
    length = 0;
    number += 1;
    return { number, bytes };
  };
  for await (const chunk of chunks) {
    let from = 0;
    while (from < chunk.length) {
      const at = chunk.indexOf(LINE_FEED, from);
      const piece = chunk.subarray(from, at === -1 ? undefined : at);
      length += piece.length;
      if (length <= lineBytesMax) parts.push(piece);
      else parts = [];
      from = at === -1 ? chunk.length : at + 1;
      if (at !== -1) {
        const line = take();
        if (!isBlank(line.bytes)) yield line;
      }
    }
  }
  if (length > 0) {
    const line = take();
    if (!isBlank(line.bytes)) yield line;
  }
}

const BLANK = 0x20;

function isBlank(bytes: Uint8Array | undefined): boolean {
  return bytes?.every((byte) => byte <= BLANK) === true;
}
