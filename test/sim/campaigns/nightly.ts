import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import type { ChunkReport, ReportedFailure } from "./chunk-report.ts";
import { belowMinimums } from "../states/minimum-counts.ts";
import { CAMPAIGN_FLAGS, SIM_MAIN } from "./sim-process.ts";

/** Seeds per process: few enough that a crash loses little, and enough for the JIT to warm up. */
const CHUNK_SEEDS_MAX = 500;
/** A worker that reports no progress for this long is considered hung. */
const SILENCE_MS_MAX = 3_600_000;
/** How long an interrupted worker has to write its report. */
const STOP_MS_MAX = 10_000;
const OUTPUT_LINES_KEPT = 60;
/** The lines of a worker that are printed as they arrive. */
const FAILURE_LINE = /^(FAILED: seed | {2}npm run sim )/;

export interface NightlyOptions {
  readonly from: number;
  readonly seeds: number;
  readonly jobs: number | undefined;
  /** Additional arguments for every chunk. */
  readonly args: readonly string[];
  /** If `args` fix a mode or workload, other states are unreachable, so these replace the minimum counts. */
  readonly required: readonly string[] | undefined;
  readonly out: string;
  readonly commit: string;
  readonly now: () => number;
  /** Stops the workers. The results then cover the seeds that they have completed. */
  readonly signal: AbortSignal;
}

interface Chunk {
  readonly from: number;
  readonly seeds: number;
}

/**
 * Runs fresh seeds on all cores. Writes campaign.json, campaign.txt and failures.jsonl (one shrunk
 * scenario per line) to `out`.
 *
 * @returns whether every seed ran, none failed, and every state of interest reached its minimum count.
 */
export async function nightly(options: NightlyOptions): Promise<boolean> {
  const { out, seeds, now, signal } = options;
  const jobs = options.jobs ?? availableParallelism();
  mkdirSync(out, { recursive: true });
  const begun = now();
  const chunks = chunksOf(options, jobs);
  const reports: ChunkReport[] = [];
  const worker = async (): Promise<void> => {
    for (
      let chunk = chunks.shift();
      chunk !== undefined && !signal.aborted;
      chunk = chunks.shift()
    ) {
      const report = await runChunk(chunk, options);
      reports.push(report);
      const failed = report.failures.length;
      const partial = report.done < chunk.seeds ? ` (${report.done} completed)` : "";
      console.log(
        `seeds ${chunk.from} to ${chunk.from + chunk.seeds - 1}: ${failed} failed${partial}`,
      );
      for (const failure of report.failures) console.log(failureText(failure));
    }
  };
  await Promise.all(Array.from({ length: jobs }, worker));
  const total = mergeReports(reports);
  const below = signal.aborted ? [] : belowMinimums(total.counts, seeds, options.required);
  const result: NightlyResult = {
    format: 1,
    commit: options.commit,
    command:
      `npm run sim -- --campaign nightly --from ${options.from} --seeds ${seeds} ${options.args.join(" ")}`.trim(),
    from: options.from,
    seeds,
    done: total.done,
    jobs,
    seconds: Math.round((now() - begun) / 1_000),
    operations: total.operations,
    failures: total.failures,
    belowMinimums: below,
    sometimes: Object.fromEntries(total.counts),
  };
  const passed = total.done === seeds && total.failures.length === 0 && below.length === 0;
  writeResults(out, result, passed);
  return passed;
}

interface NightlyResult {
  readonly format: 1;
  readonly commit: string;
  readonly command: string;
  readonly from: number;
  readonly seeds: number;
  /** Less than `seeds` if the campaign was interrupted or a worker crashed. */
  readonly done: number;
  readonly jobs: number;
  readonly seconds: number;
  readonly operations: number;
  readonly failures: readonly ReportedFailure[];
  readonly belowMinimums: ReturnType<typeof belowMinimums>;
  readonly sometimes: Readonly<Record<string, number>>;
}

function writeResults(out: string, result: NightlyResult, passed: boolean): void {
  const text = textOf(result, passed);
  const kept = result.failures.filter(({ shrunk }) => shrunk !== undefined);
  const lines = kept.map(({ shrunk }) => `${JSON.stringify(shrunk)}\n`);
  writeFileSync(join(out, "campaign.json"), `${JSON.stringify(result, undefined, 2)}\n`);
  writeFileSync(join(out, "campaign.txt"), text);
  writeFileSync(join(out, "failures.jsonl"), lines.join(""));
  console.log(text);
}

