import { NoResponse, Refusal } from "../../parts/request.ts";

/** The delay before a retry after a transient error. */
const RETRY_DELAY_MS = 5_000;

/**
 * Schedules a retry if the error is transient.
 *
 * @returns a function that cancels the retry
 */
export function scheduleRetry(error: unknown, retry: () => void): (() => void) | undefined {
  const isTransient =
    error instanceof NoResponse || (error instanceof Refusal && error.problem["retry"] === "after");
  if (!isTransient) return undefined;
  const timer = setTimeout(retry, RETRY_DELAY_MS);
  return () => clearTimeout(timer);
}
