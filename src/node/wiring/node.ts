import { addressText, type Address } from "../../core/address.ts";
import { isReplacedDirectory } from "../../core/layout/replacements.ts";
import { LocalSequencer } from "../../coordinator/sequencer/local-sequencer.ts";
import { Engine } from "../../coordinator/engine/engine.ts";
import type { HedgingOptions } from "../../coordinator/engine/hedging.ts";
import { msOfTimestamp, NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import { temporaryActorPrefix } from "../../core/layout/finalisation.ts";
import type { MemberReleaseInfo } from "../../core/layout/member-releases.ts";
import type { UpgradeView } from "../../ports/node-view.ts";
import type { Storage } from "../../ports/storage.ts";
import { BaseNode } from "./base-node.ts";
import {
  createClusterParts,
  createCoordination,
  createEnvironment,
  type ClusterParts,
  type CommonModules,
  type Environment,
} from "./common-parts.ts";
import type { Coordination, CoordinationOptions } from "./coordination.ts";
import { Ballots } from "../cluster/config/ballots.ts";
import { ConfigChanges } from "../cluster/config/config-changes.ts";
import { FirstVoters } from "../cluster/config/first-voters.ts";
import { MajorityChanges } from "../cluster/config/majority-changes.ts";
import { Ownership, type OwnershipOptions } from "./ownership.ts";
import { Coordinators } from "../cluster/membership/coordinators.ts";
import { announceLeave } from "../cluster/membership/coordinator-heartbeat.ts";
import type { MembershipOptions } from "../cluster/membership/membership.ts";
import { PauseMember } from "../maintenance/pause/pause-member.ts";
import { warmUp } from "./warm-up.ts";
import { Peering, type PeeringOptions } from "./peering.ts";
import { Handshakes, type OwnEntry } from "../cluster/peers/handshakes.ts";
import { MemberReplicas } from "../cluster/peers/member-replicas.ts";
import { Replica } from "../replica/replica.ts";
import { firstEntries } from "../cluster/resync/resync-state.ts";
import type { MemberStatus, ServedNode } from "../../ports/served-node.ts";
import { StateGauges } from "./state-gauges.ts";
import { Directory } from "../replica/store/directory.ts";
import { TimestampCeiling } from "../replica/store/timestamp-ceiling.ts";
import { Store, type StoreOptions } from "../replica/store/store.ts";
import { isMember } from "../replica/store/stored-config.ts";
import { Maintenance, type MaintenanceOptions } from "./maintenance.ts";
import { UsageReports } from "../maintenance/usage/usage-reports.ts";
import { INCREMENT_WINDOW_MAX } from "../../core/version/strong/increment-window.ts";
import type { UsageResponse } from "../../core/usage/cluster-usage.ts";
import type { CompactionAction, CompactionStatus } from "../../core/compaction.ts";
import { collectCompaction } from "../maintenance/compaction/compaction-reports.ts";
import type { ConvergenceAction, RepairStatus } from "../../core/convergence.ts";
import { STUCK_INTENT_MS } from "../../core/version/strong/intent.ts";
import { collectConvergence } from "../maintenance/convergence/convergence-reports.ts";
import { QuotaCounter } from "../maintenance/usage/quota-counter.ts";
import { Mirroring } from "./mirroring.ts";

export interface NodeOptions
  extends
    CoordinationOptions,
    OwnershipOptions,
    MembershipOptions,
    PeeringOptions,
    HedgingOptions,
    StoreOptions,
    MaintenanceOptions {
  readonly readQueueMax: number;
  /**
   * The share of `operationsMax` that the worker processes currently leave to this one. It limits only the coordinator:
   * the sequencer also runs the writes that the workers forward.
   */
  readonly ownOperationsMax?: (() => number) | undefined;
}

export interface NodeModules extends CommonModules {
  /** The caller owns the storage, and closes it after the node. */
  readonly storage: Storage;
  /** Where the process accepts clients; undefined in a simulation. */
  readonly listen?: Address;
  /** The record size at which key-value separation starts. Simulations lower it, because their values are small. */
  readonly separatedBytesMin?: number;
  /** The size of a counter's write-id window. Simulations lower it, so that entries are evicted. */
  readonly incrementWindowMax?: number;
  /** Called when the storage has failed permanently. The last batch's outcome is unknown, and the node must stop. */
  readonly onStorageError: (error: unknown) => void;
}

interface PersistentParts {
  readonly store: Store;
  /** The coordinator-only nodes that this member knows. Its own coordinator is in `RequestParts.coordination`. */
  readonly coordinators: Coordinators;
  readonly timestamps: TimestampCeiling;
  /** The state of this node's partitions: resync, inbound transfers and tombstone GC. */
  readonly ownership: Ownership;
  readonly ballots: Ballots;
}

interface RequestParts {
  /** This node's own replica; `replicas` reaches that of any member. */
  readonly replica: Replica;
  readonly replicas: MemberReplicas;
  readonly sequencer: LocalSequencer;
  readonly coordination: Coordination;
  readonly quotaCounter: QuotaCounter;
  readonly engine: Engine;
}

/** The parts that change the cluster configuration, run background work and serve peers. */
interface ControlParts {
  readonly changes: ConfigChanges;
  readonly maintenance: Maintenance;
  readonly mirroring: Mirroring;
  readonly pauseMember: PauseMember;
  readonly peering: Peering;
  readonly gauges: StateGauges;
  readonly usage: UsageReports;
}

/** Roughly in order of creation. `persistent` is the exception: its `store` and `coordinators` precede `cluster`. */
interface NodeParts {
  readonly environment: Environment;
  readonly cluster: ClusterParts;
  readonly persistent: PersistentParts;
  readonly requests: RequestParts;
  readonly control: ControlParts;
}

/**
 * A member of the cluster: a replica for its own partitions, and a coordinator for all of them.
 *
 * This file is the composition root, which wires the parts together. `open` creates them in groups (see `NodeParts`),
 * and hands each part what it needs of the earlier ones. The clock, the disk and the network are passed in, so
 * `main.ts` runs this on the real ones, and the simulator runs the same code on virtual ones.
 */
export class Node extends BaseNode implements ServedNode {
  readonly memberStatus: MemberStatus;
  readonly #parts: NodeParts;

  private constructor(options: NodeOptions, parts: NodeParts) {
    const { cluster, control, environment, requests } = parts;
    super({
      environment,
      cluster,
      coordination: requests.coordination,
      changes: control.changes,
      mirrors: control.mirroring.service,
      pauseMember: control.pauseMember,
      purger: control.maintenance.purger,
    });
    this.#parts = parts;
    this.memberStatus = memberStatusOf(options, parts);
  }

  /** Creates the parts in dependency order, and accepts connections from peers once all of them exist. */
  static async open(options: NodeOptions, modules: NodeModules): Promise<Node> {
    const environment = createEnvironment(options.id, modules);
    const { self, clock, current, clusterConfig, rng, telemetry } = environment;
    // The raw storage is only for loading metadata here. All records, and all writes, go through the store.
    const { separatedBytesMin, onStorageError, storage } = modules;
    const store = await Store.open(options, {
      separatedBytesMin,
      clock,
      current,
      // The metadata that a new data directory starts with.
      firstEntries,
      onStorageError,
      rng,
      storage,
      telemetry,
    });
    const coordinators = await Coordinators.open(options, {
      clock,
      clusterConfig,
      put: (write) => store.put(write),
      storage,
      telemetry,
    });
    const cluster = createClusterParts(options, environment, {
      coordinators,
      includesSelf: (configuration) => isMember(configuration, self),
      store,
      voter: () => store.directory.voter,
    });
    const { configManager, guards, membership, running } = cluster;
    const timestamps = await TimestampCeiling.open(store.directory, {
      actorPrefix: () => temporaryActorPrefix(clusterConfig()),
      checkClock: guards.checkClock,
      clock,
      clockOffsetMaxMs: options.clockOffsetMaxMs,
      persist: (ceiling) => store.put(Directory.ceilingWrite(ceiling)),
      rng,
    });
    const ownership = await Ownership.open(options, {
      clock,
      clusterConfig,
      configManager,
      coordinators,
      membership,
      running,
      store,
      telemetry,
    });
    const requests = createRequestParts(options, environment, cluster, {
      incrementWindowMax: modules.incrementWindowMax ?? INCREMENT_WINDOW_MAX,
      ownership,
      timestamps,
      store,
    });
    const ballots = await Ballots.open(storage, {
      coordinators,
      configManager,
      membership,
      resync: ownership.resync,
      store,
    });
    const persistent = { store, coordinators, timestamps, ownership, ballots };
    const { address, zone } =
      modules.clusterConfig.layout.members.find(({ id }) => id === self) ?? {};
    const control = createControlParts(
      options,
      { environment, cluster, persistent, requests },
      { ownAddress: address && addressText(address), zone, listen: modules.listen },
    );
    const { peering, maintenance, mirroring } = control;
    // This restores the stored count, so it must come before peers can send writes, which would outdate it.
    await requests.quotaCounter.open();
    await peering.open();
    for (const part of [peering, ownership, store, requests.coordination, maintenance, mirroring])
      part.start();
    requests.quotaCounter.onConfig();
    const { epoch } = clusterConfig().layout;
    telemetry.log.info({ actor: store.directory.actor, epoch: epoch.number }, "node is open");
    return new Node(options, { environment, cluster, persistent, requests, control });
  }

  get upgrade(): UpgradeView {
    return this.#parts.control.maintenance.finaliser.view;
  }

  convergence(action: ConvergenceAction, timeoutMs?: number): Promise<RepairStatus> {
    const { cluster, control, environment } = this.#parts;
    return collectConvergence(action, timeoutMs, {
      ...environment,
      membership: cluster.membership,
      local: control.maintenance.convergence,
    });
  }

  compaction(action: CompactionAction, timeoutMs?: number): Promise<CompactionStatus> {
    const { cluster, control, environment } = this.#parts;
    const local = control.maintenance.compaction;
    return collectCompaction(action, timeoutMs, { ...environment, ...cluster, local });
  }

  usage(timeoutMs?: number): Promise<readonly UsageResponse[]> {
    return this.#parts.control.usage.all(timeoutMs);
  }

  /**
   * Ends, on all members, the configuration lease of a worker process that has exited. To the members, a worker is a
   * coordinator-only node, and a configuration change would otherwise wait for its lease to expire.
   */
  endWorkerLease(worker: NodeId): Promise<void> {
    const { cluster, environment, persistent } = this.#parts;
    // Acts as the worker's last heartbeat, first here and then on the peers. `isLeaving` makes the version irrelevant.
    persistent.coordinators.recordHeartbeat({ from: worker, configVersion: 0, isLeaving: true });
    return announceLeave(worker, { ...environment, membership: cluster.membership });
  }

  updateGauges(): void {
    this.#parts.control.maintenance.convergence.updateGauges();
    this.#parts.control.gauges.show();
  }

  /** Resolves when every peer has reported, and it is known whether the data directory is in sync. */
  startupChecked(): Promise<void> {
    return this.#parts.persistent.ownership.resync.startupChecked();
  }

  /** Skipped on a new node, which has no clients yet, and on a sole member, whose clients have no other member. */
  async warmUp(stopping?: AbortSignal): Promise<void> {
    const { ownership, store } = this.#parts.persistent;
    if (store.directory.isNew || this.clusterConfig.layout.members.length === 1) return;
    await warmUp(this.#parts.environment.clock, () => ownership.clientLoad.totalRequests, stopping);
  }

  /** Closes the parts that send requests before the parts that serve them. */
  async close(): Promise<void> {
    const { ownership, timestamps, store } = this.#parts.persistent;
    const { quotaCounter, sequencer, replica } = this.#parts.requests;
    const { peering, maintenance, mirroring } = this.#parts.control;
    await peering.announceStop();
    await mirroring.close();
    await sequencer.close();
    await maintenance.close();
    await ownership.close();
    await peering.close();
    await replica.close();
    await quotaCounter.close();
    await store.close(sequencer, timestamps);
  }
}

function createReplica(
  options: NodeOptions,
  { clock, telemetry }: Environment,
  { ownership, store, timestamps }: Pick<PersistentParts, "ownership" | "timestamps" | "store">,
): Replica {
  const { tombstoneGc, resync } = ownership;
  return new Replica(options, {
    cache: store.cache,
    changeLog: store.changeLog,
    clock,
    clockReading: () => timestamps.reading(),
    commits: store.commits,
    directory: store.directory,
    fence: () => tombstoneGc.highestFence,
    clusterWatermark: () => tombstoneGc.clusterWatermark,
    history: store.history,
    isInSync: (partition) => resync.isInSync(partition),
    leases: store.leases,
    listingIndex: store.listingIndex,
    onRequest: () => ownership.clientLoad.onRequest(),
    quarantine: store.quarantine,
    probation: resync.probation,
    soleCopies: resync.soleCopies,
    staleUpTo: (key) => ownership.staleUpTo(key),
    storage: store.storage,
    stored: store.stored,
    telemetry,
  });
}

function createRequestParts(
  options: NodeOptions,
  environment: Environment,
  cluster: ClusterParts,
  parts: Pick<PersistentParts, "ownership" | "timestamps" | "store"> & {
    readonly incrementWindowMax: number;
  },
): RequestParts {
  const { incrementWindowMax, ownership, timestamps, store } = parts;
  const { self, buggify, clock, clusterConfig, rng, telemetry } = environment;
  const { guards, membership, running } = cluster;
  const { tombstoneGc, resync } = ownership;
  const isInSync = (partition: number): boolean => resync.isInSync(partition);
  const replica = createReplica(options, environment, parts);
  // A rebalance is still copying partitions to this node.
  const isInbound = (): boolean => !ownership.inboundTransfers.isFullyInSync;
  const local = { clock, clusterConfig, isInbound, membership, replica, running };
  const replicas = new MemberReplicas(self, local);
  // The sequencer and the coordinator share their messages, and one budget of hedged requests.
  const engine = new Engine(options, { buggify, clock, replicas, telemetry });
  const sequencer = new LocalSequencer(options, {
    buggify,
    ...guards,
    clock,
    clusterConfig,
    evictedWrites: store.history,
    hasAllPeerReports: () => resync.hasAllPeerReports,
    highestWatermark: () => tombstoneGc.highestWatermark,
    leaseLeftMs: (key, version) => store.leases.leftMs(key, version),
    pruningWatermark: () => tombstoneGc.pruningWatermark,
    hasSpaceFor: (write) => store.space.admits(write),
    refusalOf: (record, ahead) => store.commits.refusalOf({ record }, "client", ahead),
    renewActor: () => store.renewActor(),
    replicas,
    rng,
    running,
    sequencersWith: (own) => replicas.sequencers(own),
    engine,
    timestamps,
    telemetry,
    unchangedSince: environment.current.unchangedSince,
    windowLimits: () => ({ entriesMax: incrementWindowMax, agedUpTo: tombstoneGc.agedUpTo }),
  });
  const quotaCounter = new QuotaCounter({ self, clock, clusterConfig, isInSync, store, telemetry });
  const coordination = createCoordination(withShareOfOperations(options), environment, cluster, {
    quotaCounter,
    tombstoneGc,
    sequencers: replicas.sequencers(sequencer),
    replicas,
    engine,
    timestamps,
  });
  // Wake the requests that wait for a key to change.
  store.commits.watch((key) => coordination.changed(key));
  store.commits.watch((key) => sequencer.waitQueues.changed(key));
  cluster.configManager.watch(() => sequencer.waitQueues.refreshAll());
  cluster.configManager.watch(() => quotaCounter.onConfig());
  return { replica, replicas, sequencer, coordination, quotaCounter, engine };
}

/**
 * Makes `operationsMax` a getter. The coordinator reads it for each operation, so its limit changes with the share that
 * the worker processes leave to it.
 */
function withShareOfOperations(options: NodeOptions): CoordinationOptions {
  const { ownOperationsMax } = options;
  if (ownOperationsMax === undefined) return options;
  return {
    ...options,
    get operationsMax() {
      return ownOperationsMax();
    },
  };
}

function createControlParts(
  options: NodeOptions,
  parts: Omit<NodeParts, "control">,
  own: OwnEntry,
): ControlParts {
  const { self, clock, clusterConfig, rng, telemetry, transport } = parts.environment;
  const { configManager, membership, reports, running } = parts.cluster;
  const { ballots, coordinators, ownership, store } = parts.persistent;
  const { coordination, quotaCounter, sequencer, replica, replicas } = parts.requests;
  configManager.isDisplaced = () =>
    isReplacedDirectory(clusterConfig().replacements, self, store.directory.state.directoryId) &&
    !ownership.resync.hasMajorityOfReports;
  const handshakes = new Handshakes({
    self,
    clock,
    clusterConfig,
    configManager,
    membership,
    resync: ownership.resync,
    store,
    own,
  });
  const releases = (): readonly MemberReleaseInfo[] => handshakes.releases();
  const changes = createConfigurationChanges(parts, releases);
  const maintenance = new Maintenance(options, {
    ownAddress: own.ownAddress,
    changes,
    clock,
    coordinator: coordination.coordinator,
    clusterConfig,
    configManager,
    isRepairPaused: parts.environment.isRepairPaused,
    ownership,
    membership,
    quotaCounter,
    releases,
    replicas,
    rng,
    running,
    store,
    telemetry,
  });
  const counter = maintenance.usage;
  const usage = new UsageReports({ self, clock, clusterConfig, counter, membership });
  const mirroring = new Mirroring(options, {
    ...parts,
    ...parts.persistent,
    ...parts.requests,
    changes,
    maintenance,
  });
  const pauseMember = createPauseMember(parts, maintenance);
  const peering = new Peering(options, {
    ballots,
    changes,
    clock,
    coordinators,
    clusterConfig,
    configManager,
    ownership,
    handshakes,
    membership,
    mirrorMember: mirroring.member,
    pauseMember,
    sequencer,
    replica,
    reports,
    rng,
    store,
    telemetry,
    transport,
    maintenance,
    usage,
    quotaCounter,
  });
  const measured = { clusterConfig, ownership, membership, replica, store, telemetry };
  const gauges = new StateGauges(options, { ...measured, maintenance });
  return { changes, maintenance, mirroring, pauseMember, peering, gauges, usage };
}

function createPauseMember(
  { environment, persistent, requests }: Omit<NodeParts, "control">,
  { intents }: Maintenance,
): PauseMember {
  const isInSync = (partition: number): boolean => persistent.ownership.resync.isInSync(partition);
  const [{ intentLog }, { pause }] = [persistent.store, requests.sequencer];
  return new PauseMember({ ...environment, intentLog, intents, isInSync, pause });
}

function createConfigurationChanges(
  parts: Pick<NodeParts, "cluster" | "environment" | "persistent">,
  releases: () => readonly MemberReleaseInfo[],
): ConfigChanges {
  const { self, clock, rng } = parts.environment;
  const { client, configManager, membership } = parts.cluster;
  const { ballots, store } = parts.persistent;
  const majority = new MajorityChanges({
    self,
    ballots,
    client,
    clock,
    configManager,
    membership,
    rng,
    store,
  });
  const isResponding = (peer: NodeId): boolean => membership.isAtLeast(peer, "late");
  return new ConfigChanges({
    self,
    clock,
    configManager,
    firstVoters: new FirstVoters({ self, client, configManager, releases }),
    isResponding,
    majority,
    releases,
  });
}

function tombstoneGcOf(
  { antiEntropyKeysPerSecond, forgetAfterMs }: NodeOptions,
  { control, environment: { clock }, persistent: { ownership, store } }: NodeParts,
  openedAt: number,
): MemberStatus["tombstoneGc"] {
  // A timestamp that has never been set counts as being as old as this process.
  const ageMsOf = (timestamp: HlcTimestamp): number =>
    Math.round(
      timestamp === NO_TIMESTAMP
        ? clock.now() - openedAt
        : Math.max(0, clock.wallMs() - msOfTimestamp(timestamp)),
    );
  const watermarkAgeMs = ageMsOf(store.watermark.local);
  // The timestamp up to which the last complete scrub compared the replicas.
  const { compared } = ownership.tombstoneGc.state;
  const deaths = control.maintenance.outpacingDeathsPerSecond;
  return {
    enabled: forgetAfterMs > 0 && antiEntropyKeysPerSecond !== 0,
    forgetAfterMs,
    watermarkAgeMs,
    scrubbedAgeMs: compared === NO_TIMESTAMP ? watermarkAgeMs : ageMsOf(compared),
    ...(deaths !== undefined && {
      behind: {
        deathsPerSecond: Math.ceil(deaths),
        keysPerSecondMax: antiEntropyKeysPerSecond ?? null,
      },
    }),
  };
}

function memberStatusOf(options: NodeOptions, parts: NodeParts): MemberStatus {
  const { cluster, control, persistent } = parts;
  const { clock } = parts.environment;
  const { coordinators, ownership, store, timestamps } = persistent;
  const openedAt = clock.now();
  return {
    get isMember() {
      return cluster.configManager.isMember;
    },
    get isTransferring() {
      return ownership.isTransferring;
    },
    get arriving() {
      return ownership.inboundTransfers.left;
    },
    get arrivingProgress() {
      return ownership.copiers.inboundProgress;
    },
    get quorumRepairs() {
      return control.maintenance.quorumRepair.status;
    },
    get awaited() {
      return control.maintenance.stage.awaited;
    },
    get drain() {
      return ownership.drainProgress;
    },
    get coordinators() {
      return coordinators.present;
    },
    get readOnly() {
      return store.space.readOnly;
    },
    get diskLacks() {
      return store.space.scarceResource;
    },
    get diskShortfall() {
      return store.space.spaceToFree;
    },
    get diskRefusesCopies() {
      return !store.space.admits("repair");
    },
    get quarantinedRecords() {
      return store.quarantine.size;
    },
    get stuckIntents() {
      return store.intents.keysUpTo(clock.now() - STUCK_INTENT_MS).length;
    },
    get arrivingBlockers() {
      return ownership.copiers.inboundBlockers;
    },
    get tombstoneGc() {
      return tombstoneGcOf(options, parts, openedAt);
    },
    get timestamp() {
      return timestamps.current;
    },
    get space() {
      return store.space.last;
    },
    latestUsage: () => control.maintenance.usage.latest(),
    get resync() {
      return ownership.copiers.view;
    },
    get salvageLoss() {
      return ownership.resync.soleCopies.loss;
    },
  };
}
