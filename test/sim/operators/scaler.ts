import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { World } from "../world/world.ts";

const UPTIME_MS_MAX = 4_000;
const DOWNTIME_MS_MAX = 1_000;

/** Stops coordinator-only nodes and starts replacements, like an autoscaler. */
export class Scaler {
  readonly #world: World;
  readonly #rng: SeededRng;
  #over = false;

  constructor(world: World) {
    this.#world = world;
    this.#rng = world.rng.fork("scaler");
    if (world.coordinators.length > 0) this.#next();
  }

  end(): void {
    this.#over = true;
  }

  #next(): void {
    const { coordinators, sometimes, time } = this.#world;
    time.after(UPTIME_MS_MAX * this.#rng.fraction(), () => {
      if (this.#over) return;
      const machine = coordinators[this.#rng.below(coordinators.length)];
      if (machine?.isReady === true) {
        sometimes.note("a coordinator was stopped");
        void machine.stop().then(() => {
          time.after(DOWNTIME_MS_MAX * this.#rng.fraction(), () => machine.start());
        });
      }
      this.#next();
    });
  }
}
