/**
 * `npm run bench -- backup`: how long a whole backup takes, and an increment after some of the keys have changed. Exits with 1
 * when the increment takes more than its share.
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { exitOnSignals } from "../../test/support/processes/leftovers.ts";
import { machineText, thisMachine } from "../machine.ts";
import { median } from "../median.ts";
import { atLeastOne } from "../options.ts";
import { timeBackups } from "./run.ts";

/** An increment after one key in a hundred has changed takes less than this part of a whole backup. */
const SHARE_MAX = 0.05;

exitOnSignals();
try {
  const { values } = parseArgs({
    options: {
      keys: { type: "string", default: "100000" },
      rounds: { type: "string", default: "3" },
    },
  });
  const options = {
    keys: atLeastOne("keys", values.keys),
    rounds: atLeastOne("rounds", values.rounds),
  };
  const rounds = await timeBackups(options);
  const wholeMs = median(rounds.map((round) => round.wholeMs));
  const incrementMs = median(rounds.map((round) => round.incrementMs));
  const share = incrementMs / wholeMs;
  console.log(machineText(thisMachine()));
  console.log(`${options.keys} keys, medians of ${options.rounds} rounds`);
  console.log(`whole backup                     ${wholeMs.toFixed(0)} ms`);
  console.log(`increment, 1 % of keys changed   ${incrementMs.toFixed(0)} ms`);
  console.log(`share                            ${(100 * share).toFixed(1)} %`);
  process.exitCode = share < SHARE_MAX ? 0 : 1;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
