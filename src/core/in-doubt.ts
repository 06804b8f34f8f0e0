import { KvError, type Outcome } from "./errors.ts";

/**
 * Sets the outcome of a retried write's error to `unknown`: however this attempt failed, an earlier one may have been
 * applied. Two errors are left unchanged, because their outcome already covers all attempts: `condition-unmet`, and a
 * transaction's rejection, which has the `index` of the operation that failed.
 */
export function inDoubt<T>(error: T): T | KvError {
  if (!(error instanceof KvError) || error.outcome === "unknown") return error;
  if (error.code === "condition-unmet" || error.data.index !== undefined) return error;
  return new KvError(
    error.code,
    error.message,
    { ...error.data, outcome: "unknown" },
    { cause: error },
  );
}

/** The outcome of an attempt that has done nothing. Only a first attempt can be `not-applied`. */
export function refusedOutcome(attempt = 1): Outcome {
  return attempt === 1 ? "not-applied" : "unknown";
}

/** The error of one attempt, with the outcome of the whole write. */
export function forAttempt<T>(error: T, attempt: number | undefined): T | KvError {
  return refusedOutcome(attempt) === "unknown" ? inDoubt(error) : error;
}
