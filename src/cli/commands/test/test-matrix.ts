import type { Command } from "commander";
import { CliError, EXIT } from "../../exit-code.ts";
import { wholeNumber } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { MatrixFlags } from "../../quorum/matrix/run-matrix.ts";
import { typedConnectionFlags } from "../../settings/ineffective-flags.ts";
import type { Shell } from "../../shell.ts";

export function addTestMatrix(group: KvCommand, shell: Shell): void {
  group
    .command("matrix")
    .summary("compare every R/W pair under a network partition with theory")
    .description(
      "Creates a scratch bucket with N=3 for each pair of R and W, partitions one node from the others, and reads " +
        "and writes on both sides. Prints which requests succeed and which anomalies appear, beside what the " +
        "guarantees predict. Without --nemesis it starts a temporary local cluster. With --nemesis it partitions " +
        "the last member in --endpoints for about 10 s. It always heals and removes what it created. " +
        "Exit code 9: an observation contradicts a guarantee.",
    )
    .option("--nemesis <FILE>", "commands that partition and heal the cluster at --endpoints")
    .option("--request-timeout <MS>", "a slower request counts as unavailable", wholeNumber, 5_000)
    .examples(
      "kv test matrix",
      "kv test matrix -e kv1:7080,kv2:7080,kv3:7080 --nemesis nemesis.json",
      "kv test matrix -o json",
    )
    .run(async (output, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<MatrixFlags>();
      const typed = typedConnectionFlags(self);
      if (flags.nemesis === undefined && typed !== "") {
        throw new CliError(
          EXIT.usage,
          `${typed} needs --nemesis FILE: kv cannot partition your cluster without its commands`,
          `Add --nemesis, or omit ${typed} to test a temporary local cluster.`,
        );
      }
      const { runMatrix } = await import("../../quorum/matrix/run-matrix.ts");
      return runMatrix(flags, { output, shell });
    });
}
