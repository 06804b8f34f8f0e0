/** `npm run bench -- conditions`: ordinary loads on this build and on released ones. It exits with 1 if this build fails more calls. */
import { execFileSync } from "node:child_process";
import process from "node:process";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/core/errors.ts";
import { kvMain } from "../../test/support/build-of.ts";
import { kvOfCommit, PREVIOUS_COMMIT } from "../../test/support/previous-release/release.ts";
import { atLeastOne, positive } from "../options.ts";
import { numberText } from "../release/tables.ts";
import { markdownTable } from "../report/table.ts";
import { PROJECT } from "../../test/support/project.ts";
import { CONDITIONS, type Condition } from "./conditions.ts";
import { compareBuilds } from "./rounds.ts";
import { runCondition } from "./run.ts";
import { setUp } from "./setup.ts";
import { failedCalls, isWorse, type Result } from "./verdict.ts";

interface Build {
  readonly name: string;
  readonly main: string;
}

/** What the current run has started, in that order. */
const stops: (() => Promise<void> | void)[] = [];

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      before: { type: "string", default: PREVIOUS_COMMIT },
      only: { type: "string" },
      rounds: { type: "string", default: "6" },
      seconds: { type: "string", default: "10" },
    },
  });
  const seconds = positive("seconds", values.seconds);
  const rounds = atLeastOne("rounds", values.rounds);
  const conditions = values.only?.split(",").map(conditionNamed) ?? CONDITIONS;
  const released = values.before === "none" ? [] : values.before.split(",").map(buildOf);
  const builds = [{ name: "this build", main: kvMain(undefined) }, ...released];
  const rows: (readonly Result[])[] = [];
  for (const condition of conditions) {
    // The first runs with HAProxy are up to a third slower whichever build they have, probably because its buffers take
    // gigabytes of fresh memory.
    const rehearsals = condition.proxy === "haproxy" ? builds.toReversed() : [];
    for (const build of rehearsals)
      await run(condition, { ...build, name: `${build.name}, not counted` }, seconds);
    rows.push(await compareBuilds(builds, rounds, (build) => run(condition, build, seconds)));
  }
  report(conditions, builds, rows);
}

async function run(condition: Condition, build: Build, seconds: number): Promise<Result> {
  const setup = await setUp(condition, build.main, (stop) => stops.push(stop));
  const result = await runCondition(condition, setup, seconds);
  await stopAll();
  const kinds = [...result.failures].map(([kind, count]) => `; ${kind}: ${count}`).join("");
  console.error(`${condition.name}, ${build.name}: ${resultText(result)}${kinds}`);
  return result;
}

function report(
  conditions: readonly Condition[],
  builds: readonly Build[],
  rows: readonly (readonly Result[])[],
): void {
  const cells = rows.map((row) =>
    row.map((result) => ({ text: resultText(result), isWorse: isWorse(result, row) })),
  );
  const columns = builds.map(({ name }, at) => [
    name,
    ...cells.map((row) =>
      row[at]?.isWorse === true ? `**${row[at].text}**` : (row[at]?.text ?? ""),
    ),
  ]);
  console.log(
    `${markdownTable([["condition", ...conditions.map(({ name }) => name)], ...columns])}\n`,
  );
  for (const [at, { name }] of builds.entries()) {
    const worse = conditions.filter((_, row) => cells[row]?.[at]?.isWorse).map((one) => one.name);
    console.log(
      worse.length === 0
        ? `${name} passes`
        : `${name} fails more calls than another build: ${worse.join(", ")}`,
    );
    if (at === 0 && worse.length > 0) process.exitCode = 1;
  }
}

function resultText(result: Result): string {
  return `${numberText(failedCalls(result))} failed, ${numberText(result.perSecond)}/s, p99 ${numberText(result.p99Ms)} ms`;
}

function conditionNamed(name: string): Condition {
  const found = CONDITIONS.find((one) => one.name === name);
  if (found !== undefined) return found;
  throw new Error(`--only takes ${CONDITIONS.map((one) => one.name).join(", ")}, not '${name}'`);
}

function buildOf(revision: string): Build {
  const args = ["rev-parse", "--short=8", "--verify", `${revision}^{commit}`];
  const commit = execFileSync("git", args, {
    cwd: PROJECT,
    encoding: "utf8",
    stdio: "pipe",
  }).trim();
  return { name: revision, main: kvOfCommit(commit) };
}

async function stopAll(): Promise<void> {
  for (let stop = stops.pop(); stop !== undefined; stop = stops.pop()) await stop();
}

process.once("SIGINT", () => void stopAll().finally(() => process.exit(130)));
process.once("SIGTERM", () => void stopAll().finally(() => process.exit(143)));
try {
  await main();
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 2;
} finally {
  await stopAll();
}
