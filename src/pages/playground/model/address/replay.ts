import type { Drain } from "../cluster/cluster.ts";
import { Run } from "../run/run.ts";
import type { Recording } from "./address.ts";

export interface Replayed {
  readonly run: Run;
  /** False if the same steps gave a different result, which means that another version of Quorate recorded them. */
  readonly isSame: boolean;
}

/** Replays a recording at full speed, up to its end time. */
export async function replay(
  { guide, settings, steps, sum, untilMs }: Recording,
  drain: Drain,
): Promise<Replayed> {
  const run = await Run.open(settings, drain);
  // A scenario is replayed with other settings later, so its run must note when each step was completed.
  const strideMs = guide === undefined ? Infinity : 1;
  const advanceTo = async (atMs: number): Promise<void> => {
    do await run.advance(Math.min(strideMs, atMs - run.nowMs));
    while (run.nowMs < atMs);
  };
  for (const { atMs, step } of steps) {
    await advanceTo(atMs);
    await run.take(step);
  }
  await advanceTo(untilMs);
  return { run, isSame: run.log.sum === sum };
}
