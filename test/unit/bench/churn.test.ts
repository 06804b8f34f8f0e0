import { expect, test } from "vitest";
import { judge } from "../../../bench/churn/judge.ts";
import { parseOptions } from "../../../bench/churn/options.ts";
import type { ChurnSample } from "../../../bench/churn/run.ts";

const FLAT = {
  writes: 1e4,
  cpuSeconds: 1,
  generatorCpuSeconds: 1,
  diskBytes: 1e8,
  memoryBytes: 1e8,
  rows: 1e6,
};

function failuresOf(
  atMinute: (minute: number) => Partial<ChurnSample>,
  { args = [] as string[], failed = 0, filterRebuilds = 3 } = {},
): readonly string[] {
  const samples = Array.from({ length: 40 }, (_, at) => ({
    ...FLAT,
    atSeconds: 60 * (at + 1),
    ...atMinute(at + 1),
  }));
  const outcome = { failed, errors: ["timeout"], filterRebuilds };
  return judge({ options: parseOptions(args), samples, ...outcome }).failures;
}

test("growth that ends before minute 15 passes", () => {
  expect(failuresOf((minute) => ({ rows: Math.min(minute, 15) }))).toEqual([]);
});

test.each(["rows", "diskBytes", "memoryBytes", "cpuSeconds"])(
  "steady growth of %s fails",
  (name) => {
    expect(failuresOf((minute) => ({ [name]: minute }))).toEqual([
      expect.stringContaining("grew 1.73 times"),
    ]);
  },
);

test("the load generator's CPU time neither fails a run nor excuses the nodes'", () => {
  expect(failuresOf((minute) => ({ generatorCpuSeconds: minute }))).toEqual([]);
  const slowing = (minute: number) => ({ cpuSeconds: minute, generatorCpuSeconds: minute });
  expect(failuresOf(slowing)).toHaveLength(1);
});

test("a failed call, a missing figure and too few rebuilds of the key filter each fail a run", () => {
  expect(failuresOf(() => ({}), { failed: 1 })).toEqual(["1 calls failed: timeout"]);
  expect(failuresOf(() => ({ rows: Number.NaN }))).toEqual([expect.stringContaining("too few")]);
  expect(failuresOf(() => ({}), { filterRebuilds: 2 })).toHaveLength(1);
  expect(failuresOf(() => ({}), { filterRebuilds: 0, args: ["--commit", "c15eb92e"] })).toEqual([]);
});
