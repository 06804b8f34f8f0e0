// Runs random schedules against an abstract model of transactions, to show that their rules are sufficient and that
// each one is necessary.

import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { RULES, type Rule } from "./model/rules.ts";
import { TransactionModel } from "./model/transaction-model.ts";

const SEEDS = 1_000;

function firstViolation(omitted?: Rule): string | undefined {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const violation = new TransactionModel(new SeededRng(seed), omitted).run();
    if (violation !== undefined) return `seed ${seed}: ${violation}`;
  }
  return undefined;
}

test(`the model of transactions is safe and live in ${SEEDS} random schedules`, () => {
  expect(firstViolation()).toBeUndefined();
});

test.each(RULES)("the model of transactions finds a violation without the rule: %s", (rule) => {
  expect(firstViolation(rule)).toBeDefined();
});
