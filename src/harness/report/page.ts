import type { Finding } from "../../checker/history.ts";
import { evidence, instantText } from "./evidence.ts";
import { htmlPage, escapeMarkup, paragraph, table } from "./markup.ts";
import { countsOf, verdictOf } from "./report.ts";
import type { Report } from "./report.ts";
import { TIMELINE_STYLE } from "./timeline.ts";

/** Keeps a checker with many violations from burying the others. */
export const DRAWN_OF_CHECKER_MAX = 3;

const WORDS = { true: "passed", false: "violated", unknown: "undecided" } as const;

const STYLE = `<style>h1,h2,h3,p,td,pre{overflow-wrap:anywhere}h1{font-size:1.5rem}h2{font-size:1.2rem;margin-top:2.2rem}
h3{font-size:1rem;margin:1.8rem 0 0}pre{white-space:pre-wrap;background:#f4f4f4;padding:.5rem}
.warning{border-left:4px solid #d98c12;background:#fdf3e1;padding:.5rem .8rem}.verdicts td:nth-child(-n+3){white-space:nowrap}
.verdicts td:last-child{text-align:left;min-width:8rem}.verdicts td:empty{min-width:0}.verdicts{overflow-x:auto}${TIMELINE_STYLE}</style>`;

/** report.html: the evidence for each violated guarantee, the verdicts, and the faults. */
export function reportPage(report: Report): string {
  const { name, command, commit, findings, anomalies = [], neverSeen = [], incomplete } = report;
  const { ok, fail, info } = countsOf(report.history);
  const violated = findings.filter(({ verdict }) => verdict === "false");
  const allowed = anomalies.filter(
    ({ checker, verdict }) => verdict === "false" && !violated.some((it) => it.checker === checker),
  );
  const counts = `Operations: ${ok} succeeded, ${fail} failed, ${info} with unknown outcome.`;
  const remark =
    incomplete === undefined ? (allowed.length > 0 ? ", with anomalies" : "") : " (incomplete)";
  return htmlPage(`${name}: ${WORDS[verdictOf(report)]}${remark}`, [
    STYLE,
    `<pre>${escapeMarkup(command)}</pre>`,
    ...(incomplete === undefined ? [] : [warning(`This run is incomplete: ${incomplete}`)]),
    ...neverSeen.map((state) => warning(`Never seen: ${state}. The run proves little.`)),
    paragraph(commit === undefined ? counts : `${counts} Commit ${commit}.`),
    ...section(
      "Violations",
      violated.map((finding) => violations(finding, report)),
    ),
    ...section(
      "Anomalies that these settings allow, but strict quorums would prevent",
      allowed.map((finding) => violations(finding, report)),
    ),
    ...section("Checkers", findings.length === 0 ? [] : [verdicts(findings)]),
    ...section("Faults", report.faults.length === 0 ? [] : [faultTable(report)]),
  ]);
}

function verdicts(findings: readonly Finding[]): string {
  const rows = findings.map(({ checker, verdict, examined, note = "" }) => {
    const word = verdict === "true" && examined === 0 ? "examined nothing" : WORDS[verdict];
    return [checker, word, String(examined), note];
  });
  return `<div class="verdicts">${table(["checker", "verdict", "examined", ""], rows)}</div>`;
}

function violations({ checker, violations: found }: Finding, report: Report): string {
  const drawn = found.slice(0, DRAWN_OF_CHECKER_MAX).map((violation) => {
    const { key, sentence } = violation;
    const heading = `<h3>${escapeMarkup(key === "" ? checker : `${checker}: ${key}`)}</h3>`;
    return `${heading}${paragraph(report.untimed === true ? sentence : inSeconds(sentence))}${evidence(violation, report)}`;
  });
  const rest = found.length - drawn.length;
  const more = rest > 0 ? [paragraph(`${rest} more of ${checker} in the JSON results`)] : [];
  return [...drawn, ...more].join("\n");
}

/** A sentence gives the times of its operations in nanoseconds; the drawing below it gives seconds. */
function inSeconds(sentence: string): string {
  return sentence.replace(/(?<=by client \d+ \[(?:\d+, )?)\d+(?=[,\]])/g, (ns) =>
    instantText(Number(ns), false),
  );
}

function faultTable({ faults, untimed = false }: Report): string {
  const rows = faults.map(({ fault, what, begin, end }) => [
    fault,
    what,
    instantText(begin, untimed),
    end === null ? "never" : instantText(end, untimed),
  ]);
  return table(["fault", "what", "began", "ended"], rows);
}

function section(title: string, parts: readonly string[]): readonly string[] {
  return parts.length === 0 ? [] : [`<h2>${title}</h2>`, ...parts];
}

function warning(text: string): string {
  return `<p class="warning">${escapeMarkup(text)}</p>`;
}
