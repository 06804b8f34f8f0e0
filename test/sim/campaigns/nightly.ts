import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import process from "node:process";
import type { ChunkReport, ReportedFailure } from "./chunk-report.ts";
import { belowFloors } from "../states/gc-watermarks.ts";
import { CAMPAIGN_FLAGS, SIM_MAIN } from "./sim-process.ts";

/** Seeds per process: few enough that a crash loses little, and enough for the JIT to warm up. */
const CHUNK_SEEDS = 500;
/** A chunk that takes longer is considered hung. */
const CHUNK_MS_MAX = 3_600_000;
const OUTPUT_LINES_KEPT = 60;

export interface NightlyOptions {
  readonly from: number;
  readonly seeds: number;
  readonly jobs: number | undefined;
  /** Additional arguments for every chunk. */
  readonly args: readonly string[];
  readonly out: string;
  readonly commit: string;
  readonly now: () => number;
}

interface Chunk {
  readonly from: number;
  readonly seeds: number;
}

/**
 * Runs fresh seeds on all cores. Writes campaign.json, campaign.txt and failures.jsonl (one shrunk
 * scenario per line) to `out`.
 *
 * @returns whether no seed failed and every state of interest reached its minimum count.
 */
export async function nightly(options: NightlyOptions): Promise<boolean> {
  const { out, seeds, now } = options;
  const jobs = options.jobs ?? availableParallelism();
  mkdirSync(out, { recursive: true });
  const begun = now();
  const chunks = chunksOf(options);
  const reports: ChunkReport[] = [];
  const worker = async (): Promise<void> => {
    for (let chunk = chunks.shift(); chunk !== undefined; chunk = chunks.shift()) {
      const report = await runChunk(chunk, options);
      reports.push(report);
      const failed = report.failures.length;
      console.log(`seeds ${chunk.from} to ${chunk.from + chunk.seeds - 1}: ${failed} failed`);
      for (const failure of report.failures) console.log(failureText(failure));
    }
  };
  await Promise.all(Array.from({ length: jobs }, worker));
  const total = summed(reports);
  // With a fixed mode or workload, the states of the other modes and workloads are unreachable.
  const below = options.args.length > 0 ? [] : belowFloors(total.counts, seeds);
  const result: NightlyResult = {
    format: 1,
    commit: options.commit,
    command:
      `npm run sim -- --campaign nightly --from ${options.from} --seeds ${seeds} ${options.args.join(" ")}`.trim(),
    from: options.from,
    seeds,
    jobs,
    seconds: Math.round((now() - begun) / 1_000),
    operations: total.operations,
    failures: total.failures,
    belowFloors: below,
    sometimes: Object.fromEntries(total.counts),
  };
  const passed = total.failures.length === 0 && below.length === 0;
  leave(out, result, passed);
  return passed;
}

interface NightlyResult {
  readonly format: 1;
  readonly commit: string;
  readonly command: string;
  readonly from: number;
  readonly seeds: number;
  readonly jobs: number;
  readonly seconds: number;
  readonly operations: number;
  readonly failures: readonly ReportedFailure[];
  readonly belowFloors: ReturnType<typeof belowFloors>;
  readonly sometimes: Readonly<Record<string, number>>;
}

function leave(out: string, result: NightlyResult, passed: boolean): void {
  const text = textOf(result, passed);
  const kept = result.failures.filter(({ shrunk }) => shrunk !== undefined);
  const lines = kept.map(({ shrunk }) => `${JSON.stringify(shrunk)}\n`);
  writeFileSync(join(out, "campaign.json"), `${JSON.stringify(result, undefined, 2)}\n`);
  writeFileSync(join(out, "campaign.txt"), text);
  writeFileSync(join(out, "failures.jsonl"), lines.join(""));
  console.log(text);
}

function chunksOf({ from, seeds }: NightlyOptions): Chunk[] {
  const chunks: Chunk[] = [];
  for (let done = 0; done < seeds; done += CHUNK_SEEDS) {
    chunks.push({ from: from + done, seeds: Math.min(CHUNK_SEEDS, seeds - done) });
  }
  return chunks;
}

function runChunk({ from, seeds }: Chunk, { args, out }: NightlyOptions): Promise<ChunkReport> {
  const file = join(out, `chunk-${from}.json`);
  const range = ["--from", String(from), "--seeds", String(seeds), "--report", file];
  const child = spawn(process.execPath, [...CAMPAIGN_FLAGS, SIM_MAIN, ...range, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    timeout: CHUNK_MS_MAX,
  });
  let output = "";
  const note = (data: Buffer): void => {
    output = `${output}${data.toString()}`.split("\n").slice(-OUTPUT_LINES_KEPT).join("\n");
  };
  child.stdout.on("data", note);
  child.stderr.on("data", note);
  return new Promise((resolve) => {
    child.on("close", (code, signal) => {
      const ended =
        signal === null ? `exit code ${code}` : `${signal}; it may run for ${CHUNK_MS_MAX} ms`;
      const words = `the process left no report (${ended})\n${output}`;
      resolve(reportIn(file) ?? broken({ from, seeds }, words));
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
function broken({ from, seeds }: Chunk, output: string): ChunkReport {
  const seed = /FAILED: seed (\S+)/.exec(output)?.[1] ?? `${from} to ${from + seeds - 1}`;
  const failure: ReportedFailure = { seed, explanation: output, shrunk: undefined };
  return { from, operations: 0, counts: {}, failures: [failure] };
}

function summed(reports: readonly ChunkReport[]) {
  const counts = new Map<string, number>();
  for (const report of reports) {
    for (const [state, count] of Object.entries(report.counts)) {
      counts.set(state, (counts.get(state) ?? 0) + count);
    }
  }
  return {
    counts: new Map([...counts].toSorted(([a], [b]) => (a < b ? -1 : 1))),
    operations: reports.reduce((sum, { operations }) => sum + operations, 0),
    failures: reports.flatMap(({ failures }) => failures),
  };
}

function failureText({ seed, explanation }: ReportedFailure): string {
  return `FAILED: seed ${seed}\n${explanation}`;
}

function textOf(result: NightlyResult, passed: boolean): string {
  const { seeds, operations, seconds, commit, command, failures, sometimes } = result;
  const lines = [
    `${passed ? "PASSED" : "FAILED"}: ${seeds} seeds, ${operations} operations, ${seconds} s, commit ${commit}`,
    command,
    ...failures.map(failureText),
    ...result.belowFloors.map(
      ({ state, count, floor }) => `BELOW ITS MINIMUM COUNT: ${state}: ${count} of ${floor}`,
    ),
    ...Object.entries(sometimes).map(([state, count]) => `  ${state}: ${count}`),
  ];
  return `${lines.join("\n")}\n`;
}