function chunksOf({ from, seeds }: NightlyOptions, jobs: number): Chunk[] {
  // A small campaign uses all jobs too.
  const size = Math.min(CHUNK_SEEDS_MAX, Math.ceil(seeds / jobs));
  const chunks: Chunk[] = [];
  for (let done = 0; done < seeds; done += size) {
    chunks.push({ from: from + done, seeds: Math.min(size, seeds - done) });
  }
  return chunks;
}

function runChunk(
  { from, seeds }: Chunk,
  { args, out, signal }: NightlyOptions,
): Promise<ChunkReport> {
  const file = join(out, `chunk-${from}.json`);
  const range = ["--from", String(from), "--seeds", String(seeds), "--report", file];
  const child = spawn(process.execPath, [...CAMPAIGN_FLAGS, SIM_MAIN, ...range, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  // A worker in an endless loop never runs its signal handlers.
  const watchdog = setTimeout(() => child.kill("SIGKILL"), SILENCE_MS_MAX);
  const stop = (): void => {
    child.kill("SIGTERM");
    setTimeout(() => child.kill("SIGKILL"), STOP_MS_MAX).unref();
  };
  signal.addEventListener("abort", stop);
  const output: string[] = [];
  const note = (line: string): void => {
    if (line.startsWith("progress: ")) {
      watchdog.refresh();
      return console.error(line);
    }
    if (FAILURE_LINE.test(line)) console.log(line);
    if (output.push(line) > OUTPUT_LINES_KEPT) output.shift();
  };
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", note);
  return new Promise((resolve) => {
    child.on("close", (code, killedBy) => {
      clearTimeout(watchdog);
      signal.removeEventListener("abort", stop);
      const ended =
        killedBy === null
          ? `exit code ${code}`
          : `${killedBy}; it must report progress every ${SILENCE_MS_MAX} ms`;
      const words = `the process left no report (${ended})\n${output.join("\n")}`;
      // A worker that is interrupted while it starts has no signal handlers yet.
      const neverStarted = signal.aborted && killedBy !== null && killedBy !== "SIGKILL";
      resolve(
        reportIn(file) ??
          (neverStarted ? emptyReport(from) : crashedChunkReport({ from, seeds }, words)),
      );
    });
  });
}

function reportIn(file: string): ChunkReport | undefined {
  try {
    return JSON.parse(readFileSync(file, "utf8")) as ChunkReport;
  } catch {
    return undefined;
  } finally {
    rmSync(file, { force: true });
  }
}

/**
 * The process exited without writing its report. This counts as a failure of the seed named in its
 * last output.
 */
function crashedChunkReport({ from, seeds }: Chunk, output: string): ChunkReport {
  const seed =
    /FAILED: seed (\S+) .*unhandled rejection/.exec(output)?.[1] ??
    `${from} to ${from + seeds - 1}`;
  const failure: ReportedFailure = { seed, explanation: output, shrunk: undefined };
  return { ...emptyReport(from), failures: [failure] };
}

function emptyReport(from: number): ChunkReport {
  return { from, done: 0, operations: 0, counts: {}, failures: [] };
}

function mergeReports(reports: readonly ChunkReport[]) {
  const counts = new Map<string, number>();
  for (const report of reports) {
    for (const [state, count] of Object.entries(report.counts)) {
      counts.set(state, (counts.get(state) ?? 0) + count);
    }
  }
  return {
    counts: new Map([...counts].toSorted(([a], [b]) => (a < b ? -1 : 1))),
    done: reports.reduce((sum, { done }) => sum + done, 0),
    operations: reports.reduce((sum, { operations }) => sum + operations, 0),
    failures: reports.flatMap(({ failures }) => failures),
  };
}

function failureText({ seed, explanation }: ReportedFailure): string {
  return `FAILED: seed ${seed}\n${explanation}`;
}

function textOf(result: NightlyResult, passed: boolean): string {
  const { seeds, done, operations, seconds, commit, command, failures, sometimes } = result;
  const notPassed = done < seeds && failures.length === 0 ? "INTERRUPTED" : "FAILED";
  const count = done < seeds ? `${done} of ${seeds}` : seeds;
  const lines = [
    `${passed ? "PASSED" : notPassed}: ${count} seeds, ${operations} operations, ${seconds} s, commit ${commit}`,
    command,
    ...failures.map(failureText),
    ...result.belowMinimums.map(
      ({ state, count, minimum }) => `BELOW ITS MINIMUM COUNT: ${state}: ${count} of ${minimum}`,
    ),
    ...Object.entries(sometimes).map(([state, count]) => `  ${state}: ${count}`),
  ];
  return `${lines.join("\n")}\n`;
}
