import { InvalidArgumentError, Option, type Command } from "commander";
import {
  FAULT_KINDS,
  TEST_FAULTS,
  type TestFault,
} from "../../../test-bench/nemesis/fault-actions.ts";
import type { KvCommand } from "../../kv-command.ts";
import { listOf, wholeNumberOf } from "../../settings/table.ts";
import type { Shell } from "../../shell.ts";
import type { RunFlags } from "../../test-run/run-flags.ts";

/** Named here, so that other commands start without loading the workloads. */
export const WORKLOAD_NAMES = [
  "register",
  "cas",
  "set",
  "counter",
  "lock",
  "bank",
  "unique-index",
  "retry-strong",
  "retry-lww",
  "retry-siblings",
];
/** The whole history is checked in memory. */
const SECONDS_MAX = 3_600;
const CLIENTS_MAX = 200;
const REPLICAS_MAX = 7;

const DESCRIPTION = `Runs concurrent clients in a scratch bucket while --nemesis injects faults, checks the history
of their operations, writes an HTML report and removes the bucket. It heals every fault before it
exits, also after an error or Ctrl-C. Faults affect all users of the cluster: use a staging cluster.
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
        .choices(WORKLOAD_NAMES)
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
    .option("--nemesis <FILE|dev>", "JSON file of fault commands, or dev for the nodes of kv dev")
    .option(
      "--faults <NAME,…>",
      `inject only some of ${FAULT_KINDS.join(", ")}; or overload, which is off by default`,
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
      "kv test run --nemesis dev --r 1 --w 1 --time 20   # finds stale reads",
      "kv test run -e kv1:7080,kv2:7080,kv3:7080 --workload cas --nemesis nemesis.json --junit junit.xml",
    )
    .run(async (output, _flags: unknown, self: Command) => {
      const { testCluster } = await import("../../test-run/test-cluster.ts");
      return testCluster(self.optsWithGlobals<RunFlags>(), { shell, output });
    });
}

function upTo(max: number): (text: string) => number {
  return (text) => {
    const number = wholeNumberOf(text);
    if (number !== undefined && number <= max) return number;
    throw new InvalidArgumentError(`It must be a whole number from 1 to ${max}.`);
  };
}

function faultsOf(text: string): readonly TestFault[] {
  const names = new Set(listOf(text));
  const faults = TEST_FAULTS.filter((fault) => names.has(fault));
  if (faults.length > 0 && faults.length === names.size) return faults;
  throw new InvalidArgumentError(`It must list some of ${TEST_FAULTS.join(", ")}.`);
}

function withOption(
  text: string,
  earlier: ReadonlyMap<string, string> | undefined,
): ReadonlyMap<string, string> {
  const at = text.indexOf("=");
  if (at < 1) throw new InvalidArgumentError("It must have the form NAME=VALUE.");
  return new Map(earlier).set(text.slice(0, at), text.slice(at + 1));
}
