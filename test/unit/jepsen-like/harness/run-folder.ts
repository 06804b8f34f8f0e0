import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Operation } from "../../../../src/test-bench/checker/history.ts";
import { operationLine } from "../../../../src/test-bench/checker/lines/operation-line.ts";
import { judge, type Judged, type RunFacts } from "../../../jepsen-like/harness/judge.ts";
import type { FaultSpan } from "../../../../src/test-bench/workload/recorder.ts";
import type { RunOptions } from "../../../jepsen-like/harness/run-options.ts";
import { get, replicasHolding, put } from "../../test-bench/checker/support/operations.ts";
import { replicaLines } from "../../../support/checkers/history-lines.ts";

export const SECOND = 1e9;
const OPTIONS: RunOptions = {
  workload: "register",
  faults: ["kill"],
  nodes: 3,
  n: 3,
  r: 2,
  w: 2,
  time: 60,
  seed: "1",
  through: "nodes",
};
const FACTS: RunFacts = {
  commit: "264bdc7",
  began: "2026-11-28T04:00:00.000Z",
  recovered: true,
  calm: { from: 60 * SECOND, to: 65 * SECOND },
  exits: [],
  unread: [],
  changes: null,
};
/** A history without violations. */
export const OPERATIONS = [
  put("a", 0, 1, { timestamp: 1 }),
  get("a", 61 * SECOND, 62 * SECOND, { timestamp: 1 }),
];

export interface RunFiles {
  readonly operations?: readonly Operation[];
  readonly faults?: readonly FaultSpan[];
  readonly facts?: Partial<RunFacts>;
  readonly options?: Partial<RunOptions>;
}

/** Writes a run's output files and runs the checkers on them. */
export function checkRunFiles({
  operations = OPERATIONS,
  faults = [KILL],
  facts = {},
  options = {},
}: RunFiles): Judged {
  const folder = mkdtempSync(join(tmpdir(), "quorate-judge-"));
  const writeLines = (file: string, lines: readonly string[]): void =>
    writeFileSync(join(folder, file), lines.join("\n"));
  const replicas = replicasHolding(["a", 1], ["a", 1], ["a", 1]);
  writeLines("history.jsonl", operations.map(operationLine));
  writeLines(
    "replicas.jsonl",
    replicas.flatMap((it) => [...replicaLines(it)]),
  );
  writeLines(
    "faults.jsonl",
    faults.map((fault) => JSON.stringify(fault)),
  );
  for (const { node } of replicas) writeLines(`${node}.log`, []);
  try {
    return judge(folder, { ...OPTIONS, ...options }, { ...FACTS, ...facts });
  } finally {
    rmSync(folder, { recursive: true });
  }
}

const KILL: FaultSpan = { fault: "kill", what: "kill -9, one: n1", begin: 1, end: 2 };
