// From 2 s after a fault begins on one node, every request through another node must succeed within a second.
import { test } from "vitest";
import { runSimulator } from "../campaigns/sim-process.ts";

/** These seeds inject each of the faults below. */
const SEEDS = ["--from", "14", "--seeds", "7"];
const FAULTS = ["killed", "paused", "cut off", "silent", "on a slow disk", "slow"];

test.concurrent.for(["lww", "siblings", "strong"])(
  "the other nodes keep serving while one is killed, paused, partitioned or slow (%s)",
  async (mode, { expect }) => {
    const args = ["--workload", "lone-faults", "--mode", mode, ...SEEDS];
    const { status, output } = await runSimulator(args);
    expect(status, output).toBe(0);
    for (const fault of FAULTS) expect(output).toContain(`one node alone was ${fault}:`);
  },
);
