import { mkdirSync, writeFileSync } from "node:fs";
import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parsePeers } from "../../../src/core/config/config.ts";
import { firstClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import type { Layout } from "../../../src/core/layout/layout.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { QuiescentPeriod } from "../../support/checkers/liveness.ts";
import { createBucket, storeOf } from "../../../src/test-bench/drivers/quorate.ts";
import { DisruptionWatch } from "../../../src/test-bench/drivers/quorate-disruption.ts";
import { QuorateInspector } from "../../../src/test-bench/drivers/quorate-inspector.ts";
import type { Need } from "../nemesis/fault.ts";
import { scheduleOf } from "../nemesis/nemesis.ts";
import { FLOOD_BUCKET, OVERLOAD } from "../nemesis/overload.ts";
import { Backups, type BackupResult } from "../workload/backups.ts";
import { PlainCallers, type PlainCallerResult } from "../workload/plain-callers.ts";
import { Subscriber, type SubscriptionResult } from "../workload/subscriber.ts";
import { WORKLOADS } from "../workload/workloads.ts";
import { deploy, type Deployment } from "./deployment.ts";
import { recordExits, type RecordedExit } from "./launch.ts";
import { runUnderFaults } from "../../../src/test-bench/run/under-faults.ts";
import { faultsNamed } from "./needs.ts";
import {
  HISTORY_FILE,
  Recorder,
  REPLICAS_FILE,
} from "../../../src/test-bench/workload/recorder.ts";
import { dumpReplica, placementOf, withoutAbsent, type DumpedKeys } from "./replica-dump.ts";
import { timeoutMsOf, type RunOptions } from "./run-options.ts";
import { replicaLines } from "../../support/checkers/history-lines.ts";

const PLAIN_BUCKET = "jepsen-plain-http";
/**
 * How long the clients continue after the faults have ended and the cluster has reported that it is
 * healthy.
 */
const QUIESCENT_MS = 5_000;

/** The fraction of the fault phase that passes before the extra node joins. */
const BEFORE_JOIN_SHARE = 0.25;

/** What is known of a run beyond what is in its files. */
export interface CompletedRun {
  /** Whether the cluster recovered unaided after the faults ended. */
  readonly recovered: boolean;
  /**
   * The period after recovery in which the clients still ran; null if the cluster did not recover.
   */
  readonly calm: QuiescentPeriod | null;
  readonly exits: readonly RecordedExit[];
  /** Keys that could not be read through every node in the end, with the last error. */
  readonly unread: readonly string[];
  /** Restarts that changed a node's release; null if all nodes ran the current one. */
  readonly changes: { readonly upgrades: number; readonly downgrades: number } | null;
  /** undefined if the run had no subscriber, or the cluster did not recover. */
  readonly followed?: SubscriptionResult | undefined;
  /** undefined if the run took no backups, or the cluster did not recover. */
  readonly backups?: BackupResult | undefined;
  /** undefined if the run had no plain HTTP callers, or the cluster did not recover. */
  readonly plainHttp?: PlainCallerResult | undefined;
}

/**
 * One run on real processes. Clients run while faults are injected; then all faults end, and the
 * clients continue for a quiet period. Finally each key is read through every node at R = N, and
 * the databases are dumped. The run writes its files to the directory, and the checkers use only
 * those.
 */
export async function runOnce(
  options: RunOptions,
  needs: ReadonlySet<Need>,
  folder: string,
): Promise<CompletedRun> {
  const workload = WORKLOADS.get(options.workload);
  if (workload === undefined) throw new Error(`there is no workload '${options.workload}'`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, HISTORY_FILE), "");
  await using teardown = new AsyncDisposableStack();
  const deployment = await deploy(options, needs, teardown);
  const { nodes, cluster, endpoints } = deployment;
  const rng = new SeededRng(options.seed);
  const recorder = new Recorder(folder);
  const exits = recordExits(nodes, recorder);
  const { n, r, w } = options;
  const [first] = endpoints;
  if (first === undefined) throw new Error("there are no nodes");
  const { mode } = workload;
  const bucket = `jepsen-${mode}`;
  const timeoutMs = timeoutMsOf(options);
  const created = await createBucket(first.client, {
    name: bucket,
    mode,
    n,
    ...(mode !== "strong" && { r, w }),
    timeoutMs,
    follow: options.follow === true || options.backups === true,
  });
  // It has majority quorums whatever the run's are, so that a stale read cannot look like a revived key.
  if (options.plainHttp === true)
    await createBucket(first.client, { name: PLAIN_BUCKET, mode, n, timeoutMs });
  const faults = faultsNamed(options.faults);
  if (faults.includes(OVERLOAD))
    await createBucket(first.client, { name: FLOOD_BUCKET, mode, n, timeoutMs });
  const valueBytes = Math.max(created.valueBytes, ...faults.map((it) => it.valueBytes ?? 0));
  const watched = endpoints.flatMap((it) =>
    nodes.filter(({ id }) => id === it.node).map(({ url }) => ({ ...it, url })),
  );
  const watch = await DisruptionWatch.open(watched);
  const inspector = new QuorateInspector(watched, created);
  using follower =
    options.follow === true
      ? new Subscriber({ bucket, endpoints: deployment.clientEndpoints, rng: rng.fork("follower") })
      : undefined;
  const context = { ...deployment, inspector, keys: recorder.written, w };
  const joined = joinLater(deployment, options);
  const urls = nodes.slice(0, options.nodes).map(({ url }) => url);
  const backups = options.backups === true ? new Backups(urls, folder) : undefined;
  const callers =
    options.plainHttp === true ? new PlainCallers(deployment.urls, PLAIN_BUCKET) : undefined;
  let calm = null as QuiescentPeriod | null;
  const stopOthers = (): Promise<unknown> => Promise.all([backups?.stop(), callers?.stop()]);
  const unread = await runUnderFaults(
    {
      workload,
      folder,
      timeoutMs,
      seconds: options.time,
      needsEveryFault: true,
      schedule: (rng) => scheduleOf(faults, { ...context, rng }, watch),
      async recover() {
        void backups?.stop();
        void callers?.stop();
        await joined();
        await recoverCluster(deployment);
        if (!(await inspector.isHealthy())) return undefined;
        await backups?.stop();
        await deployment.settle();
        const from = recorder.now();
        await sleep(QUIESCENT_MS);
        calm = { from, to: recorder.now() };
        return storeOf(created, endpoints);
      },
    },
    { recorder, rng, store: storeOf({ ...created, valueBytes }, deployment.clientEndpoints) },
  ).finally(stopOthers);
  const recovered = calm !== null;
  const followed = recovered ? await follower?.end() : undefined;
  const restored = recovered ? await backups?.check(first.client, bucket) : undefined;
  const plainHttp = recovered ? await callers?.check() : undefined;
  const dumped = { bucket, n, keys: recorder.written };
  const layout = recovered ? await placementOf(first.client, dumped) : layoutOf(nodes);
  for (const node of nodes) await node.stop();
  await dumpAll(deployment, { ...dumped, layout }, folder);
  for (const { id } of nodes) {
    await copyFile(join(cluster.folder, `${id}.log`), join(folder, `${id}.log`));
  }
  const { releases } = deployment;
  const changes = releases === undefined ? null : releases.changes;
  return { recovered, calm, exits, unread, changes, followed, backups: restored, plainHttp };
}

