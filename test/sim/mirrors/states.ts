import type { Sometimes } from "../../support/checkers/sometimes.ts";
import type { Mode } from "../../../src/core/buckets/bucket.ts";
import { FAULTS, type MirrorScenario } from "./scenario.ts";

function prefixed(prefix: string, names: readonly (string | number)[]): readonly string[] {
  return names.map((name) => `${prefix}: ${name}`);
}

const COMMON = [
  ...prefixed("members", [1, 2, 3, 4, 5]),
  ...prefixed("fault", [...FAULTS, "lost message", "late response"]),
  ...prefixed("state", ["waiting", "joining", "clearing", "copying", "active"]),
  ...prefixed("state", ["paused", "promoting", "demoting", "diverged"]),
  ...prefixed("one-way episode", ["pause", "reseed", "promote", "cancel", "force"]),
  ...prefixed("acknowledged", ["put", "expiring put", "delete"]),
  ...prefixed("refused", ["bucket-read-only"]),
  ...prefixed("checked", [
    "a handover",
    "a mirrored version",
    "a missing write was saved",
    "a write before completeUpToMs",
  ]),
  "a site had a coordinator-only node",
  "the sites' clocks differed by over an hour",
  "data was older than the GC watermark before add",
  "a promotion was cancelled",
  "a promotion was refused until the clocks agreed",
  "the source moved back after a failback",
];

const COLLECTING = [
  ...prefixed("one-way episode", ["long cut", "detach"]),
  "another bucket was collected during a cut",
  "tombstones were kept beyond their retention",
  "a detached site collected a tombstone that its peer lacked",
  "checked: both sites collected their tombstones",
  "checked: write-order across a promotion",
];

const BY_MODE: Readonly<Record<Mode, readonly string[]>> = {
  lww: [...COLLECTING, ...prefixed("two-way episode", ["pause", "reseed", "long cut", "detach"])],
  siblings: [
    ...prefixed("two-way episode", ["pause", "reseed", "long cut"]),
    "checked: concurrent siblings",
    "checked: both sites collected their tombstones",
    "tombstones were kept beyond their retention",
  ],
  strong: [
    ...COLLECTING,
    "acknowledged: transaction",
    "checked: fencing-tokens across a promotion",
    "checked: counter-order across a promotion",
    "checked: mutual-exclusion across a promotion",
  ],
};

/** The states that a campaign must reach. */
export function requiredMirrorStates(mode: Mode | undefined): readonly string[] {
  const ofModes = mode === undefined ? Object.values(BY_MODE).flat() : BY_MODE[mode];
  return [...new Set([...COMMON, ...ofModes])];
}

export function countScenario({ a, b, mode, twoWay }: MirrorScenario, sometimes: Sometimes): void {
  sometimes.note(`mode: ${mode}, ${twoWay ? "two-way" : "one-way"}`);
  for (const { members, hasCoordinator } of [a, b]) {
    sometimes.note(`members: ${members}`);
    if (hasCoordinator) sometimes.note("a site had a coordinator-only node");
  }
  if (Math.abs(a.clockOffsetMs - b.clockOffsetMs) > 3_600_000)
    sometimes.note("the sites' clocks differed by over an hour");
}
