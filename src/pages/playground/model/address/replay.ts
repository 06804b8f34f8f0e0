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
  { settings, steps, sum, untilMs }: Recording,
  drain: Drain,
): Promise<Replayed> {
  const run = await Run.open(settings, drain);
  for (const { atMs, step } of steps) {
    await run.advance(atMs - run.nowMs);
    await run.take(step);
  }
  await run.advance(untilMs - run.nowMs);
  return { run, isSame: run.log.sum === sum };
}
