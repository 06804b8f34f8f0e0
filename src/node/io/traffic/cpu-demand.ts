import { readFileSync } from "node:fs";
import { watchUtilisation } from "../process-metrics.ts";

/**
 * A process that is woken but gets no core, because of its neighbours or a quota, counts as idle in the utilisation
 * of its event loop. Linux reports that wait.
 * @returns a function that gives the share of the time since its previous call in which the event loop needed a core
 */
export function watchCpuDemand(): () => number {
  const utilisation = watchUtilisation();
  let last = { at: performance.now(), ms: runnableMs() };
  return () => {
    const before = last;
    last = { at: performance.now(), ms: runnableMs() };
    return Math.max(utilisation(), (last.ms - before.ms) / (last.at - before.at) || 0);
  };
}

/** NaN if the system does not report it. */
function runnableMs(): number {
  try {
    const [runningNs, waitingNs] = readFileSync("/proc/self/schedstat", "latin1").split(" ");
    return (Number(runningNs) + Number(waitingNs)) / 1e6;
  } catch {
    return Number.NaN;
  }
}
