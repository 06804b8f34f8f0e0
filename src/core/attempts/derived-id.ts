import type { WriteId } from "../ids.ts";

/** Begins each write id that a node derives from an `Idempotency-Key`. */
export const DERIVED_ID_PREFIX = "idem.";

/**
 * Whether an attempt with this id may be a retry although it is not marked as one. It then takes a retry's precautions.
 * But it needs only a first attempt's write history, because a new write must not fail after a resync.
 */
export function mayBeUnmarkedRetry({ writeId }: { readonly writeId: WriteId }): boolean {
  return writeId.startsWith(DERIVED_ID_PREFIX);
}
