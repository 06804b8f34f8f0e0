import process from "node:process";
import type { Address } from "../core/address.ts";
import { assert } from "../core/assert.ts";
import type { Config } from "../core/config/config.ts";
import { checkDurablePlatform } from "../core/config/durable-platform.ts";
import { NO_DEV, type DevNodes } from "../ports/dev-nodes.ts";
import type { ServedNode } from "../ports/served-node.ts";
import { storageErrorKind } from "../ports/storage.ts";
import { PEER_REPORTS_MS_MAX } from "./cluster/resync/resync.ts";
import { AccessGate } from "./http/access/access-gate.ts";
import { ClusterUsers } from "./http/access/cluster-users.ts";
import { createSeeder, readInitialUsers } from "./http/access/initial-users.ts";
import { ownReport } from "./http/response/node-report.ts";
import { createWorkers } from "./http/workers/create-workers.ts";
import { watchCredentials, type BundleOptions } from "./io/credential-watch.ts";
import { CompactionPriority } from "./io/level/compaction-priority.ts";
import { directoryError } from "./io/level/data-directory.ts";
import { showLevelStats } from "./io/level/level-stats.ts";
import { markForSalvage } from "./io/level/salvage/salvage.ts";
import { showMirrorMetrics } from "./io/mirror-metrics.ts";
import { systemClock } from "./io/system-clock.ts";
import { systemRng } from "./io/system-rng.ts";
import type { SystemTelemetry } from "./io/telemetry.ts";
import { watchCpuDemand } from "./io/traffic/cpu-demand.ts";
import { LoadMonitor } from "./io/traffic/load-monitor.ts";
import { showUsageMetrics } from "./io/usage-metrics.ts";
import { openApi, drainRequests, accessOf, processOf } from "./process/client-port.ts";
import { openCoordinator, openMember, type OpenedNode } from "./process/open-node.ts";
import { openResources, type ProcessResources } from "./process/resources.ts";
import { ephemeralNodeId } from "./wiring/coordinator-node.ts";
import { liveView } from "./wiring/live-view.ts";
import { Node } from "./wiring/node.ts";

// Runs a node as a real process. It opens the disk, the sockets, the certificates and the telemetry, passes them to
// `Node` or `CoordinatorNode`, and serves the HTTP API. It also stops all of these in order. There are three roles:
//
//     member             stores data and coordinates requests; `kv serve` calls `startNode`
//     coordinator-only   stores nothing, and only coordinates requests; also `startNode`
//     worker             a member's child process that coordinates some of its clients' requests; `runWorker`

export interface RunningNode {
  readonly clientAddress: Address;
  /** Resolves after `stop`. Rejects after a fatal error, and the process must then exit. */
  readonly stopped: Promise<void>;
  /** Drains, closes everything in reverse order of opening, and records a clean shutdown. */
  stop(): Promise<void>;
}

/**
 * Starts a node with the real disk, clock and network.
 * @param dev the controls of `kv dev`, if that started this process
 * @param mainFile the entry point of `kv`, which workers run
 * @param stopping ends the warm-up early, because the caller will stop the node
 * @throws KvError when the node must not start
 */
