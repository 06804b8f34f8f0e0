/**
 * `npm run bench -- growth`: what an operation costs with 10 thousand keys and with millions, at three nodes and
 * at nine, over one connection and over a thousand.
 */
import process from "node:process";
import { save } from "../report/save.ts";
import { parseOptions } from "./options.ts";
import { pageOf } from "./page.ts";
import { growth } from "./run.ts";

try {
  const options = parseOptions(process.argv.slice(2));
  const result = await growth(options);
  const saved = await save(options.out, "growth", { results: result, page: pageOf(result) });
  for (const { keys, folderBytes, startMs } of result.starts) {
    console.log(
      `${keys} keys: ${(folderBytes / 2 ** 20).toFixed(0)} MiB a node, start ${startMs.toFixed(0)} ms`,
    );
  }
  console.log(saved);
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
