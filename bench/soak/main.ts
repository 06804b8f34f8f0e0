/**
 * `npm run bench -- soak`: three nodes under a steady load for half an hour, one of them restarted every five
 * minutes. Exits with 1 when a request fails at two nodes, when a checker finds a violation, or when memory, handles,
 * files or the delay of the event loop rise in the nodes that run throughout.
 */
import process from "node:process";
import { save } from "../report/save.ts";
import { shortNumber } from "../report/short-number.ts";
import { failuresOf, isSound } from "../steady/steady-load.ts";
import { parseOptions } from "./options.ts";
import { pageOf, summaryOf } from "./page.ts";
import { soak } from "./run.ts";

try {
  const options = parseOptions(process.argv.slice(2));
  const result = await soak(options);
  const saved = await save(options.out, "soak", { results: result, page: pageOf(result) });
  console.log(summaryOf(result));
  for (const { node, gauge, before, after, verdict } of result.judgements) {
    console.log(`${node} ${gauge}: ${shortNumber(before)} → ${shortNumber(after)}: ${verdict}`);
  }
  for (const failure of failuresOf(result.checked)) console.log(failure);
  console.log(saved);
  const isFlat = result.judgements.every(({ verdict }) => verdict !== "rises");
  process.exitCode = isFlat && result.failed === 0 && isSound(result.checked) ? 0 : 1;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
