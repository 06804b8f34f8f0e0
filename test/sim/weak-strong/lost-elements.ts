import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import type { Checker } from "../../../src/test-bench/checker/history.ts";

/** Elements whose addition was acknowledged and that the last read of their set does not show. */
export const lostElements: Checker = ({ collections = [] }) => {
  const evidence = new Evidence("lost-elements");
  const last = new Map<string, readonly string[]>();
  for (const { key, kind, value } of collections) {
    if (kind === "read" && Array.isArray(value)) last.set(key, value);
  }
  for (const { key, kind, outcome, value } of collections) {
    if (kind !== "add" || outcome !== "ok") continue;
    evidence.examine();
    if (last.get(key)?.includes(String(value)) === true) continue;
    evidence.violation(key, [], () => `${value} was acknowledged, and the last read lacks it.`);
  }
  return evidence.finding();
};
