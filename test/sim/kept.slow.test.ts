// Scenarios that once violated a guarantee. `npm run sim -- --keep test/sim/kept.jsonl` adds one.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { explain, verdictOf } from "./campaigns/verdict.ts";
import type { Scenario } from "./scenario/scenario.ts";
import { simulate } from "./simulate.ts";

const SCENARIOS = readFileSync(join(import.meta.dirname, "kept.jsonl"), "utf8")
  .trim()
  .split("\n");

test.each(SCENARIOS)("regression scenario %# of kept.jsonl violates no guarantee", async (line) => {
  const verdict = await verdictOf(() => simulate(JSON.parse(line) as Scenario));
  expect(explain(verdict)).toBe("clean");
});
