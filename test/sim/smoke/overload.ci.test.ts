import { test } from "vitest";
import { runSimulator } from "../campaigns/sim-process.ts";

test.concurrent.for(["lww", "siblings", "strong"])(
  "nodes shed surges under faults, apply no refused write, and recover (%s)",
  async (mode, { expect }) => {
    const args = ["--workload", "overload", "--mode", mode, "--from", "1", "--seeds", "2"];
    const { status, output } = await runSimulator(args);
    expect(status, output).toBe(0);
    expect(output).toContain("a write was shed:");
  },
);
