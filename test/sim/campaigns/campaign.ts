import { Sometimes } from "../../support/checkers/sometimes.ts";
import { statesText } from "../states/required-states.ts";
import { unlessAborted } from "./interruption.ts";
import { verdictOf, type RunSummary, type RunVerdict } from "./verdict.ts";

/** A campaign of at least this many seeds must have seen every required state. */
const SEEDS_FOR_ALL_STATES = 200;
const PROGRESS_EVERY_MS = 10_000;

export interface Failure {
  readonly seed: string;
  readonly verdict: RunVerdict;
}

export interface CampaignResult {
  /** The number of seeds that ran to their end. */
  readonly done: number;
  readonly failures: readonly Failure[];
  /** Required states that were never reached although there were enough seeds. */
  readonly missing: readonly string[];
  readonly sometimes: Sometimes;
  readonly operations: number;
  readonly summary: string;
}

/** Runs `seeds` seeds, numbered upwards from `from`. */
export async function campaign(opts: {
  from: number;
  seeds: number;
  simulate: (seed: string) => Promise<RunSummary>;
  /** The states that the runs must reach between them. */
  required: readonly string[];
  /** Real time, used only to print the rate. The runs never see it. */
  now: () => number;
  /** Ends the campaign immediately, with the results of the completed seeds. */
  signal: AbortSignal;
  stopAt: (failure: Failure) => boolean;
  /** Called with each seed before it runs. */
  onSeed: (seed: string) => void;
  /** Called with each seed's result, unless the run threw. */
  onRun: (seed: string, run: RunSummary) => void;
  /** @param earlier the number of failures before this one. */
  onFailure: (failure: Failure, earlier: number) => void;
  /** Called after the first seed, and then every {@link PROGRESS_EVERY_MS}. */
  onProgress: (line: string) => void;
}): Promise<CampaignResult> {
  const failures: Failure[] = [];
  const sometimes = new Sometimes();
  const begun = opts.now();
  let operations = 0;
  let done = 0;
  let progressDueAt = begun;
  const totals = (): string => {
    const perMinute = Math.round((done * 60_000) / (opts.now() - begun));
    return `${done} of ${opts.seeds} seeds from ${opts.from}: ${failures.length} failed, ${operations} operations, ${perMinute} seeds a minute`;
  };
  while (done < opts.seeds) {
    if (done > 0 && opts.now() >= progressDueAt) {
      opts.onProgress(`progress: ${totals()}`);
      progressDueAt = opts.now() + PROGRESS_EVERY_MS;
    }
    const seed = String(opts.from + done);
    opts.onSeed(seed);
    const verdict = await unlessAborted(opts.signal, () => verdictOf(() => opts.simulate(seed)));
    if (verdict === undefined) break;
    done += 1;
    if (verdict.kind !== "broken") {
      operations += verdict.run.operations;
      sometimes.add(verdict.run.sometimes);
      opts.onRun(seed, verdict.run);
    }
    if (verdict.kind === "clean") continue;
    const failure = { seed, verdict };
    opts.onFailure(failure, failures.length);
    failures.push(failure);
    if (opts.stopAt(failure)) break;
  }
  const missing = done < SEEDS_FOR_ALL_STATES ? [] : sometimes.never(opts.required);
  const summary = [
    statesText(sometimes),
    ...missing.map((state) => `NEVER SEEN: ${state}`),
    ...(opts.signal.aborted ? [`INTERRUPTED during seed ${opts.from + done}`] : []),
    totals(),
  ].join("\n");
  return { done, failures, missing, sometimes, operations, summary };
}
