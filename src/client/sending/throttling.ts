// Keeps a retry that has got capacity from being sent to an endpoint that has asked for a pause.
import type { Endpoint } from "../endpoints/endpoints.ts";
import { isUserRateLimit } from "../responses/retry-after.ts";
import type { CallContext, Failed } from "./attempt.ts";
import type { Retries } from "./retries.ts";

/** When a call that has met its user's rate limit joins the queue again, which is now. Infinity for other calls. */
export function requeuedAt({ lastError }: Retries, { modules }: CallContext): number {
  return isUserRateLimit(lastError) ? modules.now() : Infinity;
}

/**
 * If the limit was reached again while the retry was queued, sending a whole burst would only time out at the node.
 * @returns `rate-limited` as if the retry had been sent; `held` if a gateway's `Retry-After` has not ended, and the
 * other endpoints have no capacity; undefined if it may be sent
 */
export function throttleOf(
  endpoint: Endpoint,
  queuedAt: number,
  retries: Retries,
): Failed | "held" | undefined {
  const { lastError } = retries;
  if (lastError !== undefined && endpoint.rateLimitedAt > queuedAt)
    return { error: lastError, retry: "after", unsent: false };
  return retries.isHeldBy(endpoint) ? "held" : undefined;
}
