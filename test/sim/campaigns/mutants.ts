import { sim } from "./sim-process.ts";
import type { Mode } from "../../../src/core/buckets/bucket.ts";
import { needsFormer } from "../../support/former/release.ts";
import { MUTANTS } from "../../support/mutants/table.ts";
import type { Mutant } from "../../support/mutants/mutant.ts";

/** A budget always uses the same seeds, so whether a mutant is caught is deterministic. */
const FROM = 1_000_000;
const CONTROL_FACTOR = 10;

/**
 * Runs one mutant, or all, and prints a line for each. @returns whether each was caught within its
 * seed budget.
 */
export async function huntMutants(only: string | undefined): Promise<boolean> {
  const names = only === undefined ? [...MUTANTS.keys()] : [only];
  let survivors = 0;
  for (const name of names) {
    const mutant = MUTANTS.get(name);
    if (mutant === undefined) throw new Error(`there is no mutant '${name}'`);
    const { caught, within, output } = await hunt(name, mutant);
    console.log(
      `${caught ? "caught  " : "SURVIVED"} ${name.padEnd(32)} ${within.padStart(18)}  ${mutant.breaks}`,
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
export function playable(): readonly (readonly [name: string, mutant: Mutant])[] {
  return [...MUTANTS].filter(([, { workload }]) => workload !== "upgrade" || needsFormer());
}

interface Hunted {
  readonly caught: boolean;
  /** What caught it: a schedule, one seed, or a number of seeds. */
  readonly within: string;
  readonly output: string;
}

/**
 * Whether one of the mutant's checkers fails on one of its seeds or, if it has none, on every
 * schedule that names it.
 */
export async function hunt(name: string, mutant: Mutant): Promise<Hunted> {
  const { seeds, first, mode = "lww", workload = "register", checkers = ["directed"] } = mutant;
  const play = async (how: readonly string[]) => {
    const { status, output } = await sim(["--caught-by", checkers.join(","), ...how], name);
    return { caught: status === 0, output };
  };
  if (seeds === undefined) {
    return { ...(await play(["--directed", "--catching", name])), within: "directed" };
  }
  const playSeeds = (from: number, count: number) =>
    play(["--from", `${from}`, "--seeds", `${count}`, "--mode", mode, "--workload", workload]);
  if (first !== undefined) {
    const played = await playSeeds(FROM + first - 1, 1);
    if (played.caught) return { ...played, within: `seed ${first} of ${seeds}` };
  }
  const played = await playSeeds(FROM, seeds);
  const count = /^(\d+) of \d+ seeds/m.exec(played.output)?.[1] ?? "?";
  return { ...played, within: `${count} of ${seeds} seeds` };
}
