import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { Scenario } from "./scenario.ts";

/** Settings for a run whose nodes have a limited capacity, and admission control. */
export interface OverloadScenario {
  /** The rate of a surge, as a multiple of a node's capacity. */
  readonly factor: number;
}

export function withOverload(scenario: Scenario, rng: SeededRng): Scenario {
  const { siblings } = scenario;
  return {
    ...scenario,
    overload: { factor: 3 + rng.below(4) },
    // The ordinary clients stay below the capacity, and outlast a surge.
    clients: 5,
    thinkMsMax: 200,
    operations: 150,
    faultEveryMs: 1_000,
    // Hundreds of concurrent operations on one key would be too many for the linearizability search.
    keys: 40,
    // A surge writes blindly, and only admission control may refuse it.
    knobs: undefined,
    siblings: siblings && { ...siblings, blindWrites: "overwrite", siblingsMax: 32 },
  };
}
