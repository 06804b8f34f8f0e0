import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import type { Cluster } from "../../test/support/processes/cluster.ts";
import { KV_FLAGS } from "../contenders/quorate.ts";
import { usageOf } from "../processes.ts";

/** The environment that the script `kv` sets. */
export const KV_ENV = { MALLOC_ARENA_MAX: "2" };
/** Preloaded into `kv`: prints its CPU time and its memory statistics when it exits. */
const REPORTER = `data:text/javascript,${encodeURIComponent(`
import { readFileSync, writeSync } from "node:fs";
process.on("exit", () => {
  const { user, system } = process.cpuUsage();
  writeSync(2, "CPU: " + (user + system) + "\\n" + readFileSync("/proc/self/status", "utf8"));
});`)}`;

/** What one command cost. */
export interface Cost {
  readonly seconds: number;
  readonly kvCpuSeconds: number;
  /** Summed over the nodes. */
  readonly nodesCpuSeconds: number;
  readonly kvPeakBytes: number;
  /** The peak resident memory of the node that needed most. */
  readonly nodePeakBytes: number;
}

/** Runs the program `main` as `kv` against the cluster. @throws if it fails */
export async function timedKv(
  main: string,
  cluster: Cluster,
  argv: readonly string[],
): Promise<Cost> {
  const pids = Object.values(cluster.nodes).map(({ pid }) => pid);
  // Resets the peak to the current resident size; see proc_pid_clear_refs(5).
  for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const [before, begun] = [usageOf(pids), performance.now()];
  const child = spawn(process.execPath, [...KV_FLAGS, "--import", REPORTER, main, ...argv], {
    env: { ...process.env, ...KV_ENV, KV_ENDPOINTS: cluster.urls.join() },
    stdio: ["ignore", "ignore", "pipe"],
  });
  const [stderr] = await Promise.all([text(child.stderr), once(child, "exit")]);
  const seconds = (performance.now() - begun) / 1000;
  const [messages, report = ""] = stderr.split(/^CPU: /m);
  if (child.exitCode !== 0) throw new Error(`kv ${argv.join(" ")}: ${messages}`);
  return {
    seconds,
    kvCpuSeconds: Number.parseInt(report, 10) / 1e6,
    nodesCpuSeconds: usageOf(pids).cpuSeconds - before.cpuSeconds,
    kvPeakBytes: peakIn(report),
    nodePeakBytes: Math.max(
      ...pids.map((pid) => peakIn(readFileSync(`/proc/${pid}/status`, "utf8"))),
    ),
  };
}

function peakIn(status: string): number {
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
}
