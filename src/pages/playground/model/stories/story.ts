import type { Settings } from "../cluster/settings.ts";
import type { Run } from "../run/run.ts";
import type { Step } from "../run/step.ts";
import type { VerdictKind } from "../verdicts/verdict.ts";

/** One step of a scenario, started by one click. */
export interface Chapter {
  readonly sentence: string;
  readonly steps: readonly Step[];
  /** The minimum duration, even if the run is idle, which gives background repair time to finish. */
  readonly lastsMs?: number;
}

/** A guided scenario. It runs on the same cluster as the sandbox, and gets its verdicts in the same way. */
export interface Story {
  /** The id used in links. */
  readonly id: string;
  readonly title: string;
  /** The question that the scenario answers. */
  readonly question: string;
  readonly settings: Settings;
  readonly chapters: readonly Chapter[];
  /** The expected verdict of the last chapter. */
  readonly ends: VerdictKind;
  /** A change of settings with which the same chapters end differently. */
  readonly contrast: {
    readonly label: string;
    readonly settings: Partial<Settings>;
    readonly ends: VerdictKind;
  };
}

export function isOver({ lastsMs = 0 }: Chapter, run: Run, begunMs: number): boolean {
  return run.nowMs >= begunMs + lastsMs && !run.isBusy;
}
