import { InvalidArgumentError, Option, type Command } from "commander";
import { FAULT_KINDS } from "../../../test-bench/nemesis/fault-actions.ts";
import { CHECKOUT_FAULTS, TEST_FAULTS } from "../../../test-bench/nemesis/test-faults.ts";
import { WORKLOAD_ALIASES, WORKLOAD_NAMES } from "../../../test-bench/workload/workload-names.ts";
import { NODES_MAX, PEER_PORT_OFFSET } from "../../dev/dev-node.ts";
import type { KvCommand } from "../../kv-command.ts";
import { typedConnectionFlags } from "../../settings/ineffective-flags.ts";
import { listOf, wholeNumberOf } from "../../settings/table.ts";
import type { Shell } from "../../shell.ts";
import type { RunFlags } from "../../test-run/run-flags.ts";

/** The whole history is checked in memory. */
const SECONDS_MAX = 3_600;
const CLIENTS_MAX = 200;
const FIRST_PORT_MAX = 65_536 - PEER_PORT_OFFSET - NODES_MAX;
export const REPLICAS_MAX = 7;

const DESCRIPTION = `Runs concurrent clients in a scratch bucket while it injects faults, checks the history of their
operations, writes an HTML report and removes the bucket. With --nodes it starts a temporary local
cluster. With --nemesis it tests a running one, and heals every fault before it exits, also after an
error or Ctrl-C. Those faults affect all users of the cluster: use a staging cluster.
See docs/operate/testing.md.

Exit code 0: every guarantee held. 9: a guarantee was violated, or the result is undecided.
1: a fault could not be healed. Other errors have the usual exit codes.`;

export function addTestRun(group: KvCommand, shell: Shell): void {
  group
    .command("run")
    .summary("run a workload under faults, and check its history")
    .description(DESCRIPTION)
    .addOption(
      new Option("--workload <NAME>", "what the clients do")
        .choices([...WORKLOAD_NAMES, ...WORKLOAD_ALIASES.keys()])
        .default("register"),
    )
    .option("--time <SECONDS>", "how long the clients run under faults", upTo(SECONDS_MAX), 30)
    .option("--clients <COUNT>", "concurrent clients", upTo(CLIENTS_MAX), 10)
    .option(
      "--n <COUNT>",
      "replicas of a key (default: 3, or all members if fewer)",
      upTo(REPLICAS_MAX),
    )
    .option("--r <COUNT>", "read quorum (default: a majority)", upTo(REPLICAS_MAX))
    .option("--w <COUNT>", "write quorum (default: a majority)", upTo(REPLICAS_MAX))
    .option("--nodes <COUNT>", "test a temporary local cluster of this size", upTo(NODES_MAX))
    .option(
      "--port <PORT>",
      `with --nodes: client port of the first node; peer ports start ${PEER_PORT_OFFSET} higher (default: free ports)`,
      upTo(FIRST_PORT_MAX),
    )
    .option("--nemesis <FILE|dev>", "JSON file of fault commands, or dev for the nodes of kv dev")
    .option(
      "--faults <NAME,…>",
      `none, or some of ${[...TEST_FAULTS.keys()].join(", ")} (default: those of ${FAULT_KINDS.join(", ")} that the nemesis has; for dev, without partition)`,
      faultsOf,
    )
    .option(
      "--fault-seconds <SECONDS>",
      "how long each fault lasts (default: 2 to 6; for retry-*, 6 to 8)",
      upTo(SECONDS_MAX),
    )
    .option("--seed <TEXT>", "determines the schedule of the faults", "1")
    .option("--driver <NAME|FILE>", "the store: quorate, etcd, redis or a module", "quorate")
    .option("--driver-option <NAME=VALUE>", "an option of the driver; repeatable", withOption)
    .option("--as-if-strict", "count anomalies that weak quorums allow as violations")
    .option("--junit <FILE>", "also write the verdicts as JUnit XML")
    .option("--out <FOLDER>", "parent directory for the files of the run", "kv-test-runs")
    .option("--keep", "do not remove the scratch bucket")
    .examples(
      "kv test run --nodes 3 --r 1 --w 1 --time 20   # finds stale reads",
      "kv test run --nodes 5 --workload siblings --faults partition-halves,partition-bridge",
      "kv test run --nemesis dev --faults partition",
      "kv test run -e kv1:7080,kv2:7080,kv3:7080 --workload cas --nemesis nemesis.json --junit junit.xml",
    )
    .run(async (output, _flags: unknown, self: Command) => {
      const { testCluster } = await import("../../test-run/test-cluster.ts");
      const connectionFlags = typedConnectionFlags(self);
      return testCluster(
        { ...self.optsWithGlobals<RunFlags>(), connectionFlags },
        { shell, output },
      );
    });
}

export function upTo(max: number): (text: string) => number {
  return (text) => {
    const number = wholeNumberOf(text);
    if (number !== undefined && number <= max) return number;
    throw new InvalidArgumentError(`It must be a whole number from 1 to ${max}.`);
  };
}

function faultsOf(text: string): readonly string[] {
  if (text === "none") return [];
  const names = new Set(listOf(text));
  const known = [...TEST_FAULTS.keys()];
  const faults = [...known, ...CHECKOUT_FAULTS.keys()].filter((fault) => names.has(fault));
  if (faults.length > 0 && faults.length === names.size) return faults;
  throw new InvalidArgumentError(
    `It must list some of ${known.join(", ")}. In a checkout, \`npm run jepsen -- doctor\` lists more.`,
  );
}

function withOption(
  text: string,
  earlier: ReadonlyMap<string, string> | undefined,
): ReadonlyMap<string, string> {
  const at = text.indexOf("=");
  if (at < 1) throw new InvalidArgumentError("It must have the form NAME=VALUE.");
  return new Map(earlier).set(text.slice(0, at), text.slice(at + 1));
}
