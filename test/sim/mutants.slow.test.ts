// Tests the simulator itself. A mutant is a build with a deliberate bug (test/support/mutants). The checkers must
// detect it within its budget of `seeds` random runs, or by a scripted schedule if it has no budget.
import { describe, expect, test } from "vitest";
import { MUTANTS } from "../support/mutants/table.ts";
import { runMutant, runnableMutants } from "./campaigns/mutants.ts";

describe.concurrent("the simulator", () => {
  test.for(runnableMutants())("detects the mutant %s", async ([name, mutant], { expect }) => {
    const { caught, output } = await runMutant(name, mutant);
    expect(caught, output).toBe(true);
  });
});

test("the seed that last detected each mutant is within that mutant's budget of random runs", () => {
  // `first` is the 1-based number of that seed, which the simulator tries first.
  const outside = [...MUTANTS].filter(([, { seeds = 1, first = 1 }]) => first < 1 || first > seeds);
  expect(outside).toEqual([]);
});
