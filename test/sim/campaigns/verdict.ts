import { inspect } from "node:util";
import type { Finding } from "../../../src/test-bench/checker/history.ts";
import type { Sometimes } from "../../support/checkers/sometimes.ts";

/** What a campaign needs to know about a run, of one cluster or of two. */
export interface RunSummary {
  readonly findings: readonly Finding<unknown>[];
  readonly operations: number;
  readonly sometimes: Sometimes;
  readonly traceHash: string;
  readonly events: number;
  readonly virtualMs: number;
}

/** How a run ended: only `clean` is a pass. */
export type RunVerdict =
  | { readonly kind: "clean"; readonly run: RunSummary }
  /** A checker found a violation, or could not decide. */
  | {
      readonly kind: "violation";
      readonly run: RunSummary;
      readonly findings: readonly Finding<unknown>[];
    }
  /** The run itself failed: an assertion, a cluster that did not recover, or a bug. */
  | { readonly kind: "broken"; readonly error: unknown };

export async function verdictOf(simulation: () => Promise<RunSummary>): Promise<RunVerdict> {
  let run: RunSummary;
  try {
    run = await simulation();
  } catch (error) {
    return { kind: "broken", error };
  }
  const findings = run.findings.filter(({ verdict }) => verdict !== "true");
  return findings.length === 0 ? { kind: "clean", run } : { kind: "violation", run, findings };
}

/** The checkers that failed. */
export function checkersOf(verdict: RunVerdict): readonly string[] {
  return verdict.kind === "violation" ? verdict.findings.map(({ checker }) => checker) : [];
}

/** Runs with the same signature are considered to have failed in the same way. */
export function signatureOf(verdict: RunVerdict): string {
  switch (verdict.kind) {
    case "clean":
      return "clean";
    case "broken":
      return `broken: ${verdict.error instanceof Error ? verdict.error.message : String(verdict.error)}`;
    case "violation":
      return checkersOf(verdict).join();
  }
}

/** A human-readable description of the failure. */
export function explain(verdict: RunVerdict): string {
  switch (verdict.kind) {
    case "clean":
      return "clean";
    case "broken":
      // Includes the cause, such as the bug that a node hit.
      return inspect(verdict.error);
    case "violation":
      return explainFindings(verdict.findings);
  }
}

export function explainFindings(findings: readonly Finding<unknown>[]): string {
  return findings
    .map(
      ({ checker, verdict: said, violations }) =>
        `${checker}: ${said}\n${violations
          .slice(0, 3)
          .map(({ key, sentence }) => `  ${key}: ${sentence}`)
          .join("\n")}`,
    )
    .join("\n");
}
