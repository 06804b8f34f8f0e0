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

test("each mutant's first seed is within the range of seeds that the simulator tries for it", () => {
  const outside = [...MUTANTS].filter(([, { seeds = 1, first = 1 }]) => first < 1 || first > seeds);
  expect(outside).toEqual([]);
});
