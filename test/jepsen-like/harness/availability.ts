import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import type { AnyOperation, Finding } from "../../../src/test-bench/checker/history.ts";
import type { FaultSpan } from "../../../src/test-bench/workload/recorder.ts";
import { faultsNamed } from "./needs.ts";
import { timeoutMsOf, type RunOptions } from "./run-options.ts";

const NS_PER_MS = 1_000_000;

/** Errors that are a correct response. Other checkers verify them. */
export const CORRECT_REFUSALS = ["condition-unmet", "counter-limit", "lock-held", "not-holder"];

/**
 * Operations succeed during each fault that the cluster must tolerate, except through the affected node. An operation
 * is checked only if its whole timeout lies within the fault, because the next fault may begin at once.
 *
 * @returns no finding if the run has no such fault, and the verdict `unknown` if it was too short to check one of them
 */
export function availability(
  operations: readonly AnyOperation[],
  spans: readonly FaultSpan[],
  options: RunOptions,
): readonly Finding[] {
  const tolerated = faultsNamed(options.faults).flatMap(({ name, tolerance }) =>
    tolerance?.appliesTo(options) === true ? [{ name, afterMs: tolerance.afterMs }] : [],
  );
  if (tolerated.length === 0) return [];
  const evidence = new Evidence("availability");
  const unchecked = new Set(tolerated.map(({ name }) => name));
  for (const { fault, what, active, witness } of spans) {
    const afterMs = tolerated.find(({ name }) => name === fault)?.afterMs;
    if (afterMs === undefined || active === undefined) continue;
    const from = active.from + afterMs * NS_PER_MS;
    const to = active.to - timeoutMsOf(options) * NS_PER_MS;
    for (const operation of operations) {
      const { kind, key, call, node = "the client", outcome, error = outcome } = operation;
      if (call < from || call > to || node === witness) continue;
      evidence.examine();
      unchecked.delete(fault);
      if (outcome === "ok" || CORRECT_REFUSALS.includes(error)) continue;
      const when = `${((call - active.from) / 1e9).toFixed(1)} s into the fault (${what})`;
      evidence.violation(
        key,
        [operation],
        () => `${kind} through ${node} failed with ${error}, ${when}.`,
      );
    }
  }
  if (unchecked.size === 0) return [evidence.finding()];
  evidence.undecided();
  return [evidence.finding(`--time is too short for ${[...unchecked].join(", ")}`)];
}
