import type { Run } from "./run.ts";
import type { Step, Taken } from "./step.ts";

export class Script {
  readonly #steps: readonly Taken[];
  readonly #isExact: boolean;
  #taken = 0;

  /**
   * @param isExact true takes each step at its original time, which reproduces a run with the same settings. With
   * false, a step that was taken while idle waits until the run is idle again, however long that takes with other
   * settings, and then as long as the user did.
   */
  constructor(steps: readonly Taken[], { isExact }: { readonly isExact: boolean }) {
    this.#steps = steps;
    this.#isExact = isExact;
  }

  get isOver(): boolean {
    return this.#taken >= this.#steps.length;
  }

  next(run: Run): Step | undefined {
    const next = this.#steps[this.#taken];
    if (next === undefined || !this.#isDue(next, run)) return undefined;
    this.#taken += 1;
    return next.step;
  }

  #isDue({ atMs, waitedMs }: Taken, run: Run): boolean {
    if (this.#isExact) return run.nowMs >= atMs;
    if (waitedMs !== undefined) return run.waitedMs !== undefined && run.waitedMs >= waitedMs;
    const beforeMs = this.#steps[this.#taken - 1]?.atMs ?? 0;
    return run.nowMs - (run.steps.at(-1)?.atMs ?? 0) >= atMs - beforeMs;
  }
}
