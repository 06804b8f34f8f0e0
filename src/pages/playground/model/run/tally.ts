import type { Entry } from "./log.ts";

/** Counts of the client operations so far, and of their anomalies. */
export interface Tally {
  readonly reads: number;
  readonly writes: number;
  readonly stale: number;
  /** Acknowledged writes that no replica has any more, although no client meant to replace them. */
  readonly lost: number;
  readonly refused: number;
}

export function tallyOf(entries: readonly Entry[]): Tally {
  const verdicts = entries.flatMap(({ verdict }) => verdict ?? []);
  const lost = verdicts.filter(({ kind, tone }) => tone === "bad" && kind !== "stale-read");
  return {
    reads: verdicts.filter(({ op }) => op === "read").length,
    writes: verdicts.filter(({ op }) => op === "write").length,
    stale: verdicts.filter(({ kind }) => kind === "stale-read").length,
    lost: new Set(lost.map(({ missed }) => missed)).size,
    refused: verdicts.filter(({ kind }) => kind === "refused" || kind === "unknown").length,
  };
}