export async function startNode(
  input: Config & BundleOptions,
  dev: DevNodes = NO_DEV,
  mainFile = "",
  stopping?: AbortSignal,
): Promise<RunningNode> {
  checkDurablePlatform(input, process.platform);
  const isCoordinator = input.role === "coordinator";
  // A coordinator-only node serves under a lease on the cluster configuration. Members track that lease by the node's
  // id, so each run needs an id of its own.
  const config = isCoordinator ? { ...input, id: ephemeralNodeId(input.id, systemRng()) } : input;
  const initialUsers = await readInitialUsers(config);
  const common = await openResources(config);
  // The node is opened with the worker pool, and the pool needs the node once it starts, so it gets a callback.
  let opened: ServedNode | undefined;
  const gate = new AccessGate(config, common.telemetry.log);
  const member = (): Node => asMember(opened);
  const workers = createWorkers(config, { ...common, gate, mainFile, member });
  const resources: ProcessResources = { ...common, dev, gate, workers };
  const { certificates, mirrorLink, telemetry, traffic, users } = resources;
  const ended = endOfNode();
  const priority = await CompactionPriority.open(systemClock, telemetry);
  const open = isCoordinator ? openCoordinator : openMember;
  const stopForStorage = (error: unknown): void =>
    void noteStorageFailure(config, error, telemetry).then(ended.reject);
  const { storage, node } = await open(config, resources, stopForStorage).catch((error) => {
    throw directoryError(config, error);
  });
  opened = node;
  const log = users === undefined ? telemetry.log : undefined;
  const clusterUsers = new ClusterUsers(initialUsers?.users, { ...resources, node, log });
  node.watchConfig(() => gate.review());
  updateGaugesOnScrape({ node, storage }, telemetry);
  let draining = false;
  const credentials = watchCredentials(config, { ...resources, clock: systemClock });
  const load = loadMonitorOf(resources);
  const view = liveView(config, {
    access: () => accessOf(config, resources, clusterUsers),
    credentials: credentials.status,
    load: () => load.latest,
    failingWorkers: () => workers?.failing ?? 0,
    isDamaged: () => storage?.isDamaged === true,
    isDraining: () => draining,
    node,
  });
  // The storage may fail while the node waits.
  await Promise.race([readyForClients(node, stopping), ended.promise]);
  const api = await openApi(config, { clusterUsers, node, view }, resources).catch(
    async (error: unknown) => {
      mirrorLink.close();
      // Without a clean close, the next start would treat this run as a crash.
      await node.close();
      await storage?.close();
      throw error;
    },
  );
  // From now on, peers can request this node's status report.
  node.reports.open(() => ownReport(view, traffic.recent, processOf(config, node, resources)));
  for (const watched of [certificates, credentials, users, mirrorLink]) watched?.watch();
  const seeder = initialUsers && createSeeder(initialUsers, node, view, telemetry);
  for (const job of [traffic, load, seeder]) job?.start();
  if (storage !== undefined) priority.start();
  telemetry.log.info({ listen: api.address, usersFile: config.users }, "node is ready");
  const stop = async (): Promise<void> => {
    draining = true;
    seeder?.stop();
    workers?.announceStop();
    telemetry.log.info({}, "node is draining");
    await drainRequests(config, { api, node }, telemetry);
    for (const watched of [certificates, credentials, users, mirrorLink]) watched?.close();
    for (const job of [traffic, load, priority]) job.stop();
    await node.close();
    await storage?.close();
    await telemetry.tracer?.close();
    telemetry.log.info({}, "node has stopped");
  };
  let stopped: Promise<void> | undefined;
  const stopOnce = (): Promise<void> => (stopped ??= stop().then(ended.resolve, ended.reject));
  return { clientAddress: api.address, stopped: ended.promise, stop: stopOnce };
}

function loadMonitorOf({ telemetry, workers }: ProcessResources): LoadMonitor {
  const demands = { cpuDemand: watchCpuDemand(), workerCpuDemand: () => workers?.cpuDemand ?? 0 };
  return new LoadMonitor({ clock: systemClock, telemetry, ...demands });
}

function updateGaugesOnScrape({ node, storage }: OpenedNode, telemetry: SystemTelemetry): void {
  telemetry.onScrape(() => {
    node.updateGauges();
    const { buckets } = node.clusterConfig;
    showUsageMetrics(telemetry, node.memberStatus?.latestUsage(), (name) => buckets.has(name));
    showMirrorMetrics(telemetry, node.mirrors.latest());
  });
  if (storage !== undefined) telemetry.onScrape(() => showLevelStats(storage.stats(), telemetry));
}

/**
 * A failed write ends the node, because its outcome is unknown until the data directory is reopened. A corrupt database
 * is marked for salvage, as the next start might not find the damage by itself. @returns the error to end with
 */
async function noteStorageFailure(
  { data }: Config,
  error: unknown,
  { log }: SystemTelemetry,
): Promise<unknown> {
  log.error({ err: error }, "the storage failed; the node is stopping");
  const onFailure = (err: unknown): void =>
    log.error({ err }, "the database could not be marked for salvage");
  if (storageErrorKind(error) === "corruption") await markForSalvage(data).catch(onFailure);
  return directoryError({ data }, error);
}

function asMember(node: ServedNode | undefined): Node {
  assert(node instanceof Node, "only an open member runs workers");
  return node;
}

/**
 * Waits until every peer has reported what it remembers of this node, or the timeout has passed. Clients are served
 * only after that, because the local replica might otherwise respond from a data directory that is missing acknowledged
 * writes.
 */
async function readyForClients(node: ServedNode, stopping?: AbortSignal): Promise<void> {
  await new Promise<void>((resolve) => {
    const timeout = systemClock.after(PEER_REPORTS_MS_MAX, resolve);
    void node.startupChecked().then(() => {
      timeout.cancel();
      resolve();
    });
  });
  // The source of a mirrored bucket accepts writes only after one attempt to poll the other site, which may have
  // been promoted to source meanwhile.
  await node.sourcesChecked();
  if (node instanceof Node) await node.warmUp(stopping);
}

function endOfNode(): PromiseWithResolvers<void> {
  const ended = Promise.withResolvers<void>();
  // The storage may fail while the node opens, before anything awaits this.
  ended.promise.catch(() => {});
  return ended;
}
