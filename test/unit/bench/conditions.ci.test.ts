// How the benchmark `conditions` compares builds.
import { expect, test } from "vitest";
import { compareBuilds } from "../../../bench/conditions/rounds.ts";
import { failedCalls, isWorse } from "../../../bench/conditions/verdict.ts";

const CALLS = 1_000;

interface Comparison {
  readonly order: readonly string[];
  readonly failed: readonly number[];
  readonly worse: readonly string[];
}

/** @param failures each build's failed calls, by round */
async function compare(failures: Record<"a" | "b", number[]>): Promise<Comparison> {
  const builds = ["a", "b"] as const;
  const order: string[] = [];
  const results = await compareBuilds(builds, 4, async (build) => {
    order.push(build);
    const failed = failures[build].shift() ?? Number.NaN;
    return {
      successes: CALLS - failed,
      failures: new Map([["503", failed]]),
      perSecond: 1,
      p99Ms: 1,
    };
  });
  const worse = results.flatMap((result, at) =>
    isWorse(result, results) ? (builds[at] ?? []) : [],
  );
  return { order, failed: results.map(failedCalls), worse };
}

test("builds that agree get one round", async () => {
  expect(await compare({ a: [100], b: [110] })).toEqual({
    order: ["a", "b"],
    failed: [100, 110],
    worse: [],
  });
});

test("a difference is measured in alternating rounds, including the first", async () => {
  expect(await compare({ a: [200, 100, 200, 100], b: [100, 200, 100, 200] })).toEqual({
    order: ["a", "b", "b", "a", "a", "b", "b", "a"],
    failed: [150, 150],
    worse: [],
  });
});

test("a build that wins the first round by luck is found worse", async () => {
  const { worse } = await compare({ a: [0, 300, 300, 300], b: [100, 100, 100, 100] });
  expect(worse).toEqual(["a"]);
});

test("one bad run makes a build worse", async () => {
  const { worse } = await compare({ a: [400, 0, 0, 0], b: [0, 0, 0, 0] });
  expect(worse).toEqual(["a"]);
});
