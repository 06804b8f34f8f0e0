/**
 * `npm run bench -- compare`: compares Quorate with its alternatives. Starts every contender and
 * drives them in interleaved rounds on one machine. bench/README.md explains the method and the
 * results.
 */
import type { Contender } from "../contenders/contender.ts";
import { save } from "../report/save.ts";
import { hasWrk } from "../load/wrk.ts";
import { compareClients } from "./clients/run.ts";
import { startLineup } from "./lineup.ts";
import { parseOptions } from "./options.ts";
import { pageOf } from "./report/page.ts";
import { tableText } from "./report/table.ts";
import { compare } from "./run.ts";

const running: Contender[] = [];
const opened: (() => Promise<unknown>)[] = [];

/** Stops in reverse order, so that nginx stops before its upstream nodes. */
async function stopAll(): Promise<void> {
  for (let last = running.pop(); last !== undefined; last = running.pop()) await last.stop();
  for (let close = opened.pop(); close !== undefined; close = opened.pop()) await close();
}

async function main(): Promise<void> {
  const options = parseOptions(process.argv.slice(2));
  if (options.matrix === "clients") return compareClients(options, (close) => opened.push(close));
  if (!hasWrk()) {
    console.error(
      "wrk is not on PATH (Debian: apt-get install wrk): autocannon makes the load instead",
    );
  }
  const lineup = await startLineup(options, running);
  for (const { name, why } of lineup.absent) console.error(`missing: ${name}: ${why}`);
  const results = await compare(options, lineup);
  const saved = await save(options.out, "compare", { results, page: pageOf(results) });
  console.log(tableText(results));
  console.log(`
${saved}`);
}

// Every server process adds a listener for "exit".
process.setMaxListeners(64);
for (const [signal, code] of [
  ["SIGINT", 130],
  ["SIGTERM", 143],
] as const) {
  process.once(signal, () => void stopAll().finally(() => process.exit(code)));
}
try {
  await main();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
} finally {
  await stopAll();
}
