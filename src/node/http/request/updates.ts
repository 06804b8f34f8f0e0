import { KvError, excerpt } from "../../../core/errors.ts";
import { timestampOfEtag } from "../../../core/version/etag.ts";
import type { Increment, Touch } from "../../../core/version/update.ts";
import type { Parameters } from "./parameters.ts";

// Builds the two writes that change a stored value in place, a touch and an increment, from the parameters of a single
// request or a batch item. A touch changes only the value's TTL; an increment adds to a counter.

/** What the client says about earlier attempts of an increment. */
export interface Attempts {
  readonly writeId: string | undefined;
  /** undefined if the request does not number its attempt. */
  readonly attempt: number | undefined;
  /** An ETag of the key that the client saw before its first attempt. */
  readonly after: string | undefined;
}

/**
 * A touch must name its TTL, so that a forgotten parameter does not make a value permanent.
 * @throws KvError `parameter-invalid`
 */
export function touchOf({ ttlSeconds, removesTtl }: Parameters): Touch {
  if (ttlSeconds !== undefined || removesTtl) return { kind: "touch" };
  throw new KvError(
    "parameter-invalid",
    "a touch (PATCH) needs ttl: the seconds until the value expires, or 'none' to remove the TTL",
  );
}

/** @throws KvError `parameter-invalid`, `header-invalid` */
export function incrementOf(
  { increment: delta, min, max }: Pick<Parameters, "increment" | "min" | "max">,
  attempts: Attempts,
): Increment {
  if (delta === undefined) {
    throw new KvError(
      "parameter-invalid",
      "a POST adds to a counter and needs ?increment=N; to store a value, use PUT",
    );
  }
  if (min !== undefined && max !== undefined && min > max) {
    throw new KvError("parameter-invalid", `min (${min}) is above max (${max})`);
  }
  const after = afterOf(attempts.after);
  return { kind: "increment", delta, min, max, attempt: attemptKindOf(attempts), after };
}

/** `unmarked`: the request has a write id but no attempt number, so it may be a first attempt or a retry. */
function attemptKindOf({ writeId, attempt }: Attempts): Increment["attempt"] {
  if (attempt === undefined) return writeId === undefined ? "first" : "unmarked";
  if (attempt === 1) return "first";
  if (writeId !== undefined) return "retry";
  throw new KvError(
    "header-invalid",
    "a retried increment needs the write id of its first attempt, or it could count twice",
  );
}

function afterOf(etag: string | undefined): Increment["after"] {
  if (etag === undefined) return undefined;
  const timestamp = timestampOfEtag(etag);
  if (timestamp !== undefined) return timestamp;
  throw new KvError(
    "header-invalid",
    `KV-After must be an ETag of this key, with its quotes, not ${excerpt(etag)}`,
  );
}
