import type { Run } from "./run.ts";
import type { Step, Taken } from "./step.ts";

/** The steps of an earlier run, to be taken again while time goes on. */
export class Script {
  readonly #steps: readonly Taken[];
  readonly #isExact: boolean;
  #taken = 0;

  /**
   * @param isExact each step comes at its very moment, which repeats a run of the same settings. Otherwise each one waits
   * until what it waited for is over, however long that takes with other settings.
   */
  constructor(steps: readonly Taken[], { isExact }: { readonly isExact: boolean }) {
    this.#steps = steps;
    this.#isExact = isExact;
  }

  get isOver(): boolean {
    return this.#taken >= this.#steps.length;
  }

  /** The next step, if it is to be taken now. It is not returned again. */
  next(run: Run): Step | undefined {
    const next = this.#steps[this.#taken];
    if (next === undefined || !this.#isDue(next, run)) return undefined;
    this.#taken += 1;
    return next.step;
  }

  #isDue({ atMs, idleMs }: Taken, run: Run): boolean {
    if (this.#isExact) return run.nowMs >= atMs;
    if (idleMs !== undefined) return run.idleMs !== undefined && run.idleMs >= idleMs;
    const beforeMs = this.#steps[this.#taken - 1]?.atMs ?? 0;
    return run.nowMs - (run.steps.at(-1)?.atMs ?? 0) >= atMs - beforeMs;
  }
}
