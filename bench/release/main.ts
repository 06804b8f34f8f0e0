/** `npm run bench -- release`: the one run behind the performance page. bench/README.md explains the method. */
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Lineup } from "./lineup.ts";
import { parseOptions } from "./options.ts";
import { writePage } from "./page.ts";
import { run } from "./run.ts";
import { blocksOf, warningsOf } from "./tables.ts";

const EXIT_DISTURBED = 3;

let lineup = new Lineup();

async function main(): Promise<void> {
  const options = parseOptions(process.argv.slice(2));
  const results = await run(options, () => (lineup = new Lineup()));
  const blocks = Object.values(blocksOf(results)).filter((block) => block !== "");
  console.log(`\n${blocks.join("\n\n")}\n`);
  await mkdir(options.out, { recursive: true });
  await writeFile(join(options.out, "release.json"), `${JSON.stringify(results, null, 1)}\n`);
  console.error(`in ${options.out}: release.json, after ${process.uptime().toFixed(0)} s`);
  if (!options.write) return;
  await writePage(results);
  if (warningsOf(results).length > 0) process.exitCode = EXIT_DISTURBED;
}

// Every server process adds a listener for "exit".
process.setMaxListeners(64);
for (const [signal, code] of [
  ["SIGINT", 130],
  ["SIGTERM", 143],
] as const) {
  process.once(signal, () => void lineup[Symbol.asyncDispose]().finally(() => process.exit(code)));
}
try {
  await main();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
