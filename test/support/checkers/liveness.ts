import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import type { AnyOperation, Finding } from "../../../src/test-bench/checker/history.ts";
import { wording } from "../../../src/test-bench/checker/wording.ts";

/** A period without faults, on the history's clock. */
export interface QuiescentPeriod {
  readonly from: number;
  readonly to: number;
}

export interface LivenessOptions {
  /** The time within which an operation must get a response, in the history's time unit. */
  readonly responseLimit: number;
  /** Each period begins once the cluster has had time to recover from the previous fault. */
  readonly quiescent: readonly QuiescentPeriod[];
  /** Refusals that are a correct response, such as that of an unmet condition. Other checkers verify them. */
  readonly excused?: readonly string[];
}

/**
 * While no fault is active, every operation succeeds within `responseLimit`. An operation that hangs or fails then
 * shows that the cluster has not recovered. An operation is checked only if its full time limit lies within a
 * quiescent period. Without such an operation the verdict is `unknown`.
 */
export function liveness(
  operations: readonly AnyOperation[],
  { responseLimit, quiescent, excused = [] }: LivenessOptions,
): Finding {
  const evidence = new Evidence("liveness");
  for (const operation of operations) {
    const { call, end = Infinity, outcome, error } = operation;
    if (!quiescent.some(({ from, to }) => call >= from && call + responseLimit <= to)) continue;
    evidence.examine();
    const isLate = end > call + responseLimit;
    if (!isLate && (outcome === "ok" || excused.includes(error ?? ""))) continue;
    // An error with an unknown outcome has no end time either, however soon it arrived.
    const how =
      isLate && (error === undefined || end < Infinity)
        ? `had no response within ${responseLimit}`
        : `failed (${error ?? outcome})`;
    evidence.violation(
      operation.key,
      [operation],
      () => `${wording(operation)} ${how} although no fault was active.`,
    );
  }
  const finding = evidence.finding();
  return finding.examined === 0 ? { ...finding, verdict: "unknown" } : finding;
}
