import { rm } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../../test/support/processes/cluster.ts";
import type { ClusterNode } from "../../test/support/processes/cluster-node.ts";
import { storeKeys } from "../store-keys.ts";
import { usageOf } from "../processes.ts";
import { duringLoad, VALUE_BYTES } from "./clients.ts";
import { programOf, type BackgroundOptions } from "./options.ts";

/**
 * A resync starts this long after the node has detected its data loss. By then the node has warmed
 * up.
 */
const COPY_AFTER_MS = 4_000;
const POLL_MS = 10;

/** Three nodes store all keys; one loses its disk and resyncs from the others. */
export async function copy(options: BackgroundOptions): Promise<string> {
  await using cluster = await startCluster({
    nodes: 3,
    ...programOf(options),
    // Newly started nodes would otherwise run a scrub pass during the measurement.
    nodeOptions: { requestTimeoutMaxMs: String(COPY_AFTER_MS), antiEntropyKeysPerSecond: "0" },
  });
  const nodes = Object.values(cluster.nodes);
  await Promise.all(nodes.map((node) => node.stop()));
  const keySet = { prefix: "g-", count: options.keys };
  await storeKeys(
    nodes.map(({ data }) => data),
    { ...keySet, valueBytes: VALUE_BYTES },
  );
  await cluster.recoverNodes();
  const [n1, n2, wiped] = nodes;
  if (n1 === undefined || n2 === undefined || wiped === undefined) throw new Error("three nodes");
  await wiped.stop();
  await rm(wiped.data, { recursive: true });
  wiped.start();
  await said(wiped, "copying from other replicas");
  await sleep(COPY_AFTER_MS);
  const cpuOf = (...some: readonly ClusterNode[]): number =>
    usageOf(some.map(({ pid }) => pid)).cpuSeconds;
  const before = { at: performance.now(), senders: cpuOf(n1, n2), receiver: cpuOf(wiped) };
  let seconds = 0;
  const met = await duringLoad(cluster, options.rate, async () => {
    await said(wiped, "resync complete", "the directory is whole again");
    seconds = (performance.now() - before.at) / 1_000;
  });
  const perKey = (cpuSeconds: number): string => ((1e6 * cpuSeconds) / options.keys).toFixed(1);
  return (
    `copy: ${(options.keys / seconds).toFixed(0)} keys a second, CPU µs a key: ` +
    `${perKey(cpuOf(n1, n2) - before.senders)} of the senders, ` +
    `${perKey(cpuOf(wiped) - before.receiver)} of the receiver${met}`
  );
}

/** Waits for one of the log lines. Releases up to 0.5.0 word some of them differently. */ async function said(
  node: ClusterNode,
  ...lines: string[]
): Promise<void> {
  while (!lines.some((line) => node.log().includes(line))) await sleep(POLL_MS);
}
