import { expect, test } from "vitest";
import { mutantsOf, mutate, sample } from "../../mutation/generate.ts";

const SOURCE = `// Offsets count characters, not bytes: é →
async function decide(votes: Set<string>, needed: number): Promise<number> {
  if (votes.size >= needed) await commit();
  const last = await read<number>("a < b");
  return (last) - 1;
}
`;
const MUTANTS = mutantsOf("decide.ts", SOURCE);

test("mutation testing changes expressions, but not types, strings or awaits whose result is used", () => {
  expect(MUTANTS.map(({ line, replacement }) => `${line}: ${replacement}`)).toEqual([
    "3: votes.size < needed",
    "3: votes.size > needed",
    "3: votes.size >= needed - 1",
    "3: void commit()",
    "5: (last) - 0",
  ]);
});

test("sampling mutants picks from each mutation operator in turn, and depends only on the seed", () => {
  // The arguments after the mutants are the seed and the sample size.
  const operators = sample(MUTANTS, "1", 4).map(({ operator }) => operator);
  expect(operators).toEqual(["flip", "boundary", "await", "off-by-one"]);
  expect(sample(MUTANTS.toReversed(), "1", 4)).toEqual(sample(MUTANTS, "1", 4));
  // The source has two off-by-one mutants, and the seed decides which is picked.
  const last = ["1", "2", "3", "4", "5", "6"].map((seed) => sample(MUTANTS, seed, 4).at(-1));
  expect(new Set(last).size).toBe(2);
});

test("applying a mutant fails if the source has changed since it was generated", () => {
  for (const mutant of MUTANTS) {
    expect(mutate(SOURCE, mutant, "marker")).toContain(`(markMutant(), ${mutant.replacement})`);
    expect(() => mutate(` ${SOURCE}`, mutant, "marker")).toThrow("does not contain");
  }
});
