import { runSimulator } from "./sim-process.ts";
import type { Mode } from "../../../src/core/buckets/bucket.ts";
import { needsPreviousReleases } from "../../support/previous-release/release.ts";
import { MUTANTS } from "../../support/mutants/table.ts";
import type { Mutant } from "../../support/mutants/mutant.ts";

/** A budget always uses the same seeds, so whether a mutant is caught is deterministic. */
const FIRST_SEED = 1_000_000;
const CONTROL_FACTOR = 10;

/**
 * Runs one mutant, or all, and prints a line for each. @returns whether each was caught within its
 * seed budget.
 */
export async function runMutants(only: string | undefined): Promise<boolean> {
  const names = only === undefined ? [...MUTANTS.keys()] : [only];
  let survivors = 0;
  for (const name of names) {
    const mutant = MUTANTS.get(name);
    if (mutant === undefined) throw new Error(`there is no mutant '${name}'`);
    const { caught, within, output } = await runMutant(name, mutant);
    console.log(
      `${caught ? "caught  " : "SURVIVED"} ${name.padEnd(36)} ${within.padStart(18)}  ${mutant.breaks}`,
    );
    if (!caught) {
      survivors += 1;
      console.log(output);
    }
  }
  return survivors === 0;
}

/**
 * How many seeds of a mode the unmodified build must pass: ten times the largest mutant budget of
 * that mode.
 */
export function controlSeeds(mode: Mode): number {
  const budgets = [...MUTANTS.values()].filter((it) => (it.mode ?? "lww") === mode);
  return CONTROL_FACTOR * Math.max(...budgets.map(({ seeds = 0 }) => seeds));
}

/**
 * The mutants that can run here. Upgrade mutants need the git history to build the previous
 * release.
 */
export function runnableMutants(): readonly (readonly [name: string, mutant: Mutant])[] {
  return [...MUTANTS].filter(
    ([, { workload }]) => workload !== "upgrade" || needsPreviousReleases(),
  );
}

interface MutantResult {
  readonly caught: boolean;
  /** What caught it: a schedule, one seed, or a number of seeds. */
  readonly within: string;
  readonly output: string;
}

/**
 * Whether one of the mutant's checkers fails on one of its seeds or, if it has none, on every
 * schedule that names it.
 */
export async function runMutant(name: string, mutant: Mutant): Promise<MutantResult> {
  const { seeds, first, mode = "lww", workload = "register", checkers = ["directed"] } = mutant;
  const run = async (flags: readonly string[]) => {
    const { status, output } = await runSimulator(
      ["--caught-by", checkers.join(","), ...flags],
      name,
    );
    return { caught: status === 0, output };
  };
  if (seeds === undefined) {
    return { ...(await run(["--directed", "--catching", name])), within: "directed" };
  }
  const runSeeds = (from: number, count: number) =>
    run(["--from", `${from}`, "--seeds", `${count}`, "--mode", mode, "--workload", workload]);
  if (first !== undefined) {
    const result = await runSeeds(FIRST_SEED + first - 1, 1);
    if (result.caught) return { ...result, within: `seed ${first} of ${seeds}` };
  }
  const result = await runSeeds(FIRST_SEED, seeds);
  const count = /^(\d+) of \d+ seeds/m.exec(result.output)?.[1] ?? "?";
  return { ...result, within: `${count} of ${seeds} seeds` };
}
