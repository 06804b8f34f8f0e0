import { setTimeout as sleep } from "node:timers/promises";
import type { KeySet } from "../load/keys.ts";
import type { LoadResult } from "../load/load.ts";
import { saturate } from "../load/loops.ts";
import { anonymousBytesOf, usageOf } from "../processes.ts";
import type { LargeOptions } from "./options.ts";
import { CALLERS, RECORD_BYTES, writeAll } from "./records.ts";
import { clientFigures, labelled, type Figures } from "./report.ts";
import type { System } from "./systems.ts";

export const WORKLOADS = {
  A: { keys: "zipf", getShare: 0.5 },
  B: { keys: "zipf", getShare: 0.95 },
  C: { keys: "zipf", getShare: 1 },
  "C uniform": { keys: "uniform", getShare: 1 },
} as const;

/** On shared cores, the JIT needs this long to bring restarted nodes to a steady rate. */
export const WARM_UP_SECONDS = 20;
const SAMPLE_MS = 1_000;
/** A system that writes less between two samples is not compacting. */
const IDLE_BYTES_MAX = 500_000;
/** A node begins to compact a bulk load up to 10 s after the last write. */
const IDLE_SECONDS = 12;

export function load(
  system: System,
  keySet: KeySet,
  { waitSeconds }: LargeOptions,
): Promise<Figures> {
  return measure(system, { getShare: 0, waitSeconds }, () => writeAll(system.session, keySet));
}

export async function ycsb(
  system: System,
  keySet: KeySet,
  { seconds, waitSeconds }: LargeOptions,
): Promise<Figures> {
  const common = { keySet, connections: CALLERS, seconds };
  await saturate(system.session, { ...common, ...WORKLOADS.A, seconds: WARM_UP_SECONDS });
  const figures: Figures = {};
  for (const [name, workload] of Object.entries(WORKLOADS)) {
    const run = (): Promise<LoadResult> => saturate(system.session, { ...common, ...workload });
    Object.assign(
      figures,
      labelled(name, await measure(system, { ...workload, waitSeconds }, run)),
    );
  }
  return figures;
}

/** Resource use includes the compactions that the load leaves behind: a system must not gain by deferring them. */
async function measure(
  { pids }: System,
  { getShare, waitSeconds }: { readonly getShare: number; readonly waitSeconds: number },
  run: () => Promise<LoadResult>,
): Promise<Figures> {
  let [resident, anonymous] = [0, 0];
  const sampler = setInterval(() => {
    resident = Math.max(resident, usageOf(pids).residentBytes);
    anonymous = Math.max(anonymous, ...pids.map(anonymousBytesOf));
  }, SAMPLE_MS);
  try {
    const before = usageOf(pids);
    const result = await run();
    const compactingSeconds = await untilCompacted(pids, waitSeconds);
    const after = usageOf(pids);
    const written = (after.writtenBytes - before.writtenBytes) / pids.length;
    const stored = result.requests * (1 - getShare) * RECORD_BYTES;
    return {
      ...clientFigures(result),
      "CPU µs per request": (1e6 * (after.cpuSeconds - before.cpuSeconds)) / result.requests,
      "written MB per node": written / 1e6,
      ...(stored > 0 && { "write amplification": written / stored }),
      "compaction afterwards s": compactingSeconds,
      "peak resident MB per node": resident / pids.length / 1e6,
      "peak anonymous MB of a node": anonymous / 1e6,
    };
  } finally {
    clearInterval(sampler);
  }
}

/** @returns the seconds until the last compaction ended, at most `secondsMax` */
export async function untilCompacted(pids: readonly number[], secondsMax: number): Promise<number> {
  let busySeconds = 0;
  for (let seconds = 0; seconds < Math.min(secondsMax, busySeconds + IDLE_SECONDS);) {
    const { writtenBytes } = usageOf(pids);
    await sleep(SAMPLE_MS);
    seconds += SAMPLE_MS / 1_000;
    if (usageOf(pids).writtenBytes - writtenBytes >= IDLE_BYTES_MAX) busySeconds = seconds;
  }
  return busySeconds;
}
