import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import type { Store } from "../workload/driver.ts";
import type { ClusterControl } from "../nemesis/cluster-control.ts";
import { TIMING, type Schedule } from "../nemesis/scheduler.ts";
import { TEST_FAULTS, type PlannedFault } from "../nemesis/test-faults.ts";
import { Recorder } from "../workload/recorder.ts";
import type { Workload } from "../workload/workloads.ts";
import { Coverage } from "./coverage.ts";
import { witnessOf } from "./fault-effects.ts";
import { runUnderFaults, type FaultRun } from "./under-faults.ts";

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

export interface TestOptions extends Pick<
  FaultRun<PlannedFault>,
  "folder" | "needsEveryFault" | "seconds" | "workload"
> {
  readonly clients: number;
  readonly seed: string;
  /** Names in `TEST_FAULTS`. */
  readonly faults: readonly string[];
  /** undefined: each fault lasts a random time. */
  readonly faultSeconds: number | undefined;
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

/** The run of `kv test run`, on any store. */
export async function runTest(options: TestOptions, modules: TestModules): Promise<TestEnding> {
  const { workload, folder } = options;
  const { control, store, signal } = modules;
  const nodes = store.connections.map(({ node }) => node);
  const coverage = new Coverage(workload.essential ?? [], nodes);
  const recorder = new Recorder(folder, (operation) => coverage.add(operation));
  const onProgress = (text: string): void =>
    modules.onProgress(`${(recorder.now() / 1e9).toFixed(1).padStart(5)} s  ${text}`);
  const running = { ...modules, recorder, rng: new SeededRng(options.seed), onProgress };
  using _ = setInterval(() => onProgress(`${recorder.ended} operations`), PROGRESS_MS);
  let incomplete: string | undefined;
  let neverSeen: readonly string[] | undefined;
  const run: FaultRun<PlannedFault> = {
    ...options,
    timeoutMs: timeoutMsOf(workload),
    schedule: control && ((rng) => scheduleOf(options, control, { ...running, rng })),
    healAll: control && (() => control.healAll()),
    async recover() {
      neverSeen = await awaitEvidence(coverage, options, running);
      return store;
    },
  };
  try {
    const [unread] = await runUnderFaults(run, running);
    if (unread !== undefined) incomplete = `the final read of ${unread} failed`;
  } catch (error) {
    incomplete = messageOf(signal.aborted ? signal.reason : error);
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
