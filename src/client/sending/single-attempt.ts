import { KvError } from "../../core/errors.ts";
import { attemptAt, attemptMs, type Attempt, type CallContext } from "./attempt.ts";
import { isWrite, type Call } from "./call.ts";
import type { AdmissionFailure, Reservation } from "./call-queue.ts";
import type { Retries } from "./retries.ts";
import { throttleOf } from "./throttling.ts";

/**
 * Sends a call in a request of its own, unless it is throttled.
 * @throws KvError if too little of its timeout is left
 */
export async function attemptAlone<T>(
  call: Call<T>,
  { reservation, queuedAt }: { readonly reservation: Reservation; readonly queuedAt: number },
  site: CallContext,
  retries: Retries,
): Promise<Attempt<T>> {
  const { endpoints, limits, modules } = site;
  const { endpoint } = reservation;
  const sentAt = modules.now();
  const remainingMs = retries.begin(sentAt);
  if (remainingMs <= retries.marginMs) {
    reservation.end();
    throw unsentFailure(call, "expired", site, retries);
  }
  const throttle = throttleOf(endpoint, queuedAt, retries);
  if (throttle !== undefined) {
    reservation.end();
    if (throttle !== "held") return { kind: "single", endpoint, sentAt, result: throttle };
    await modules.sleep(Math.min(limits.backoffMs, remainingMs), call.signal);
    return { kind: "single", endpoint, sentAt, result: undefined };
  }
  const { attempt, tried, nth } = retries;
  const progress = { remainingMs, attempt, untried: endpoints.untried(tried) };
  const timeoutMs = Math.min(remainingMs, attemptMs(call, progress, limits));
  const plan = { timeoutMs, nth, canFailOver: () => retries.canFailOver() };
  const result = await attemptAt(reservation, call, plan, site);
  return { kind: "single", endpoint, sentAt, result };
}

/** The error of a call whose next attempt cannot be sent: that of its last one, or else the reason. */
export function unsentFailure(
  call: Call<unknown>,
  reason: AdmissionFailure | "expired",
  { queue, modules }: CallContext,
  retries: Retries,
): KvError {
  const cause = retries.begin(modules.now()) <= 0 ? "expired" : reason;
  if (retries.lastError !== undefined) return retries.failure(retries.lastError);
  if (cause === "too-many")
    return retries.failure(new KvError("overloaded", queue.fullError.message));
  const detail =
    cause === "stalled"
      ? `no connection was free, and the cluster served no call for ${call.timeoutMs} ms; nothing was sent`
      : `the timeout of ${call.timeoutMs} ms expired before the request was sent`;
  return retries.failure(new KvError(isWrite(call) ? "write-unavailable" : "read-timeout", detail));
}
