import { KvError } from "../errors.ts";
import type { WriteId } from "../ids.ts";

// A node derives a write id from an `Idempotency-Key` and its user (docs/design/017-write-ids.md).

export const DERIVED_ID_PREFIX = "idem.";
/** Every derived id begins with this, except the stored ones of release 0.9.0. */
export const CANONICAL_ID_PREFIX = `${DERIVED_ID_PREFIX}c.`;

interface Identified {
  readonly writeId: WriteId;
}

/**
 * Whether an attempt with this id may be a retry although it is not marked as one. It then takes a retry's precautions.
 * But it needs only a first attempt's write history, because a new write must not fail where that is short.
 */
export function mayBeUnmarkedRetry({ writeId }: Identified): boolean {
  return writeId.startsWith(DERIVED_ID_PREFIX);
}

/** Whether a repeat may list its operations in another order, and gets the first response in full. */
export function isCanonicalId({ writeId }: Identified): boolean {
  return writeId.startsWith(CANONICAL_ID_PREFIX);
}

/** The key has this id from a write with other content. */
export function reusedIdError({ writeId }: Identified): KvError {
  const detail = isCanonicalId({ writeId })
    ? "this Idempotency-Key was already used for a request with different content, so this one was not applied; retry with the same content, or send a new key for a new write"
    : `the write id '${writeId}' was already used for a write with different content`;
  return new KvError("write-id-reused", detail, { writeId });
}
