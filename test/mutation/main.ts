/** `npm run mutation -- …`: see docs/contribute/mutation-testing.md. */
import { execFileSync } from "node:child_process";
import { basename } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/core/errors.ts";
import { AREAS, type Area } from "./areas.ts";
import { Checkout } from "./checkout.ts";
import { mutantsOf, sample, type Mutant } from "./generate.ts";

const MUTANTS_PER_AREA = 8;
const UNMUTATED_CPU_SECONDS_MAX = 600;
/** A mutant hangs if it needs this many times the CPU time of the unmutated tests. */
const HANG_FACTOR = 3;

const USAGE = `Usage: npm run mutation -- [options] [AREA | AREA-NUMBER]...

Picks ${MUTANTS_PER_AREA} random mutants in each area and runs the area's tests on them.
Areas: ${AREAS.map(({ name }) => name).join(", ")}

  --commit REV     the commit whose code and tests are used (default HEAD, without uncommitted changes)
  --seed TEXT      selects the sample (default 1)
  --list           print the mutants and run nothing
  --tests PREFIX   run these files under test/ instead of the area's; may be repeated

Exit code 0: all mutants ran, even if some survived. Exit code 1: the run is incomplete.`;

interface Options {
  readonly seed: string;
  readonly list: boolean;
  readonly tests?: readonly string[];
  readonly selected: readonly string[];
}

const oneLine = (code: string): string => code.replaceAll(/\s+/g, " ");

function describe(id: string, { file, line, original, replacement }: Mutant): string {
  return `${id} ${file}:${line}: ${oneLine(original)}  ->  ${oneLine(replacement)}`;
}

/** Yields whether each selected mutant was caught. */
async function* runArea(checkout: Checkout, area: Area, options: Options): AsyncGenerator<boolean> {
  const { selected } = options;
  const all = checkout
    .files("src", area.sources, ".ts")
    .flatMap((file) => mutantsOf(file, checkout.read(file)));
  const mutants = sample(all, options.seed, MUTANTS_PER_AREA)
    .map((mutant, i) => ({ id: `${area.name}-${i + 1}`, mutant }))
    .filter(({ id }) => selected.includes(area.name) || selected.includes(id));
  if (mutants.length === 0) return;
  console.log(`${area.name}: ${mutants.length} of ${all.length} possible mutants`);
  if (options.list) {
    for (const { id, mutant } of mutants) console.log(describe(id, mutant));
    return;
  }
  const files = checkout.files("test", options.tests ?? area.tests, ".test.ts");
  const unmutated = await checkout.test(files, UNMUTATED_CPU_SECONDS_MAX);
  if (!unmutated.passed) throw new Error(`the unmutated tests fail:\n${unmutated.output}`);
  console.log(
    `${files.length} unmutated test files pass in ${unmutated.cpuSeconds.toFixed(0)} CPU-s`,
  );
  const cpuSecondsMax = Math.ceil(HANG_FACTOR * unmutated.cpuSeconds);
  for (const { id, mutant } of mutants) {
    const isNamesake = (file: string): boolean =>
      basename(file).split(".")[0] === basename(mutant.file, ".ts");
    const ordered = files.toSorted((a, b) => Number(isNamesake(b)) - Number(isNamesake(a)));
    console.log(describe(id, mutant));
    const { passed, reached, output } = await checkout.testMutant(mutant, ordered, cpuSecondsMax);
    if (passed) console.log(reached ? "  SURVIVED" : "  SURVIVED: no test runs this code");
    else if (reached) console.log(`  caught: ${causeIn(output, cpuSecondsMax)}`);
    else throw new Error(`the tests failed before ${id} ran:\n${output}`);
    yield !passed;
  }
}

function causeIn(output: string, cpuSecondsMax: number): string {
  const failure = /FAIL +(.*)\n(.*)/.exec(output);
  if (failure !== null) return `${failure[1]}: ${failure[2]}`;
  if (output.includes("Worker exited unexpectedly")) {
    return `the worker crashed or exceeded ${cpuSecondsMax} CPU-s`;
  }
  return /Unhandled (?:Rejection|Error) .*\n(.*)/.exec(output)?.[1] ?? output;
}

async function main(signal: AbortSignal): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      help: { type: "boolean", short: "h", default: false },
      commit: { type: "string", default: "HEAD" },
      seed: { type: "string", default: "1" },
      list: { type: "boolean", default: false },
      tests: { type: "string", multiple: true },
    },
  });
  if (values.help) return console.log(USAGE);
  const names = AREAS.map(({ name }) => name);
  const known = new RegExp(`^(${names.join("|")})(-[1-${MUTANTS_PER_AREA}])?$`);
  const unknown = positionals.find((it) => !known.test(it));
  if (unknown !== undefined) throw new Error(`no area or mutant '${unknown}'\n\n${USAGE}`);
  const options = { ...values, selected: positionals.length > 0 ? positionals : names };
  const revision = ["rev-parse", "--short", "--verify", `${values.commit}^{commit}`];
  const commit = execFileSync("git", revision, { encoding: "utf8", stdio: "pipe" }).trim();
  const checkout = new Checkout(signal);
  const caught: boolean[] = [];
  try {
    checkout.extract(commit);
    for (const area of AREAS) {
      for await (const result of runArea(checkout, area, options)) caught.push(result);
    }
  } finally {
    checkout.remove();
    if (caught.length > 0) {
      const count = `${caught.filter(Boolean).length} of ${caught.length}`;
      console.log(`${count} mutants caught at commit ${commit} with seed ${values.seed}`);
    }
  }
}

const interrupted = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) {
  process.on(name, () => interrupted.abort(new Error(`interrupted by ${name}`)));
}
try {
  await main(interrupted.signal);
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 1;
}
