import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { Operation } from "../../../src/test-bench/checker/history.ts";
import type { OverloadScenario } from "../scenario/overload-scenario.ts";
import { SERVICE_MS } from "../world/limited-process.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";
import { attempt } from "./attempt.ts";
import { registerPlan } from "./plans.ts";

const SURGE_MS = 3_000;
const TIMEOUT_MS = 2_000;
/** Above the numbers of all other clients. */
const FIRST_CLIENT = 1_000;
/** The share of its capacity that a healthy node must serve in the second half of a surge. */
const GOODPUT_MIN = 0.5;

/** Open-loop load: each caller sends one request, whether or not the earlier ones have a response. */
export class Surges {
  readonly #world: World;
  readonly #factor: number;
  readonly #rng: SeededRng;
  readonly #running: Promise<void>;
  #callers = 0;
  #isStopped = false;

  constructor(world: World, { factor }: OverloadScenario) {
    this.#world = world;
    this.#factor = factor;
    this.#rng = world.rng.fork("surges");
    this.#running = this.#run().catch((error: unknown) => void world.bugs.push(error));
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }

  /** A node of the healed cluster must keep serving in a surge, and refuse nothing at half its capacity afterwards. */
  async checkService(): Promise<void> {
    const { liveness, serving, time } = this.#world;
    const machine = serving[this.#rng.below(serving.length)];
    if (machine === undefined) return;
    const require = (holds: boolean, failure: string): void => {
      liveness.examine();
      if (!holds) liveness.violation("", [], () => `Without faults, ${machine.id} ${failure}.`);
    };
    const halfway = time.now() + SURGE_MS / 2;
    const surge = await this.#send(machine, this.#factor);
    const served = surge.filter(
      ({ end = 0, outcome }) => outcome === "ok" && end >= halfway && end < halfway + SURGE_MS / 2,
    );
    const goodput = (served.length * SERVICE_MS) / (SURGE_MS / 2);
    require(surge.some(isRefused), "refused nothing in a surge");
    require(goodput >= GOODPUT_MIN, `served ${goodput.toFixed(2)} of its capacity in a surge`);
    require(!(await this.#send(machine, 0.5)).some(isRefused), "refused requests after a surge");
  }

  async #run(): Promise<void> {
    const { machines } = this.#world;
    while (!this.#isStopped) {
      const machine = machines[this.#rng.below(machines.length)];
      if (machine !== undefined) await this.#send(machine, this.#factor);
      await this.#world.pause(this.#rng.fraction() * 2 * SURGE_MS);
    }
  }

  async #send(machine: SupervisedMachine, factor: number): Promise<readonly Operation[]> {
    const { scenario, time } = this.#world;
    const rng = this.#rng;
    const calls: Promise<Operation>[] = [];
    for (const until = time.now() + SURGE_MS; time.now() < until;) {
      await this.#world.pause((2 * rng.fraction() * SERVICE_MS) / factor);
      if (!machine.isServing) continue;
      const client = FIRST_CLIENT + this.#callers++;
      const id = `${scenario.seed}.surge.${client}`;
      const plan = registerPlan(scenario, { number: client, rng, ttlRng: rng }, id);
      calls.push(
        attempt(this.#world, { client, machine, plan: { ...plan, timeoutMs: TIMEOUT_MS } }),
      );
    }
    return Promise.all(calls);
  }
}

function isRefused({ error }: Operation): boolean {
  return error === "overloaded";
}
