import { isWorse, type Result } from "./verdict.ts";

/**
 * One result for each build. If the first round shows a difference, in favour of any build, the result covers
 * `rounds` of them: under a stall, one build fails five times as many calls in one run as in the next.
 */
export async function compareBuilds<Build>(
  builds: readonly Build[],
  rounds: number,
  run: (build: Build) => Promise<Result>,
): Promise<readonly Result[]> {
  const runs = builds.map((build) => ({ build, results: [] as Result[] }));
  const means = (): readonly Result[] => runs.map(({ results }) => meanOf(results));
  const runRound = async (round: number): Promise<void> => {
    for (const { build, results } of round % 2 === 0 ? runs : runs.toReversed())
      results.push(await run(build));
  };
  await runRound(0);
  const first = means();
  if (!first.some((result) => isWorse(result, first))) return first;
  for (let round = 1; round < rounds; round++) await runRound(round);
  return means();
}

/** Not the median, so that one bad run counts in full. */
function meanOf(results: readonly Result[]): Result {
  const mean = (of: (result: Result) => number): number =>
    results.reduce((sum, result) => sum + of(result), 0) / results.length;
  const kinds = new Set(results.flatMap(({ failures }) => [...failures.keys()]));
  return {
    successes: mean(({ successes }) => successes),
    failures: new Map(
      kinds.values().map((kind) => [kind, mean(({ failures }) => failures.get(kind) ?? 0)]),
    ),
    perSecond: mean(({ perSecond }) => perSecond),
    p99Ms: mean(({ p99Ms }) => p99Ms),
  };
}
