import type { Checker } from "../../../src/test-bench/checker/history.ts";
import { readYourWrites } from "../../../src/test-bench/checker/sessions/read-your-writes.ts";
import { sessionFloor } from "../../../src/test-bench/checker/sessions/session-floor.ts";
import { sessionMonotonicReads } from "../../../src/test-bench/checker/sessions/session-monotonic-reads.ts";
import type { Scenario } from "../scenario/scenario.ts";

/** One side of a row. */
export interface Side {
  readonly what: string;
  readonly change: Partial<Scenario>;
  /** A mutant that removes the mechanism that the row is about. */
  readonly mutant?: string;
}

/** A trade-off: the same seeds and faults, run with the strong and the weak setting. */
export interface Row {
  readonly name: string;
  /** The faults of both sides. */
  readonly faults: Scenario["faults"];
  readonly common?: Partial<Scenario>;
  readonly strong: Side;
  /** undefined: the strong side alone has something to show. */
  readonly weak: Side | undefined;
  /**
   * Seeds per side. The weak side must show an anomaly in at least one, the strong side in none.
   */
  readonly seeds: number;
  /** At least one of these checkers must fail on the weak side. */
  readonly anomalies: readonly string[];
  /** The checkers for this row. Default: those for all of the bucket's guarantees. */
  readonly checkers?: readonly Checker[];
}

const SIBLINGS = {
  blindWrites: "sibling",
  siblingsMax: 32,
  freshShare: 1,
  blindShare: 0,
  staleShare: 0,
  foreignShare: 0,
} as const;

const CONDITIONAL = { freshShare: 0.6, lastShare: 0.2, staleShare: 0, createShare: 0.1 } as const;

const CUTS = ["cut", "silence", "slow-link", "pause"] as const;

/** The order is that of test/sim/README.md. Seeds are budgets that were fixed beforehand. */
export const TRADE_OFFS: readonly Row[] = [
  {
    name: "quorums",
    faults: CUTS,
    strong: { what: "R=2 W=2 of N=3", change: { r: 2, w: 2 } },
    weak: { what: "R=1 W=1 of N=3", change: { r: 1, w: 1 } },
    seeds: 5,
    anomalies: ["regular", "monotonic-reads"],
  },
  {
    name: "sessions",
    faults: CUTS,
    common: { workload: "sessions", keys: 5, r: 1, w: 2 },
    strong: {
      what: "R=1 W=2 of N=3, each client with its session token",
      change: { sessionTokens: true },
    },
    weak: { what: "R=1 W=2 of N=3", change: {} },
    seeds: 5,
    anomalies: ["read-your-writes", "session-monotonic-reads"],
    checkers: [readYourWrites, sessionMonotonicReads, sessionFloor],
  },
  {
    name: "read-repair",
    // On slow links a version stays on a single replica for a long time, and its repair is equally
    // slow.
    faults: ["slow-link", "slow-node"],
    common: {
      buggify: true,
      keys: 5,
      clients: 12,
      thinkMsMax: 5,
      operations: 1_000,
      faultEveryMs: 50,
    },
    strong: { what: "readRepair=blocking", change: { readRepair: "blocking" } },
    weak: { what: "readRepair=background", change: { readRepair: "background" } },
    seeds: 20,
    anomalies: ["monotonic-reads"],
  },
  {
    name: "timestamps",
    faults: ["skew", "jump", "drift"],
    strong: { what: "writes query the newest timestamp first", change: {} },
    weak: {
      what: "a build whose writes trust their wall clocks",
      change: {},
      mutant: "timestamp-query-skipped",
    },
    seeds: 5,
    anomalies: ["write-order", "regular"],
  },
  {
    name: "durability",
    faults: ["power-all", "power", "rotate"],
    strong: { what: "durability=sync", change: { asyncShare: 0 } },
    weak: { what: "durability=async", change: { asyncShare: 1 } },
    seeds: 10,
    anomalies: ["durability", "regular", "monotonic-reads", "write-order"],
  },
  {
    name: "kill",
    faults: ["kill", "pause"],
    strong: { what: "durability=async, processes die, machines do not", change: { asyncShare: 1 } },
    weak: undefined,
    seeds: 10,
    anomalies: [],
  },
  {
    name: "conflicts",
    faults: CUTS,
    common: { workload: "set", keys: 2 },
    strong: { what: "mode=siblings, a set by context", change: { siblings: SIBLINGS } },
    weak: { what: "mode=lww, the same set", change: { setsInOneValue: true } },
    seeds: 5,
    anomalies: ["lost-elements"],
  },
  {
    name: "conditions",
    faults: CUTS,
    strong: { what: "mode=strong, conditional writes", change: { strong: CONDITIONAL } },
    weak: {
      what: "mode=lww, clients read, compare and write",
      change: { strong: { ...CONDITIONAL, byReading: true } },
    },
    seeds: 5,
    anomalies: ["linearizable-register"],
  },
  {
    name: "availability",
    faults: ["cut"],
    strong: { what: "R=1 W=1 of N=3: every node that is up responds", change: { r: 1, w: 1 } },
    weak: { what: "R=2 W=2 of N=3: a minority rejects requests", change: { r: 2, w: 2 } },
    seeds: 5,
    anomalies: ["available"],
  },
];
