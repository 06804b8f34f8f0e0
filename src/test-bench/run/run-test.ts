import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import type { Store } from "../workload/driver.ts";
import type { ClusterControl } from "../nemesis/cluster-control.ts";
import { FaultScheduler, TIMING, type Schedule } from "../nemesis/scheduler.ts";
import { TEST_FAULTS, type PlannedFault } from "../nemesis/test-faults.ts";
import { Load } from "../workload/load.ts";
import { readBack } from "../workload/read-back.ts";
import { Recorder } from "../workload/recorder.ts";
import type { Workload } from "../workload/workloads.ts";
import { Coverage } from "./coverage.ts";
import { witnessOf } from "./fault-effects.ts";

export const TIMEOUT_MS = 2_000;
/** The same where the client retries: its default. */
const RETRYING_TIMEOUT_MS = 5_000;
/** Such a workload needs faults that outlast a whole call. */
const RETRYING_TIMING = { faultMsMin: 6_000, faultMsMax: 8_000 };
/** How long the clients continue after the last fault: a node that has just returned is the most likely to be stale. */
const RECOVERY_MS = 3_000;
/** How much longer they continue while evidence is missing, so that a slow machine or recovery only delays a pass. */
const OVERTIME_MS_MAX = 30_000;
const POLL_MS = 50;
const PROGRESS_MS = 5_000;

export interface TestOptions {
  readonly workload: Workload;
  readonly seconds: number;
  readonly clients: number;
  readonly seed: string;
  /** Names in `TEST_FAULTS`. */
  readonly faults: readonly string[];
  /** Whether the run goes into overtime for faults that `seconds` did not reach. */
  readonly needsEveryFault?: boolean | undefined;
  /** undefined: each fault lasts a random time. */
  readonly faultSeconds: number | undefined;
  readonly folder: string;
  readonly endpoints: readonly string[];
  readonly overtimeMsMax?: number;
}

export interface TestModules {
  readonly store: Store;
  /** undefined: no faults. */
  readonly control: ClusterControl | undefined;
  /** Ends the test early. */
  readonly signal: AbortSignal;
  readonly onProgress: (text: string) => void;
}

/** How a test ended. By then every operation is in its history file. */
export interface TestEnding {
  /** Why it ended early, if it did. */
  readonly incomplete?: string | undefined;
  /** The successes that a pass needs, and that the clients did not get. */
  readonly neverSeen?: readonly string[] | undefined;
  /** The first message of each error code that the clients received. */
  readonly errors: Readonly<Record<string, string>>;
}

/** Runs the clients under faults, heals, and reads every key back. Writes the history and the faults. */
export async function runTest(options: TestOptions, modules: TestModules): Promise<TestEnding> {
  const { workload, clients, folder } = options;
  const { store, signal, onProgress } = modules;
  const nodes = store.connections.map(({ node }) => node);
  const coverage = new Coverage(workload.essential ?? [], nodes);
  const recorder = new Recorder(folder, (operation) => coverage.add(operation));
  const rng = new SeededRng(options.seed);
  const progress = (text: string): void =>
    onProgress(`${(recorder.now() / 1e9).toFixed(1).padStart(5)} s  ${text}`);
  const load = new Load(
    workload,
    { timeoutMs: timeoutMsOf(workload), clients },
    { store, recorder, rng: rng.fork("load") },
  );
  const ticker = setInterval(() => progress(`${recorder.ended} operations`), PROGRESS_MS);
  let incomplete: string | undefined;
  let neverSeen: readonly string[] | undefined;
  try {
    try {
      const running = { ...modules, recorder, rng, onProgress: progress };
      await injectFaults(options, running);
      neverSeen = await awaitEvidence(coverage, options, running);
    } finally {
      await load.stop();
    }
    signal.throwIfAborted();
    if (recorder.written.size > 0) progress("reading every key back through each endpoint");
    const [unread] = await readBack(workload, { store, recorder, signal });
    signal.throwIfAborted();
    if (unread !== undefined) incomplete = `the final read of ${unread} failed`;
  } catch (error) {
    incomplete = messageOf(signal.aborted ? signal.reason : error);
  } finally {
    clearInterval(ticker);
  }
  return { incomplete, neverSeen, errors: Object.fromEntries(recorder.errors) };
}

