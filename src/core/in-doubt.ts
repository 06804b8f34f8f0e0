import { KvError } from "./errors.ts";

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
