import process from "node:process";
import { VERSION } from "../core/releases/build.ts";
import { checkDurablePlatform } from "../core/config/durable-platform.ts";
import type { ClusterSecret } from "../core/access/cluster-secret.ts";
import type { Address } from "../core/address.ts";
import { sharedAddresses, type Config } from "../core/config/config.ts";
import { KvError } from "../core/errors.ts";
import { Backlog } from "../core/limits/backlog.ts";
import { firstClusterConfig } from "../core/layout/cluster-config.ts";
import { payloadBytesMax } from "../core/messages/request.ts";
import { MERGED_SIBLINGS_BYTES_MAX } from "../core/version/siblings/successor.ts";
import { sleep, type Clock } from "../ports/clock.ts";
import { NO_DEV, type DevNodes } from "../ports/dev-nodes.ts";
import type { AccessView, NodeView, ProcessView } from "../ports/node-view.ts";
import type { Rng } from "../ports/rng.ts";
import { storageErrorKind, type StorageReader } from "../ports/storage.ts";
import type { Transport } from "../ports/transport.ts";
import { assert } from "../core/assert.ts";
import { CoordinatorNode, ephemeralNodeId } from "./wiring/coordinator-node.ts";
import { drain } from "./wiring/drain.ts";
import { suspendAwareClock } from "./io/suspend-aware-clock.ts";
import { Certificates } from "./io/certificates.ts";
import { watchCredentials, type BundleOptions } from "./io/credential-watch.ts";
import { Diagnostics } from "./io/debug/diagnostics.ts";
import { Console } from "./http/console/console.ts";
import { ownReport } from "./http/response/node-report.ts";
import { HttpApi } from "./http/http-api.ts";
import { AccessGate } from "./http/access/access-gate.ts";
import { KnownUsers } from "./http/access/known-users.ts";
import type { CheckedStorage } from "./io/level/checked-storage.ts";
import { CompactionPriority } from "./io/level/compaction-priority.ts";
import { directoryError, hasDatabase, recordOwner } from "./io/level/data-directory.ts";
import { markForSalvage } from "./io/level/salvage/salvage.ts";
import { openDatabase } from "./io/level/database.ts";
import { showLevelStats } from "./io/level/level-stats.ts";
import { exposureWarnings } from "./io/files/exposure.ts";
import { AppliedFiles, type WatchedFilesModules } from "./io/files/watched-files.ts";
import { closeInheritedDatabaseFiles, connectionsWithin } from "./io/files/open-files.ts";
import { HttpMirrorLink } from "./io/mirror/http-mirror-link.ts";
import { openSecret } from "./io/files/open-secret.ts";
import { linkCutsOf, hasJoined, untilReconnected } from "./io/peer/link-cuts.ts";
import { redialledWithinMs } from "./io/peer/peer-link.ts";
import { PeerTransport } from "./io/peer/peer-transport.ts";
import { processView } from "./io/process-view.ts";
import { limitBufferPool, warnOfUntestedRuntime } from "./io/runtime.ts";
import { systemClock } from "./io/system-clock.ts";
import { systemRng } from "./io/system-rng.ts";
import { systemTelemetry, type SystemTelemetry } from "./io/telemetry.ts";
import { openTracer } from "./io/tracing/open-tracer.ts";
import type { OtelTracer } from "./io/tracing/otel-tracer.ts";
import { watchCpuDemand } from "./io/traffic/cpu-demand.ts";
import { LoadMonitor } from "./io/traffic/load-monitor.ts";
import { TrafficLog } from "./io/traffic/traffic-log.ts";
import { showMirrorMetrics } from "./io/mirror-metrics.ts";
import { showUsageMetrics } from "./io/usage-metrics.ts";
import { MemberChannel } from "./http/workers/member-channel.ts";
import type { WorkerPool } from "./http/workers/worker-pool.ts";
import { createWorkers } from "./http/workers/create-workers.ts";
import { liveView } from "./wiring/live-view.ts";
import { Node } from "./wiring/node.ts";
import type { ServedNode } from "../ports/served-node.ts";
import { Directory } from "./replica/store/directory.ts";
import { salvageDatabase } from "./cluster/resync/salvage.ts";
import { PEER_REPORTS_MS_MAX } from "./cluster/resync/resync.ts";
import { ClusterUsers } from "./http/access/cluster-users.ts";
import { createSeeder, readInitialUsers } from "./http/access/initial-users.ts";

