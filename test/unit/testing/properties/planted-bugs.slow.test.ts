import { describe, expect, test } from "vitest";
import { PLANTED_BUGS, search } from "./planted-bugs.ts";

const TIMEOUT_MS = 900_000;

describe.each(PLANTED_BUGS)("$name", (bug) => {
  test.each([1, 2, 3])(
    "is found and shrunk from the seed %i",
    { timeout: TIMEOUT_MS },
    async (seed) => {
      const { counterexample, errorInstance } = await search(bug, {
        isFixed: false,
        seed,
        numRuns: 200,
      });
      expect(String(errorInstance)).toMatch(bug.message);
      const [schedule = { seed, steps: [] }] = counterexample ?? [];
      expect(schedule.steps.length, JSON.stringify(schedule)).toBeLessThanOrEqual(bug.stepsMax);
      await expect(bug.holds(schedule, { isFixed: false })).rejects.toThrow(bug.message);
    },
  );

  test.each([1, 2, 3, 4, 5])(
    "is gone after its fix, in 100 schedules from the seed %i",
    { timeout: TIMEOUT_MS },
    async (seed) => {
      const details = await search(bug, { isFixed: true, seed, numRuns: 100 });
      expect(details).toMatchObject({
        errorInstance: null,
        counterexample: null,
        failed: false,
        numRuns: 100,
      });
    },
  );
});
