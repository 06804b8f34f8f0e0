/**
 * `npm run bench -- soak`: three nodes under a steady load for half an hour, one of them restarted every five
 * minutes. Exits with 1 when a request fails at two nodes, or when memory, handles, files or the delay of
 * the event loop rise in the nodes that run throughout.
 */
import process from "node:process";
import { save } from "../report/save.ts";
import { shortNumber } from "../../src/test-bench/report/markup.ts";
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
  console.log(saved);
  const isFlat = result.judgements.every(({ verdict }) => verdict !== "rises");
  process.exitCode = isFlat && result.failed === 0 ? 0 : 1;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
