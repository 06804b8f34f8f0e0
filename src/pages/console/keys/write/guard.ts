import type { Reading } from "../../../../client/responses/reading.ts";

/**
 * What a write says of what its writer has seen, so that it never goes over something unseen.
 *
 * - A strong bucket compares and writes in one step.
 * - A bucket of siblings keeps what the writer has not seen beside what he writes.
 * - Any other bucket can do neither: there somebody looks before he writes.
 */
export function guardOf(mode: string, seen: Reading): Readonly<Record<string, string>> {
  if (mode === "strong") {
    return seen.kind === "absent" || seen.etag === undefined
      ? { "If-None-Match": "*" }
      : { "If-Match": seen.etag };
  }
  return mode === "siblings" && seen.context !== undefined ? { "KV-Context": seen.context } : {};
}

/** Whether the key holds what somebody has seen. */
export function isSame(seen: Reading, now: Reading): boolean {
  if (seen.kind === "absent" || now.kind === "absent") return seen.kind === now.kind;
  return seen.etag === now.etag;
}
