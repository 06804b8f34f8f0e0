import { expect, test } from "vitest";
import { runSimulator } from "../campaigns/sim-process.ts";

/** Each mode has seeds of its own. Together they make each of the changes below. */
const FIRST_SEEDS = { lww: "1", siblings: "24", strong: "8" };
const CHANGES = [
  "the members changed",
  "a node left",
  "a dead member was removed",
  "a bucket got another N",
];

test("no bucket mode violates a guarantee while nodes join, leave or are removed as dead, and while N changes", async () => {
  const runs = await Promise.all(
    Object.entries(FIRST_SEEDS).map(([mode, from]) =>
      runSimulator(["--workload", "members", "--mode", mode, "--from", from, "--seeds", "4"]),
    ),
  );
  for (const { status, output } of runs) expect(status, output).toBe(0);
  for (const change of CHANGES) expect(runs.map(({ output }) => output).join()).toContain(change);
});
