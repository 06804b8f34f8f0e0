import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import { addTestQuorum } from "./test-quorum.ts";
import { addTestRun, REPLICAS_MAX, upTo } from "./test-run.ts";
import { Option, type Command } from "commander";
import { MODES } from "../../../core/buckets/bucket.ts";
import { EXIT } from "../../exit-code.ts";
import { wholeNumber } from "../../key-options.ts";
import type { MatrixFlags } from "../../quorum/matrix/run-matrix.ts";
import { typedConnectionFlags } from "../../settings/ineffective-flags.ts";
import type { GlobalFlags } from "../../settings/global-flags.ts";

const COMMANDS = [addTestRun, addTestQuorum, addTestMatrix, addTestHeal, addTestReport];

export function addTestCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("test")
    .summary("test a cluster, with or without faults")
    .description(
      "Tests a running or temporary cluster as its clients see it. See docs/operate/testing.md.",
    )
    .examples("kv test run --nodes 3");
  for (const add of COMMANDS) add(group, shell);
}

function addTestMatrix(group: KvCommand, shell: Shell): void {
  group
    .command("matrix")
    .summary("compare every R/W pair under a network partition with theory")
    .description(
      "Creates a scratch bucket for each pair of R and W, partitions one node from the others, and reads " +
        "and writes on both sides. Prints which requests succeed and which anomalies appear, beside what the " +
        "guarantees predict. Without --nemesis it starts a temporary local cluster. With --nemesis it partitions " +
        "the last member in --endpoints for about 10 s. Afterwards it heals, and removes what it created. " +
        "Exit code 9: an observation contradicts a guarantee.",
    )
    .option("--n <COUNT>", "replicas of a key", upTo(REPLICAS_MAX), 3)
    .addOption(
      new Option("--mode <MODE>", "the mode of the buckets; strong has only majorities")
        .choices(MODES)
        .default("lww"),
    )
    .option(
      "--nemesis <FILE|dev>",
      "commands that partition and heal the cluster at --endpoints, or dev for kv dev",
    )
    .option("--junit <FILE>", "also write JUnit XML, with a test case for each pair")
    .option("--request-timeout <MS>", "a slower request counts as unavailable", wholeNumber, 5_000)
    .examples(
      "kv test matrix",
      "kv test matrix -e kv1:7080,kv2:7080,kv3:7080 --nemesis nemesis.json",
      "kv test matrix --n 5 --mode siblings --junit junit.xml",
      "kv test matrix -o json",
    )
    .run(async (output, _flags: unknown, self: Command) => {
      const flags = {
        ...self.optsWithGlobals<MatrixFlags>(),
        connectionFlags: typedConnectionFlags(self),
      };
      const { runMatrix } = await import("../../quorum/matrix/run-matrix.ts");
      return runMatrix(flags, { output, shell });
    });
}

function addTestHeal(group: KvCommand, shell: Shell): void {
  group
    .command("heal")
    .summary("undo the faults of a test that was killed")
    .description(
      "Runs the resume, start and heal commands of the nemesis for every node. A test heals the cluster itself, " +
        "unless it gets SIGKILL, or its machine or one of these commands fails.",
    )
    .requiredOption("--nemesis <FILE|dev>", "the nemesis that the test used")
    .examples("kv test heal --nemesis nemesis.json", "kv test heal --nemesis dev")
    .run(async (output, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<GlobalFlags & { readonly nemesis: string }>();
      const { asCliError, openNemesis } = await import("../../nemesis/open-nemesis.ts");
      const { control } = await openNemesis(flags.nemesis, flags, shell);
      await control.reset().catch((error: unknown) => {
        throw asCliError(error);
      });
      if (output.forPrograms) await output.json({ healed: control.nodes });
      else await output.note(`healed ${control.nodes.join(", ")}`);
      return EXIT.ok;
    });
}

function addTestReport(group: KvCommand): void {
  group
    .command("report")
    .argument("<FOLDER>", "the directory that kv test run wrote")
    .summary("check a run again from its files, even one that was killed")
    .description(
      "Checks the history of a run and writes its report, without a cluster. Exit codes 0 and 9 are as in kv test run.",
    )
    .option("--junit <FILE>", "also write the verdicts as JUnit XML")
    .examples("kv test report kv-test-runs/2026-05-04T10-15-00-quorate-register-3fa9c1")
    .run(async (output, folder: string, { junit }: { readonly junit?: string }) => {
      const { reportAgain } = await import("../../test-run/report-run.ts");
      return reportAgain(folder, { junit, output });
    });
}
