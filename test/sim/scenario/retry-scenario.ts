import { majority } from "../../../src/core/buckets/bucket.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { Scenario } from "./scenario.ts";

/** Settings for a run whose clients retry as `KvClient` does by default. */
export interface RetryScenario {
  /** Share of requests that a node performs, and whose response never reaches the client. */
  readonly lostResponseShare: number;
}

const SINGLE_CLIENTS = 8;
const BATCHES = { singleClients: 2, sizeMax: 4, workMsMax: 60_000 };
const BATCH_SENDERS = 4;

/**
 * Attempts that run long after their call has succeeded: hot keys, retries, long pauses and lost responses. A key gets
 * dozens of writes during one pause, and a run has several pauses.
 */
export function withRetries(scenario: Scenario, rng: SeededRng): Scenario {
  const isBatched = rng.fraction() < 0.5;
  // Other faults make few writes succeed, so half of the runs have none. A short pause would end a long one.
  const others = rng.fraction() < 0.5 ? scenario.faults.filter((kind) => kind !== "pause") : [];
  return {
    ...scenario,
    workload: "register",
    retries: { lostResponseShare: [0, 0.02, 0.05][rng.below(3)] ?? 0 },
    faults: [...others, "long-pause"],
    faultEveryMs: 2_000,
    heartbeatEveryMs: 200,
    keys: 1 + rng.below(2),
    operations: 700,
    // With R or W at N, no write succeeds during a pause.
    r: majority(scenario.n),
    w: majority(scenario.n),
    weakShare: 0,
    asyncShare: 0,
    repeatShare: 0,
    ...(isBatched
      ? {
          batches: BATCHES,
          clients: BATCHES.singleClients + BATCH_SENDERS * BATCHES.sizeMax,
          thinkMsMax: 400,
        }
      : { clients: SINGLE_CLIENTS, thinkMsMax: 250 }),
  };
}
