// A directed schedule is a scripted simulation that delays chosen messages or crashes a node at a chosen moment. It
// must pass on the normal build, and fail on each mutant (a build with a deliberate bug) in its `catches` list
// (../mutants.slow.test.ts).
import { describe, expect, test } from "vitest";
import { MUTANTS } from "../../support/mutants/table.ts";
import { SCHEDULES } from "./schedules.ts";

const LISTED_MUTANTS = [...new Set(SCHEDULES.flatMap(({ catches }) => catches))];

describe("scripted simulations", () => {
  test.each(SCHEDULES)("$name", async ({ run }) => {
    // Each checker returns a verdict, and "true" is a pass.
    const violations = (await run()).filter(({ verdict }) => verdict !== "true");
    expect(violations).toEqual([]);
  });

  test("every script targets a known deliberate bug, and every such bug is covered by a script or by random runs", () => {
    expect(SCHEDULES.filter(({ catches }) => catches.length === 0)).toEqual([]);
    expect(LISTED_MUTANTS.filter((name) => !MUTANTS.has(name))).toEqual([]);
    const uncovered = [...MUTANTS].filter(
      ([name, { seeds }]) => seeds === undefined && !LISTED_MUTANTS.includes(name),
    );
    expect(uncovered).toEqual([]);
  });
});
