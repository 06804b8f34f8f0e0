import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../../test/support/processes/cluster.ts";
import { metricsOf } from "../../test/support/processes/scrape.ts";
import { fill } from "../load/loops.ts";
import { usageOf } from "../processes.ts";
import { duringLoad, firstNode } from "./clients.ts";
import { programOf, type BackgroundOptions } from "./options.ts";

const POLL_MS = 250;

/** One of three nodes is down while keys are written, and catches up when it returns. */
export async function missed(options: BackgroundOptions): Promise<string> {
  await using cluster = await startCluster({ nodes: 3, ...programOf(options) });
  const [url = ""] = cluster.urls;
  const away = cluster.node("n3");
  await away.stop();
  await fill(firstNode(cluster), { prefix: "missed-", count: options.missed });
  away.start();
  await away.waitReady();
  const began = performance.now();
  const nodes = Object.values(cluster.nodes).map(({ pid }) => pid);
  const before = usageOf(nodes).cpuSeconds;
  let seconds = 0;
  const met = await duringLoad(cluster, options.rate, async () => {
    while ((await hintsOf(url)) > 0) await sleep(POLL_MS);
    seconds = (performance.now() - began) / 1_000;
  });
  const cpuMicros = (1e6 * (usageOf(nodes).cpuSeconds - before)) / options.missed;
  return (
    `missed: ${options.missed} keys in ${seconds.toFixed(1)} s, ` +
    `${cpuMicros.toFixed(0)} CPU µs a key of all nodes${met}`
  );
}

async function hintsOf(url: string): Promise<number> {
  const samples = (await metricsOf(url)).get("kv_hints") ?? [];
  return samples.reduce((sum, value) => sum + value, 0);
}