/**
 * Adds a member during the fault phase, if the run has one to add. @returns a function that waits
 * until it is accepted.
 */
function joinLater({ join }: Deployment, options: RunOptions): () => Promise<void> {
  if (options.join !== true) return () => Promise.resolve();
  const joined = sleep(options.time * 1_000 * BEFORE_JOIN_SHARE).then(join);
  // The run reports a failure when it waits for the member.
  joined.catch(() => undefined);
  return () => joined;
}

/** Ends the remaining faults and restarts the nodes that have exited. */
async function recoverCluster(deployment: Deployment): Promise<void> {
  const { links, nodes, clocks } = deployment;
  links?.heal();
  for (const node of nodes) {
    clocks.set(node.id, 0);
    node.resume();
    if (!node.running) await node.restart();
  }
}

/** Dumps what the databases hold of every key; the nodes must be down. */
async function dumpAll({ nodes }: Deployment, dumped: DumpedKeys, folder: string): Promise<void> {
  const dumps = nodes.map(({ id, data }) => dumpReplica(id, join(data, "db"), dumped));
  const states = withoutAbsent(await Promise.all(dumps));
  writeLines(
    join(folder, REPLICAS_FILE),
    states.flatMap((it) => [...replicaLines(it)]),
  );
}

/** The layout of a cluster that started with all these nodes. */
function layoutOf(nodes: Deployment["nodes"]): Layout {
  const peers = nodes.map(({ id, url }) => `${id}=${new URL(url).host}`).join(",");
  return firstClusterConfig(parsePeers(peers)).layout;
}

function writeLines(file: string, lines: readonly string[]): void {
  writeFileSync(file, lines.map((line) => `${line}\n`).join(""));
}
