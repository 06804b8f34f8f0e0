import { CoordinatorNode, ephemeralNodeId } from "../../../src/node/wiring/coordinator-node.ts";
import type { Program } from "../../../src/simulation/machine.ts";

/** The program of a coordinator-only machine. */
export const COORDINATOR: Program = {
  open: (options, modules) =>
    CoordinatorNode.open(
      { ...options, role: "coordinator", id: ephemeralNodeId(options.id, modules.rng) },
      modules,
    ),
};
