/** The subcommands of `npm run bench`, with their help. bench/README.md explains the methods and the results. */
import { join } from "node:path";

export interface BenchCommand {
  readonly name: string;
  readonly summary: string;
  /** Each option with its default, or with its choices. */
  readonly options: readonly string[];
  /** The program to run, relative to the project's root. Default: `main.ts` in the command's folder. */
  readonly program?: string;
  /** Arguments that precede those of the user. */
  readonly args?: readonly string[];
  readonly nodeFlags?: readonly string[];
}

const OUT = "--out bench-results";
const PORT = "--port 17080";

const RELEASE_OPTIONS = [
  "--part tls,etcd,clients,single,lone,previous,txn",
  "--rounds 5",
  "--before COMMIT",
  "--quick",
  "--write",
  OUT,
];

const DEFAULT_COMMAND: BenchCommand = {
  name: "cost",
  summary: "CPU time per GET and PUT beside a bare HTTP server: `release --part single` (default)",
  options: RELEASE_OPTIONS,
  program: "bench/release/main.ts",
  args: ["--part", "single"],
};

export const COMMANDS: readonly BenchCommand[] = [
  DEFAULT_COMMAND,
  {
    name: "release",
    summary:
      "the run behind the performance page: etcd with TLS; on request, other stores and releases",
    options: RELEASE_OPTIONS,
  },
  {
    name: "api",
    summary: "the cost of every kind of operation at two sizes of the store, compared with etcd",
    options: [
      "--only GROUP|ROW,…",
      "--keys 20000,200000",
      "--rounds 3",
      "--seconds 0.4",
      "--nodes 3",
      "--before COMMIT",
      "--quick",
      "--write",
    ],
    nodeFlags: ["--max-semi-space-size=32"],
  },
  {
    name: "conditions",
    summary: "failures, throughput and p99 under ordinary conditions, beside a released build",
    options: ["--before COMMIT,…|none", "--only CONDITION,…", "--rounds 6", "--seconds 10"],
    nodeFlags: ["--max-semi-space-size=32"],
  },
  {
    name: "large",
    summary: "gigabytes per node: YCSB, a join, catching up without hints, upgrade and rollback",
    options: [
      "--megabytes 3000",
      "--etcd-megabytes 1000",
      "--data DIR",
      "--preload",
      "--only leveldb,etcd,before,current",
      "--before COMMIT",
      "--part load|ycsb|join|join-loaded|restart|crash|catch-up|upgrade",
      "--seconds 30",
      "--missed 500000",
      "--wait-seconds 120",
      OUT,
    ],
    nodeFlags: ["--max-semi-space-size=32"],
  },
  {
    name: "locks",
    summary: "lock hand-overs under faults, and their time compared with etcdctl lock",
    options: ["--handovers 1000", "--processes 20", "--rounds 2"],
  },
  {
    name: "failover",
    summary: "slow and failed calls while one of three nodes is frozen, compared with etcd",
    options: ["--rounds 5", "--seconds 12", "--rate 50", "--mode strong|lww"],
  },
  {
    name: "overload",
    summary: "successful calls per second with all nodes overloaded; compares with an older commit",
    options: ["--before COMMIT", "--rounds 3", "--seconds 4", "--callers 512", "--cores 0.15|all"],
  },
  {
    name: "surge",
    summary: "successful against offered load, up to ten times the capacity, compared with etcd",
    options: [
      "--stores lww,strong,etcd",
      "--factors 0.5,1,2,4,10",
      "--seconds 12",
      "--cores 0.3",
      "--commit COMMIT",
      "--capacity PER_SECOND",
      "--write",
    ],
  },
  {
    name: "tail",
    summary: "tail latency under faults and bursts, with and without hedged requests",
    options: ["--seconds 10", "--rate 500", OUT],
  },
  {
    name: "scaling",
    summary: "throughput by cluster size with equal CPU quotas; message counts up to 64 members",
    options: [
      "--nodes 3,6,9",
      "--members 3,9,30,64",
      "--clients batched,single,unrouted",
      "--mode lww|strong",
      "--cores 0.15|all",
      "--seconds 15",
      OUT,
    ],
    nodeFlags: ["--max-semi-space-size=32"],
  },
  {
    name: "soak",
    summary: "steady load with restarts; fails on lost requests or resource leaks",
    options: [
      "--minutes 30",
      "--share 0.7",
      "--rate N",
      "--restart-seconds 300",
      "--sample-seconds 5",
      OUT,
    ],
  },
  {
    name: "churn",
    summary:
      "a stream of short-lived keys; fails if rows, disk space, memory or CPU time keep growing",
    options: [
      "--minutes 40",
      "--mode lww|siblings|strong",
      "--rate 2000",
      "--ttl-seconds 60",
      "--grace-seconds 60",
      "--commit COMMIT",
      OUT,
    ],
  },
  {
    name: "members",
    summary: "membership changes under load; fails on a failed request or a lost write",
    options: [
      "--only dead|growth|times",
      "--rate 200",
      "--keys 1000",
      "--value-bytes 1000",
      "--request-timeout-max-ms 30000",
      OUT,
    ],
  },
  {
    name: "upgrade",
    summary: "rolling upgrade and rollback under load; fails on a failed request or a lost write",
    options: ["--rate 500", "--nginx present|former", OUT],
  },
  {
    name: "background",
    summary: "CPU time of a resync, of catching up on missed writes, and of an idle cluster",
    options: [
      "--only copy|missed|idle",
      "--keys 200000",
      "--missed 20000",
      "--nodes 3",
      "--buckets 1",
      "--seconds 15",
      "--awake",
      "--rate 0",
      "--profile DIR",
    ],
  },
  {
    name: "bulk",
    summary: "time and memory of import, backup, restore and export; compares with an older commit",
    options: ["--rows 150000", "--rounds 1", "--before COMMIT"],
  },
  {
    name: "mirror",
    summary:
      "two sites 80 ms apart: local latency, lag, and the first copy compared with a restore",
    options: [
      "--only latency,lag,copy",
      "--mode lww|strong",
      "--value-bytes 100",
      "--rate 200",
      "--rounds 7",
      "--seconds 20",
      "--load single|batched",
      "--keys 500000",
    ],
    nodeFlags: ["--max-semi-space-size=32"],
  },
  {
    name: "order",
    summary: "the client's call order, compared with ordered: false",
    options: ["--seconds 2", "--rounds 3", "--callers 256"],
  },
  {
    name: "counter",
    summary: "one hot counter while a node is killed, compared with update() and with etcd",
    options: ["--seconds 10", "--clients 64"],
  },
  {
    name: "history",
    summary: "CPU time of an overwrite with and without a history; paging a key with many versions",
    options: ["--mode lww", "--rounds 5", "--versions 100000"],
  },
  {
    name: "counts",
    summary: "an addition to a map of counts, compared with update(), at 10 and 1,000 items",
    options: ["--calls 500"],
  },
  {
    name: "checkouts",
    summary: "transactions on one stock key, compared with the previous release",
    options: ["--seconds 5", "--rounds 5", "--clients 32"],
  },
  {
    name: "tenants",
    summary: "a quiet user's read latency beside a noisy user, relative to an idle cluster",
    options: ["--noise hot|spread", "--seconds 4", PORT],
  },
  {
    name: "coordinators",
    summary: "CPU time per request on members and on coordinator-only nodes",
    options: ["--coordinators 2", "--seconds 5", "--rounds 3", "--port 17380"],
  },
  {
    name: "workers",
    summary:
      "single GETs and PUTs with and without workers, every process limited to a fraction of a core",
    options: ["--workers 3", "--cores 0.12", "--seconds 10", "--mode lww"],
  },
  {
    name: "operations",
    summary: "CPU time per operation of three nodes in one process, without HTTP or disk",
    options: ["--seconds 3", "--only TEXT", "--leveldb"],
    // The nodes run in the benchmark's own process, so it needs the flags of the script `kv`.
    nodeFlags: [
      "--max-semi-space-size=32",
      "--no-allocation-site-pretenuring",
      "--heap-growing-percent=200",
    ],
  },
  {
    name: "profile",
    summary: "flame graphs of three nodes under load",
    options: ["--op put|get", "--seconds 10", PORT, OUT],
  },
  {
    name: "k6",
    summary: "a load script of bench/k6 against a running cluster; needs k6",
    options: ["SCRIPT", "--url URL,…", "--rate N", "--seconds N"],
    program: "bench/k6/run/main.ts",
  },
];

