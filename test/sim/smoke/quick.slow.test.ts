import { expect, test } from "vitest";
import { runSimulator } from "../campaigns/sim-process.ts";

test("three simulated clusters under random faults violate no guarantee", async () => {
  const { status, output } = await runSimulator(["--from", "1", "--seeds", "3"]);
  expect(status, output).toBe(0);
  expect(output).toContain("3 of 3 seeds");
});

// The simulator prints the events that a run covered. Each workload must cover the one beside it.
test.for([
  ["increment", "a retried increment returned its result again"],
  ["lock", "a lock was acquired after waiting"],
] as const)("a simulated %s workload violates no guarantee", async ([workload, coveredEvent]) => {
  const { status, output } = await runSimulator(["--workload", workload, "--seed", "2"]);
  expect(status, output).toBe(0);
  expect(output).toContain(coveredEvent);
});