// Runs a node as a real process. It opens the disk, the sockets, the certificates and the telemetry, passes them to
// `Node` or `CoordinatorNode`, and serves the HTTP API. It also stops all of these in order. There are three roles:
//
//     member             stores data and coordinates requests; `kv serve` calls `startNode`
//     coordinator-only   stores nothing, and only coordinates requests; also `startNode`
//     worker             a member's child process that coordinates some of its clients' requests; `runWorker`

const READY_POLL_MS = 20;
const WORKER_WARNING_MS = 60_000;
/** A recorded handshake, or any cursor, lets an attacker test guesses of the secret offline. */
const SECRET_LENGTH_MIN = 16;

export interface RunningNode {
  readonly clientAddress: Address;
  /** Resolves after `stop`. Rejects after a fatal error, and the process must then exit. */
  readonly stopped: Promise<void>;
  /** Drains, closes everything in reverse order of opening, and records a clean shutdown. */
  stop(): Promise<void>;
}

interface ProcessResources extends Pick<Config, "proxiedCertificates"> {
  readonly secret: ClusterSecret;
  readonly telemetry: SystemTelemetry & { readonly tracer: OtelTracer | undefined };
  /** The contents of the watched files (such as certificates and users) that are in use. Workers get them too. */
  readonly appliedFiles: AppliedFiles;
  readonly backlog: Backlog;
  readonly traffic: TrafficLog;
  readonly diagnostics: Diagnostics;
  /** undefined if the node does not use TLS. */
  readonly certificates: Certificates | undefined;
  readonly users: KnownUsers | undefined;
  /** The HTTP client for other clusters, with which buckets are mirrored. */
  readonly mirrorLink: HttpMirrorLink;
  readonly dev: DevNodes;
  /** A worker has none: it runs only while its member's is open. */
  readonly gate?: AccessGate;
  /** Set on a member that has workers. */
  readonly workers?: WorkerPool | undefined;
  /** Set in a worker: how it relays to its member the requests that it cannot serve itself. */
  readonly member?: Parameters<typeof HttpApi.open>[1]["member"];
}

