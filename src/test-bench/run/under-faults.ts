import { setTimeout as sleep } from "node:timers/promises";
import { FaultScheduler, type Described, type Schedule } from "../nemesis/scheduler.ts";
import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import type { ClientModules } from "../workload/client-process.ts";
import { Load, type LoadOptions } from "../workload/load.ts";
import { readBack } from "../workload/read-back.ts";
import type { Recorder } from "../workload/recorder.ts";
import type { Workload } from "../workload/workloads.ts";

export interface FaultRun<Active> extends LoadOptions {
  readonly workload: Workload;
  readonly seconds: number;
  readonly folder: string;
  /** Whether the run goes into overtime for faults that `seconds` did not reach. */
  readonly needsEveryFault?: boolean | undefined;
  /** undefined: no faults. */
  readonly schedule: ((rng: SeededRng) => Schedule<Active>) | undefined;
  /** Runs after the last fault, even if that could not be injected or undone. */
  readonly healAll?: (() => Promise<void>) | undefined;
  /** Runs next, while the clients continue. @returns the store for the final reads; undefined to skip them */
  readonly recover: () => Promise<ClientModules["store"] | undefined>;
}

export interface FaultRunModules {
  readonly store: ClientModules["store"];
  readonly recorder: Recorder;
  readonly rng: SeededRng;
  /** Ends the run early. */
  readonly signal?: AbortSignal;
  readonly onProgress?: (text: string) => void;
}

/**
 * Runs the clients under faults, heals, and reads every key back. Writes the history and the faults.
 * @returns the final reads that failed
 */
export async function runUnderFaults<Active extends Described>(
  run: FaultRun<Active>,
  modules: FaultRunModules,
): Promise<readonly string[]> {
  const { workload, timeoutMs, clients } = run;
  const { recorder, rng, signal, onProgress } = modules;
  const clientModules = { store: modules.store, recorder, rng: rng.fork("load") };
  const load = new Load(workload, { timeoutMs, clients }, clientModules);
  const store = await injectFaults(run, modules)
    .then(run.recover)
    .finally(() => load.stop());
  signal?.throwIfAborted();
  if (store === undefined) return [];
  if (recorder.written.size > 0) onProgress?.("reading every key back through each endpoint");
  const unread = await readBack(workload, { store, recorder, signal });
  signal?.throwIfAborted();
  return unread;
}

async function injectFaults<Active extends Described>(
  { folder, healAll, needsEveryFault, schedule, seconds }: FaultRun<Active>,
  { recorder, signal, ...modules }: FaultRunModules,
): Promise<void> {
  if (schedule === undefined) return sleep(seconds * 1_000, undefined, { signal });
  const rng = modules.rng.fork("nemesis");
  const scheduler = new FaultScheduler(schedule(rng), { rng, recorder, folder, signal });
  // A failed fault ends the wait, and `stop` throws its error.
  const failed = new AbortController();
  scheduler.finished.catch(() => failed.abort());
  try {
    const early = AbortSignal.any(signal ? [signal, failed.signal] : [failed.signal]);
    await sleep(seconds * 1_000, undefined, { signal: early }).catch(() => undefined);
    await (needsEveryFault === true ? scheduler.finish() : scheduler.stop());
  } finally {
    await healAll?.();
    scheduler.recordHealed();
  }
}
