import { Engine } from "../../coordinator/engine/engine.ts";
import type { HedgingOptions } from "../../coordinator/engine/hedging.ts";
import { hex } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import { parseNodeId, type ActorId, type NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { temporaryActorPrefix } from "../../core/layout/finalisation.ts";
import type { MemberReleaseInfo } from "../../core/layout/member-releases.ts";
import {
  refusalOfPeer,
  refusalOfRemovedPeer,
  refusalOfReplacedPeer,
} from "../../core/membership/peer-rejection.ts";
import { VERSION } from "../../core/releases/build.ts";
import type { NodeInfo } from "../../core/releases/node-info.ts";
import type { UpgradeView } from "../../ports/node-view.ts";
import type { Rng } from "../../ports/rng.ts";
import { BaseNode, type BaseNodeParts } from "./base-node.ts";
import {
  createClusterParts,
  createCoordination,
  createEnvironment,
  type ClusterParts,
  type CommonModules,
  type Environment,
} from "./common-parts.ts";
import type { CoordinationOptions } from "./coordination.ts";
import { ForwardedChanges } from "../cluster/config/forwarded-changes.ts";
import { PeerWatermarks } from "../maintenance/tombstone-gc/peer-watermarks.ts";
import { CoordinatorHeartbeat } from "../cluster/membership/coordinator-heartbeat.ts";
import type { MembershipOptions } from "../cluster/membership/membership.ts";
import { MemberReplicas } from "../cluster/peers/member-replicas.ts";
import { MissedWritesReporter } from "../maintenance/repair/missed-writes.ts";
import type { ServedNode } from "../../ports/served-node.ts";
import { createTemporaryActor, TimestampCeiling } from "../replica/store/timestamp-ceiling.ts";
import { UsageReports } from "../maintenance/usage/usage-reports.ts";
import type { UsageResponse } from "../../core/usage/cluster-usage.ts";
import type { CompactionAction, CompactionStatus } from "../../core/compaction.ts";
import { collectCompaction } from "../maintenance/compaction/compaction-reports.ts";
import type { ConvergenceAction, RepairStatus } from "../../core/convergence.ts";
import { collectConvergence } from "../maintenance/convergence/convergence-reports.ts";
import { MirrorService } from "../maintenance/mirror/mirror-service.ts";
import { mirrorModulesOf } from "./mirroring.ts";

/**
 * A member votes on configuration changes under the id of its data directory, and `claims` the vote of a lost directory
 * after `--accept-data-loss`. This node has no data directory, and so no vote.
 */
const NO_VOTE = { directory: undefined, claims: false } as const;
const ID_SUFFIX_BYTES = 3;
/** How much of the configured name {@link ephemeralNodeId} keeps before its random suffix. */
const NAME_LENGTH_MAX = 24;

type CoordinatorNodeOptions = CoordinationOptions & MembershipOptions & HedgingOptions;

interface CoordinatorNodeParts extends BaseNodeParts {
  readonly heartbeats: CoordinatorHeartbeat;
  readonly missedWrites: MissedWritesReporter;
}

/**
 * A coordinator-only node. It coordinates client requests, but has no keys, no vote and no data directory. It is not a
 * member, so it can start and stop at any time without a configuration change. See docs/design/010-coordinators.md.
 */
export class CoordinatorNode extends BaseNode implements ServedNode {
  /** Only members have one: it describes a data directory and a vote. */
  readonly memberStatus = undefined;
  readonly #parts: CoordinatorNodeParts;
  readonly #usage: UsageReports;

  private constructor(parts: CoordinatorNodeParts) {
    super(parts);
    this.#parts = parts;
    const { self, clock, clusterConfig } = parts.environment;
    const { membership } = parts.cluster;
    this.#usage = new UsageReports({ self, clock, clusterConfig, membership });
  }

  /**
   * Creates the parts in dependency order, and starts connecting to the members.
   *
   * @param options `id` must be unique among all runs of all nodes, see {@link ephemeralNodeId}
   */
  static async open(
    options: CoordinatorNodeOptions,
    modules: CommonModules,
  ): Promise<CoordinatorNode> {
    const environment = createEnvironment(options.id, modules);
    const { self, clock, clusterConfig, telemetry, transport } = environment;
    const cluster = createClusterParts(options, environment, {
      // Only members track the coordinator-only nodes.
      coordinators: undefined,
      // No configuration lists this node, so none can remove it.
      includesSelf: () => true,
      // Nothing is stored, so each run fetches the configuration from the members.
      store: { hadConfig: false, putClusterConfig: async () => {} },
      voter: () => NO_VOTE,
    });
    const { client, configManager, membership } = cluster;
    const timestamps = await openEphemeralTimestamps(options, environment, cluster);
    const watermarks = new PeerWatermarks(() => clusterConfig().layout.members.map(({ id }) => id));
    const replicas = new MemberReplicas(self, {
      clock,
      clusterConfig,
      // This node is no replica, so no partition is ever being transferred to it.
      isInbound: () => false,
      membership,
      replica: undefined,
      running: cluster.running,
    });
    // Instead of keeping hints itself, this node reports the writes that a replica missed to the members.
    const missedWrites = new MissedWritesReporter({
      clock,
      clusterConfig,
      membership,
      transport: membership.transport,
    });
    replicas.watch((replica, key) => missedWrites.add(replica, key));
    const coordination = createCoordination(options, environment, cluster, {
      tombstoneGc: watermarks,
      quotaCounter: undefined,
      // There is no local sequencer.
      sequencers: replicas.sequencers(undefined),
      replicas,
      engine: new Engine(options, { ...environment, replicas }),
      timestamps,
    });
    const heartbeats = createHeartbeats(options, environment, cluster, watermarks);
    configManager.watch(() => {
      membership.onConfig();
      heartbeats.onConfig();
    });
    await transport.open({
      // No peer connects to a coordinator-only node.
      handler: () => {},
      layout: () => clusterConfig().layout,
      nodeInfo: (peer) => nodeInfoOf(clusterConfig(), peer),
      refusalOfPeer: (peer, nodeInfo) => refusalOf(environment, { peer, nodeInfo }),
      onConnected: (peer) => {
        membership.onConnected(peer);
        // Members send no heartbeats to this node, because it has no data directory that they could check. A member
        // counts towards quorums only after it has sent one, so `recordInboundHeartbeat` counts the connection as one.
        membership.recordInboundHeartbeat(peer);
        heartbeats.beat(peer);
      },
    });
    heartbeats.start();
    membership.start();
    coordination.start();
    telemetry.log.info({ actor: timestamps.actor }, "coordinator-only node is open");
    const changes = new ForwardedChanges({ client, clock, configManager, membership });
    const parts = { environment, cluster, coordination, changes };
    const mirrorModules = mirrorModulesOf(options, parts);
    cluster.sourceCheck.open(mirrorModules);
    const mirrors = new MirrorService(mirrorModules);
    return new CoordinatorNode({ ...parts, mirrors, heartbeats, missedWrites });
  }

  convergence(action: ConvergenceAction, timeoutMs?: number): Promise<RepairStatus> {
    const { cluster, environment } = this.#parts;
    return collectConvergence(action, timeoutMs, {
      ...environment,
      membership: cluster.membership,
    });
  }

  compaction(action: CompactionAction, timeoutMs?: number): Promise<CompactionStatus> {
    const { cluster, environment } = this.#parts;
    return collectCompaction(action, timeoutMs, { ...environment, ...cluster });
  }

  usage(timeoutMs?: number): Promise<readonly UsageResponse[]> {
    return this.#usage.all(timeoutMs);
  }

  /** The members' releases. This node does not know when the upgrade will be finalised (`finalAtMs`). */
  get upgrade(): UpgradeView {
    const { membership } = this.#parts.cluster;
    const releases = this.clusterConfig.layout.members.map(({ id }): MemberReleaseInfo => {
      const { directoryId, identity, release, since } = membership.nodeInfoOf(id) ?? {};
      return { id, release, since, identity, directoryId };
    });
    return { releases, finalAtMs: undefined };
  }

  updateGauges(): void {
    const { metrics } = this.#parts.environment.telemetry;
    metrics.layoutEpoch.with().set(this.clusterConfig.layout.epoch.number);
    metrics.configVersion.with().set(this.clusterConfig.version);
  }

  /** Resolves when the node has the newest cluster configuration. It has no data directory to verify. */
  startupChecked(): Promise<void> {
    const { configManager } = this.#parts.cluster;
    if (configManager.hasClusterConfig) return Promise.resolve();
    return new Promise((resolve) => {
      configManager.watch(resolve);
    });
  }

  async close(): Promise<void> {
    const { cluster, environment, heartbeats, missedWrites } = this.#parts;
    cluster.sourceCheck.stop();
    await missedWrites.close();
    await heartbeats.close();
    cluster.membership.close();
    await environment.transport.close();
  }
}

/** A unique id for one run of a coordinator-only node. Members track configuration leases by this id. */
export function ephemeralNodeId(id: NodeId, rng: Rng): NodeId {
  return parseNodeId(`${id.slice(0, NAME_LENGTH_MAX)}-${hex(rng.bytes(ID_SUFFIX_BYTES))}`);
}

/** The members' responses to its heartbeats give this node the GC watermarks and the newest configuration version. */
function createHeartbeats(
  options: CoordinatorNodeOptions,
  { clock, clusterConfig, rng }: Environment,
  { configManager, membership, reports, running }: ClusterParts,
  watermarks: PeerWatermarks,
): CoordinatorHeartbeat {
  return new CoordinatorHeartbeat(options, {
    clock,
    clusterConfig,
    membership,
    onHeartbeatResponse: (peer, response) => {
      if (response.wantsReport === true) void reports.sendReport(peer);
      watermarks.onHeartbeatResponse(peer, response);
      const { configVersion } = response;
      // Version 0 means that the member does not report its version yet. This node has no stored configuration to fall
      // back on, so it waits for a real version.
      if (configVersion > 0) configManager.onHeartbeatResponse(peer, configVersion);
    },
    onRecorded: () => {},
    rng,
    running,
  });
}

/**
 * A member persists its timestamp ceiling, so that it never repeats a timestamp under the same actor. This node takes a
 * temporary actor for each run, and so persists nothing.
 */
function openEphemeralTimestamps(
  { clockOffsetMaxMs }: CoordinatorNodeOptions,
  { clock, clusterConfig, rng }: Environment,
  { guards: { checkClock } }: ClusterParts,
): Promise<TimestampCeiling> {
  const actorPrefix = (): string | undefined => temporaryActorPrefix(clusterConfig());
  const actor = createTemporaryActor({ actorPrefix, rng });
  const identity = {
    get actor(): ActorId {
      return actor();
    },
    ceiling: NO_TIMESTAMP,
  };
  const modules = {
    actorPrefix,
    checkClock,
    clock,
    clockOffsetMaxMs,
    rng,
    persist: async () => {},
  };
  return TimestampCeiling.open(identity, modules);
}

/** A member that was replaced, or removed as dead, may come back. The members refuse it, so this node does too. */
function refusalOf(
  { self: id, clock, current }: Environment,
  member: { readonly peer: NodeId; readonly nodeInfo: NodeInfo | undefined },
): string | undefined {
  const clusterConfig = current.get();
  if (clusterConfig.layout.isDead(member.peer)) return refusalOfRemovedPeer(clusterConfig, member);
  const { finalisation, mirrors } = clusterConfig;
  return (
    refusalOfReplacedPeer(clusterConfig, member) ??
    refusalOfPeer({ id, finalisation, mirrors, wallMs: clock.wallMs() }, member)
  );
}

/** What this node tells the member `to` about itself when they connect. */
function nodeInfoOf({ finalisation, layout }: ClusterConfig, to: NodeId): NodeInfo {
  return {
    release: VERSION,
    // When an earlier release last used the data directory. 0 is never: this node has none.
    since: 0,
    // The cluster's id, which it gets when it first finalises a release.
    identity: finalisation?.identity,
    // Whether this node expects that member to store data of the cluster already.
    established: layout.isEstablished(to),
    role: "coordinator",
  };
}
