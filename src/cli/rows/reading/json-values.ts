import { CliError, EXIT } from "../../exit-code.ts";

const [LINE_FEED, QUOTE, COMMA, BACKSLASH] = [0x0a, 0x22, 0x2c, 0x5c];
const [OPEN_OBJECT, CLOSE_OBJECT, OPEN_LIST, CLOSE_LIST] = [0x7b, 0x7d, 0x5b, 0x5d];
/** What may follow a list is short: the last fields of the object around it. */
const TAIL_BYTES_MAX = 4 * 1024;

/** One object of a JSON file, exactly as it is written there: parsing it would round its large numbers. */
export interface JsonObject {
  /** undefined: it is longer than allowed. */
  readonly bytes: Uint8Array | undefined;
  /** From 1. */
  readonly row: number;
  /** Line on which it begins, from 1. */
  readonly line: number;
}

interface Options {
  /** Bytes before the first object; if there are any, the objects are those of a list. */
  readonly before: number;
  readonly bytesMax: number;
  /** Gets what follows the list. */
  readonly onTail: (text: string) => void;
}

/** Streams the objects of a JSON array, or concatenated objects, keeping only one in memory. */
export async function* jsonObjectsOf(
  chunks: AsyncIterable<Uint8Array>,
  { before, bytesMax, onTail }: Options,
): AsyncGenerator<JsonObject> {
  const isList = before > 0;
  let [skipped, line, row, depth] = [0, 1, 0, 0];
  let [inText, escaped, hasEnded] = [false, false, false];
  let begunAt = 1;
  let parts: Uint8Array[] = [];
  let length = 0;
  let tail = "";
  const keep = (part: Uint8Array): void => {
    length += part.length;
    if (length <= bytesMax) parts.push(part);
    else parts = [];
  };
  for await (const chunk of chunks) {
    let from = 0;
    for (let at = 0; at < chunk.length; at += 1) {
      const byte = chunk[at] ?? 0;
      if (byte === LINE_FEED) line += 1;
      if (skipped < before) {
        skipped += 1;
      } else if (hasEnded) {
        if (tail.length < TAIL_BYTES_MAX) tail += String.fromCharCode(byte);
      } else if (inText) {
        if (escaped) escaped = false;
        else if (byte === BACKSLASH) escaped = true;
        else if (byte === QUOTE) inText = false;
      } else if (depth === 0) {
        if (byte <= 0x20 || byte === COMMA) continue;
        if (byte === CLOSE_LIST && isList) {
          hasEnded = true;
          continue;
        }
        if (byte !== OPEN_OBJECT) throw noObject(row + 1, line);
        [depth, from, begunAt] = [1, at, line];
      } else if (byte === QUOTE) {
        inText = true;
      } else if (byte === OPEN_OBJECT || byte === OPEN_LIST) {
        depth += 1;
      } else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) {
        depth -= 1;
        if (depth > 0) continue;
        keep(chunk.subarray(from, at + 1));
        row += 1;
        const bytes = length > bytesMax ? undefined : Buffer.concat(parts);
        parts = [];
        length = 0;
        yield { bytes, row, line: begunAt };
      }
    }
    if (depth > 0) keep(chunk.subarray(from));
  }
  if (depth > 0 || (isList && !hasEnded)) {
    const where = depth > 0 ? `in row ${row + 1}, which begins on line ${begunAt}` : "in the list";
    throw new CliError(EXIT.usage, `the file ends ${where}: it is truncated, or not JSON`);
  }
  onTail(tail.trim());
}

function noObject(row: number, line: number): CliError {
  const detail = `row ${row}, on line ${line}, is not a JSON object`;
  return new CliError(EXIT.usage, `${detail} such as {"key": "a", "value": "text"}`);
}
