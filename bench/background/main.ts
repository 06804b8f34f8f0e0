/**
 * `npm run bench -- background`: the CPU time of background work: resyncing a lost data directory, delivering
 * missed writes, and an idle cluster.
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { exitOnSignals } from "../../test/support/processes/leftovers.ts";
import { atLeastOne } from "../options.ts";
import { copy } from "./copy.ts";
import { idle } from "./idle.ts";
import { missed } from "./missed.ts";

const KINDS = { copy, missed, idle } as const;

exitOnSignals();
try {
  const { values } = parseArgs({
    options: {
      only: { type: "string" },
      keys: { type: "string", default: "200000" },
      missed: { type: "string", default: "20000" },
      nodes: { type: "string", default: "3" },
      buckets: { type: "string", default: "1" },
      seconds: { type: "string", default: "15" },
      awake: { type: "boolean", default: false },
      rate: { type: "string", default: "0" },
      profile: { type: "string" },
    },
  });
  const options = {
    keys: atLeastOne("keys", values.keys),
    missed: atLeastOne("missed", values.missed),
    nodes: atLeastOne("nodes", values.nodes),
    buckets: atLeastOne("buckets", values.buckets),
    seconds: atLeastOne("seconds", values.seconds),
    awake: values.awake,
    rate: Number(values.rate),
    profile: values.profile,
  };
  for (const [name, measure] of Object.entries(KINDS)) {
    if (values.only === undefined || values.only === name) console.log(await measure(options));
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
