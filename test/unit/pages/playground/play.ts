import {
  DEFAULT_SETTINGS,
  type Settings,
} from "../../../../src/pages/playground/model/cluster/settings.ts";
import { Run } from "../../../../src/pages/playground/model/run/run.ts";
import type { Step } from "../../../../src/pages/playground/model/run/step.ts";
import type { Verdict } from "../../../../src/pages/playground/model/verdicts/verdict.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

/** Steps that are taken at the same moment. */
type Together = readonly Step[];

export const write = (node: number): Step => ({ kind: "write", node });
export const read = (node: number): Step => ({ kind: "read", node });

export function open(settings: Partial<Settings> = {}): Promise<Run> {
  return Run.open({ ...DEFAULT_SETTINGS, ...settings }, drain);
}

/** Runs the steps in order, waiting after each until the cluster is idle. */
export async function play(run: Run, ...steps: readonly (Step | Together)[]): Promise<void> {
  for (const some of steps) {
    for (const step of "kind" in some ? [some] : some) await run.take(step);
    while (run.isBusy) await run.advance(1);
  }
}

export function lastVerdict({ log }: Run): Verdict | undefined {
  return log.entries.findLast(({ verdict }) => verdict !== undefined)?.verdict;
}
