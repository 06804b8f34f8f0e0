import { durationText } from "../../health/usage-text.ts";
import type { DebugState } from "../../ports/debug.ts";
import type { JobStatus } from "../../ports/jobs.ts";
import type { Output } from "../output/output.ts";
import { escapeInline } from "../output/terminal-text.ts";

/** One node's jobs, as `kv debug jobs -o json` prints them and a bundle stores them. */
export interface JobReport {
  readonly node: string;
  /** The node's clock, on which the jobs' times are. */
  readonly nowMs: number;
  readonly jobs: readonly JobStatus[];
}

export function jobReportOf({ node, nowMs, jobs }: DebugState): JobReport {
  return { node, nowMs, jobs };
}

/** Prints a row for each job, and then what blocks them and their last errors, which are too long for a column. */
export async function printJobs(output: Output, reports: readonly JobReport[]): Promise<void> {
  const all = reports.flatMap(({ node, nowMs, jobs }) => jobs.map((job) => ({ node, job, nowMs })));
  if (all.length === 0) return;
  await output.table(
    ["NODE", "JOB", "STATE", "RUNS", "LAST RUN", "TOOK", "NEXT RUN", "FAILURES", "IN A ROW"],
    all.map(({ node, job, nowMs }) => [node, ...cellsOf(job, nowMs)]),
  );
  for (const { node, job, nowMs } of all) {
    const subject = `${node} ${nameOf(job)} (${job.purpose})`;
    if (job.waitsFor !== undefined)
      await output.data(`\n${escapeInline(subject)} waits for:\n  ${escapeInline(job.waitsFor)}\n`);
    if (job.lastError === undefined) continue;
    const { atMs, message } = job.lastError;
    const since = job.consecutiveFailures === 0 ? ", and has succeeded since" : "";
    const heading = `${subject} failed ${ago(atMs, nowMs)}${since}`;
    const at = new Date(atMs).toISOString();
    await output.data(`\n${escapeInline(heading)}:\n  ${escapeInline(`${at} ${message}`)}\n`);
  }
}

function cellsOf(job: JobStatus, nowMs: number): readonly string[] {
  const { lastRun, nextRunAtMs } = job;
  return [
    nameOf(job),
    job.state,
    String(job.runs),
    lastRun === undefined ? "-" : ago(lastRun.startedAtMs, nowMs),
    lastRun?.durationMs === undefined ? "-" : tookText(lastRun.durationMs),
    nextRunAtMs === undefined ? "-" : `in ${durationText(nextRunAtMs - nowMs)}`,
    String(job.failures),
    String(job.consecutiveFailures),
  ];
}

function nameOf({ name, bucket }: JobStatus): string {
  return bucket === undefined ? name : `${name}/${bucket}`;
}

function ago(atMs: number, nowMs: number): string {
  return `${durationText(nowMs - atMs)} ago`;
}

function tookText(ms: number): string {
  return ms < 1_000 ? `${ms} ms` : durationText(ms);
}
