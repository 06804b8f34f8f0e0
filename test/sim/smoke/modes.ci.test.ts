// A few simulations for each bucket mode. A mutant is a build with a deliberate bug, which the checkers must detect.
import { describe, expect, test } from "vitest";
import { runMutant, runnableMutants } from "../campaigns/mutants.ts";
import { runSimulator } from "../campaigns/sim-process.ts";

/** Seeds per mode. The full suites in test/sim run hundreds. */
const SEEDS = 5;
const COORDINATION_SEEDS = 5;
/** One mutant per mode, each caught within seconds. ../mutants.slow.test.ts runs all mutants. */
const QUICK_MUTANTS = ["merge-keeps-older-version", "context-ignored", "condition-not-atomic"];

describe("simulated clusters on virtual time", () => {
  test.concurrent.for(["lww", "siblings", "strong"])(
    `${SEEDS} seeds violate no guarantee (%s)`,
    async (mode, { expect }) => {
      const { status, output } = await runSimulator([
        "--from",
        "1",
        "--seeds",
        `${SEEDS}`,
        "--mode",
        mode,
      ]);
      expect(status, output).toBe(0);
    },
  );

  test.concurrent.for(["increment", "lock"])(
    `${COORDINATION_SEEDS} seeds of the %s workload violate no guarantee, including after tombstone GC`,
    async (workload, { expect }) => {
      // These seeds include a run that reuses a key after tombstone GC.
      const from = workload === "increment" ? "5" : "3";
      const seeds = ["--from", from, "--seeds", `${COORDINATION_SEEDS}`];
      const { status, output } = await runSimulator([...seeds, "--workload", workload]);
      expect(status, output).toBe(0);
      expect(output).toContain("a key was used again after its tombstone was collected");
    },
  );

  test.concurrent("a seed of the transactions workload violates no guarantee", async ({
    expect,
  }) => {
    const { status, output } = await runSimulator(["--workload", "transactions", "--seed", "10"]);
    expect(status, output).toBe(0);
    expect(output).toContain("a transaction committed");
  });
});

describe("the simulator", () => {
  const quick = runnableMutants().filter(([name]) => QUICK_MUTANTS.includes(name));

  test.concurrent.for(quick)("detects the mutant %s", async ([name, mutant], { expect }) => {
    const { caught, output } = await runMutant(name, mutant);
    expect(caught, output).toBe(true);
  });

  test("is smoke-tested with a deliberate bug in every bucket mode", () => {
    const modes = new Set(quick.map(([, { mode = "lww" }]) => mode));
    expect(modes).toEqual(new Set(["lww", "siblings", "strong"]));
  });
});
