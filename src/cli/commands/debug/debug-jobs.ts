import type { Command } from "commander";
import type { DebugState } from "../../../ports/debug.ts";
import { jobReportOf, printJobs, type JobReport } from "../../debug/jobs.ts";
import { queryJson } from "../../debug/query.ts";
import { EXIT } from "../../exit-code.ts";
import { wholeNumber } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { openClient } from "../../open-client.ts";
import { endpointsOf, type GlobalFlags } from "../../settings/global-flags.ts";
import type { Shell } from "../../shell.ts";
import { causeOf } from "../../status/examine.ts";

interface JobsFlags extends GlobalFlags {
  readonly failed?: boolean;
  readonly timeout: number;
}

interface Unreported {
  readonly node: null;
  readonly endpoint: string;
  readonly problem: string;
}

export function addDebugJobs(group: KvCommand, shell: Shell): void {
  group
    .command("jobs")
    .summary("list the background jobs, with their last run and last error")
    .description(
      "Lists the background jobs of every node in -e, such as repair and tombstone collection, with their runs and " +
        "failures since the node started. A failed job is retried automatically. Exit code 0: every endpoint " +
        "responded, even if jobs have failed. 9: some did not. 8: none did.",
    )
    .option("--failed", "list only the jobs that have failed or are blocked")
    .option("--timeout <MS>", "timeout for each request", wholeNumber, 10_000)
    .examples("kv debug jobs -e 127.0.0.1:7081", "kv debug jobs --failed -o json")
    .run(async (output, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<JobsFlags>();
      await using client = await openClient(flags);
      const shared = { client, signal: shell.signal, timeoutMs: flags.timeout };
      const responses = await Promise.all(
        endpointsOf(flags).map((endpoint) =>
          queryJson<DebugState>({ ...shared, endpoint }, "/v1/debug/state", "jobs").then(
            (state) => ({ endpoint, state, error: undefined }),
            (error: unknown) => ({ endpoint, state: undefined, error }),
          ),
        ),
      );
      shell.signal.throwIfAborted();
      if (responses.every(({ state }) => state === undefined)) throw responses[0]?.error;
      const nodes: JobReport[] = [];
      const unreported: Unreported[] = [];
      for (const { endpoint, state, error } of responses) {
        if (state === undefined)
          unreported.push({ node: null, endpoint, problem: causeOf(error, endpoint) });
        else
          nodes.push(flags.failed === true ? onlyFailed(jobReportOf(state)) : jobReportOf(state));
      }
      const rows = nodes.flatMap(({ node, jobs }) => jobs.map((job) => ({ node, ...job })));
      await output.list({ nodes, unreported }, rows, () => printJobs(output, nodes));
      if (rows.length === 0 && nodes.length > 0)
        await output.note(`no job has failed on ${nodes.map(({ node }) => node).join(", ")}`);
      for (const { endpoint, problem } of unreported) await output.warn(`${endpoint}: ${problem}`);
      return unreported.length > 0 ? EXIT.checkFailed : EXIT.ok;
    });
}

function onlyFailed(report: JobReport): JobReport {
  return {
    ...report,
    jobs: report.jobs.filter(({ failures, state }) => failures > 0 || state === "blocked"),
  };
}
