import { Sometimes } from "../../../src/checker/sometimes.ts";
import { SeededRng } from "../../../src/testing/seeded-rng.ts";
import { drawScenario } from "../scenario/scenario.ts";
import type { Scenario, Wanted } from "../scenario/scenario.ts";
import { operationsIn, simulate } from "../simulate.ts";
import type { Run } from "../simulate.ts";
import { requiredStates, statesText } from "../states/required-states.ts";
import { unlessAborted } from "./interruption.ts";
import { verdictOf } from "./verdict.ts";
import type { RunVerdict } from "./verdict.ts";

/** A campaign of at least this many seeds must have seen every required state. */
const SEEDS_FOR_ALL_STATES = 200;
const PROGRESS_EVERY_MS = 10_000;

export interface Failure {
  readonly scenario: Scenario;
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
  /** Applies to all runs; each seed generates whatever this leaves open. */
  wanted: Wanted;
  /** Real time, used only to print the rate. The runs never see it. */
  now: () => number;
  /** Ends the campaign immediately, with the results of the completed seeds. */
  signal: AbortSignal;
  stopAt: (failure: Failure) => boolean;
  /** Called with each seed before it runs. */
  onSeed: (seed: string) => void;
  /** Called with each seed's result, unless the run threw. */
  onRun: (run: Run) => void;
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
    const scenario = drawScenario(seed, new SeededRng(seed).fork("scenario"), opts.wanted);
    const verdict = await unlessAborted(opts.signal, () => verdictOf(() => simulate(scenario)));
    if (verdict === undefined) break;
    done += 1;
    if (verdict.kind !== "broken") {
      operations += operationsIn(verdict.run);
      sometimes.add(verdict.run.sometimes);
      opts.onRun(verdict.run);
    }
    if (verdict.kind === "clean") continue;
    const failure = { scenario, verdict };
    opts.onFailure(failure, failures.length);
    failures.push(failure);
    if (opts.stopAt(failure)) break;
  }
  const required = requiredStates(opts.wanted);
  const missing = done < SEEDS_FOR_ALL_STATES ? [] : sometimes.never(required);
  const summary = [
    statesText(sometimes),
    ...missing.map((state) => `NEVER SEEN: ${state}`),
    ...(opts.signal.aborted ? [`INTERRUPTED during seed ${opts.from + done}`] : []),
    totals(),
  ].join("\n");
  return { done, failures, missing, sometimes, operations, summary };
}
