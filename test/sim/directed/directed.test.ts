// A directed schedule is a scripted simulation that delays chosen messages or crashes a node at a chosen moment. It
// must pass on the normal build, and fail on each mutant (a build with a deliberate bug) in its `catches` list.
import { describe, expect, test } from "vitest";
import { MUTANTS } from "../../support/mutants/table.ts";
import { runSimulator } from "../campaigns/sim-process.ts";
import { SCHEDULES } from "./schedules.ts";

const LISTED_MUTANTS = [...new Set(SCHEDULES.flatMap(({ catches }) => catches))];

describe("scripted simulations", () => {
  test.each(SCHEDULES)("$name", async ({ run }) => {
    const violations = (await run()).filter(({ verdict }) => verdict !== "true");
    expect(violations).toEqual([]);
  });

  test("every script targets a known mutant, and every mutant is covered by a script or by random seeds", () => {
    expect(SCHEDULES.filter(({ catches }) => catches.length === 0)).toEqual([]);
    expect(LISTED_MUTANTS.filter((name) => !MUTANTS.has(name))).toEqual([]);
    const uncovered = [...MUTANTS].filter(
      ([name, { seeds }]) => seeds === undefined && !LISTED_MUTANTS.includes(name),
    );
    expect(uncovered).toEqual([]);
  });

  /** ../mutants.test.ts runs the mutants without seeds in the same way. */
  const listedMutantsWithSeeds = LISTED_MUTANTS.filter(
    (name) => MUTANTS.get(name)?.seeds !== undefined,
  );
  test.each(listedMutantsWithSeeds)(
    "the mutant %s is detected by every script that targets it",
    async (name) => {
      const checkers = [...(MUTANTS.get(name)?.checkers ?? []), "directed"];
      const args = ["--directed", "--catching", name, "--caught-by", checkers.join(",")];
      const { status, output } = await runSimulator(args, name);
      expect(status, output).toBe(0);
    },
  );
});