export function timeoutMsOf({ retries }: Workload): number {
  return retries === true ? RETRYING_TIMEOUT_MS : TIMEOUT_MS;
}

interface FaultModules extends TestModules {
  readonly recorder: Recorder;
  readonly rng: SeededRng;
}

async function injectFaults(options: TestOptions, modules: FaultModules): Promise<void> {
  const { control, signal, recorder } = modules;
  const durationMs = options.seconds * 1_000;
  if (control === undefined) return sleep(durationMs, undefined, { signal });
  const rng = modules.rng.fork("nemesis");
  const schedule = scheduleOf(options, control, { ...modules, rng });
  const scheduler = new FaultScheduler(schedule, { rng, recorder, folder: options.folder, signal });
  const over = new AbortController();
  try {
    const time = sleep(durationMs, undefined, { signal: AbortSignal.any([signal, over.signal]) });
    // An interruption and a failed fault both end the wait; `stop` throws the latter.
    await Promise.race([time, scheduler.finished]).catch(() => undefined);
    await (options.needsEveryFault === true ? scheduler.finish() : scheduler.stop());
  } finally {
    over.abort();
    // A failed injection or heal has left its fault active.
    await control.healAll();
    scheduler.recordHealed();
  }
}

/** Lets the clients run on the healed store. @returns the evidence that is still missing at the time limit */
async function awaitEvidence(
  coverage: Coverage,
  { overtimeMsMax = OVERTIME_MS_MAX }: TestOptions,
  { control, recorder, signal, onProgress }: FaultModules,
): Promise<readonly string[]> {
  const since = recorder.now();
  const when = control === undefined ? "at the end of the run" : "after the last heal";
  if (control !== undefined) await sleep(RECOVERY_MS, undefined, { signal });
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    const missing = coverage.missing(since, when);
    if (missing.length === 0 || waitedMs >= overtimeMsMax) return missing;
    if (waitedMs === PROGRESS_MS) {
      onProgress(`waiting up to ${(overtimeMsMax - waitedMs) / 1_000} s more for ${missing[0]}`);
    }
    await sleep(POLL_MS, undefined, { signal });
  }
}

function scheduleOf(
  { faults, faultSeconds, seconds, endpoints, workload }: TestOptions,
  control: ClusterControl,
  { rng, onProgress, store, recorder }: FaultModules,
): Schedule<PlannedFault> {
  const { bucket, connections } = store;
  const topology = { bucket, connections, endpoints, nodes: control.nodes };
  const begin = async (name: string, fault: PlannedFault) => {
    const { what, single, isVisible } = fault;
    onProgress(name === "overload" ? name : `${name} ${what}`);
    await fault.inject?.();
    // A supervisor may have restarted a killed node by the end of the fault.
    const wasVisible = single?.kind === "kill" && isVisible?.();
    return {
      ...fault,
      witness: single && witnessOf(single.kind, single.node, topology),
      isVisible: isVisible && (async () => (await wasVisible) === true || isVisible()),
    };
  };
  return {
    ...TIMING,
    ...(workload.retries && RETRYING_TIMING),
    ...(faultSeconds !== undefined && {
      faultMsMin: faultSeconds * 1_000,
      faultMsMax: faultSeconds * 1_000,
    }),
    // Even the shortest test gets a fault.
    pauseMsMax: Math.min(TIMING.pauseMsMax, (seconds * 1_000) / 4),
    // A user's command need not work on a node that is already dead or paused.
    pairShare: 0,
    faults: faults.map((name) => {
      const plan = TEST_FAULTS.get(name)?.planner({ control, rng, store, keys: recorder.written });
      if (plan === undefined) throw new Error(`there is no fault '${name}'`);
      return { name, begin: async () => begin(name, await plan()) };
    }),
    settle: async () => (await store.inspector?.isHealthy()) ?? true,
    async end(active) {
      for (const fault of active) {
        const result = await fault.end?.();
        if (typeof result === "string") onProgress(result);
      }
      await control.healAll();
      onProgress("healed");
    },
  };
}
