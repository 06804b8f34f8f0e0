import type { Machine } from "../machine.ts";
import type { Verified } from "../steady/steady-load.ts";
import type { MembersOptions, ScenarioName } from "./options.ts";

/** One operator action, with the clients' results until all keys had been read after it. */
export interface Step extends Verified {
  readonly name: string;
  /** The time until the operator's command exited. */
  readonly tookSeconds: number;
  /** The time from then until `kv status` exited with 0; null if a node was dead. */
  readonly healthySeconds: number | null;
  /** What nodes copied from each other meanwhile. */
  readonly copiedBytes: number;
}

export interface Scenario {
  readonly name: ScenarioName;
  readonly steps: readonly Step[];
}

export interface Members {
  readonly format: 1;
  readonly machine: Machine;
  readonly options: MembersOptions;
  readonly scenarios: readonly Scenario[];
}
