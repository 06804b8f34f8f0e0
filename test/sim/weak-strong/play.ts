import { sim } from "../campaigns/sim-process.ts";
import { playCell } from "./cell.ts";
import type { CellResult } from "./cell.ts";
import { ROWS } from "./rows.ts";
import type { Row, Side } from "./rows.ts";

export type SideName = "weak" | "strong";

export function parseSide(text: string): SideName {
  if (text === "weak" || text === "strong") return text;
  throw new Error(`--side must be weak or strong, not '${text}'`);
}

export function rowNamed(name: string): Row {
  const row = ROWS.find((it) => it.name === name);
  if (row !== undefined) return row;
  throw new Error(`--row must be one of ${ROWS.map((it) => it.name).join(", ")}, not '${name}'`);
}

export interface Played {
  /** A weak side showed its anomaly, or a strong one showed none. */
  readonly asItShould: boolean;
  /** A human-readable summary line. */
  readonly summary: string;
}

/** Runs one cell of the table. A side that needs a mutant runs in a child process. */
export async function playSide(row: Row, name: SideName): Promise<Played> {
  const side = sideOf(row, name);
  if (side.mutant === undefined) return playAsBuilt(row, name);
  const how = ["--row", row.name, "--side", name, "--as-built"];
  const { status, output } = await sim(how, side.mutant);
  return { asItShould: status === 0, summary: output.trimEnd() };
}

/** Runs one cell on this process's own build. */
export async function playAsBuilt(row: Row, name: SideName): Promise<Played> {
  const side = sideOf(row, name);
  const result = await playCell(row, side);
  const asItShould = name === "weak" ? isShown(row, result) : result.failuresByChecker.size === 0;
  const failures = [...result.failuresByChecker].map(([checker, seeds]) => `${checker} ${seeds}`);
  const summary =
    `${asItShould ? "as expected" : "UNEXPECTED "} ${row.name} ${name}: violations in ${result.seeds} seeds: ` +
    `${failures.join(", ") || "none"}  (${side.what})`;
  return { asItShould, summary };
}

function sideOf(row: Row, name: SideName): Side {
  const side = row[name];
  if (side === undefined) throw new Error(`the row ${row.name} has no ${name} side`);
  return side;
}

function isShown({ anomalies }: Row, { failuresByChecker }: CellResult): boolean {
  return anomalies.some((checker) => failuresByChecker.has(checker));
}
