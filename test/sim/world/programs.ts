import { hasCode, messageOf } from "../../../src/core/errors.ts";
import { Node } from "../../../src/node/wiring/node.ts";
import type { Program } from "../../../src/simulation/machine.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { COORDINATOR } from "../../support/virtual/coordinator-program.ts";
import { isFinalOn } from "./directory-entries.ts";
import type { SupervisedMachine } from "./supervised-machine.ts";
import type { World } from "./world.ts";

/** Share of the starts on a finalised disk that run the previous release by mistake. */
const MISTAKES_SHARE = 0.1;

export const CURRENT_RELEASE: Program = Node;

/**
 * Chooses the release that a machine runs. In an upgrade run each start chooses again, so nodes
 * roll back until the cluster is finalised.
 */
export class Programs {
  readonly #world: World;
  readonly #former: Program | undefined;
  readonly #rng: SeededRng;

  constructor(world: World, former: Program | undefined) {
    this.#world = world;
    this.#former = former;
    this.#rng = world.rng.fork("programs");
  }

  /**
   * A node has reported the upgrade as finalised, so the operator starts only the current release.
   */
  get isFinal(): boolean {
    return this.#world.machines.some(({ disk }) => isFinalOn(disk));
  }

  /** The operator is completing the upgrade. */
  get isCompleting(): boolean {
    const { scenario, time } = this.#world;
    return time.now() >= (scenario.upgrade?.completeAtMs ?? Infinity);
  }

  /** The program of the next process of the machine. */
  next({ disk, isCoordinator, lives }: SupervisedMachine): Program {
    if (isCoordinator) return COORDINATOR;
    const { upgrade } = this.#world.scenario;
    if (upgrade === undefined || this.#former === undefined) return CURRENT_RELEASE;
    const drawn = this.#rng.fraction();
    const isPresent = this.isFinal
      ? !isFinalOn(disk) || drawn >= MISTAKES_SHARE
      : this.isCompleting || (lives > 0 && drawn < upgrade.presentShare);
    return isPresent ? CURRENT_RELEASE : this.#former;
  }

  /** The previous release must reject a disk that it may not be able to read. */
  opened({ disk, id, isPreviousRelease }: SupervisedMachine): void {
    if (!isPreviousRelease || !isFinalOn(disk)) return;
    this.#world.bugs.push(new Error(`the former release runs on the final directory of ${id}`));
  }

  /** Until finalisation, the previous release must open whatever the current one has stored. */
  refused({ disk, id, isPreviousRelease }: SupervisedMachine, error: unknown): void {
    if (!isPreviousRelease || isFinalOn(disk) || !hasCode(error, "directory-refused")) return;
    // The disk belongs to another node, or to a node that is no longer a member.
    if (/belongs to node|has left/.test(messageOf(error))) return;
    const bug = `the former release cannot go on with the directory of ${id}`;
    this.#world.bugs.push(new Error(bug, { cause: error }));
  }
}
