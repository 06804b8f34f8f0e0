import type { KvCommand } from "../../kv-command.ts";

export function addTestReport(group: KvCommand): void {
  group
    .command("report")
    .argument("<FOLDER>", "the directory that kv test run wrote")
    .summary("check a run again from its files, even one that was killed")
    .description(
      "Checks the history of a run and writes its report, without a cluster. The exit codes are those of kv test run.",
    )
    .option("--junit <FILE>", "also write the verdicts as JUnit XML")
    .examples("kv test report kv-test-runs/2026-05-04T10-15-00-quorate-register-3fa9c1")
    .run(async (output, folder: string, { junit }: { readonly junit?: string }) => {
      const { reportAgain } = await import("../../test-run/report-run.ts");
      return reportAgain(folder, { junit, output });
    });
}
