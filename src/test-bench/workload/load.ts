import { setTimeout as sleep } from "node:timers/promises";
import type { ClientModules, ClientOptions } from "./client-process.ts";
import type { Workload } from "./workloads.ts";

const CLIENTS = 10;
/**
 * The longest pause between two steps of a client. All clients together make a few hundred steps
 * per second, which disks and checkers can keep up with.
 */
const THINK_MS_MAX = 50;
/** A client backs off after a rejection. Otherwise requests to dead nodes would dominate the run. */
const REFUSED_PAUSE_MS = 200;

export interface LoadOptions extends ClientOptions {
  readonly clients?: number | undefined;
}

/** The clients of a run, each performing its steps sequentially. */
export class Load {
  readonly #running: Promise<PromiseSettledResult<void>[]>;
  readonly #detached = new Set<Promise<void>>();
  #turn = 0;
  #stopped = false;

  constructor(workload: Workload, options: LoadOptions, modules: ClientModules) {
    const clients = Array.from({ length: options.clients ?? CLIENTS }, (_, i) =>
      this.#run(workload, options, { ...modules, rng: modules.rng.fork(i) }),
    );
    this.#running = Promise.allSettled(clients);
  }

  /** Waits for the steps in flight. @throws if a client got a response that is never valid. */
  async stop(): Promise<void> {
    this.#stopped = true;
    const failed = (await this.#running).find((it) => it.status === "rejected");
    if (failed !== undefined) throw failed.reason;
    await Promise.all(this.#detached);
  }

  /** A rejected operation stays in the set, so that `stop` throws its error. */
  #detach(operation: Promise<void>): void {
    this.#detached.add(operation);
    operation.then(
      () => this.#detached.delete(operation),
      () => undefined,
    );
  }

  async #run(workload: Workload, options: ClientOptions, modules: ClientModules): Promise<void> {
    const step = workload.client(options, {
      ...modules,
      turn: () => this.#turn,
      detach: (it) => this.#detach(it),
    });
    while (!this.#stopped) {
      this.#turn += 1;
      const isDone = await step();
      await sleep(modules.rng.fraction() * (isDone ? THINK_MS_MAX : REFUSED_PAUSE_MS));
    }
  }
}
