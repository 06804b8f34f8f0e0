import { KvError } from "../../core/errors.ts";
import { isUserRateLimit } from "../responses/retry-after.ts";
import { attemptAt, attemptMs, type Attempt, type Reservation } from "./attempt.ts";
import { isWrite } from "./call.ts";
import { mustFinish, type Ticket } from "./ticket.ts";

/**
 * Sends a call in a request of its own, unless the endpoint has asked for a pause.
 * @throws KvError if too little of its timeout is left; the signal's reason
 */
export async function attemptAlone(
  ticket: Ticket,
  reservation: Reservation,
): Promise<Attempt<unknown>> {
  const { call, site, retries } = ticket;
  const { endpoints, limits, modules } = site;
  const { endpoint } = reservation;
  const sentAt = modules.now();
  const endingIn = (result: Attempt<unknown>["result"]): Attempt<unknown> => ({
    isBatched: false,
    endpoint,
    sentAt,
    result,
  });
  const remainingMs = retries.begin(sentAt);
  if (remainingMs <= retries.marginMs) {
    reservation.end();
    throw unsentFailure(ticket, "expired");
  }
  const { attempt, tried, nth, lastError } = retries;
  // If the rate limit was reached again while the retry was queued, sending a whole burst would only time out at the node.
  if (lastError && isUserRateLimit(lastError) && endpoint.rateLimitedAt > ticket.queuedAt) {
    reservation.end();
    return endingIn({ error: lastError, retry: "after", unsent: false });
  }
  // A gateway's `Retry-After` has not ended, and the other endpoints have no capacity.
  if (retries.isHeldBy(endpoint)) {
    reservation.end();
    await modules.sleep(Math.min(limits.backoffMs, remainingMs), call.signal);
    return endingIn(undefined);
  }
  const progress = { remainingMs, attempt, untried: endpoints.untried(tried) };
  const sent = attempt > 1 && call.retriedAs ? { ...call, ...call.retriedAs } : call;
  const plan = {
    timeoutMs: Math.min(remainingMs, attemptMs(sent, progress, limits)),
    signal: ticket.finishesAttempt ? undefined : call.signal,
    nth,
    canFailOver: () => !mustFinish(ticket) && retries.canFailOver(),
  };
  return endingIn(await attemptAt(reservation, sent, plan, site));
}

/** The error of a call whose next attempt cannot be sent in time: that of its last one, or else the reason. */
export function unsentFailure(
  { call, site, retries }: Ticket,
  reason: "stalled" | "expired",
): KvError {
  const isExpired = retries.begin(site.modules.now()) <= 0 || reason === "expired";
  if (retries.lastError !== undefined) return retries.failure(retries.lastError);
  const detail = isExpired
    ? `the timeout of ${call.timeoutMs} ms expired before the request was sent`
    : `no connection was free, and the cluster served no call for ${call.timeoutMs} ms; nothing was sent`;
  return retries.failure(new KvError(isWrite(call) ? "write-unavailable" : "read-timeout", detail));
}
