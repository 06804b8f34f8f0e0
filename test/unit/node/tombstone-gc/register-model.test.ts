// Runs random schedules against an abstract model of Paxos register garbage collection, to show that
// its rules are sufficient and that each one is necessary.

import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/testing/seeded-rng.ts";
import { RegisterModel, RULES, type Rule } from "./register-model.ts";

const SEEDS = 2_000;

function firstViolation(omitted?: Rule): string | undefined {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const violation = new RegisterModel(new SeededRng(seed), omitted).run();
    if (violation !== undefined) return `seed ${seed}: ${violation}`;
  }
  return undefined;
}

test(`register GC with all rules enabled is safe for ${SEEDS} seeds`, () => {
  expect(firstViolation()).toBeUndefined();
});

test.each(RULES)("the model finds a violation without the rule: %s", (rule) => {
  expect(firstViolation(rule)).toBeDefined();
});
