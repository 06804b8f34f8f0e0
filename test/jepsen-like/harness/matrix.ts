import { runAndCheck } from "./commands.ts";
import { checkRequirements, unmetRequirements } from "./doctor.ts";
import { commandOf, type RunOptions } from "./run-options.ts";
import { needsOf } from "./needs.ts";

type Row = Pick<RunOptions, "workload" | "faults" | "time"> & Partial<RunOptions>;

const SMOKE_SECONDS = 60;
const SMOKE_SHORT_SECONDS = 20;
/** Each run must see an upgrade and a rollback, and a restart under load takes seconds. */
const UPGRADE_SECONDS = 30;
const SUBSCRIBER_SECONDS = 15;
const GRAY_SECONDS = 30;
const NIGHTLY_SECONDS = 300;
const LONG_SECONDS = 1_200;

const FIVE_REPLICAS = { nodes: 5, n: 5, r: 3, w: 3 } as const;

/**
 * Nodes are independently upgraded and rolled back, while their peers, links and membership change.
 */
const UPGRADE = {
  faults: ["roll-all", "kill", "pause-one", "partition"],
  releases: "mixed",
  follow: true,
} as const;

/** Faults that could make a subscriber miss a change. */
const SUBSCRIBER_FAULTS = {
  faults: ["kill", "wipe", "partition"],
  join: true,
  follow: true,
  coordinators: 2,
} as const;

/** What can happen to disks and clocks. */
const MACHINE_FAULTS = ["bit-rot", "disk-full", "io-error", "wipe", "clock"] as const;

const NIGHTLY = withDuration(NIGHTLY_SECONDS, [
  { workload: "register", faults: ["partition"], nodes: 5 },
  { workload: "register", faults: ["partition", "kill", "pause"], nodes: 5 },
  { workload: "register", faults: ["kill", "power", "disk-full"] },
  { workload: "register", faults: ["wipe", "bit-rot", "swap"] },
  { workload: "register", faults: ["kill-one", "pause-one"], through: "nginx" },
  { workload: "register", faults: ["syn-only", "flapping", "loss", "resets"], r: 3, w: 1 },
  { workload: "churn", faults: ["partition", "kill", "power-one"], nodes: 5, follow: true },
  { workload: "sessions", faults: ["partition", "starve"], r: 1, w: 3 },
  { workload: "set", faults: ["partition", "power", "io-error"] },
  { workload: "set-in-a-key", faults: ["partition", "kill"], nodes: 5 },
  { workload: "counter", faults: ["partition", "pause", "delay"] },
  { workload: "siblings", faults: ["partition", "kill", "power-one", "clock"], follow: true },
  { workload: "cas-register", faults: ["partition", "kill", "pause"], ...FIVE_REPLICAS },
  { workload: "cas-register", faults: ["power", "wipe", "clock", "delay"], follow: true },
  { workload: "register", ...UPGRADE, join: true },
  { workload: "siblings", ...UPGRADE, join: true },
  { workload: "cas-register", ...UPGRADE, join: true },
]);

const LONG = withDuration(LONG_SECONDS, [
  { workload: "register", faults: ["partition", "kill", "pause", "loss", "resets"], nodes: 5 },
  { workload: "register", faults: ["power", "kill", "wipe", "clock", "slow-fsync", "io-error"] },
  { workload: "siblings", faults: ["partition", "flapping", "delay", "kill", "pause"], nodes: 5 },
]);

export const MATRICES: ReadonlyMap<string, readonly Row[]> = new Map([
  [
    "smoke",
    [
      { workload: "register", faults: ["partition"], time: SMOKE_SECONDS },
      { workload: "register", faults: ["kill", "power"], time: SMOKE_SECONDS },
      { workload: "cas-register", faults: ["partition", "kill"], time: SMOKE_SHORT_SECONDS },
      { workload: "set-in-a-key", faults: ["partition", "kill"], time: SMOKE_SHORT_SECONDS },
      { workload: "register", faults: MACHINE_FAULTS, time: SMOKE_SECONDS },
    ],
  ],
  [
    "upgrade",
    [
      { workload: "register", ...UPGRADE, join: true, time: UPGRADE_SECONDS },
      { workload: "siblings", ...UPGRADE, time: UPGRADE_SECONDS },
      { workload: "cas-register", ...UPGRADE, time: UPGRADE_SECONDS },
    ],
  ],
  [
    "followers",
    withDuration(SUBSCRIBER_SECONDS, [
      { workload: "register", ...SUBSCRIBER_FAULTS },
      { workload: "siblings", ...SUBSCRIBER_FAULTS },
      { workload: "cas-register", ...SUBSCRIBER_FAULTS },
    ]),
  ],
  [
    "gray",
    withDuration(GRAY_SECONDS, [
      { workload: "cas-register", faults: ["mtu-black-hole"] },
      { workload: "register", faults: ["nat-clients", "nat-peers"], through: "client" },
      { workload: "register", faults: ["silent-dns"] },
      { workload: "register", faults: ["pause-one"], plainHttp: true },
      { workload: "cas-register", faults: ["pause-one"], plainHttp: true, through: "nginx" },
    ]),
  ],
  ["nightly", [...NIGHTLY, ...LONG]],
]);

/** One of several invocations that together cover all runs. */
export interface Shard {
  /** From 1. */
  readonly index: number;
  readonly count: number;
}

const SINGLE_SHARD: Shard = { index: 1, count: 1 };

/**
 * Performs the runs of a matrix, or of one shard, sequentially. Faults that the machine cannot
 * inject are reported and omitted from the row.
 */
export async function runMatrix(
  name: string,
  {
    out,
    seed,
    shard = SINGLE_SHARD,
  }: { readonly out: string; readonly seed: string; readonly shard?: Shard },
): Promise<boolean> {
  const doctor = checkRequirements();
  let passed = true;
  for (const [nth, row] of (MATRICES.get(name) ?? []).entries()) {
    if (nth % shard.count !== shard.index - 1) continue;
    const faults = row.faults.filter((fault) => {
      const lacks = unmetRequirements(doctor, [...needsOf({ ...row, faults: [fault] }, doctor)]);
      if (lacks.length > 0) console.log(`LEFT OUT: ${fault}: ${lacks.join("; ")}`);
      return lacks.length === 0;
    });
    if (faults.length === 0) continue;
    const options: RunOptions = {
      nodes: 3,
      n: 3,
      r: 2,
      w: 2,
      through: "nodes",
      seed,
      ...row,
      faults,
    };
    const hasPassed = await runAndCheck(options, out).catch((error: unknown) => {
      console.log(`BROKE OFF: ${commandOf(options)}`, error);
      return false;
    });
    passed &&= hasPassed;
  }
  return passed;
}

function withDuration(time: number, rows: readonly Omit<Row, "time">[]): readonly Row[] {
  return rows.map((row) => ({ ...row, time }));
}
