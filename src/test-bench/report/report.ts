import { checkAll, passed } from "../checker/check-all.ts";
import { checkersFor } from "../checker/checkers-for.ts";
import { asIfStrict } from "../checker/collections/as-if-strict.ts";
import {
  allOperations,
  type Checker,
  type Finding,
  type History,
  type Verdict,
} from "../checker/history.ts";

/** A fault, in nanoseconds on the clock of the history. */
export interface ReportedFault {
  readonly fault: string;
  readonly what: string;
  readonly begin: number;
  /** null if it was never healed. */
  readonly end: number | null;
}

/** A checked history: the input of results.json, report.html and JUnit XML. */
export interface Report {
  readonly name: string;
  /** The command that repeats the run. */
  readonly command: string;
  readonly history: History;
  readonly findings: readonly Finding[];
  readonly faults: readonly ReportedFault[];
  /** Violations of guarantees that the run's settings did not ask for; see {@link anomaliesOf}. */
  readonly anomalies?: readonly Finding[] | undefined;
  /** States without which the run proves little, such as "a fault was injected". */
  readonly neverSeen?: readonly string[] | undefined;
  /** Doubts that do not change the verdict. */
  readonly warnings?: readonly string[] | undefined;
  /** The first message of each error code. */
  readonly errors?: Readonly<Record<string, string>> | undefined;
  /** Why the run ended early, if it did. */
  readonly incomplete?: string | undefined;
  readonly commit?: string | undefined;
  /** The history has no times: its instants only number the events. */
  readonly untimed?: boolean | undefined;
}

export type Counts = Readonly<Record<"ok" | "fail" | "info", number>>;

/** A violation stands even in an incomplete run, but such a run never passes. */
export function verdictOf({
  findings,
  neverSeen = [],
  incomplete,
}: Pick<Report, "findings" | "neverSeen" | "incomplete">): Verdict {
  if (findings.some(({ verdict }) => verdict === "false")) return "false";
  const isConclusive = neverSeen.length === 0 && incomplete === undefined;
  return passed(findings) && isConclusive ? "true" : "unknown";
}

/** Why the run is not conclusive, as sentences. */
export function doubtsOf({ findings, incomplete, neverSeen = [] }: Report): readonly string[] {
  const undecided = findings.filter(({ verdict }) => verdict === "unknown");
  return [
    ...undecided.map(({ checker }) => `The checker ${checker} could not decide.`),
    ...(incomplete === undefined ? [] : [`The run is incomplete: ${incomplete}`]),
    ...neverSeen.map((state) => `Never seen: ${state}.`),
  ];
}

export function countsOf(history: History): Counts {
  const { counters = [], locks = [] } = history;
  const counts = { ok: 0, fail: 0, info: 0 };
  for (const { outcome } of [...allOperations(history), ...counters, ...locks]) {
    counts[outcome === "ok" ? "ok" : outcome === "unknown" ? "info" : "fail"] += 1;
  }
  return counts;
}

/** What majority quorums would have prevented, whether or not the requests asked for them. */
export function anomaliesOf(
  history: History,
  checkers: readonly Checker[] = checkersFor(history),
): readonly Finding[] {
  return checkAll(asIfStrict(history), checkers).filter(({ verdict }) => verdict !== "true");
}
