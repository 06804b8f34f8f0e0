import { resolve } from "node:path";
import { writeFileSync } from "node:fs";
import { checkNames, shown } from "../../client/arguments.ts";
import { checkAll } from "../../test-bench/checker/check-all.ts";
import {
  checkersFor,
  fittingCheckers,
  withoutReplicas,
} from "../../test-bench/checker/checkers-for.ts";
import { asIfStrict } from "../../test-bench/checker/collections/as-if-strict.ts";
import { VIOLATIONS_MAX } from "../../test-bench/checker/evidence.ts";
import { violationCount } from "../../test-bench/checker/exemptions.ts";
import type { Checker, Finding, History, Operation } from "../../test-bench/checker/history.ts";
import { findingFields } from "../../test-bench/checker/lines/finding-fields.ts";
import { parseHistory } from "../../test-bench/checker/lines/history-lines.ts";
import { missingEvidence } from "../../test-bench/checker/missing-evidence.ts";
import { reportPage } from "../../test-bench/report/page.ts";
import { verdictOf, type Report } from "../../test-bench/report/report.ts";
import type { ConsistencyError, ConsistencyOptions, RecordedHistory } from "./api.ts";
import { undecidedText, violationText } from "./explanation.ts";

/**
 * Runs the checkers of `kv check`. It returns nothing, so that no result can be misread or ignored.
 *
 * @param recorded what a recorder's `finish` returned, or the parsed lines of a history file
 * @throws ConsistencyError if the history has a violation, or proves nothing
 */
export function assertConsistent(
  recorded: RecordedHistory | readonly object[],
  options: ConsistencyOptions = {},
): void {
  checkOptions(options);
  const {
    operations,
    faults = [],
    unchecked = [],
  }: Partial<RecordedHistory> = Array.isArray(recorded)
    ? { operations: recorded }
    : Object(recorded);
  if (!Array.isArray(operations))
    throw new TypeError(
      `assertConsistent takes the result of \`await recorder.finish()\`, not ${shown(recorded)}`,
    );
  const history = historyOf(operations);
  // A recorder's final reads take the place of a dump of the replicas.
  const check = (input: History): readonly Finding[] =>
    findingsOf(input, options.checkers, !Array.isArray(recorded));
  const findings = check(options.allowAnomalies === true ? history : asIfStrict(history));
  const neverSeen = missingEvidence(history, findings);
  const report: Report = {
    name: "assertConsistent",
    command: "",
    history,
    faults,
    findings,
    neverSeen,
  };
  const verdict = verdictOf(report);
  if (verdict === "true") return;
  if (verdict === "unknown") {
    options.pre?.(false);
    throw errorOf("undecided", undecidedText(report, unchecked), findings);
  }
  const lines = [
    violationText(report, { isAllowed: check(history).every((it) => it.verdict !== "false") }),
  ];
  if (options.report !== undefined) {
    writeFileSync(options.report, reportPage(report), { mode: 0o600 });
    lines.push(`Report: ${resolve(options.report)}`);
  }
  throw errorOf("violated", lines.join("\n"), findings);
}

function errorOf(
  result: ConsistencyError["result"],
  message: string,
  findings: readonly Finding[],
): Error {
  const error = Object.assign(new Error(message), { name: "ConsistencyError", result });
  // Not enumerable, or test runners would print all the evidence below the explanation.
  return Object.defineProperty(error, "findings", { value: findings.map(findingFields) });
}

function historyOf(lines: readonly object[]): History {
  if (lines.length === 0) return { operations: [], replicas: [] };
  const parsed = parseHistory(lines.map((line) => JSON.stringify(line)));
  if (parsed.kind === "history") return parsed.history;
  const [first] = parsed.lines;
  throw new TypeError(`operation ${first?.line} of the history is malformed: ${first?.problem}`);
}

/** Each bucket mode has its own guarantees, so its keys are checked separately. */
function findingsOf(
  history: History,
  names: readonly string[] | undefined,
  isReadBack: boolean,
): readonly Finding[] {
  const modeOf = ({ mode, causality }: Operation): string | undefined =>
    causality ? "siblings" : mode;
  const groups = [...Map.groupBy(history.operations, modeOf).values()];
  const parts =
    groups.length <= 1
      ? [history]
      : groups.map((operations, index) => partOf(history, operations, index === 0));
  const known = new Set(parts.flatMap((part) => [...fittingCheckers(part).keys()]));
  const unknown = names?.find((name) => !known.has(name));
  if (unknown !== undefined && history.operations.length + (history.collections?.length ?? 0) > 0)
    throw new TypeError(
      `'${unknown}' is not a checker for this history; the checkers are ${[...known].join(", ")}`,
    );
  const findings = parts.flatMap((part) => {
    const fitting = fittingCheckers(part);
    const checkers: readonly Checker[] =
      names?.flatMap((name) => fitting.get(name) ?? []) ?? checkersFor(part);
    return checkAll(part, isReadBack ? checkers.map(withoutReplicas) : checkers);
  });
  return [...Map.groupBy(findings, ({ checker }) => checker).values()].map((all) =>
    all.reduce(merged),
  );
}

function partOf(history: History, operations: readonly Operation[], isFirst: boolean): History {
  const keys = new Set(operations.map(({ key }) => key));
  const replicas = history.replicas.map(({ node, records }) => ({
    node,
    records: new Map([...records].filter(([key]) => keys.has(key))),
  }));
  return { ...(isFirst && history), operations, replicas };
}

function merged(a: Finding, b: Finding): Finding {
  const worse = a.verdict === "false" || b.verdict === "true" ? a : b;
  const violations = [...a.violations, ...b.violations].slice(0, VIOLATIONS_MAX);
  const omitted = violationCount(a) + violationCount(b) - violations.length;
  return { ...worse, violations, examined: a.examined + b.examined, omitted: omitted || undefined };
}

function checkOptions(options: ConsistencyOptions): void {
  checkNames(options, ["allowAnomalies", "checkers", "pre", "report"]);
  const { allowAnomalies = false, checkers, pre, report } = options;
  const refuse = (name: keyof ConsistencyOptions, takes: string): never => {
    throw new TypeError(`the option ${name} takes ${takes}, not ${shown(options[name])}`);
  };
  if (typeof allowAnomalies !== "boolean") refuse("allowAnomalies", "true or false");
  if (checkers !== undefined && !(Array.isArray(checkers) && checkers.length > 0))
    refuse("checkers", "a list of names");
  if (pre !== undefined && typeof pre !== "function") refuse("pre", "fc.pre");
  if (report !== undefined && (typeof report !== "string" || report === ""))
    refuse("report", "a file name");
}
