import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { Conditions } from "./conditions.ts";
import type { Contexts } from "./contexts.ts";
import type { Failover } from "./failover.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";

export interface SessionToken {
  text: string;
}

/** One simulated client: its random generator and its state. */
export interface Client {
  readonly number: number;
  readonly rng: SeededRng;
  readonly ttlRng: SeededRng;
  readonly contexts: Contexts;
  readonly conditions: Conditions;
  readonly failover: Failover;
  /** The number of operations that the client has started. */
  steps: number;
  /** In the sessions workload, the next operation uses a different node from this one. */
  lastMachine: SupervisedMachine | undefined;
  readonly session: { keys: readonly string[]; lastRead: string | undefined };
  /** In runs with session tokens: the token from the last response. */
  readonly token: SessionToken | undefined;
}
