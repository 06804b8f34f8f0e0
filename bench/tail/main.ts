/**
 * `npm run bench -- tail`: tail latency while a replica is paused, while its disk is slow, while LevelDB compacts,
 * and in a burst, with and without hedged requests.
 */
import process from "node:process";
import { save } from "../report/save.ts";
import { parseOptions } from "./options.ts";
import { pageOf } from "./page.ts";
import { tail } from "./run.ts";

try {
  const options = parseOptions(process.argv.slice(2));
  const result = await tail(options);
  const saved = await save(options.out, "tail", { results: result, page: pageOf(result) });
  for (const { name, why } of result.absent) console.log(`missing: ${name}: ${why}`);
  console.log(saved);
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
