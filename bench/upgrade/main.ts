/**
 * `npm run bench -- upgrade`: upgrades a cluster from the previous release node by node, rolls it back, then upgrades
 * and finalises it, while clients read and write through nginx. Exits with 1 if a request fails or a checker
 * finds a violation.
 */
import process from "node:process";
import { exitOnSignals } from "../../test/support/processes/leftovers.ts";
import { machineText } from "../machine.ts";
import { save } from "../report/save.ts";
import { isSound } from "../steady/steady-load.ts";
import { parseOptions } from "./options.ts";
import { pageOf } from "./page.ts";
import { upgrade } from "./run.ts";

exitOnSignals();
try {
  const options = parseOptions(process.argv.slice(2));
  const result = await upgrade(options);
  const saved = await save(options.out, "upgrade", { results: result, page: pageOf(result) });
  console.log(machineText(result.machine));
  console.log(saved);
  process.exitCode = result.stages.every(isSound) ? 0 : 1;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
