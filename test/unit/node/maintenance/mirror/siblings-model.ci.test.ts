// A randomised model of a bucket with siblings that is mirrored between two clusters. `RULES` are the
// protocol's safety rules. Omitting each in turn shows that it is needed.

import { expect, test } from "vitest";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { RULES, SiblingsModel, type Rule } from "./siblings-model.ts";

const SEEDS = 150;

function firstViolation(omitted?: Rule): string | undefined {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const violation = new SiblingsModel(new SeededRng(seed), omitted).run();
    if (violation !== undefined) return `seed ${seed}: ${violation}`;
  }
  return undefined;
}

test(`a two-way siblings mirror converges on exactly the concurrent values for ${SEEDS} seeds`, () => {
  expect(firstViolation()).toBeUndefined();
});

test.each(RULES)(
  "the siblings mirror model finds a violation if this protocol rule is omitted: %s",
  (rule) => {
    expect(firstViolation(rule)).toBeDefined();
  },
);

// A known limit, which the model does not count as a violation.
test("in the mirror model, a write on a node whose clock is ahead can expire a sibling early", () => {
  const models = Array.from({ length: SEEDS }, (_, seed) => new SiblingsModel(new SeededRng(seed)));
  expect(models.some((model) => model.run() === undefined && model.hasExpiredEarly)).toBe(true);
});
