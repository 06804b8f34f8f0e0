import { KvError } from "../../../src/core/errors.ts";
import { IDENTITY_BYTES } from "../../../src/core/ids.ts";
import { finaliseChange } from "../../../src/core/layout/finalisation.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { UpgradeScenario } from "../scenario/upgrade-scenario.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";

/** An operator who restarts one machine after another, possibly with the other release. */
export class Upgrade {
  readonly #world: World;
  readonly #rng: SeededRng;
  #over = false;

  constructor(world: World) {
    this.#world = world;
    this.#rng = world.rng.fork("upgrade");
    if (world.scenario.upgrade !== undefined) this.#next(world.scenario.upgrade);
  }

  /**
   * Stops the restarts, and upgrades the nodes of the previous release that a finalised cluster has
   * locked out.
   */
  end(): void {
    this.#over = true;
    const { machines, programs } = this.#world;
    if (!programs.isFinal) return;
    this.#world.sometimes.note("an upgrade was final");
    for (const machine of machines) if (machine.isPreviousRelease) machine.kill();
  }

  #next(upgrade: UpgradeScenario): void {
    const { machines, time } = this.#world;
    time.after(upgrade.restartMsMax * this.#rng.fraction(), () => {
      if (this.#over) return;
      const machine = machines[this.#rng.below(machines.length)];
      const requestsFinalisation = this.#rng.fraction() < upgrade.finaliseShare;
      if (machine?.isReady === true) {
        const isUpgraded = !machine.isPreviousRelease;
        if (isUpgraded && (requestsFinalisation || this.#world.programs.isCompleting)) {
          this.#finalise(machine);
        } else {
          void machine.stop().then(() => this.#world.restartLater(machine));
        }
      }
      this.#next(upgrade);
    });
  }

  #finalise(machine: SupervisedMachine): void {
    const { bugs, sometimes } = this.#world;
    machine.node?.change(finaliseChange(this.#rng.bytes(IDENTITY_BYTES))).then(
      () => sometimes.note("the operator made an upgrade final"),
      (error: unknown) => {
        if (error instanceof KvError) sometimes.note(`finalise ${error.code}`);
        else bugs.push(error);
      },
    );
  }
}
