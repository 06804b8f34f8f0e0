/**
 * `npm run jepsen -- …`: injects faults into real processes, and checks clients' responses against what is later
 * read. See README.md in this folder.
 */
import process from "node:process";
import { Command, InvalidArgumentError } from "commander";
import { majority } from "../../src/core/buckets/bucket.ts";
import { exitOnSignals, setup as sweepLeftovers } from "../support/processes/leftovers.ts";
import { checkRequirements, requirementsText } from "./harness/doctor.ts";
import { checkAgain, replay, runAndCheck } from "./harness/commands.ts";
import { MATRICES, runMatrix, type Shard } from "./harness/matrix.ts";
import { RELEASES, ROUTES, type RunOptions } from "./harness/run-options.ts";
import { FAULTS } from "./nemesis/faults.ts";
import { compareStores, type CompareOptions } from "./stores/compare-stores.ts";
import { selectTests, SUBJECTS } from "./stores/subjects.ts";
import { WORKLOADS } from "./workload/workloads.ts";

const RUNS = "jepsen-runs";

function integerParser({ least, most }: { least: number; most: number }): (text: string) => number {
  return (text) => {
    const number = Number(text);
    if (Number.isSafeInteger(number) && number >= least && number <= most) return number;
    throw new InvalidArgumentError(`It must be a whole number from ${least} to ${most}.`);
  };
}

function oneOf<T>(known: ReadonlyMap<string, T>): (text: string) => string {
  return (text) => {
    if (known.has(text)) return text;
    throw new InvalidArgumentError(`It must be one of ${[...known.keys()].join(", ")}.`);
  };
}

function faultNames(text: string): readonly string[] {
  if (text === "none") return [];
  const names = text.split(",");
  const unknownFault = names.find((name) => !FAULTS.has(name));
  if (unknownFault === undefined) return names;
  throw new InvalidArgumentError(
    `'${unknownFault}' is not one of ${[...FAULTS.keys()].join(", ")}.`,
  );
}

function through(text: string): string {
  if (ROUTES.some((known) => known === text)) return text;
  throw new InvalidArgumentError(`It must be one of ${ROUTES.join(", ")}.`);
}

function linkKind(text: string): string {
  if (text === "namespaces" || text === "proxies") return text;
  throw new InvalidArgumentError("It must be namespaces or proxies.");
}

function releases(text: string): string {
  if (RELEASES.some((known) => known === text)) return text;
  throw new InvalidArgumentError(`It must be ${RELEASES.join(" or ")}.`);
}

function shard(text: string): Shard {
  const [, index, count] = (/^([1-9])\/([1-9])$/.exec(text) ?? []).map(Number);
  if (index !== undefined && count !== undefined && index <= count) return { index, count };
  throw new InvalidArgumentError("It must be like 1/2: the first of two shards.");
}

/** @throws if the options contradict each other. */
function checked(options: RunOptions): RunOptions {
  const { workload, nodes, n, r, w } = options;
  const quorum = majority(n);
  if (n > nodes) throw new Error(`--n ${n} is more than --nodes ${nodes}`);
  if (r > n) throw new Error(`--r ${r} is more than --n ${n}`);
  if (w > n) throw new Error(`--w ${w} is more than --n ${n}`);
  if (WORKLOADS.get(workload)?.mode === "strong" && (r !== quorum || w !== quorum)) {
    throw new Error(
      `a strong bucket always uses majorities: give --r ${quorum} --w ${quorum}, not --r ${r} --w ${w}`,
    );
  }
  if (options.backups === true && workload !== "bank")
    throw new Error("--backups needs --workload bank");
  if (
    options.commit !== undefined &&
    (options.mutant ?? options.releases ?? options.coordinators) !== undefined
  )
    throw new Error("--commit cannot be combined with --mutant, --releases or --coordinators");
  // They run outside the namespaces, where the members' host names do not resolve.
  if (options.coordinators !== undefined && options.faults.includes("silent-dns"))
    throw new Error("silent-dns cannot be combined with --coordinators");
  if (WORKLOADS.get(workload)?.retries !== true) return options;
  if (options.through === "nginx")
    throw new Error(`the workload ${workload} tests the client, so it cannot go --through nginx`);
  return { ...options, through: "client" };
}

const program = new Command("jepsen");
program.description("Injects faults into a cluster of real processes, and checks its guarantees.");

program
  .command("doctor")
  .description("show which faults this machine can inject")
  .action(() => {
    console.log(requirementsText(checkRequirements()));
  });

