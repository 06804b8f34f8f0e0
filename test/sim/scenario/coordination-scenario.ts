import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { CLOCK_FAULTS } from "./fault-kinds.ts";
import type { Scenario } from "./scenario.ts";

/**
 * As in production, where the two are 15 and 10 minutes, a record is kept for longer than a client retries its
 * write.
 */
export const FORGET_AFTER_MS = 5_000;
export const RETRY_MS_MAX = 3_500;

export const HOUR_MS = 3_600_000;

/** Share of the runs that have only clock faults. Only there is the length of every lease checked. */
const CLOCKS_ONLY_SHARE = 1 / 4;
/** Share of the other runs. */
const JUMP_ALL_SHARE = 1 / 2;
/** Such a run takes several times as long. */
const TOMBSTONE_GC_SHARES = { increment: 2 / 3, lock: 2 / 3, transactions: 1 / 4 };

/** Settings for a run whose clients use atomic counters, locks or transactions. They work in bursts, and leave their keys alone in between. */
export interface CoordinationScenario {
  readonly kind: "increment" | "lock" | "transactions";
  readonly bursts: number;
  /** With tombstone collection, this is long enough for an unused key to be collected. */
  readonly idleMs: number;
  /** Whether faults go on between the bursts. Most of them stall tombstone collection. */
  readonly hasIdleFaults: boolean;
  /** The largest jump or skew of a wall clock. A tombstone is kept until all clocks have passed its timestamp. */
  readonly clockErrorMsMax: number;
  /** How many increments a counter remembers. */
  readonly windowMax: number;
  /** Share of the writes whose second attempt is sent while the first is still on its way. */
  readonly duplicateShare: number;
  /** The longest time by which one of the two is delayed. undefined: 100 ms. */
  readonly duplicateMsMax?: number;
  /** The timeouts that requests choose from. undefined: up to 1 s. */
  readonly timeoutsMs?: readonly [number, ...number[]];
  /** Only for transactions: the N of their second bucket. */
  readonly secondN?: number;
}

/** Adapts a scenario on a strong bucket. Its faults, options and changes of members or buckets remain. */
export function withCoordination(
  scenario: Scenario,
  kind: CoordinationScenario["kind"],
  rng: SeededRng,
): Scenario {
  const pick = <T>(choices: readonly [T, ...T[]]): T =>
    choices[rng.below(choices.length)] ?? choices[0];
  const forgets = rng.fraction() < TOMBSTONE_GC_SHARES[kind];
  const isAboutClocks = rng.fraction() < CLOCKS_ONLY_SHARE && kind !== "transactions";
  const jumpsAll = rng.fraction() < JUMP_ALL_SHARE || isAboutClocks;
  const faults = scenario.faults.filter((it) => !isAboutClocks || CLOCK_FAULTS.includes(it));
  return {
    ...scenario,
    ...(isAboutClocks && {
      joiners: undefined,
      changesN: undefined,
      changesBuckets: undefined,
      coordinators: undefined,
      knobs: undefined,
      buggify: false,
    }),
    faults: jumpsAll ? [...faults, "jump-all"] : faults,
    faultEveryMs: pick([200, 500, 1_000]),
    workload: undefined,
    follows: undefined,
    forgets: forgets || undefined,
    antiEntropy: forgets || scenario.antiEntropy,
    heartbeatEveryMs: 200,
    keys: pick([1, 2, 3]),
    operations: 450,
    thinkMsMax: pick([5, 50, 300]),
    retryShare: pick([0.5, 0.9]),
    repeatShare: pick([0.1, 0.3]),
    // A default TTL of the bucket would apply to counters that the history knows to have none.
    ttlShare: 0,
    coordination: {
      kind,
      bursts: 3,
      idleMs: forgets ? 4 * FORGET_AFTER_MS : pick([500, 3_000]),
      hasIdleFaults: pick([true, false, false]),
      clockErrorMsMax: forgets ? pick([1_500, 1_500, 8_000, HOUR_MS]) : HOUR_MS,
      windowMax: pick([2, 4, 4, 16, 1_024]),
      duplicateShare: pick([0, 0.05, 0.2]),
    },
  };
}
