import { setImmediate as nextTurn } from "node:timers/promises";
import { concatBytes, utf8 } from "../../../../core/encoding/bytes.ts";

/** Yield to the event loop after serialising this many bytes. */
const BYTES_PER_TURN = 512 * 1024;

/**
 * Serialises `{"NAME": [...], ...others}`. JSON escaping can make a value six times larger, so the work is spread over
 * several event loop turns.
 */
export async function listBody<T>(
  name: string,
  items: Iterable<T>,
  jsonOf: (item: T) => object,
  others: object = {},
): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [utf8(`{${JSON.stringify(name)}:[`)];
  let bytes = 0;
  for (const item of items) {
    if (bytes >= BYTES_PER_TURN) {
      await nextTurn();
      bytes = 0;
    }
    const piece = utf8((pieces.length > 1 ? "," : "") + JSON.stringify(jsonOf(item)));
    bytes += piece.length;
    pieces.push(piece);
  }
  const after = JSON.stringify(others).slice(1);
  pieces.push(utf8(after === "}" ? "]}" : `],${after}`));
  return concatBytes(pieces);
}
