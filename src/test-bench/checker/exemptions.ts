import { VIOLATIONS_MAX } from "./evidence.ts";
import type { Finding, History, Operation } from "./history.ts";

/** A guarantee of majority quorums and `sync` durability that weaker settings give up. */
type Weakness = "quorums-disjoint" | "reads-disjoint" | "writes-unordered" | "async";

/** The checkers whose main claim a weakness voids. Any other counts as exempt only if it saw an anomaly. */
const EXEMPTED_BY = new Map<string, readonly Weakness[]>([
  ["regular", ["quorums-disjoint", "async"]],
  ["read-your-writes", ["quorums-disjoint", "async"]],
  ["no-resurrection", ["quorums-disjoint", "async"]],
  ["monotonic-reads", ["reads-disjoint", "async"]],
  ["session-monotonic-reads", ["reads-disjoint", "async"]],
  ["write-order", ["writes-unordered"]],
  ["monotonic-writes", ["writes-unordered", "async"]],
  ["writes-follow-reads", ["writes-unordered", "async"]],
  ["durability", ["async"]],
]);

/**
 * Marks the checkers that passed without ruling out what they look for, because the settings allow it.
 * @param anomalies the findings for the same history under `asIfStrict`
 */
export function withExemptions(
  findings: readonly Finding[],
  { operations }: History,
  anomalies: readonly Finding[],
): readonly Finding[] {
  const weaknesses = weaknessesOf(operations);
  return findings.map((finding) => {
    const { checker, verdict } = finding;
    const strict = anomalies.find((it) => it.checker === checker);
    const anomalyCount = strict === undefined ? 0 : violationCount(strict);
    const isExempt = anomalyCount > 0 || EXEMPTED_BY.get(checker)?.some((it) => weaknesses.has(it));
    return verdict === "true" && isExempt === true
      ? { ...finding, exempt: true, anomalyCount }
      : finding;
  });
}

export function violationCount({ violations, omitted = 0 }: Finding<unknown>): number {
  return violations.length + omitted;
}

/** A count at the limit may come from a checker that stopped there. */
export function countText(count: number): string {
  return count === VIOLATIONS_MAX ? `${count} or more` : String(count);
}

function weaknessesOf(operations: readonly Operation[]): ReadonlySet<Weakness> {
  const weaknesses = new Set<Weakness>();
  const writes = operations.filter(({ kind }) => kind !== "get");
  const wMin = writes.reduce((least, { w }) => Math.min(least, w), Infinity);
  for (const { kind, n, r, w, durability } of operations) {
    if (kind === "get") {
      if (r + wMin <= n) weaknesses.add("quorums-disjoint");
      if (r + r <= n) weaknesses.add("reads-disjoint");
    } else {
      if (r + w <= n) weaknesses.add("writes-unordered");
      if (durability === "async") weaknesses.add("async");
    }
  }
  return weaknesses;
}
