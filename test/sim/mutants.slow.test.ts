// Tests the simulator itself. A mutant is a build with a deliberate bug (test/support/mutants). The checkers must
// detect it within its budget of `seeds` random runs, or by a scripted schedule if it has no budget.
import { describe, expect, test } from "vitest";
import { MUTANTS } from "../support/mutants/table.ts";
import { runMutant, runnableMutants } from "./campaigns/mutants.ts";
import { runSimulator } from "./campaigns/sim-process.ts";
import { SCHEDULES } from "./directed/schedules.ts";

const LISTED_MUTANTS = [...new Set(SCHEDULES.flatMap(({ catches }) => catches))];

describe.concurrent("the simulator", () => {
  test.for(runnableMutants())("detects the mutant %s", async ([name, mutant], { expect }) => {
    const { caught, output } = await runMutant(name, mutant);
    expect(caught, output).toBe(true);
  });

  // The test above runs the scripts of a mutant only if it has no `seeds`.
  test.for(LISTED_MUTANTS.filter((name) => MUTANTS.get(name)?.seeds !== undefined))(
    "detects the mutant %s with every script that targets it",
    async (name, { expect }) => {
      // "directed" stands for the script's own assertions. The simulator exits with 0 if the mutant is detected.
      const checkers = [...(MUTANTS.get(name)?.checkers ?? []), "directed"];
      const args = ["--directed", "--catching", name, "--caught-by", checkers.join(",")];
      const { status, output } = await runSimulator(args, name);
      expect(status, output).toBe(0);
    },
  );
});

test("the seed that last detected each mutant is within that mutant's budget of random runs", () => {
  // `first` is the 1-based number of that seed, which the simulator tries first.
  const outside = [...MUTANTS].filter(([, { seeds = 1, first = 1 }]) => first < 1 || first > seeds);
  expect(outside).toEqual([]);
});