interface OpenedNode {
  readonly node: ServedNode;
  /** undefined for a coordinator-only node. */
  readonly storage: CheckedStorage | undefined;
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
  // Becomes `RunningNode.stopped`.
  const ended = endOfNode();
  // Adjusts the CPU priority of LevelDB's compaction thread.
  const priority = await CompactionPriority.open(systemClock, telemetry);
  const open = isCoordinator ? openCoordinator : openMember;
  const { storage, node } = await open(config, resources, (error) =>
    stopForStorage(config, error, { telemetry, fail: ended.reject }),
  ).catch((error: unknown) => {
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
  return runningNode(api, stop, ended);
}

function loadMonitorOf({ telemetry, workers }: ProcessResources): LoadMonitor {
  const demands = { cpuDemand: watchCpuDemand(), workerCpuDemand: () => workers?.cpuDemand ?? 0 };
  return new LoadMonitor({ clock: systemClock, telemetry, ...demands });
}

function updateGaugesOnScrape(
  { node, storage }: OpenedNode,
  telemetry: ProcessResources["telemetry"],
): void {
  telemetry.onScrape(() => showState(node, telemetry));
  if (storage !== undefined) telemetry.onScrape(() => showLevelStats(storage.stats(), telemetry));
}

/** Runs `stop` at most once, and settles `ended` with its result. */
function runningNode(
  api: HttpApi,
  stop: () => Promise<void>,
  ended: PromiseWithResolvers<void>,
): RunningNode {
  let stopping: Promise<void> | undefined;
  return {
    clientAddress: api.address,
    stopped: ended.promise,
    stop() {
      stopping ??= stop().then(ended.resolve, ended.reject);
      return stopping;
    },
  };
}

/** Ends the node after a failed write, whose outcome is unknown until the data directory is reopened. */
function stopForStorage(
  config: Config,
  error: unknown,
  {
    telemetry,
    fail,
  }: Pick<ProcessResources, "telemetry"> & { readonly fail: (error: unknown) => void },
): void {
  telemetry.log.error({ err: error }, "the storage failed; the node is stopping");
  markIfCorrupt(config, error)
    .catch((reason: unknown) =>
      telemetry.log.error({ err: reason }, "the database could not be marked for salvage"),
    )
    .finally(() => fail(directoryError(config, error)));
}

function accessOf(
  { mirrorTokens, tlsClients }: Config,
  { gate, users }: ProcessResources,
  { hasSecret, mark }: ClusterUsers,
): AccessView {
  const access: AccessView = {
    clients: tlsClients,
    users: users?.mark ?? mark,
    refusal: gate?.refusal(),
    ...(!hasSecret && { lacksSecret: true }),
    ...(mirrorTokens !== undefined && { hasMirrorTokens: true }),
  };
  if (mark === undefined) return access;
  if (users === undefined) return { ...access, source: "cluster" };
  return { ...access, source: users.mark === mark ? "same-file" : "other-file" };
}

function asMember(node: ServedNode | undefined): Node {
  assert(node instanceof Node, "only an open member runs workers");
  return node;
}

/**
 * Runs this process as a worker of the member that started it: a coordinator-only node without a port of its own.
 * It first closes the LevelDB files that it has inherited, which would keep their disk space after deletion.
 * Resolves when the member has stopped it. See docs/design/018-workers.md.
 */
export async function runWorker(terminated: AbortSignal): Promise<void> {
  closeInheritedDatabaseFiles();
  const channel = await MemberChannel.open();
  const { config: memberConfig, id, processes, relay } = channel.start;
  const config = { ...memberConfig, id, ownMember: memberConfig.id, processes };
  const resources = { ...(await openResources(memberConfig, channel)), dev: NO_DEV };
  const { appliedFiles, diagnostics, telemetry } = resources;
  const { node } = await openCoordinator(config, resources);
  const clusterUsers = new ClusterUsers(undefined, { ...resources, node, log: undefined });
  let draining = false;
  const view = liveView(config, {
    access: () => accessOf(config, resources, clusterUsers),
    isDamaged: () => false,
    isDraining: () => draining,
    node,
  });
  // Only the member has the initial users, so it gets all requests until the cluster has stored them.
  const knowsUsers = (): boolean =>
    config.initialUsers === undefined || view.access.users !== undefined;
  const member = { relay, canCoordinate: () => node.canCoordinate && knowsUsers() };
  const api = await openApi(config, { clusterUsers, node, view }, { ...resources, member });
  const stopRequested = channel.serve({
    api,
    appliedFiles,
    hotKeys: diagnostics.hotKeys,
    segmentsOf: (bucket) => view.bucket(bucket)?.partitionSegments,
    telemetry,
    onStopAnnounced: () => (draining = true),
  });
  // A worker reports that it is ready only once it can coordinate, and has polled the mirrors (see `readyForClients`).
  const late = systemClock.after(WORKER_WARNING_MS, () =>
    telemetry.log.warn({}, "a worker is not ready: check that it reaches the members in --peers"),
  );
  while (!node.canCoordinate) await sleep(systemClock, READY_POLL_MS);
  await node.sourcesChecked();
  late.cancel();
  await channel.send({ kind: "ready" });
  // On SIGTERM a worker only tells its member, which decides when it stops.
  const report = (): void => void channel.send({ kind: "terminated" });
  if (terminated.aborted) report();
  else terminated.addEventListener("abort", report);
  await stopRequested;
  draining = true;
  await drainRequests(config, { api, node }, telemetry);
  await node.close();
  await telemetry.tracer?.close();
  // The response to the stop request, with this worker's final metrics.
  await channel.send({ kind: "response", totals: telemetry.totals() });
}

/** Updates the gauges before a metrics scrape. */
function showState(node: ServedNode, telemetry: SystemTelemetry): void {
  node.updateGauges();
  const { buckets } = node.clusterConfig;
  showUsageMetrics(telemetry, node.memberStatus?.latestUsage(), (name) => buckets.has(name));
  showMirrorMetrics(telemetry, node.mirrors.latest());
}

function processOf(
  { listen }: Config,
  node: ServedNode,
  { telemetry, workers }: Pick<ProcessResources, "telemetry" | "workers">,
): ProcessView {
  const memoryBytes = telemetry.usage().residentBytes;
  const processes = { memoryBytes, ...(workers && { workers: workers.pids }) };
  return processView(listen, node.memberStatus?.space, processes);
}

/** @param channel set in a worker */
async function openResources(
  config: Config,
  channel?: MemberChannel,
): Promise<Omit<ProcessResources, "dev">> {
  limitBufferPool();
  const secret = await openSecret(config);
  const diagnostics = new Diagnostics(config);
  const untraced = systemTelemetry({
    onLine: (line) => diagnostics.events.add(line),
    level: config.logLevel,
    base: {
      service: "quorate",
      version: VERSION,
      cluster: config.clusterId,
      node: config.id,
      ...(channel && { worker: channel.start.id }),
    },
    destination: channel && { write: (line) => channel.log(line) },
  });
  const telemetry = { ...untraced, tracer: await openTracer(config, untraced) };
  const appliedFiles = new AppliedFiles(channel?.start.files);
  const watching = { appliedFiles, clock: systemClock, telemetry, secret };
  const certificates = await certificatesOf(config, watching);
  if (channel === undefined) {
    warnOfTransitionalSettings(config, { secret, telemetry });
    warnOfWeakSecrets(config, { secret, telemetry });
    warnOfSharedAddresses(config, telemetry);
    warnOfUntestedRuntime(process.versions.node, telemetry);
  }
  const { proxiedCertificates } = config;
  const users =
    config.users === undefined
      ? undefined
      : await KnownUsers.open(config.users, { ...watching, proxiedCertificates });
  const mirrorLink = await HttpMirrorLink.open(config, {
    ...watching,
    certificates,
    env: process.env,
  });
  const traffic = new TrafficLog({
    clock: suspendAwareClock(systemClock),
    requests: telemetry.requests,
    telemetry,
  });
  return {
    appliedFiles,
    backlog: new Backlog(channel && ((cause) => void channel.send({ kind: "backlog", cause }))),
    diagnostics,
    secret,
    telemetry,
    traffic,
    certificates,
    proxiedCertificates,
    users,
    mirrorLink,
  };
}

/** Warns about settings that are meant only for a transition, because they weaken security if left on. */
function warnOfTransitionalSettings(
  { tlsOptional }: Config,
  { secret, telemetry }: Pick<ProcessResources, "secret" | "telemetry">,
): void {
  const { log } = telemetry;
  if (secret.accepted.length > 1) log.warn({}, "the previous secret is still accepted");
  if (tlsOptional !== "none")
    log.warn({ tlsOptional }, "connections without TLS are still accepted");
}

function warnOfWeakSecrets(
  { mirrorTokens, secretFile, secretFormerFile, tlsKey }: Config,
  { secret, telemetry: { log } }: Pick<ProcessResources, "secret" | "telemetry">,
): void {
  for (const text of exposureWarnings([secretFile, secretFormerFile, tlsKey, mirrorTokens]))
    log.warn({}, text);
  if ((secret.accepted[0]?.length ?? Infinity) < SECRET_LENGTH_MIN)
    log.warn(
      {},
      `the cluster secret has fewer than ${SECRET_LENGTH_MIN} characters, so it can be guessed: rotate it to one from \`openssl rand -hex 32\` (docs/operate/security.md#rotate-the-secret)`,
    );
}

/** Only a warning: a list that still names a dead member at its successor's address must not prevent a start. */
function warnOfSharedAddresses({ peers }: Config, { log }: SystemTelemetry): void {
  for (const shared of sharedAddresses(peers)) {
    log.warn(
      shared,
      "--peers gives several members the same address, so at most one of them can be reached: give each the address of its --peer-listen",
    );
  }
}

async function openApi(
  config: Config,
  {
    clusterUsers,
    node,
    view,
  }: { readonly clusterUsers: ClusterUsers; readonly node: ServedNode; readonly view: NodeView },
  resources: ProcessResources,
): Promise<HttpApi> {
  const { certificates, dev, diagnostics, member, telemetry, traffic, users, workers } = resources;
  if (clusterUsers.mark !== undefined && !clusterUsers.hasSecret)
    throw new KvError(
      "secret-required",
      "the cluster has users, but this node accepts peers without a secret",
    );
  resources.gate?.checkExposure();
  const clientConnectionsMax = connectionsWithin(config.clientConnectionsMax);
  if (clientConnectionsMax < config.clientConnectionsMax && member === undefined) {
    telemetry.log.warn(
      { clientConnectionsMax },
      "the open-file limit reduces the maximum number of client connections: raise `ulimit -n`",
    );
  }
  // The route that heals a network responds only when the nodes have reconnected.
  dev.watchNetwork(() => untilReconnected(dev, view));
  dev.reportJoined(() => hasJoined(view));
  return HttpApi.open(
    { ...config, address: config.listen, clientConnectionsMax },
    {
      backlog: resources.backlog,
      certificates,
      dev,
      diagnostics,
      telemetry,
      traffic,
      clusterUsers,
      gate: resources.gate,
      users,
      member,
      workers,
      console: config.console === "on" ? await Console.open(telemetry.log) : undefined,
      clock: node.clock,
      mirrors: node.mirrors,
      operations: node.operations,
      process: () => processOf(config, node, { telemetry, workers }),
      change: (change, timeoutMs) => node.change(change, timeoutMs),
      view,
    },
  );
}

/** Resolves when no request is in flight, or the drain has timed out. */
async function drainRequests(
  { drainNoticeMs: noticeMs, drainTimeoutMs: timeoutMs }: Config,
  { api, node }: { readonly api: HttpApi; readonly node: ServedNode },
  telemetry: SystemTelemetry,
): Promise<void> {
  // The client side of the drain. Watches are long polls, which would otherwise keep it waiting.
  const edge = {
    drain: () => {
      node.endWatches();
      return api.drain();
    },
    abort: () => api.abort(),
  };
  const modules = { clock: systemClock, edge, operations: node };
  if (await drain({ noticeMs, timeoutMs }, modules)) return;
  const message = "drain timed out; stopping with requests still in flight";
  telemetry.log.info({ timeoutMs }, message);
}

/**
 * Marks a corrupt database for salvage at the next start, which might not find the damage by itself. A salvage copies
 * the records that are still readable into a new database.
 */
async function markIfCorrupt({ data }: Config, error: unknown): Promise<void> {
  if (storageErrorKind(error) === "corruption") await markForSalvage(data);
}

async function openCoordinator(
  config: Config,
  resources: ProcessResources,
): Promise<OpenedNode & { readonly node: CoordinatorNode }> {
  const { secret, telemetry } = resources;
  const rng = systemRng();
  // This clock also counts the time for which the machine was suspended, so deadlines expire after a resume.
  const clock = suspendAwareClock(systemClock);
  const node = await CoordinatorNode.open(config, {
    backlog: resources.backlog,
    clock,
    rng,
    telemetry,
    clusterConfig: firstClusterConfig(config.peers),
    transport: transportOf(config, { clock, rng }, resources),
    mirrorLink: resources.mirrorLink,
    secret,
  });
  resources.gate?.attach(node);
  return { node, storage: undefined };
}

/** Opens a member. A database with corrupt metadata is salvaged, like one that fails to open. */
async function openMember(
  config: Config,
  resources: ProcessResources,
  onStorageError: (error: unknown) => void,
): Promise<OpenedNode> {
  const { clusterId, data, id: nodeId } = config;
  const { telemetry, workers } = resources;
  // The member shares the limit on concurrent operations with its workers.
  const ownOperationsMax = workers && (() => workers.operationsLeft(config.operationsMax));
  const options = { ...config, ownOperationsMax, processes: workers?.processes };
  const rng = systemRng();
  const owner = `${clusterId}/${nodeId}\n`;
  const openOn = async (storage: CheckedStorage): Promise<Node> => {
    const node = await Node.open(options, {
      backlog: resources.backlog,
      clock: systemClock,
      rng,
      storage,
      telemetry,
      clusterConfig: firstClusterConfig(config.peers),
      transport: transportOf(config, { clock: systemClock, rng }, resources),
      mirrorLink: resources.mirrorLink,
      secret: resources.secret,
      listen: config.listen,
      onStorageError,
      isRepairPaused: () => !resources.dev.network.repair,
    });
    resources.gate?.attach(node);
    // Opening has checked the cluster and node id that are stored in the database. Record them in a file too, so that a
    // salvage still knows whose database this is if that entry is corrupt.
    await recordOwner(data, owner).catch((err: unknown) =>
      telemetry.log.warn({ err }, "the owner of the database could not be recorded"),
    );
    return node;
  };
  const modules = {
    telemetry,
    onDamage: onStorageError,
    copyRecords: salvageDatabase,
    ownership: (storage: StorageReader) => Directory.ownership({ clusterId, nodeId }, storage),
  };
  // A new node that lists only itself may be the replacement of a member. The others then dial it, which stops it from
  // serving as a cluster of its own. Without a secret, it is a node for development.
  const mayBeClaimed =
    config.peers.length === 1 &&
    resources.secret.accepted[0] !== undefined &&
    !(await hasDatabase(data).catch(() => true));
  const storage = await openDatabase({ ...config, owner }, modules);
  try {
    const node = await openOn(storage);
    if (mayBeClaimed) await sleep(systemClock, redialledWithinMs(config));
    return { storage, node };
  } catch (error) {
    await storage.close();
    if (!isDamage(error)) throw error;
    telemetry.log.error({ err: error }, "the database is damaged; it is being salvaged");
  }
  await markForSalvage(data);
  const salvaged = await openDatabase({ ...config, owner }, modules);
  return { storage: salvaged, node: await openOn(salvaged) };
}

function isDamage(error: unknown): boolean {
  if (error instanceof KvError) return error.code === "directory-damaged";
  return storageErrorKind(error) === "corruption";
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

function transportOf(
  config: Config,
  { clock, rng }: { readonly clock: Clock; readonly rng: Rng },
  { backlog, dev, secret, telemetry, certificates, gate }: ProcessResources,
): Transport {
  const cuts = dev === NO_DEV ? undefined : linkCutsOf(dev, config.id);
  const transport = new PeerTransport(
    {
      ...config,
      identity: { id: config.id, clusterId: config.clusterId, secret },
      address: config.role === "member" ? config.peerListen : undefined,
      payloadBytesMax: payloadBytesMax(MERGED_SIBLINGS_BYTES_MAX),
    },
    { backlog, clock, cuts, rng, telemetry, certificates, gate },
  );
  telemetry.onScrape(() => transport.showState());
  return transport;
}

/** @returns undefined if the node does not use TLS. */
async function certificatesOf(
  { id, peers, tlsCert, tlsKey, tlsCa, mirrorClientCa }: Config,
  modules: WatchedFilesModules,
): Promise<Certificates | undefined> {
  if (tlsCert === undefined || tlsKey === undefined) return undefined;
  const host = peers.find((peer) => peer.id === id)?.address.host;
  const asPeer = peers.some((peer) => peer.id !== id) ? { host } : undefined;
  return Certificates.open({ asPeer, tlsCert, tlsKey, tlsCa, mirrorClientCa }, modules);
}

function endOfNode(): PromiseWithResolvers<void> {
  const ended = Promise.withResolvers<void>();
  // The storage may fail while the node opens, before anything awaits this.
  ended.promise.catch(() => {});
  return ended;
}
