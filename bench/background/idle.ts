import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../../test/support/processes/cluster.ts";
import { usageOf } from "../processes.ts";
import { programOf, type BackgroundOptions } from "./options.ts";

/** By then the nodes have finished anti-entropy and entered idle mode. */
const SETTLE_MS = 50_000;

/** Measures a cluster that receives no requests. */
export async function idle(options: BackgroundOptions): Promise<string> {
  await using cluster = await startCluster({
    nodes: options.nodes,
    ...programOf(options),
    ...(options.awake && { nodeEnv: () => ({ KV_REST_AFTER_MS: "86400000" }) }),
  });
  for (let nth = 1; nth < options.buckets; nth += 1) {
    const response = await fetch(`${cluster.urls[0]}/v1/buckets/b${nth}`, {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: "{}",
    });
    if (!response.ok) throw new Error(`no bucket: ${await response.text()}`);
  }
  await sleep(SETTLE_MS);
  const pids = Object.values(cluster.nodes).map(({ pid }) => pid);
  const before = usageOf(pids).cpuSeconds;
  await sleep(1_000 * options.seconds);
  const share = (usageOf(pids).cpuSeconds - before) / options.seconds / pids.length;
  return (
    `idle: ${options.nodes} nodes with ${options.buckets} buckets, ` +
    `each takes ${(100 * share).toFixed(2)} % of a core`
  );
}
