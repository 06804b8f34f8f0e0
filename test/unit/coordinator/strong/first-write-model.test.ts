// Runs random schedules against two designs in which a new key skips the prepare phase, to show which rules they need.
// Neither is built: see "A promise per partition" in design note 004.

import { describe, expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import {
  LOCAL_RULES,
  LocalPromiseModel,
  PARTITION_RULES,
  PartitionPromiseModel,
} from "./first-write-model.ts";

const SEEDS = Array.from({ length: 300 }, (_, at) => at + 1);

// Some counterexamples take thousands of schedules to find, so each rule comes with the first seed that has one.
const PARTITION = [
  [PARTITION_RULES.list, 30],
  [PARTITION_RULES.once, 39],
  [PARTITION_RULES.resync, 27_004],
  [PARTITION_RULES.stored, 27_004],
  [PARTITION_RULES.reads, 27_004],
  [PARTITION_RULES.fence, 335],
  [PARTITION_RULES.rebalance, 16_843],
  [PARTITION_RULES.upgrade, 1_386],
] as const;
const LOCAL = [
  [LOCAL_RULES.promise, 80],
  [LOCAL_RULES.resync, 20_492],
] as const;

describe.each([
  { design: "a promise per partition", Model: PartitionPromiseModel, counterexamples: PARTITION },
  { design: "a local promise", Model: LocalPromiseModel, counterexamples: LOCAL },
])("the model of $design", ({ Model, counterexamples }) => {
  test(`finds no safety violation in ${SEEDS.length} random schedules`, () => {
    expect(SEEDS.filter((seed) => new Model(new SeededRng(seed)).run() !== undefined)).toEqual([]);
  });

  test.each<readonly [string, number]>(counterexamples)("needs the rule: %s", (rule, seed) => {
    expect(new Model(new SeededRng(seed), rule).run()).toBeDefined();
    expect(new Model(new SeededRng(seed)).run()).toBeUndefined();
  });
});
