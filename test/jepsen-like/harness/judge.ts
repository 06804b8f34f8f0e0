import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { asIfStrict } from "../../../src/checker/collections/as-if-strict.ts";
import { checkAll, passed } from "../../../src/checker/check-all.ts";
import { checkersFor } from "../../../src/checker/checkers-for.ts";
import { findingFields } from "../../../src/checker/lines/finding-fields.ts";
import { parseHistory } from "../../../src/checker/lines/history-lines.ts";
import type { AnyOperation, Finding, History, Verdict } from "../../../src/checker/history.ts";
import { liveness } from "../../../src/checker/guarantees/liveness.ts";
import { processHealth } from "../../../src/checker/guarantees/process-health.ts";
import type { NodeEvents } from "../../../src/checker/guarantees/process-health.ts";
import { FAULTS_FILE, HISTORY_FILE, REPLICAS_FILE, RESULTS_FILE } from "./recorder.ts";
import type { FaultSpan } from "./recorder.ts";
import { commandOf, nameOf, nodesOf } from "./run-options.ts";
import type { RunOptions } from "./run-options.ts";
import { TIMEOUT_MS } from "./run.ts";
import type { FollowedRun } from "../workload/subscriber.ts";
import type { RanRun, RecordedExit } from "./run.ts";

const RESULTS_FORMAT = 2;
/**
 * The longest response time, in nanoseconds: the operation timeout plus an allowance for a busy
 * machine.
 */
const ANSWER_NS_MAX = (TIMEOUT_MS + 1_000) * 1_000_000;

/** What a run knew when it ended. Everything else is read from its files. */
export interface RunFacts extends RanRun {
  readonly commit: string;
  readonly began: string;
}

export interface Results extends RunFacts {
  readonly format: number;
  readonly name: string;
  readonly seed: string;
  readonly command: string;
  readonly seconds: number;
  readonly options: RunOptions;
  readonly counts: Readonly<Record<"ok" | "fail" | "info", number>>;
  readonly verdict: Verdict;
  readonly findings: readonly object[];
  /**
   * What a strict store would not show, whether or not this configuration guarantees against it.
   */
  readonly anomalies: readonly object[];
  readonly sometimes: Readonly<Record<string, number>>;
  readonly neverSeen: readonly string[];
  readonly nodes: readonly { readonly id: string; readonly exits: readonly string[] }[];
}

export interface Judged {
  readonly results: Results;
  readonly findings: readonly Finding[];
  readonly anomalies: readonly Finding[];
  readonly history: History;
  readonly faults: readonly FaultSpan[];
}

/** Checks a run from its files alone, and writes the results. */
export function judge(folder: string, options: RunOptions, facts: RunFacts): Judged {
  const history = historyOf(folder);
  const findings = [
    ...checkAll(history, checkersFor(history)),
    recovery(facts),
    liveness(operationsOf(history), {
      responseLimit: ANSWER_NS_MAX,
      calm: facts.calm === null ? [] : [facts.calm],
      excused: ["condition-unmet"],
    }),
    processHealth(eventsOf(folder, options, facts)),
    ...(facts.followed === undefined ? [] : [followers(facts.followed)]),
  ];
  const strict = asIfStrict(history);
  const anomalies = checkAll(strict, checkersFor(strict)).filter(
    ({ verdict }) => verdict !== "true",
  );
  const faults = faultsOf(folder);
  const sometimes = sometimesOf(history, faults, facts);
  const neverSeen = [...sometimes].filter(([, count]) => count === 0).map(([state]) => state);
  const results: Results = {
    format: RESULTS_FORMAT,
    name: nameOf(options),
    seed: options.seed,
    command: commandOf(options),
    seconds: options.time,
    options,
    counts: countsOf(history),
    verdict: verdictOf(findings, neverSeen),
    findings: findings.map(findingFields),
    anomalies: anomalies.map(findingFields),
    sometimes: Object.fromEntries(sometimes),
    neverSeen,
    nodes: nodesOf(options).map((id) => ({ id, exits: exitsOf(facts, id).map(exitText) })),
    ...facts,
  };
  writeFileSync(join(folder, RESULTS_FILE), `${JSON.stringify(results, undefined, 2)}\n`);
  return { results, findings, anomalies, history, faults };
}

