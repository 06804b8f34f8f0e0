import type { SeededRng } from "../../../../simulation/adapters/seeded-rng.ts";
import type { VirtualTime } from "../../../../simulation/adapters/virtual-clock.ts";
import type { Client } from "./client.ts";

const PAUSE_MS = 40;
const PAUSE_MORE_MS = 80;
const WRITE_SHARE = 0.4;

interface WorkloadModules {
  readonly rng: SeededRng;
  readonly time: VirtualTime;
  /** Returns false once the run has reached its limit of operations. */
  readonly mayContinue: () => boolean;
}

/** The random workload: every client reads and writes in a loop. */
export class Workload {
  readonly #clients: readonly Client[];
  readonly #modules: WorkloadModules;
  /** Incremented on each start and stop, which ends the loops of the previous start. */
  #generation = 0;
  #isRunning = false;

  constructor(clients: readonly Client[], modules: WorkloadModules) {
    this.#clients = clients;
    this.#modules = modules;
  }

  get isRunning(): boolean {
    return this.#isRunning && this.#modules.mayContinue();
  }

  run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#generation += 1;
    for (const client of this.#clients) void this.#work(client, this.#generation);
  }

  stop(): void {
    this.#isRunning = false;
    this.#generation += 1;
  }

  async #work(client: Client, generation: number): Promise<void> {
    const rng = this.#modules.rng.fork(`${client.name} ${generation}`);
    for (;;) {
      await this.#pause(PAUSE_MS + rng.below(PAUSE_MORE_MS));
      if (this.#generation !== generation || !this.#modules.mayContinue()) return;
      await client.do(rng.fraction() < WRITE_SHARE ? "write" : "read");
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#modules.time.after(ms, resolve);
    });
  }
}
