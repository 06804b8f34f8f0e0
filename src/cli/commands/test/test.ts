import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import { addTestHeal } from "./test-heal.ts";
import { addTestMatrix } from "./test-matrix.ts";
import { addTestQuorum } from "./test-quorum.ts";
import { addTestReport } from "./test-report.ts";
import { addTestRun } from "./test-run.ts";

const COMMANDS = [addTestRun, addTestQuorum, addTestMatrix, addTestHeal, addTestReport];

export function addTestCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("test")
    .summary("test a running cluster, with or without faults")
    .description(
      "Tests a running cluster from the outside, as its clients see it. docs/operate/testing.md is the guide.",
    )
    .examples("kv test run --nemesis dev");
  for (const add of COMMANDS) add(group, shell);
}
