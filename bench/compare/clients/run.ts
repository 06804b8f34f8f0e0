/** `npm run bench -- compare --matrix clients`: each store through its usual Node client. */
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { machineText, thisMachine } from "../../machine.ts";
import type { Workload } from "../matrix.ts";
import type { ClientsOptions } from "../options.ts";
import { interleaved } from "../rounds.ts";
import { takeSample, type Sample } from "../sample.ts";
import { startClients, type Driven } from "./lineup.ts";
import { tableOf } from "./markdown.ts";
import { partsOf, type Part } from "./parts.ts";
import type { CloseWith } from "./servers.ts";
import { VALUE_BYTES } from "./store.ts";

/** Lets the previous contender's slowest replica catch up, as a share of a round. */
const PAUSE_SHARE = 0.05;

/** Prints each table as soon as it is complete. @throws at the end if a call failed or a read was wrong */
export async function compareClients(options: ClientsOptions, closeWith: CloseWith): Promise<void> {
  const machine = thisMachine();
  const parts = options.parts.map((name) => partsOf(options)[name]);
  const { contenders, absent } = await startClients(options, parts, closeWith);
  const sections: string[] = [];
  const print = (section: string): void => {
    sections.push(section);
    console.log(`${section}\n`);
  };
  print(machineText(machine));
  print(
    [
      ...contenders.map(({ name, setup }) => `- **${name}:** ${setup}`),
      ...absent.map(({ name, why }) => `- **${name}** is missing: ${why}`),
    ].join("\n"),
  );
  const measured: { readonly title: string; readonly samples: readonly Sample[] }[] = [];
  const warm = new Set<string>();
  for (const part of parts) {
    const included = contenders.filter(({ name }) => part.includes(name));
    // A client that has run at this concurrency has compiled the code that it needs.
    const cold = included.filter(({ name }) => !warm.has(`${name} ${part.concurrency}`));
    await measure({ ...part, rounds: part.warmUpRounds }, cold);
    for (const { name } of cold) warm.add(`${name} ${part.concurrency}`);
    const samples = await measure(part, included);
    measured.push({ title: part.title, samples });
    if (samples.length > 0) print(tableOf(part, samples));
  }
  await mkdir(options.out, { recursive: true });
  await writeFile(join(options.out, "clients.md"), `${sections.join("\n\n")}\n`);
  await writeFile(
    join(options.out, "clients.json"),
    `${JSON.stringify({ machine, options, measured }, null, 1)}\n`,
  );
  console.error(`in ${options.out}: clients.md, clients.json`);
  if (measured.some(({ samples }) => samples.some(({ load }) => load.errors > 0))) {
    throw new Error("some calls failed or read a wrong value: see the column 'errors'");
  }
}

async function measure(part: Part, contenders: readonly Driven[]): Promise<readonly Sample[]> {
  const { seconds, concurrency: connections } = part;
  const workloads = part.mixes.map((mix): Workload => ({
    name: mix.name,
    mix,
    valueBytes: VALUE_BYTES,
    quorum: "quorum",
  }));
  const samples: Sample[] = [];
  for (const { contender, ...what } of interleaved(part.rounds, workloads, contenders)) {
    const { keys, getShare } = what.workload.mix;
    await sleep(seconds * 1_000 * PAUSE_SHARE);
    samples.push(
      await takeSample(contender, what, () =>
        contender.drive({ keys, getShare, seconds, connections }),
      ),
    );
  }
  return samples;
}
