import { setTimeout as sleep } from "node:timers/promises";
import type { SeededRng } from "../../testing/seeded-rng.ts";
import type { SessionModules, SessionOptions } from "./session.ts";
import type { Workload } from "./workloads.ts";

const CLIENTS = 10;
/**
 * The longest pause between two steps of a client. All clients together make a few hundred steps
 * per second, which disks and checkers can keep up with.
 */
const THINK_MS_MAX = 50;
/**
 * A client backs off after a rejection. Otherwise requests to dead nodes would dominate the run.
 */
const REFUSED_PAUSE_MS = 200;

/** The clients of a run, each performing its steps sequentially. */
export class Load {
  readonly #running: Promise<unknown>;
  #turn = 0;
  #stopped = false;

  constructor(workload: Workload, options: SessionOptions, modules: SessionModules) {
    const clients = Array.from({ length: CLIENTS }, (_, i) =>
      this.#run(workload, options, { ...modules, rng: modules.rng.fork(i) }),
    );
    this.#running = Promise.all(clients);
    // `stop` reports a failure; until then the rejection must not count as unhandled.
    this.#running.catch(() => undefined);
  }

  /** Waits for the steps in flight. @throws if a client got a response that is never valid. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  async #run(
    workload: Workload,
    options: SessionOptions,
    modules: SessionModules & { readonly rng: SeededRng },
  ): Promise<void> {
    const step = workload.client(options, { ...modules, turn: () => this.#turn });
    while (!this.#stopped) {
      this.#turn += 1;
      const isDone = await step();
      await sleep(modules.rng.fraction() * (isDone ? THINK_MS_MAX : REFUSED_PAUSE_MS));
    }
  }
}
