import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { AnyOperation, History } from "../../checker/history.ts";
import { parseHistory } from "../../checker/lines/history-lines.ts";
import { FAULTS_FILE, HISTORY_FILE } from "../workload/recorder.ts";
import type { FaultSpan } from "../workload/recorder.ts";

/** The longest time for which a write is in flight: its timeout, and an allowance for a busy machine. */
const IN_FLIGHT_NS_MAX = 4e9;

export function readFaults(folder: string): readonly FaultSpan[] {
  return linesOf(join(folder, FAULTS_FILE)).map((line) => JSON.parse(line) as FaultSpan);
}

/** @throws Error that names the first malformed line */
export function readHistory(folder: string): History {
  const file = join(folder, HISTORY_FILE);
  const lines = linesOf(file);
  // A run may die before its first operation has ended.
  if (lines.length === 0) return { operations: [], replicas: [] };
  const parsed = parseHistory(lines);
  if (parsed.kind === "history") return parsed.history;
  const [first] = parsed.lines;
  throw new Error(`${file}, line ${first?.line}: ${first?.problem}`);
}

/**
 * The part of a killed run's history that can be checked. An operation is recorded when it ends, so the writes in flight
 * are missing, and a read of their values would look like a violation. They all began after the cut-off.
 */
export function beforeMissingWrites(history: History): History {
  const { operations, collections = [] } = history;
  const last = [...operations, ...collections].reduce(
    (latest, { call, end = call }) => Math.max(latest, end),
    0,
  );
  const cutoff = last - IN_FLIGHT_NS_MAX;
  const asOfCutoff = <O extends AnyOperation>(operation: O): readonly O[] => {
    const { call, end = call, kind, outcome } = operation;
    if (end <= cutoff) return [operation];
    if (call > cutoff || kind === "get" || kind === "read" || outcome === "not-applied") return [];
    return [{ ...operation, outcome: "unknown", end: undefined, result: undefined }];
  };
  return {
    ...history,
    operations: operations.flatMap(asOfCutoff),
    collections: collections.flatMap(asOfCutoff),
  };
}

/** Without a last line that a killed process wrote only in part. */
function linesOf(file: string): readonly string[] {
  return existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(0, -1) : [];
}