export type BenchRequest =
  | { readonly kind: "run"; readonly command: BenchCommand; readonly args: readonly string[] }
  | { readonly kind: "help"; readonly command: BenchCommand | undefined }
  | { readonly kind: "unknown"; readonly name: string };

/** Arguments that do not begin with a command name go to the default command. */
export function parseCommand(argv: readonly string[]): BenchRequest {
  const [name, ...rest] = argv;
  const wantsHelp = argv.includes("--help") || argv.includes("-h");
  if (name === undefined || name.startsWith("-")) {
    if (wantsHelp) return { kind: "help", command: undefined };
    return { kind: "run", command: DEFAULT_COMMAND, args: argv };
  }
  const command = COMMANDS.find((it) => it.name === name);
  if (command === undefined) return { kind: "unknown", name };
  return wantsHelp ? { kind: "help", command } : { kind: "run", command, args: rest };
}

/** The arguments for `node` that start the command. */
export function commandLine(command: BenchCommand, root: string): readonly string[] {
  const { name, program = `bench/${name}/main.ts`, nodeFlags = [], args = [] } = command;
  return [...nodeFlags, join(root, program), ...args];
}

/** The help of one command, or the list of all commands. */
export function helpFor(command: BenchCommand | undefined): string {
  if (command !== undefined) {
    return [
      `Usage: npm run bench -- ${command.name} [options]`,
      "",
      `${command.name}: ${command.summary}`,
      "",
      "Options, with their defaults or choices:",
      ...command.options.map((option) => `  ${option}`),
      "",
      "See bench/README.md for details.",
    ].join("\n");
  }
  const width = Math.max(...COMMANDS.map(({ name }) => name.length));
  return [
    "Usage: npm run bench -- [COMMAND] [options]",
    "",
    "Commands:",
    ...COMMANDS.map(({ name, summary }) => `  ${name.padEnd(width)}  ${summary}`),
    "",
    "Run `npm run bench -- COMMAND --help` for the options of a command.",
  ].join("\n");
}
