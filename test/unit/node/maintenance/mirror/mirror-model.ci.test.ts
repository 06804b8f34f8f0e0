// A randomised model of a last-write-wins bucket that is mirrored between two clusters. `RULES` are
// the protocol's safety rules. Omitting each in turn shows that it is needed.

import { expect, test } from "vitest";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { MirrorModel, RULES, type Rule } from "./mirror-model.ts";

const SEEDS = 3_000;

function firstViolation(omitted?: Rule): string | undefined {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const violation = new MirrorModel(new SeededRng(seed), omitted).run();
    if (violation !== undefined) return `seed ${seed}: ${violation}`;
  }
  return undefined;
}

test(`a two-way mirror with all rules enabled converges on the last write for ${SEEDS} seeds`, () => {
  expect(firstViolation()).toBeUndefined();
});

test.each(RULES)(
  "the last-write-wins mirror model finds a violation if this protocol rule is omitted: %s",
  (rule) => {
    expect(firstViolation(rule)).toBeDefined();
  },
);
