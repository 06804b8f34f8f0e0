// The simulator counts events ("states"), and fails if one is too rare: "fault kill" must occur once per seed on
// average.
// belowMinimums(counts, number of seeds) lists the events that are too rare.
import { expect, test } from "vitest";
import { belowMinimums } from "./minimum-counts.ts";

test("the simulator's coverage thresholds scale with the number of seeds, and do not apply below 200 seeds", () => {
  const noEvents = new Map<string, number>();
  expect(belowMinimums(noEvents, 199)).toEqual([]);
  const kills = belowMinimums(noEvents, 2_000).find(({ state }) => state === "fault kill");
  expect(kills).toEqual({ state: "fault kill", count: 0, minimum: 2_000 });
  const enough = new Map([["fault kill", 2_000]]);
  expect(belowMinimums(enough, 2_000).map(({ state }) => state)).not.toContain("fault kill");
});
