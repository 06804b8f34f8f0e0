// Runs random schedules against a model of pruning and collecting a `siblings` key, to show that its rules are
// sufficient and that each one is necessary.

import { expect, test } from "vitest";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { RULES, SiblingsModel, type Rule } from "./siblings-model.ts";

const SEEDS = 300;
/** Where the search starts for the rules whose counterexamples are rare. About one seed in a thousand has one. */
const FIRST_SEEDS: ReadonlyMap<Rule | undefined, number> = new Map([
  ["a record is collected only if no write is above the watermark", 1881],
  ["a write during a resync corrects the record before it is merged", 422],
  ["a site does so even in a record with a newer write", 58],
  ["a site keeps its entries until the peer has them", 814],
]);

function firstViolation(omitted?: Rule): string | undefined {
  const first = FIRST_SEEDS.get(omitted) ?? 1;
  for (let seed = first; seed < first + SEEDS; seed++) {
    const violation = new SiblingsModel(new SeededRng(seed), omitted).run();
    if (violation !== undefined) return `seed ${seed}: ${violation}`;
  }
  return undefined;
}

test(`the model of siblings GC loses and resurrects no value in ${SEEDS} random schedules`, () => {
  expect(firstViolation()).toBeUndefined();
});

test.each(RULES)("the model of siblings GC finds a violation without the rule: %s", (rule) => {
  expect(firstViolation(rule)).toMatch(/is back|is lost/);
});
