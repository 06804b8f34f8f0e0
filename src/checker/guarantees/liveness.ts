import { Evidence } from "../evidence.ts";
import type { AnyOperation, Finding } from "../history.ts";
import { wording } from "../wording.ts";

/** A time in which nothing was broken, on the clock of the history. */
export interface QuiescentPeriod {
  readonly from: number;
  readonly to: number;
}

export interface LivenessOptions {
  /** The time within which an operation has to be answered, in the unit of the history's times. */
  readonly responseLimit: number;
  /** Each calm time begins when the cluster has had time to recover from the fault before it. */
  readonly calm: readonly QuiescentPeriod[];
  /** Codes of refusals that are right although nothing is broken. */
  readonly excused?: readonly string[];
}

/**
 * While nothing is broken, every operation succeeds within its bound. One that waits or fails then
 * is stuck on a fault that is over. An operation is judged only if its whole bound lies within a
 * calm time. Without calm times nothing is proven.
 */
export function liveness(
  operations: readonly AnyOperation[],
  { responseLimit, calm, excused = [] }: LivenessOptions,
): Finding {
  const evidence = new Evidence("liveness");
  for (const operation of operations) {
    const { call, end = Infinity, outcome, error } = operation;
    if (!calm.some(({ from, to }) => call >= from && call + responseLimit <= to)) continue;
    evidence.examine();
    const isLate = end > call + responseLimit;
    if (!isLate && (outcome === "ok" || excused.includes(error ?? ""))) continue;
    const how = isLate ? `had no response within ${responseLimit}` : `failed (${error ?? outcome})`;
    evidence.violation(
      operation.key,
      [operation],
      () => `${wording(operation)} ${how} although no fault was active.`,
    );
  }
  if (calm.length === 0) evidence.undecided();
  return evidence.finding();
}
