// Runs random schedules against abstract models of retries and delayed attempts, to show that the rules of
// docs/design/017-write-ids.md are sufficient and that each one listed here is necessary.

import { describe, expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { COMMON_RULES } from "./model.ts";
import { LWW_RULES, LwwModel, SIBLINGS_RULES, SiblingsModel } from "./quorum-model.ts";
import { STRONG_RULES, StrongModel } from "./strong-model.ts";

const SEEDS = Array.from({ length: 150 }, (_, at) => at + 1);

// Some counterexamples take thousands of schedules to find, so each rule comes with the first seed that has one.
const LWW = [
  [COMMON_RULES.history, 270],
  [LWW_RULES.fence, 5_873],
  [LWW_RULES.requery, 3_358],
  [LWW_RULES.floor, 119],
] as const;
const SIBLINGS = [
  [COMMON_RULES.history, 42],
  [COMMON_RULES.knowledge, 11_033],
  [COMMON_RULES.retryAge, 13_098],
  [SIBLINGS_RULES.fence, 102],
  [SIBLINGS_RULES.requery, 93],
  [SIBLINGS_RULES.restart, 47],
  [SIBLINGS_RULES.dot, 1_618],
  [SIBLINGS_RULES.writeBack, 3_979],
] as const;
const STRONG = [
  [COMMON_RULES.history, 4],
  [COMMON_RULES.knowledge, 310],
  [COMMON_RULES.retryAge, 74],
  [STRONG_RULES.staleList, 3_319],
  [STRONG_RULES.settle, 1_492],
  [STRONG_RULES.overlap, 200],
  [STRONG_RULES.takeover, 74],
  [STRONG_RULES.ownVote, 174],
] as const;

describe.each([
  { mode: "lww", Model: LwwModel, counterexamples: LWW },
  { mode: "siblings", Model: SiblingsModel, counterexamples: SIBLINGS },
  { mode: "strong", Model: StrongModel, counterexamples: STRONG },
])("the model of write ids in $mode buckets", ({ Model, counterexamples }) => {
  test(`finds no safety violation in ${SEEDS.length} random schedules`, () => {
    expect(SEEDS.filter((seed) => new Model(new SeededRng(seed)).run() !== undefined)).toEqual([]);
  });

  test.each<readonly [string, number]>(counterexamples)("needs the rule: %s", (rule, seed) => {
    expect(new Model(new SeededRng(seed), rule).run()).toBeDefined();
    expect(new Model(new SeededRng(seed)).run()).toBeUndefined();
  });
});
