import type { Finding } from "../../checker/history.ts";
import { onOneLine, quoted } from "../../checker/wording.ts";
import { countsOf, verdictOf } from "../../harness/report/report.ts";
import type { Report } from "../../harness/report/report.ts";

/** What a violation of each checker means. */
export const MEANINGS = new Map([
  ["regular", "stale reads"],
  ["monotonic-reads", "reads that went back in time"],
  ["no-resurrection", "old values that came back"],
  ["read-your-writes", "clients that missed their own writes"],
  ["session-monotonic-reads", "clients whose reads went back in time"],
  ["monotonic-writes", "writes of one client applied out of order"],
  ["writes-follow-reads", "writes ordered before what their client had read"],
  ["write-order", "writes applied out of order"],
  ["unwritten", "values that no client wrote"],
  ["outcome-honesty", "rejected writes that took effect"],
  ["one-effect", "writes that took effect twice"],
  ["linearizable-register", "operations that are not linearizable"],
  ["set-full", "lost or missing writes"],
  ["counter", "wrong counter values"],
  ["atomic-counter", "counter values that repeated or went back"],
  ["mutual-exclusion", "two holders of one lock"],
  ["fencing-tokens", "fencing tokens that did not grow"],
]);
const ERRORS_SHOWN_MAX = 5;

/** The result of a run for people. The report has the evidence. */
export function verdictText(report: Report, errors: Readonly<Record<string, string>>): string {
  const { findings, anomalies = [], faults, neverSeen = [], incomplete } = report;
  const { ok, fail, info } = countsOf(report.history);
  const verdict = verdictOf(report);
  const allowed = verdict === "false" ? [] : described(anomalies, faults);
  const undecided = findings.filter((finding) => finding.verdict === "unknown");
  const injected = faults.length === 1 ? "1 fault" : `${faults.length || "no"} faults`;
  const headlines = {
    true: `PASSED: every guarantee ${allowed.length > 0 ? "of these settings " : ""}held.`,
    false: "FAILED: the test found",
    unknown: "UNDECIDED: no violation was found, but the test is not conclusive.",
  };
  const firstErrors = Object.entries(errors).slice(0, ERRORS_SHOWN_MAX);
  return [
    `${ok} operations succeeded, ${fail} were rejected and ${info} have an unknown outcome; ${injected}.`,
    headlines[verdict],
    ...described(findings, faults),
    ...(allowed.length === 0
      ? []
      : [
          "These quorums allow anomalies (--as-if-strict fails on them). The test found",
          ...allowed,
        ]),
    ...undecided.map(({ checker }) => `The checker ${checker} could not decide.`),
    ...(incomplete === undefined ? [] : [`The run is incomplete: ${incomplete}`]),
    ...neverSeen.map((state) => `Never seen: ${state}.`),
    ...(neverSeen.length === 0 ? [] : firstErrors).map(([code, message]) =>
      onOneLine(`  error ${code}: ${message}`),
    ),
  ].join("\n");
}

/** A line for each violated checker, with an example that happened during a fault if there is one. */
function described(findings: readonly Finding[], faults: Report["faults"]): readonly string[] {
  return findings.flatMap(({ checker, violations }) => {
    const examples = violations.map(({ key, operations }) => {
      const at = operations.reduce((latest, { call }) => Math.max(latest, call), 0);
      const fault = faults.find(({ begin, end }) => begin <= at && at <= (end ?? Infinity));
      return { key, at, fault };
    });
    const example = examples.find(({ fault }) => fault !== undefined) ?? examples[0];
    if (example === undefined) return [];
    const { key, at, fault } = example;
    const during = fault === undefined ? "" : `, during ${fault.fault} ${fault.what}`;
    const where = `${quoted(key)} at ${(at / 1e9).toFixed(1)} s${during}`;
    return onOneLine(`  - ${MEANINGS.get(checker) ?? "violations"} (${checker}), e.g. ${where}`);
  });
}
