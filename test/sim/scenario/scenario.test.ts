// A scenario holds the settings that a seed generates for one simulation. `weakShare` is the fraction of its operations
// that use a lower R or W than the bucket's.
import { expect, test } from "vitest";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { generateScenario } from "./scenario.ts";

test("a generated simulation that changes N never lets clients lower R or W", () => {
  const scenarios = Array.from({ length: 5_000 }, (_, i) => String(i))
    .map((seed) => generateScenario(seed, new SeededRng(seed).fork("scenario")))
    .filter(({ changesN }) => changesN === true);
  // The sample must include scenarios with session tokens, which otherwise use weak quorums.
  expect(scenarios.some(({ sessionTokens }) => sessionTokens === true)).toBe(true);
  expect(scenarios.filter(({ weakShare }) => weakShare > 0).map(({ seed }) => seed)).toEqual([]);
});
