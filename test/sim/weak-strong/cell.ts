import { asIfStrict } from "../../../src/test-bench/checker/collections/as-if-strict.ts";
import { checkAll } from "../../../src/test-bench/checker/check-all.ts";
import type { Checker } from "../../../src/test-bench/checker/history.ts";

import type { Scenario } from "../scenario/scenario.ts";
import { checkersFor } from "../checkers.ts";
import { simulate } from "../simulate.ts";
import { lostElements } from "./lost-elements.ts";
import type { Row, Side } from "./rows.ts";

/**
 * Settings shared by every run of the table. Nothing that would obscure a row's result is
 * randomised.
 */
const BASE: Omit<Scenario, "seed" | "faults"> = {
  nodes: 3,
  n: 3,
  r: 2,
  w: 2,
  keys: 3,
  clients: 8,
  operations: 600,
  thinkMsMax: 20,
  faultEveryMs: 400,
  weakShare: 0,
  asyncShare: 0,
  deleteShare: 0.1,
  retryShare: 0,
  repeatShare: 0,
  reuseShare: 0,
  ttlShare: 0,
  clockOffsetMaxMs: 86_400_000,
  heartbeatEveryMs: 200,
  buggify: false,
  recordCacheBytes: 64 * 1024 * 1024,
};

export interface CellResult {
  readonly seeds: number;
  /** The number of seeds in which each checker failed. */
  readonly failuresByChecker: ReadonlyMap<string, number>;
}

/** Runs one side of a row, and checks every request as if it had been strict. */
export async function simulateCell(row: Row, side: Side): Promise<CellResult> {
  const failuresByChecker = new Map<string, number>();
  for (let seed = 1; seed <= row.seeds; seed++) {
    const scenario: Scenario = {
      ...BASE,
      ...row.common,
      ...side.change,
      seed: `${row.name}-${seed}`,
      faults: row.faults,
    };
    const { history, findings } = await simulate(scenario);
    const livenessFindings = findings.filter(({ checker }) => checker === "liveness");
    const strictFindings = checkAll(asIfStrict(history), checkersOf(row, scenario));
    for (const { checker, verdict } of [...livenessFindings, ...strictFindings]) {
      if (verdict !== "true")
        failuresByChecker.set(checker, (failuresByChecker.get(checker) ?? 0) + 1);
    }
  }
  return { seeds: row.seeds, failuresByChecker };
}

/**
 * An availability row is checked for availability only, because its strong side uses weak quorums.
 */
function checkersOf({ anomalies, checkers }: Row, scenario: Scenario): readonly Checker[] {
  if (checkers !== undefined) return checkers;
  if (anomalies.includes("available")) return [available];
  return [...checkersFor(scenario), lostElements];
}

/** The error codes of a node that has no quorum. */
const QUORUM_CODES = new Set([
  "read-unavailable",
  "read-unconfirmed",
  "read-timeout",
  "write-unavailable",
  "write-unknown",
]);

const available: Checker = ({ operations }) => {
  const refused = operations.filter(({ error }) => error !== undefined && QUORUM_CODES.has(error));
  return {
    checker: "available",
    verdict: refused.length === 0 ? "true" : "false",
    violations: [],
    examined: operations.length,
  };
};
