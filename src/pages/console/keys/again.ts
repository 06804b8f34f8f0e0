import { NoResponse, Refusal } from "../../parts/request.ts";

/** The delay before a retry after a transient error. */
const AGAIN_MS = 5_000;

/**
 * Schedules a retry if the error is transient.
 *
 * @returns a function that cancels the retry
 */
export function againLater(error: unknown, ask: () => void): (() => void) | undefined {
  const passes =
    error instanceof NoResponse || (error instanceof Refusal && error.problem["retry"] === "after");
  if (!passes) return undefined;
  const timer = setTimeout(ask, AGAIN_MS);
  return () => clearTimeout(timer);
}
