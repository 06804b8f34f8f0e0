// Runs random schedules against an abstract model of Paxos register garbage collection, to show that
// its rules are sufficient and that each one is necessary.

import { expect, test } from "vitest";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { RegisterModel, RULES, type Rule } from "./register-model.ts";

const SEEDS = 2_000;

function firstViolation(omitted?: Rule): string | undefined {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const violation = new RegisterModel(new SeededRng(seed), omitted).run();
    if (violation !== undefined) return `seed ${seed}: ${violation}`;
  }
  return undefined;
}

test(`the model of Paxos register GC finds no safety violation in ${SEEDS} random schedules`, () => {
  expect(firstViolation()).toBeUndefined();
});

test.each(RULES)(
  "the model of Paxos register GC finds a safety violation without the rule: %s",
  (rule) => {
    expect(firstViolation(rule)).toBeDefined();
  },
);
