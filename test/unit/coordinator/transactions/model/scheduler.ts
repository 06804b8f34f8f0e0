import type { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";

/** A node or client. It yields the steps that it sends, and is resumed with their results. */
export type Process<T = void> = Generator<() => unknown, T, unknown>;

export function* send<T>(step: () => T): Process<T> {
  return (yield step) as T;
}

export const FAULTS_END = 300;
const TIMEOUT = 100;
const RUN_END = 3_000;

/** Runs processes on virtual time. Until the faults end, it delays and repeats their steps, and crashes them. */
export class Scheduler {
  now = 0;
  readonly #rng: SeededRng;
  readonly #shares: Record<"slow" | "repeated" | "crashed", number>;
  /** Latest first. */
  readonly #events: { readonly at: number; readonly run: () => void }[] = [];

  constructor(rng: SeededRng) {
    this.#rng = rng;
    const share = (): number => [0, 0.03, 0.1, 0.3][rng.below(4)] ?? 0;
    this.#shares = { slow: share(), repeated: 2 * share(), crashed: share() / 2 };
  }

  /** @returns whether everything has ended in time */
  run(): boolean {
    for (let event; (event = this.#events.pop()) && event.at < RUN_END;) {
      this.now = event.at;
      event.run();
    }
    return this.now < RUN_END / 2;
  }

  after(delay: number, run: () => void): void {
    const at = this.now + delay;
    this.#events.splice(this.#events.findLastIndex((it) => it.at > at) + 1, 0, { at, run });
  }

  spawn(process: Process, input?: unknown, until = this.now + TIMEOUT): void {
    if (this.now > until) return;
    const { done, value: step } = process.next(input);
    if (done === true) return;
    if (this.#happens("repeated")) this.after(this.#rng.fraction() * 60, step);
    this.after(this.#delay(), () => {
      const result = step();
      if (!this.#happens("crashed"))
        this.after(this.#delay(), () => this.spawn(process, result, until));
    });
  }

  #delay(): number {
    return this.#rng.fraction() * (this.#happens("slow") ? 40 : 2);
  }

  #happens(fault: "slow" | "repeated" | "crashed"): boolean {
    return this.now < FAULTS_END && this.#rng.fraction() < this.#shares[fault];
  }
}