export function readResults(folder: string): Results {
  return JSON.parse(readFileSync(join(folder, RESULTS_FILE), "utf8")) as Results;
}

function historyOf(folder: string): History {
  const files = [HISTORY_FILE, REPLICAS_FILE].map((name) => linesOf(join(folder, name)));
  const parsed = parseHistory(...files);
  if (parsed.kind === "history") return parsed.history;
  const [{ file, line, problem } = { file: 0, line: 0, problem: "" }] = parsed.lines;
  throw new Error(`${folder}, file ${file}, line ${line}: ${problem}`);
}

function faultsOf(folder: string): readonly FaultSpan[] {
  const lines = linesOf(join(folder, FAULTS_FILE)).filter((line) => line !== "");
  return lines.map((line) => JSON.parse(line) as FaultSpan);
}

function linesOf(file: string): readonly string[] {
  return readFileSync(file, "utf8").split("\n");
}

/** How the nodes exited, and what they logged. */
function eventsOf(folder: string, options: RunOptions, facts: RunFacts): readonly NodeEvents[] {
  return nodesOf(options).map((node) => ({
    node,
    exits: exitsOf(facts, node),
    log: linesOf(join(folder, `${node}.log`)),
  }));
}

function exitsOf({ exits }: RunFacts, id: string): readonly RecordedExit[] {
  return exits.filter(({ node }) => node === id);
}

function exitText({ at, how, expected }: RecordedExit): string {
  return `${how} at ${(at / 1e9).toFixed(1)} s${expected ? "" : ", unexpectedly"}`;
}

/** A cluster that does not recover after all faults have ended violates liveness. */
function recovery({ recovered, unread }: RunFacts): Finding {
  const sentences = [
    ...(recovered ? [] : ["The cluster did not recover after all faults were healed."]),
    ...unread.map((what) => `${what} could not be read at R = N although no fault was active.`),
  ];
  return {
    checker: "recovery",
    verdict: sentences.length === 0 ? "true" : "false",
    examined: 1,
    violations: sentences.map((sentence) => ({ key: "", sentence, operations: [] })),
  };
}

/** A subscriber's copy must match the bucket once writes have stopped. */
function followers({ told, wrong }: FollowedRun): Finding {
  return {
    checker: "followers",
    verdict: wrong.length === 0 ? "true" : "false",
    examined: told,
    violations: wrong.map((sentence) => ({ key: "", sentence, operations: [] })),
  };
}

/** A run in which nothing went wrong has shown nothing. */
function verdictOf(findings: readonly Finding[], neverSeen: readonly string[]): Verdict {
  if (findings.some(({ verdict }) => verdict === "false")) return "false";
  return passed(findings) && neverSeen.length === 0 ? "true" : "unknown";
}

function operationsOf({ operations, collections = [] }: History): readonly AnyOperation[] {
  return [...operations, ...collections];
}

function countsOf(history: History): Results["counts"] {
  const counts = { ok: 0, fail: 0, info: 0 };
  for (const { outcome } of operationsOf(history)) {
    counts[outcome === "ok" ? "ok" : outcome === "unknown" ? "info" : "fail"] += 1;
  }
  return counts;
}

/** States without which a run proves little. */
function sometimesOf(
  history: History,
  faults: readonly FaultSpan[],
  { changes, followed }: RunFacts,
): ReadonlyMap<string, number> {
  const all = operationsOf(history);
  return new Map([
    ["an operation was acknowledged", all.filter(({ outcome }) => outcome === "ok").length],
    ["a fault was injected", faults.length],
    ...(followed === undefined
      ? []
      : ([
          ["a subscriber resumed on another node", followed.moves],
          ["a value expired", followed.brief],
        ] as const)),
    ...(changes === null
      ? []
      : ([
          ["a node was upgraded", changes.upgrades],
          ["a node was rolled back to the previous release", changes.downgrades],
        ] as const)),
  ]);
}
