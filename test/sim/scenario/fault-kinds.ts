import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";

/** What can go wrong in a run. Each kind is on or off for a whole run, see {@link generateFaults}. */
const FAULT_KINDS = [
  /** Individual messages are silently dropped. */
  "loss",
  /** Messages arrive twice. */
  "duplication",
  /** Some messages take so long that later ones overtake them. */
  "outliers",
  /** Connections between two groups are reset and stay down. */
  "cut",
  /** All messages from one group to the other are dropped, in one direction or both. */
  "silence",
  /** One direction between two nodes is slow. */
  "slow-link",
  /** A process dies; its disk loses nothing. */
  "kill",
  /** A machine loses power; its disk loses what was not fsynced. */
  "power",
  /** All machines lose power at once. */
  "power-all",
  /** A process is paused for a while and then resumes. */
  "pause",
  /** Wall clocks are off by up to a minute. */
  "skew",
  /** Wall clocks jump, back or forth. */
  "jump",
  /** A wall clock runs too fast or too slowly for a while. */
  "drift",
  /** A disk has slow fsyncs. */
  "slow-disk",
  /** LevelDB switches to a new log file. */
  "rotate",
  /** A storage write fails; it may or may not be there after the restart. */
  "io-error",
  /** A disk takes no writes until there is space again. */
  "disk-full",
  /** A bit of a stored record flips, always on the same machine, as with one failing disk. */
  "bit-rot",
  /** Two machines come up with each other's disks. */
  "swap",
] as const;

/** These use a separate random stream, so that they change nothing else in a scenario. */
const NODE_FAULT_KINDS = [
  /** A node's messages and fsyncs are all slow. */
  "slow-node",
  /** A machine comes up with an empty disk. */
  "wipe",
  /** A machine comes up with an older copy of its disk. */
  "rollback",
  /** Connections that one side dialled are reset and immediately redialled. */
  "reset",
] as const;

/** These also use a separate random stream. */
const LINK_FAULT_KINDS = [
  /**
   * Random nodes are clogged one by one and released in a different order, as in FoundationDB.
   * Messages to and from a clogged node are delayed, so each node sees the cluster as of a
   * different time.
   */
  "swizzle",
  /** The connections between two nodes are reset and come back, many times. */
  "flapping",
] as const;
export type FaultKind =
  | (typeof FAULT_KINDS | typeof NODE_FAULT_KINDS | typeof LINK_FAULT_KINDS)[number]
  /** All wall clocks jump by the same amount, and are corrected later. Only for counters and locks. */
  | "jump-all"
  /** Some members start before their disks are mounted, and later restart on them. */
  | "unmount"
  /** One process after another is paused for longer than any request's timeout. Only in runs about retries. */
  | "long-pause";

/** The faults that affect nothing but wall clocks. */
export const CLOCK_FAULTS: readonly FaultKind[] = ["skew", "jump", "drift", "jump-all"];

/** How likely each kind is in one scenario. */
export function generateFaultShare(rng: SeededRng): number {
  return 0.15 + 0.5 * rng.fraction();
}

/** The faults of one scenario. Each kind is drawn with the probability `share`. */
export function generateFaults(rng: SeededRng, share: number): readonly FaultKind[] {
  const nodeFaults = rng.fork("node faults");
  const linkFaults = rng.fork("link faults");
  return [
    ...FAULT_KINDS.filter(() => rng.fraction() < share),
    ...NODE_FAULT_KINDS.filter(() => nodeFaults.fraction() < share),
    ...LINK_FAULT_KINDS.filter(() => linkFaults.fraction() < share),
  ];
}
