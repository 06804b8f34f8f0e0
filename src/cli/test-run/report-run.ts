import { join, resolve } from "node:path";
import type { Verdict } from "../../checker/history.ts";
import { messageOf } from "../../core/errors.ts";
import { REPORT_FILE, writeReport } from "../../harness/report/write-report.ts";
import { checkRun, readRun } from "../../harness/run/check-run.ts";
import type { RunRecord } from "../../harness/run/check-run.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import type { Output } from "../output/output.ts";
import { verdictText } from "./verdict-text.ts";

interface ReportOptions {
  readonly junit: string | undefined;
  readonly output: Output;
}

/** Checks the files of a run, writes its report and prints the verdict. */
export async function reportRun(
  folder: string,
  run: RunRecord,
  { junit, output }: ReportOptions,
): Promise<Verdict> {
  const report = fromFiles(folder, () => checkRun(folder, run));
  const errors = run.ending?.errors ?? {};
  const page = resolve(join(folder, REPORT_FILE));
  const extra = { namespace: run.namespace, report: page, faults: report.faults, errors };
  let results;
  try {
    results = writeReport(folder, report, { extra, junit });
  } catch (error) {
    throw fileError("write", (error as NodeJS.ErrnoException).path ?? folder, error);
  }
  if (output.forPrograms) await output.json(results);
  else await output.data(`${output.plain(verdictText(report, errors))}\nReport: ${page}\n`);
  return results.verdict;
}

/** `kv test report`. @returns the exit code */
export async function reportAgain(folder: string, options: ReportOptions): Promise<number> {
  const { output } = options;
  const run = fromFiles(folder, () => readRun(folder));
  const verdict = await reportRun(folder, run, options);
  if (run.ending === undefined) {
    if (run.heal !== undefined) await output.warn(`a fault may be active. To heal: ${run.heal}`);
    await output.warn(`${run.namespace} may still exist. To remove it: ${run.removal}`);
  }
  return verdict === "true" ? EXIT.ok : EXIT.checkFailed;
}

function fromFiles<T>(folder: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new CliError(EXIT.usage, `cannot read the run in ${folder}: ${messageOf(error)}`);
  }
}
