import type { SeededRng } from "../../../../testing/seeded-rng.ts";
import type { VirtualTime } from "../../../../testing/virtual-clock.ts";
import type { Client } from "./client.ts";

const PAUSE_MS = 40;
const PAUSE_MORE_MS = 80;
const WRITE_SHARE = 0.4;

interface CrowdModules {
  readonly rng: SeededRng;
  readonly time: VirtualTime;
  /** Returns false once the run has reached its limit of operations. */
  readonly mayGoOn: () => boolean;
}

/** The random workload: every client reads and writes in a loop. */
export class Crowd {
  readonly #clients: readonly Client[];
  readonly #modules: CrowdModules;
  /** Incremented on each start and stop, which ends the loops of the previous start. */
  #turn = 0;
  #isRunning = false;

  constructor(clients: readonly Client[], modules: CrowdModules) {
    this.#clients = clients;
    this.#modules = modules;
  }

  get isRunning(): boolean {
    return this.#isRunning && this.#modules.mayGoOn();
  }

  run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#turn += 1;
    for (const client of this.#clients) void this.#work(client, this.#turn);
  }

  rest(): void {
    this.#isRunning = false;
    this.#turn += 1;
  }

  async #work(client: Client, turn: number): Promise<void> {
    const rng = this.#modules.rng.fork(`${client.name} ${turn}`);
    for (;;) {
      await this.#pause(PAUSE_MS + rng.below(PAUSE_MORE_MS));
      if (this.#turn !== turn || !this.#modules.mayGoOn()) return;
      await client.do(rng.fraction() < WRITE_SHARE ? "write" : "read");
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#modules.time.after(ms, resolve);
    });
  }
}
