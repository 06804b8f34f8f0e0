import type { ReadResult } from "../../../../client/responses/reading.ts";

/**
 * Returns the headers that keep a write from overwriting a value that the user has not seen.
 *
 * - A `strong` bucket uses a conditional write.
 * - A `siblings` bucket gets the causal context, and keeps unseen values as siblings.
 * - An `lww` bucket supports neither, so `Write` reads the key again before it writes.
 */
export function guardOf(mode: string, seen: ReadResult): Readonly<Record<string, string>> {
  if (mode === "strong") {
    return seen.kind === "absent" || seen.etag === undefined
      ? { "If-None-Match": "*" }
      : { "If-Match": seen.etag };
  }
  return mode === "siblings" && seen.context !== undefined ? { "KV-Context": seen.context } : {};
}
