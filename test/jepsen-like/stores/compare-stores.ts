import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { messageOf } from "../../../src/core/errors.ts";
import { needsConda } from "../../support/conda-tools.ts";
import { kv } from "../../support/processes/real-kv.ts";
import { needsNetwork, Network } from "../nemesis/network.ts";
import { Site } from "./site.ts";
import type { StoreTest } from "./subjects.ts";
import { isAsDocumented, verdictTable, type Row, type RunResults } from "./verdict-table.ts";

/**
 * The pause before a fault is at most 3 s, so 34 s always hold three complete partitions: one for each node, whichever
 * leads. A Sentinel failover takes about 2 s, or 5 s more after a split vote.
 */
const PARTITIONED = ["--nemesis", "nemesis.json", "--time", "34", "--fault-seconds", "8"];
const HEALTHY = ["--time", "3"];

export interface CompareOptions {
  readonly seed: string;
  readonly faults: boolean;
  /** How many clusters run at a time. */
  readonly jobs: number;
  readonly out: string;
}

/**
 * Runs `kv test run` for each test, on a new cluster, and prints the verdicts.
 * @returns whether every verdict is what the store's documentation predicts
 */
export async function compareStores(
  tests: readonly StoreTest[],
  options: CompareOptions,
): Promise<boolean> {
  const programs = new Set(tests.flatMap(({ subject }) => subject.program ?? []));
  if (!needsNetwork() || !needsConda(...programs)) {
    throw new Error("this needs root, network namespaces, nft, and micromamba for etcd and Redis");
  }
  const began = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
  const folder = resolve(options.out, `${began}-stores`);
  const sites = Array.from({ length: Math.min(options.jobs, tests.length) }, (_, index) => index);
  const network = new Network(sites.flatMap((index) => Site.ids(index)));
  const queue = tests.entries();
  const rows: Row[] = [];
  const work = async (site: Site): Promise<void> => {
    for (const [index, test] of queue) {
      const own = join(folder, test.name.replace(":", "-"));
      const results = await runOne(test, site, { ...options, out: own }).catch(messageOf);
      rows[index] = { test, results, hasFaults: options.faults };
      console.error(`finished ${test.name} (${Object.keys(rows).length} of ${tests.length})`);
    }
  };
  await Promise.all(sites.map((index) => work(new Site(network, index))));
  network[Symbol.dispose]();
  console.log(verdictTable(rows));
  return rows.every(isAsDocumented);
}

async function runOne(
  { subject, workload }: StoreTest,
  site: Site,
  { seed, faults, out }: CompareOptions,
): Promise<RunResults> {
  mkdirSync(out, { recursive: true });
  writeFileSync(join(out, "nemesis.json"), `${JSON.stringify(site.nemesis(), undefined, 2)}\n`);
  const cluster = await subject.start(site, out);
  try {
    const target = ["--endpoints", cluster.endpoints.join(","), ...subject.flags];
    const load = ["--workload", workload, "--seed", seed, ...(faults ? PARTITIONED : HEALTHY)];
    const argv = ["test", "run", ...target, ...load, "--out", ".", "--output", "json"];
    const { exitCode, stdout, stderr } = await kv(argv, { cwd: out });
    writeFileSync(join(out, "kv.log"), stderr);
    if (exitCode === 0 || exitCode === 9) return JSON.parse(stdout.toString()) as RunResults;
    throw new Error(`kv exited with ${exitCode}:\n${stderr}`);
  } finally {
    await cluster.stop();
  }
}
