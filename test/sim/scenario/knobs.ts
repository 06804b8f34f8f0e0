import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { MachineOptions } from "../../../src/simulation/machine.ts";

/** Share of the runs that have small options at all, and of the options that are small in such a run. */
const RUNS_SHARE = 0.4;
const KNOB_SHARE = 0.3;

/**
 * Options whose small values are legal and expose what the defaults hide: full queues, batches of
 * one, short peer timeouts, slow transfers. Modelled on FoundationDB's knobs.
 */
const SMALL = {
  spareDelayMs: [1, 5],
  operationsMax: [2, 6],
  backgroundRepairsMax: [1, 2],
  commitQueueMax: [1, 3],
  commitBatchBytesMax: [1, 500],
  readQueueMax: [1, 4],
  diskPollMs: [50, 200],
  peerInFlightMax: [4, 16],
  peerSilenceMs: [400, 700],
  peerSuspectAfterMinMs: [20, 100],
  peerSuspectInFlightMax: [1, 3],
  peerReconnectDelayMs: [5, 30],
  resyncBytesPerSecond: [4_096, 65_536],
} as const satisfies Partial<Record<keyof MachineOptions, readonly [number, number]>>;

export type Knobs = Partial<Record<keyof typeof SMALL | "restAfterMs", number>>;

const NAMES = Object.keys(SMALL) as readonly (keyof typeof SMALL)[];

export function generateKnobs(rng: SeededRng): Knobs | undefined {
  if (rng.fraction() >= RUNS_SHARE) return undefined;
  const small = NAMES.filter(() => rng.fraction() < KNOB_SHARE);
  if (small.length === 0) return undefined;
  return Object.fromEntries(
    small.map((name) => [name, SMALL[name][rng.below(2)] ?? SMALL[name][0]]),
  );
}
