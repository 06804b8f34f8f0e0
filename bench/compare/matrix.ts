import type { Quorum } from "../contenders/contender.ts";
import type { KeyChoice } from "../load/keys.ts";

/** One row of the comparison, run against every contender. */
export interface Workload {
  readonly name: string;
  readonly mix: Mix;
  readonly valueBytes: number;
  readonly quorum: Quorum;
}

export interface Mix {
  readonly name: "PUT" | "GET" | "90/10" | "90/10 zipf" | `YCSB ${"A" | "B" | "C"}`;
  readonly getShare: number;
  readonly keys: KeyChoice;
}

export const PUT: Mix = { name: "PUT", getShare: 0, keys: "uniform" };
export const GET: Mix = { name: "GET", getShare: 1, keys: "uniform" };
const MIXED: Mix = { name: "90/10", getShare: 0.9, keys: "uniform" };
const HOT: Mix = { name: "90/10 zipf", getShare: 0.9, keys: "zipf" };
/** The core workloads of Cooper et al., 2010, with whole values in place of fields. */
export const YCSB: readonly Mix[] = [
  { name: "YCSB A", getShare: 0.5, keys: "zipf" },
  { name: "YCSB B", getShare: 0.95, keys: "zipf" },
  { name: "YCSB C", getShare: 1, keys: "zipf" },
];

const VALUE_SIZES = [100, 1_024, 16_384] as const;
const QUORUMS = ["one", "quorum", "all"] as const;

export type MatrixName = "basic" | "small" | "full";

/**
 * `basic` is small PUTs and GETs alone, so that no contender's disk is still busy with large values; `small` has what
 * most readers ask for; `full` is every mix at every size and quorum.
 */
export function matrixOf(name: MatrixName): readonly Workload[] {
  if (name === "basic") return OFFERED;
  if (name === "small") {
    return [
      ...[PUT, GET, MIXED, HOT].map((mix) => workload(mix, 100, "quorum")),
      ...[PUT, GET].map((mix) => workload(mix, 16_384, "quorum")),
    ];
  }
  return VALUE_SIZES.flatMap((valueBytes) =>
    QUORUMS.flatMap((quorum) =>
      [PUT, GET, MIXED, HOT].map((mix) => workload(mix, valueBytes, quorum)),
    ),
  );
}

/** All contenders are offered these at one rate, so that their latencies can be compared. */
export const OFFERED: readonly Workload[] = [PUT, GET].map((mix) => workload(mix, 100, "quorum"));

export function sizeText(bytes: number): string {
  return bytes < 1_024 ? `${bytes} B` : `${bytes / 1_024} KiB`;
}

function workload(mix: Mix, valueBytes: number, quorum: Quorum): Workload {
  return { name: `${mix.name} ${sizeText(valueBytes)} ${quorum}`, mix, valueBytes, quorum };
}
