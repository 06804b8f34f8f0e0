import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { Schedule } from "../../../../src/testing/properties/api.ts";
import { FAULT_NAMES } from "../../../../src/testing/properties/fault-steps.ts";
import { schedules } from "../../../../src/testing/properties/schedules.ts";
import { runDetailsOf } from "./run-details.ts";

const operations = fc.nat(1_000);
const namesIn = (all: readonly Schedule<number>[]) =>
  new Set<string>(all.flatMap(({ steps }) => steps.map(([name]) => name)));

test("a schedule has an operation, at most stepsMax steps, and wipes at most one node", async () => {
  const all = await fc.sample(schedules(fc, { operations, faults: FAULT_NAMES, stepsMax: 20 }), {
    numRuns: 300,
  });
  expect([...namesIn(all)]).toEqual(expect.arrayContaining([...FAULT_NAMES]));
  for (const { steps } of all) {
    expect(steps.length).toBeLessThanOrEqual(20);
    expect(steps.at(-1)?.[0]).toBe("run");
    expect(new Set(steps.filter(([name]) => name === "wipeNode").map(String)).size).toBeLessThan(2);
  }
});

test("schedules have only the chosen faults, and by default none that can lose data or needs a missing node", async () => {
  const sample = async (options: object) =>
    namesIn(await fc.sample(schedules(fc, { operations, ...options }), { numRuns: 200 }));
  expect(await sample({ faults: ["isolate"] })).toEqual(
    new Set(["run", "start", "advanceTime", "isolate", "heal"]),
  );
  expect(await sample({ faults: [] })).toEqual(new Set(["run", "start", "advanceTime"]));
  expect(await sample({})).not.toContain("wipeNode");
  expect(await sample({ nodes: 1 })).not.toContain("cut");
});

test.each([1, 2, 3, 4, 5])(
  "a counterexample shrinks to the steps that it needs (seed %i)",
  async (seed) => {
    const needed = [
      ([name, value]: readonly unknown[]) =>
        (name === "run" || name === "start") && Number(value) >= 7,
      ([name, ...ids]: readonly unknown[]) => name === "cutPower" && ids.includes("n2"),
      ([name]: readonly unknown[]) => name === "heal",
    ];
    const property = fc.asyncProperty(schedules(fc, { operations }), async ({ steps }) => {
      const found = steps.reduce(
        (count, step) => count + Number(needed[count]?.(step) === true),
        0,
      );
      return found < needed.length;
    });
    const { counterexample } = await runDetailsOf(property, { seed, numRuns: 1_000 });
    expect(counterexample?.[0].steps).toEqual([["run", 7], ["cutPower", "n2"], ["heal"]]);
  },
);

test.each([
  [{}, "operations takes an arbitrary"],
  [{ operations, fault: [] }, "fault"],
  [{ operations, faults: ["crash"] }, "faults takes a list of partition, "],
  [{ operations, faults: ["cut"], nodes: 1 }, "faults takes a list of stopNode, "],
  [{ operations, stepsMax: 0 }, "stepsMax takes 1 to 1000"],
])("schedules rejects bad options (%#)", (options, message) => {
  expect(() => schedules(fc, options as never)).toThrow(message);
});
