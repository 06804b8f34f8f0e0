import { countText, violationCount } from "../checker/exemptions.ts";
import type { Finding } from "../checker/history.ts";
import { evidence, instantText } from "./evidence.ts";
import { LATENCY_STYLE, latencyCharts } from "./latency-chart.ts";
import { htmlPage, escapeMarkup, paragraph, table } from "./markup.ts";
import { clearestFirst, meaningOf } from "../checker/meanings.ts";
import { offendersOf } from "./offenders.ts";
import { COUNTS_HEAD, countsRows } from "./operation-counts.ts";
import { countsOf, doubtsOf, verdictOf, type Report } from "./report.ts";
import { TIMELINE_STYLE } from "./timeline.ts";

/** Keeps a checker with many violations from burying the others. */
export const FIGURES_PER_CHECKER_MAX = 3;

const WORDS = { true: "passed", false: "violated", unknown: "undecided" } as const;
const HEADLINES = {
  true: "Every guarantee that was checked held.",
  false: "The history violates its guarantees. It has:",
  unknown: "No violation was found, but there is too little evidence for a pass.",
} as const;

const STYLE = `<style>h1,h2,h3,h4,p,td,pre{overflow-wrap:anywhere}h1{font-size:1.5rem}h2{font-size:1.2rem;margin-top:2.2rem}
h4{margin:1rem 0 -.6rem}h3{font-size:1.1rem;margin:1.8rem 0 0}pre{white-space:pre-wrap;background:#f4f4f4;padding:.5rem}
.warning{border-left:4px solid #d98c12;background:#fdf3e1;padding:.5rem .8rem}.verdicts td:not(:first-child,:last-child){white-space:nowrap}
.summary{border-left:4px solid #d98c12;background:#fdf3e1;padding:.1rem .8rem}.summary ul{margin-top:-.5rem}
.summary.passed{border-color:#2e7d32;background:#edf7ed}.summary.violated{border-color:#c0202a;background:#fdeeee}
.counts{overflow-x:auto}.counts td{overflow-wrap:normal}.counts tr>:nth-child(2){text-align:right}.counts tr>:last-child,.faults tr>:nth-child(2){text-align:left}
.verdicts td:first-child{min-width:9rem}.verdicts td:last-child{text-align:left;min-width:8rem}.verdicts td:empty{min-width:0}.verdicts{overflow-x:auto}${TIMELINE_STYLE}${LATENCY_STYLE}</style>`;

/** report.html: a summary, the latencies, the evidence for each violated guarantee, the verdicts, and the faults. */
export function reportPage(report: Report): string {
  const { name, command, commit, findings, anomalies = [], warnings = [], incomplete } = report;
  const { ok, fail, info } = countsOf(report.history);
  const violated = clearestFirst(findings);
  const allowed = clearestFirst(anomalies).filter(
    ({ checker }) => !violated.some((it) => it.checker === checker),
  );
  const offenders = offendersOf([...violated, ...allowed], report.history);
  const wrong = [...offenders].filter(({ outcome }) => outcome === "ok").length;
  const ofWhich = wrong === 0 ? "" : ` (${wrong} of them with a result that is reported below)`;
  const counts = `Operations: ${ok} succeeded${ofWhich}, ${fail} failed, ${info} with unknown outcome. Faults: ${report.faults.length}.`;
  const errors = Object.entries(report.errors ?? {});
  const remark =
    incomplete === undefined ? (allowed.length > 0 ? ", with anomalies" : "") : " (incomplete)";
  return htmlPage(`${name}: ${WORDS[verdictOf(report)]}${remark}`, [
    STYLE,
    summary(report, { violated, allowed }),
    ...warnings.map((text) => warning(`Warning: ${text}.`)),
    paragraph(commit === undefined ? counts : `${counts} Commit ${commit}.`),
    `<div class="counts">${table(COUNTS_HEAD, countsRows(report.history))}</div>`,
    `<pre>${escapeMarkup(command)}</pre>`,
    ...section("Latency", report.untimed === true ? [] : latencyCharts(report, offenders)),
    ...section(
      "Violations",
      violated.map((finding) => violations(finding, report)),
    ),
    ...section(
      "Anomalies that these settings allow, but strict quorums would prevent",
      allowed.map((finding) => violations(finding, report)),
    ),
    ...section("Checkers", findings.length === 0 ? [] : [verdicts(findings)]),
    ...section(
      "Faults",
      report.faults.length === 0 ? [] : [`<div class="counts faults">${faultTable(report)}</div>`],
    ),
    ...section(
      "Errors",
      errors.length === 0
        ? []
        : [`<div class="counts">${table(["code", "first message"], errors)}</div>`],
    ),
  ]);
}

