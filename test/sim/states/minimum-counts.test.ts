// The simulator counts events ("states"), and fails if one is too rare: "fault kill" must occur once per seed on
// average.
import { expect, test } from "vitest";
import { belowFloors } from "./minimum-counts.ts";

test("minimum state counts scale with the number of seeds, and do not apply below 200 seeds", () => {
  const none = new Map<string, number>();
  expect(belowFloors(none, 199)).toEqual([]);
  const kills = belowFloors(none, 2_000).find(({ state }) => state === "fault kill");
  expect(kills).toEqual({ state: "fault kill", count: 0, floor: 2_000 });
  const enough = new Map([["fault kill", 2_000]]);
  expect(belowFloors(enough, 2_000).map(({ state }) => state)).not.toContain("fault kill");
});
