import type { Finding } from "../../checker/history.ts";
import { htmlPage, escapeMarkup, paragraph, table } from "./markup.ts";
import { countsOf, verdictOf } from "./report.ts";
import type { Report } from "./report.ts";
import { evidence, STYLE } from "./evidence.ts";

/** Keeps a checker with many violations from burying the others. The rest is in results.json. */
export const DRAWN_OF_CHECKER_MAX = 3;

const WORDS = { true: "passed", false: "violated", unknown: "undecided" } as const;

/** report.html: the verdicts, the evidence for each violated guarantee, and the faults. */
export function reportPage(report: Report): string {
  const {
    name,
    command,
    commit,
    findings,
    anomalies = [],
    faults,
    neverSeen = [],
    incomplete,
  } = report;
  const counts = countsOf(report.history);
  const broken = new Set(namesOf(findings));
  const others = anomalies.filter(({ checker }) => !broken.has(checker));
  return htmlPage(`${name}: ${WORDS[verdictOf(report)]}`, [
    STYLE,
    `<pre>${escapeMarkup(command)}</pre>`,
    paragraph(
      `${counts.ok} ok, ${counts.fail} fail, ${counts.info} info${commit === undefined ? "" : `; commit ${commit}`}`,
    ),
    ...(incomplete === undefined ? [] : [paragraph(`This run is incomplete: ${incomplete}`)]),
    ...neverSeen.map((state) => paragraph(`Never seen: ${state}. The run proves little.`)),
    verdicts(findings),
    ...findings.map((finding) => violations(finding, report)),
    ...(others.length === 0
      ? []
      : [heading("Anomalies that these settings allow, but strict quorums would prevent")]),
    ...others.map((finding) => violations(finding, report)),
    heading("Faults"),
    table(
      ["fault", "what", "began", "ended"],
      faults.map(({ fault, what, begin, end }) => [fault, what, seconds(begin), seconds(end)]),
    ),
  ]);
}

function namesOf(findings: readonly Finding[]): readonly string[] {
  return findings.filter(({ verdict }) => verdict === "false").map(({ checker }) => checker);
}

function verdicts(findings: readonly Finding[]): string {
  const rows = findings.map(({ checker, verdict, examined, note = "" }) => {
    const word = verdict === "true" && examined === 0 ? "examined nothing" : WORDS[verdict];
    return [checker, word, String(examined), note];
  });
  return table(["checker", "verdict", "examined", ""], rows);
}

function violations({ checker, violations: found }: Finding, { history, faults }: Report): string {
  const drawn = found.slice(0, DRAWN_OF_CHECKER_MAX).map((violation) => {
    const told = `${heading(`${checker}: ${violation.key}`)}${paragraph(violation.sentence)}`;
    return `${told}${evidence(violation, { faults, replicas: history.replicas })}`;
  });
  const rest = found.length - drawn.length;
  const more = rest > 0 ? [paragraph(`${rest} more of ${checker} in results.json`)] : [];
  return [...drawn, ...more].join("\n");
}

function heading(text: string): string {
  return `<h2>${escapeMarkup(text)}</h2>`;
}

function seconds(ns: number | null): string {
  return ns === null ? "not" : `${(ns / 1e9).toFixed(3)} s`;
}
