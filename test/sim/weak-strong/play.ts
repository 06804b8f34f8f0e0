import { runSimulator } from "../campaigns/sim-process.ts";
import { simulateCell, type CellResult } from "./cell.ts";
import { TRADE_OFFS, type Row, type Side } from "./rows.ts";

export type SideName = "weak" | "strong";

export function parseSide(text: string): SideName {
  if (text === "weak" || text === "strong") return text;
  throw new Error(`--side must be weak or strong, not '${text}'`);
}

export function rowNamed(name: string): Row {
  const row = TRADE_OFFS.find((it) => it.name === name);
  if (row !== undefined) return row;
  throw new Error(
    `--row must be one of ${TRADE_OFFS.map((it) => it.name).join(", ")}, not '${name}'`,
  );
}

export interface SideResult {
  /** A weak side showed its anomaly, or a strong one showed none. */
  readonly isAsExpected: boolean;
  /** A human-readable summary line. */
  readonly summary: string;
}

/** Runs one cell of the table. A side that needs a mutant runs in a child process. */
export async function runSide(row: Row, name: SideName): Promise<SideResult> {
  const side = sideOf(row, name);
  if (side.mutant === undefined) return runSideInProcess(row, name);
  const flags = ["--row", row.name, "--side", name, "--as-built"];
  const { status, output } = await runSimulator(flags, side.mutant);
  return { isAsExpected: status === 0, summary: output.trimEnd() };
}

/** Runs one cell on this process's own build. */
export async function runSideInProcess(row: Row, name: SideName): Promise<SideResult> {
  const side = sideOf(row, name);
  const result = await simulateCell(row, side);
  const isAsExpected =
    name === "weak" ? showsAnomaly(row, result) : result.failuresByChecker.size === 0;
  const failures = [...result.failuresByChecker].map(([checker, seeds]) => `${checker} ${seeds}`);
  const summary =
    `${isAsExpected ? "as expected" : "UNEXPECTED "} ${row.name} ${name}: violations in ${result.seeds} seeds: ` +
    `${failures.join(", ") || "none"}  (${side.what})`;
  return { isAsExpected, summary };
}

function sideOf(row: Row, name: SideName): Side {
  const side = row[name];
  if (side === undefined) throw new Error(`the row ${row.name} has no ${name} side`);
  return side;
}

function showsAnomaly({ anomalies }: Row, { failuresByChecker }: CellResult): boolean {
  return anomalies.some((checker) => failuresByChecker.has(checker));
}
