/**
 * `npm run bench -- members`: changes membership and the N of buckets under load, including while members are dead.
 * Exits with 1 if a request fails or a checker finds a violation.
 */
import process from "node:process";
import { exitOnSignals } from "../../test/support/processes/leftovers.ts";
import { machineText } from "../machine.ts";
import { save } from "../report/save.ts";
import { isSound } from "../steady/steady-load.ts";
import { parseOptions } from "./options.ts";
import { pageOf } from "./page.ts";
import { changeMembers } from "./run.ts";

exitOnSignals();
try {
  const options = parseOptions(process.argv.slice(2));
  const result = await changeMembers(options);
  const saved = await save(options.out, "members", { results: result, page: pageOf(result) });
  console.log(machineText(result.machine));
  console.log(saved);
  const steps = result.scenarios.flatMap((scenario) => scenario.steps);
  process.exitCode = steps.every(isSound) ? 0 : 1;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
