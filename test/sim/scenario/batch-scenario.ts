import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { Scenario } from "./scenario.ts";

/** Settings for a run in which most operations are sent in batches. */
export interface BatchScenario {
  /** The number of clients that send their operations alone. */
  readonly singleClients: number;
  /** The other clients form groups of this size. A batch has one operation each from some clients of one group. */
  readonly sizeMax: number;
  /** Clients start no operation after this much virtual time with faults: heartbeats cost more than batches. */
  readonly workMsMax: number;
  /** The items are sent as single requests that arrive together. */
  readonly areBursts?: boolean;
}

const SENDERS = 2;
const SINGLE_CLIENTS = 1;
/** A run has about this many batches, which takes it a few virtual seconds. */
const BATCHES = 70;
const WORK_MS_MAX = 4_000;

export function asBursts(scenario: Scenario): Scenario {
  return { ...scenario, batches: scenario.batches && { ...scenario.batches, areBursts: true } };
}

/** Few keys give a batch duplicates and contention; more keys give it groups of keys that share replicas. */
export function withBatches(scenario: Scenario, rng: SeededRng): Scenario {
  const sizeMax = [4, 8, 12][rng.below(3)] ?? 4;
  return {
    ...scenario,
    batches: { singleClients: SINGLE_CLIENTS, sizeMax, workMsMax: WORK_MS_MAX },
    clients: SINGLE_CLIENTS + SENDERS * sizeMax,
    keys: [6, 12, 20][rng.below(3)] ?? 6,
    operations: (BATCHES * (sizeMax + 2)) / 2,
    thinkMsMax: 150,
    faultEveryMs: 500,
  };
}
