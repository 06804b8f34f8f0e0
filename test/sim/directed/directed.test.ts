// A directed schedule is a scripted simulation that delays chosen messages or crashes a node at a chosen moment. It
// must pass on the normal build, and fail on each mutant (a build with a deliberate bug) in its `catches` list.
import { describe, expect, test } from "vitest";
import { MUTANTS } from "../../support/mutants/table.ts";
import { sim } from "../campaigns/sim-process.ts";
import { SCHEDULES } from "./schedules.ts";

const NAMED = [...new Set(SCHEDULES.flatMap(({ catches }) => catches))];

describe("directed schedules", () => {
  test.each(SCHEDULES)("$name", async ({ play }) => {
    const violations = (await play()).filter(({ verdict }) => verdict !== "true");
    expect(violations).toEqual([]);
  });

  test("every schedule lists a known mutant, and every mutant is covered by a schedule or by random seeds", () => {
    expect(SCHEDULES.filter(({ catches }) => catches.length === 0)).toEqual([]);
    expect(NAMED.filter((name) => !MUTANTS.has(name))).toEqual([]);
    const unnamed = [...MUTANTS].filter(
      ([name, { seeds }]) => seeds === undefined && !NAMED.includes(name),
    );
    expect(unnamed).toEqual([]);
  });

  /** ../mutants.test.ts runs the mutants without seeds in the same way. */
  const alsoBySeeds = NAMED.filter((name) => MUTANTS.get(name)?.seeds !== undefined);
  test.each(alsoBySeeds)("every schedule that lists the mutant %s catches it", async (name) => {
    const checkers = [...(MUTANTS.get(name)?.checkers ?? []), "directed"];
    const args = ["--directed", "--catching", name, "--caught-by", checkers.join(",")];
    const { status, output } = await sim(args, name);
    expect(status, output).toBe(0);
  });
});
