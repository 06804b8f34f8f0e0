import { KvError } from "../../core/errors.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import type { RequestArrival, SentRequest } from "../../ports/operations.ts";
import type { ReusedNames } from "./reused-names.ts";

/** Waits until a client's close would have been read. @returns undefined if a close would not stop this request */
export function awaitClientClose(
  request: SentRequest,
  reusedNames: Pick<ReusedNames, "awaitClientClose">,
): Promise<unknown> | undefined {
  const forDelay = request.arrival?.awaitClose?.();
  const forName = reusedNames.awaitClientClose(request);
  return forDelay && forName ? Promise.all([forDelay, forName]) : (forDelay ?? forName);
}

/**
 * Drops a write whose client gave up or lost access while it waited. Call this after the last wait before it starts.
 *
 * Suppose that a PUT waits at n1, which is frozen. Its client times out, repeats it through n2, and later deletes the
 * key. If n1 then ran the PUT, the key would be back. A write id does not prevent that: a stock HTTP library sends
 * none, and a proxy gives each of its retries a new one.
 *
 * @throws KvError `write-unavailable`, which only a client that has half-closed its connection can still read
 */
export function checkNotAbandoned(request: {
  readonly arrival?: RequestArrival | undefined;
  readonly attempt?: number;
}): void {
  const denial = request.arrival?.denial?.();
  if (denial !== undefined) throw (request.attempt ?? 1) === 1 ? denial : inDoubt(denial);
  if (request.arrival?.isAbandoned !== true) return;
  const detail =
    "the request was dropped because its client has closed the connection, and it may have waited through a recent stall of this node; retry, and keep the connection open until the response arrives";
  const outcome = (request.attempt ?? 1) === 1 ? "not-applied" : "unknown";
  throw new KvError("write-unavailable", detail, { outcome });
}
