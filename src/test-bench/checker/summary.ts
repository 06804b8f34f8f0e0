import { passed } from "./check-all.ts";
import type { Finding } from "./history.ts";
import { meaningOf } from "./meanings.ts";
import { onOneLine, quoted } from "./wording.ts";

/** Each is followed by what the checker looks for. */
const OPENINGS = {
  true: "ok         no",
  false: "FAILED     found",
  unknown: "UNDECIDED  cannot rule out",
} as const;

/** A line for each checker with its evidence below it, and the overall result last. */
export function summary(
  findings: readonly Finding<unknown>[],
  neverSeen: readonly string[] = [],
): string {
  const lines = findings.flatMap((finding) => [head(finding), ...evidence(finding)]);
  return [...lines, result(findings, neverSeen)].join("\n");
}

function head({ checker, verdict, examined, violations, note }: Finding<unknown>): string {
  const counts = [`${examined} examined`];
  if (violations.length > 0) counts.push(`${violations.length} shown`);
  if (note !== undefined) counts.push(note);
  return `${OPENINGS[verdict]} ${meaningOf(checker)} (${checker}): ${counts.join(", ")}`;
}

function evidence({ violations }: Finding<unknown>): string[] {
  return violations.map(({ key, sentence }) =>
    onOneLine(key === "" ? `  ${sentence}` : `  key ${quoted(key)}: ${sentence}`),
  );
}

function result(findings: readonly Finding<unknown>[], neverSeen: readonly string[]): string {
  if (passed(findings) && neverSeen.length === 0) return "passed";
  const named = (verdict: Finding["verdict"]): string =>
    findings
      .filter((finding) => finding.verdict === verdict)
      .map(({ checker }) => checker)
      .join(", ");
  const [violated, undecided] = [named("false"), named("unknown")];
  const parts = ["not passed"];
  if (violated !== "") parts.push(`violated: ${violated}`);
  if (undecided !== "") parts.push(`undecided, which does not count as passed: ${undecided}`);
  if (neverSeen.length > 0) parts.push(`undecided, never seen: ${neverSeen.join(", ")}`);
  return parts.join("; ");
}
