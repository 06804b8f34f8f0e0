// The workloads `bank` and `unique-index` against a store in memory, from the clients to the saved history and the report.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate as yieldTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { parseHistory } from "../../../../src/test-bench/checker/lines/history-lines.ts";
import type {
  PlannedStep,
  Transactional,
} from "../../../../src/test-bench/workload/transactional.ts";
import { OperationError } from "../../../../src/test-bench/workload/versioned.ts";
import { verdictOf } from "../../../../src/test-bench/report/report.ts";
import { writeReport } from "../../../../src/test-bench/report/write-report.ts";
import { checkRun } from "../../../../src/test-bench/run/check-run.ts";
import { readBack } from "../../../../src/test-bench/workload/read-back.ts";
import { Recorder } from "../../../../src/test-bench/workload/recorder.ts";
import { WORKLOADS } from "../../../../src/test-bench/workload/workloads.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { apply, fails, type State } from "../checker/transactions/toy-store.ts";

type Bug = "fractured read" | "half-applied transaction" | "retry applied twice" | "write skew";

/** It loses a twentieth of the responses to writes. */
function memoryStore(bug: Bug | undefined): Transactional {
  const rng = new SeededRng("store");
  const state: State = new Map();
  const applied = new Map<string, number>();
  let clock = 0;
  const commit = async (planned: readonly PlannedStep[], writeId: string) => {
    await yieldTurn();
    const earlier = applied.get(writeId);
    if (earlier !== undefined && bug !== "retry applied twice") return { timestamp: earlier };
    const steps = planned.map(({ key, write, expect: seen }) => ({
      key,
      write,
      check: typeof seen === "object" ? seen.timestamp : seen,
    }));
    const failedIndex = steps.findIndex(
      (it) => fails(it, state) && (bug !== "write skew" || it.write !== undefined),
    );
    if (failedIndex >= 0)
      throw new OperationError("", {
        code: "condition-unmet",
        outcome: "not-applied",
        failedIndex,
      });
    const timestamp = ++clock;
    const isHalf = bug === "half-applied transaction" && rng.below(10) === 0;
    for (const step of isHalf ? steps.slice(0, 1) : steps)
      apply(step, state, { timestamp, writeId });
    applied.set(writeId, timestamp);
    if (rng.below(20) === 0) throw new Error("the response was lost");
    return { timestamp };
  };
  const get: Transactional["get"] = (key) => yieldTurn().then(() => state.get(key) ?? "absent");
  return {
    get,
    async getAtomically(keys) {
      const first = keys.map((key) => state.get(key) ?? "absent");
      await yieldTurn();
      return bug === "fractured read" ? [await get(keys[0] ?? ""), ...first.slice(1)] : first;
    },
    write: (step, writeId) => commit([step], writeId),
    commit: (steps, { writeId }) => commit(steps, writeId),
  };
}

async function run(name: string, bug?: Bug) {
  const workload = WORKLOADS.get(name);
  if (workload === undefined) throw new Error(`there is no workload ${name}`);
  const folder = temporaryFolder();
  const recorder = new Recorder(folder);
  const unused = () => Promise.reject(new Error("not for transactions"));
  const connection = { node: "n1", get: unused, put: unused, transactional: memoryStore(bug) };
  const store = { connections: [connection] };
  let turns = 0;
  const clients = Array.from({ length: 6 }, async (_, i) => {
    const modules = { store, recorder, rng: new SeededRng(i), turn: () => turns, detach() {} };
    const step = workload.client({ timeoutMs: 60_000 }, modules);
    // After 2,000 turns the clients move to new keys.
    while (turns++ < (bug === undefined ? 2_200 : 600)) await step();
  });
  await Promise.all(clients);
  expect(await readBack(workload, { store, recorder })).toEqual([]);
  const report = checkRun(folder, { name, command: "", asIfStrict: true, ending: { errors: {} } });
  const violated = report.findings.filter(({ verdict }) => verdict === "false");
  return { folder, report, violated: violated.map(({ checker }) => checker) };
}

test.each(["bank", "unique-index"])("a correct store passes %s", async (name) => {
  const { report } = await run(name);
  expect(verdictOf(report)).toBe("true");
  expect(report.findings.map(({ examined }) => examined > 100)).toEqual([true, true]);
});

const BOTH = ["strict-serializable", "transaction-invariants"];

test.each<[Bug, string, string[]]>([
  ["fractured read", "bank", BOTH],
  ["fractured read", "unique-index", BOTH],
  ["half-applied transaction", "bank", BOTH],
  ["half-applied transaction", "unique-index", BOTH],
  ["retry applied twice", "bank", ["strict-serializable"]],
  ["write skew", "unique-index", ["strict-serializable"]],
])("a store with a %s fails %s, and the report draws it", async (bug, name, checkers) => {
  const { folder, report, violated } = await run(name, bug);
  expect(violated).toEqual(checkers);
  writeReport(folder, report, { extra: {} });
  const page = readFileSync(join(folder, "report.html"), "utf8");
  expect(page).toMatch(/Transactions that are not strictly serializable.*client \d+ at n1/s);
});

const PUT = { key: "a", write: { kind: "put", value: "1" } };

test.each([
  [{ steps: [] }, "steps must not be empty"],
  [{ steps: [PUT, PUT] }, "two steps have one key"],
  [{ value: null }, "a write needs its write id as value"],
  [{ failedIndex: 0 }, "failedIndex needs type fail"],
  [{ type: "fail", failedIndex: 1 }, "must be the index of a step"],
  [{ op: "atomic-read" }, "must have only a read"],
  [{ steps: [{ key: "a" }] }, "must have only a check or a write"],
  [{ steps: [{ ...PUT, check: { timestamp: 1 } }] }, 'unknown field "timestamp"'],
])("a transaction's line with %j is malformed", (fields, problem) => {
  const common = { process: 0, key: "a", call: 0, return: 1, type: "ok", node: null, error: null };
  const line = { ...common, op: "transaction", value: "w", stamp: 1, steps: [PUT] };
  expect(parseHistory([JSON.stringify(line)]).kind).toBe("history");
  expect(parseHistory([JSON.stringify({ ...line, ...fields })])).toMatchObject({
    lines: [{ problem: expect.stringContaining(problem) }],
  });
});