function summary(
  report: Report,
  { violated, allowed }: Readonly<Record<"violated" | "allowed", readonly Finding[]>>,
): string {
  const verdict = verdictOf(report);
  const list = (items: readonly string[]): string =>
    items.length === 0 ? "" : `<ul>${items.map((it) => `<li>${it}</li>`).join("")}</ul>`;
  const link = (it: Finding): string =>
    `<a href="#${escapeMarkup(it.checker)}">${escapeMarkup(meaningOf(it.checker))}</a> (${countText(violationCount(it))})`;
  return [
    `<div class="summary ${WORDS[verdict]}"><p><strong>${HEADLINES[verdict]}</strong></p>`,
    list(violated.map(link)),
    ...doubtsOf(report).map(paragraph),
    allowed.length === 0 ? "" : paragraph("These settings allow anomalies, and the history has:"),
    list(allowed.map(link)),
    "</div>",
  ].join("");
}

function verdicts(findings: readonly Finding[]): string {
  const rows = findings.map(
    ({ checker, verdict, examined, note = "", exempt, anomalyCount = 0 }) => {
      const plain = verdict === "true" && examined === 0 ? "examined nothing" : WORDS[verdict];
      const word = exempt ? `exempt: ${countText(anomalyCount)} found` : plain;
      return [meaningOf(checker), checker, word, String(examined), note];
    },
  );
  return `<div class="verdicts">${table(["looks for", "checker", "verdict", "examined", ""], rows)}</div>`;
}

function violations(finding: Finding, report: Report): string {
  const { checker, violations: found } = finding;
  const shown = found.slice(0, FIGURES_PER_CHECKER_MAX).map((violation) => {
    const { key, sentence } = violation;
    const heading = key === "" ? "" : `<h4>Key ${escapeMarkup(key)}</h4>`;
    return `${heading}${paragraph(report.untimed === true ? sentence : inSeconds(sentence))}${evidence(violation, report)}`;
  });
  const total = violationCount(finding);
  const isExact = countText(total) === String(total);
  const listed = isExact && found.length === total ? `all ${total}` : `the first ${found.length}`;
  const account = `${countText(total)} found. ${whenText(finding, report)}${shown.length} are drawn below, and the JSON results list ${listed}.`;
  const more = total > shown.length ? [paragraph(account)] : [];
  const title = meaningOf(checker).replace(/^./, (first) => first.toUpperCase());
  return [`<h3 id="${escapeMarkup(checker)}">${escapeMarkup(title)}</h3>`, ...more, ...shown].join(
    "\n",
  );
}

/** Accounts for every operation that exposes a violation, by the faults that were active when it began. */
function whenText(finding: Finding, { faults, history, untimed }: Report): string {
  const offenders = offendersOf([finding], history);
  if (offenders.size === 0 || untimed === true) return "";
  const periods = Map.groupBy(offenders, ({ call }) => {
    const active = faults.filter(({ begin, end }) => begin <= call && call <= (end ?? Infinity));
    const names = [...new Set(active.map(({ fault }) => fault))].join(" and ");
    return names === "" ? "while no fault was active" : `during ${names}`;
  });
  const counts = [...periods].map(([period, { length }]) => `${length} ${period}`);
  return `The latency charts mark the operations that expose them: ${counts.join(", ")}. `;
}

/** A sentence gives the times of its operations in nanoseconds; the drawing below it gives seconds. */
function inSeconds(sentence: string): string {
  return sentence.replace(
    /(?<=by client \d+ \[(?:\d+, )?|holds the lock until )\d+(?=[,\]])/g,
    (ns) => instantText(Number(ns), false),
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
