/**
 * `npm run bench -- churn`: three nodes under a stream of short-lived keys. Exits with 1 if a call fails, or if rows,
 * disk space, memory or CPU time per write keep growing.
 */
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { htmlPage, paragraph, table } from "../../src/test-bench/report/markup.ts";
import { machineText } from "../machine.ts";
import { save } from "../report/save.ts";
import { markdownTable } from "../report/table.ts";
import { chartOf } from "./chart.ts";
import { judge, RATIO_MAX } from "./judge.ts";
import { labelOf, parseOptions, type ChurnOptions } from "./options.ts";
import { churn, type Churn } from "./run.ts";

const HEAD = ["figure", "middle", "end", "ratio"];

/** The runs of this length in the output folder, so that one chart compares modes and releases. */
async function savedRuns({ minutes, out }: ChurnOptions): Promise<readonly Churn[]> {
  const names = (await readdir(out)).filter((name) => /^churn-.*\.json$/.test(name));
  const texts = await Promise.all(names.map((name) => readFile(join(out, name), "utf8")));
  const runs = texts.map((text) => JSON.parse(text) as Churn);
  return runs.filter(({ options }) => options.minutes === minutes);
}

try {
  const options = parseOptions(process.argv.slice(2));
  const result = await churn(options);
  const { control, failures, figures } = judge(result);
  const rows = [...figures, control].map(({ end, middle, ratio, title }) => [
    title,
    middle.toFixed(0),
    end.toFixed(0),
    ratio.toFixed(2),
  ]);
  const lines = [
    `${labelOf(options)}, ${options.minutes} minutes at ${options.rate} new keys/s: ${result.failed} calls failed; each key filter was rebuilt at least ${result.filterRebuilds} times`,
    ...failures.map((failure) => `FAILED: ${failure}`),
    ...(failures.length === 0 ? [`passed: no figure grew more than ${RATIO_MAX} times`] : []),
  ];
  const page = htmlPage("Quorate under a stream of short-lived keys", [
    ...[machineText(result.machine), ...lines].map((line) => paragraph(line)),
    table(HEAD, rows),
    chartOf([result]),
  ]);
  const saved = await save(options.out, `churn-${labelOf(options)}`, { results: result, page });
  await writeFile(join(options.out, "churn.svg"), chartOf(await savedRuns(options)));
  console.log(markdownTable(HEAD.map((head, at) => [head, ...rows.map((row) => row[at] ?? "")])));
  console.log([...lines, `${saved}, churn.svg`].join("\n"));
  process.exitCode = failures.length === 0 ? 0 : 1;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