program
  .command("run")
  .description("run one test; exits with 0 only if every guarantee held")
  .option("--workload <NAME>", [...WORKLOADS.keys()].join(", "), oneOf(WORKLOADS), "register")
  .option("--faults <NAMES>", "faults to inject, separated by commas, or none", faultNames, [
    "partition",
  ])
  .option("--nodes <COUNT>", "nodes of the cluster", integerParser({ least: 1, most: 9 }), 3)
  .option("--n <COUNT>", "replicas of a key", integerParser({ least: 1, most: 7 }), 3)
  .option(
    "--r <COUNT>",
    "replicas that must respond to a read",
    integerParser({ least: 1, most: 7 }),
    2,
  )
  .option(
    "--w <COUNT>",
    "replicas that must acknowledge a write",
    integerParser({ least: 1, most: 7 }),
    2,
  )
  .option(
    "--time <SECONDS>",
    "how long to inject faults",
    integerParser({ least: 1, most: 86_400 }),
    60,
  )
  .option("--seed <TEXT>", "seed of the faults and the clients", "1")
  .option(
    "--through <WHAT>",
    "where clients send requests: nodes, nginx, or client (a KvClient that retries and fails over)",
    through,
    "nodes",
  )
  .option(
    "--links <KIND>",
    "how network faults are injected: namespaces or proxies (default: what the faults need)",
    linkKind,
  )
  .option(
    "--releases <WHICH>",
    "present, or mixed: after each restart a node runs the current or the previous release, at random",
    releases,
  )
  .option("--join", "add a member during the faults")
  .option(
    "--coordinators <COUNT>",
    "coordinator-only nodes, which start and stop during the run",
    integerParser({ least: 1, most: 9 }),
  )
  .option("--follow", "mirror the bucket from its change feed, and compare the mirror at the end")
  .option("--backups", "take consistent backups of the workload bank, and restore each at the end")
  .option(
    "--plain-http",
    "add callers that give up after 2 s and retry without a write id; no deleted key may come back",
  )
  .option("--commit <REVISION>", "run the nodes and the client of this git revision")
  .option("--mutant <NAME>", "run this mutant, a build with a deliberate bug")
  .option("--out <FOLDER>", "parent directory for the run's files", RUNS)
  .action(async ({ out, ...options }: RunOptions & { out: string }) => {
    process.exitCode = (await runAndCheck(checked(options), out)) ? 0 : 1;
  });

program
  .command("matrix")
  .argument("<NAME>", [...MATRICES.keys()].join(" or "), oneOf(MATRICES))
  .description("run a predefined set of tests")
  .option("--out <FOLDER>", "parent directory for the files of each run", RUNS)
  .option("--seed <TEXT>", "seed of all runs", String(Date.now()))
  .option("--shard <INDEX/COUNT>", "run only this shard of the tests", shard)
  .action(async (name: string, options: { out: string; seed: string; shard?: Shard }) => {
    process.exitCode = (await runMatrix(name, options)) ? 0 : 1;
  });

program
  .command("stores")
  .argument("[STORE[:WORKLOAD]...]", `${[...SUBJECTS.keys()].join(", ")} (default: all)`)
  .description("run kv test run against Quorate, etcd and Redis under the same partitions")
  .option("--seed <TEXT>", "seed of the partitions", "1")
  .option("--no-faults", "run each workload for 3 s without partitions")
  .option("--jobs <COUNT>", "clusters that run at a time", integerParser({ least: 1, most: 9 }), 4)
  .option("--out <FOLDER>", "parent directory for the files of each run", RUNS)
  .action(async (selectors: readonly string[], options: CompareOptions) => {
    process.exitCode = (await compareStores(selectTests(selectors), options)) ? 0 : 1;
  });

program
  .command("check")
  .argument("<FOLDER>", "the directory of a run")
  .description("check a finished run again, from its files")
  .action((folder: string) => {
    process.exitCode = checkAgain(folder) ? 0 : 1;
  });

program
  .command("replay")
  .argument("<FOLDER>", "the directory of a run")
  .description("repeat a run with the same seed and options")
  .option("--out <FOLDER>", "parent directory for the run's files", RUNS)
  .action(async (folder: string, { out }: { out: string }) => {
    process.exitCode = (await replay(folder, out)) ? 0 : 1;
  });

exitOnSignals();
sweepLeftovers();
program.parseAsync().catch((error: unknown) => {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 2;
});
