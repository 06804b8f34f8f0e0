/**
 * `npm run bench -- backup`: the duration of a full backup, and of an incremental one after some keys have changed.
 * Exits with 1 if the incremental backup exceeds its allowed fraction of the full one.
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { exitOnSignals } from "../../test/support/processes/leftovers.ts";
import { machineText, thisMachine } from "../machine.ts";
import { median } from "../median.ts";
import { atLeastOne } from "../options.ts";
import { timeBackups } from "./run.ts";

/**
 * After 1% of the keys have changed, an incremental backup must take less than this fraction of a
 * full one.
 */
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
