import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { Clock } from "../ports/clock.ts";
import type { Sequencer } from "../ports/sequencer.ts";
import type { PeerHandler } from "../ports/peer-handler.ts";
import type { Rng } from "../ports/rng.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { Transport } from "../ports/transport.ts";
import type { Ballots } from "./cluster-config/ballots.ts";
import type { ConfigChanges } from "./cluster-config/config-changes.ts";
import { ConfigServer } from "./cluster-config/config-server.ts";
import type { ConfigManager } from "./cluster-config/config-manager.ts";
import type { Ownership } from "./ownership.ts";
import type { Coordinators } from "./membership/coordinators.ts";
import { FutureTimestamps } from "./membership/future-timestamps.ts";
import { Heartbeats } from "./membership/heartbeats.ts";
import type { Handshakes } from "./peers/handshakes.ts";
import type { Membership } from "./membership/membership.ts";
import type { IdleModeOptions } from "./membership/idle-mode.ts";
import type { Store } from "./store/store.ts";
import type { Maintenance } from "./maintenance.ts";
import { PeerServer } from "./peers/peer-server.ts";
import type { Reports } from "./peers/reports.ts";
import type { UsageReports } from "./usage/usage-reports.ts";
import type { QuotaCounter } from "./usage/quota-counter.ts";
import type { PauseMember } from "./pause/pause-member.ts";
import type { MirrorMember } from "./mirror/mirror-member.ts";

export interface PeeringOptions extends IdleModeOptions {
  readonly clockOffsetMaxMs: number;
}

interface PeeringModules {
  readonly ballots: Ballots;
  readonly changes: ConfigChanges;
  readonly clock: Clock;
  readonly coordinators: Coordinators;
  readonly clusterConfig: () => ClusterConfig;
  readonly configManager: ConfigManager;
  readonly ownership: Ownership;
  readonly handshakes: Handshakes;
  readonly membership: Membership;
  readonly mirrorMember: Pick<MirrorMember, "respond">;
  readonly pauseMember: Pick<PauseMember, "respond">;
  readonly sequencer: Sequencer;
  readonly replica: PeerHandler;
  readonly reports: Reports;
  readonly quotaCounter: Pick<QuotaCounter, "respond">;
  readonly usage: Pick<UsageReports, "respond">;
  readonly rng: Rng;
  readonly store: Store;
  readonly telemetry: Telemetry;
  readonly transport: Transport;
  readonly maintenance: Maintenance;
}

/** Connects this member to its peers: serves their requests and exchanges heartbeats with them. */
export class Peering {
  readonly #modules: PeeringModules;
  readonly #heartbeats: Heartbeats;
  readonly #server: PeerServer;

  constructor(options: PeeringOptions, modules: PeeringModules) {
    const { ballots, changes, clock, coordinators, clusterConfig, configManager, ownership } =
      modules;
    const { membership, replica, reports, sequencer, store, telemetry, maintenance } = modules;
    const { tombstoneGc, resync } = ownership;
    this.#modules = modules;
    coordinators.isDirectoryCurrent = () => resync.hasWaitedForPeers && resync.isFullyInSync;
    this.#heartbeats = this.#createHeartbeats(options);
    const configServer = new ConfigServer({ ballots, changes, configManager, store });
    this.#server = new PeerServer({
      clock,
      clusterConfig,
      replica,
      sequencer,
      telemetry,
      onHeartbeat: (heartbeat) => this.#heartbeats.respond(heartbeat),
      onCoordinatorHeartbeat: (heartbeat) => {
        const wantsReport = reports.wants(heartbeat.from);
        const report = { ...this.#heartbeats.ownState(), wantsReport };
        const mayReportVersion =
          (report.configVersion > 0 || heartbeat.isLeaving) &&
          coordinators.recordRequest(heartbeat);
        return mayReportVersion ? report : { ...report, configVersion: 0 };
      },
      onMissed: (missed) => {
        for (const key of missed.keys) maintenance.missed(missed.replica, key);
      },
      onReport: () => reports.own(),
      onConvergence: (action) => modules.maintenance.convergence.respond(action),
      onGc: (action) => maintenance.respondToGc(action),
      onSizes: (bucket) => modules.quotaCounter.respond(bucket),
      onMirror: (json) => modules.mirrorMember.respond(json),
      onPause: (json) => modules.pauseMember.respond(json),
      onPurge: () => maintenance.purger.respond(),
      onUsage: () => modules.usage.respond(),
      onPeerReport: (report) => reports.receive(report),
      isVouchedFor: () => resync.hasMajorityOfReports,
      highestWatermark: (mode) => tombstoneGc.highestWatermarkFor(mode),
      onConfig: (query, deadline) => configServer.respond(query, deadline),
      onScan: (scan, deadline) => resync.scan(scan, deadline),
      onTree: (request) => maintenance.treeExchange.respond(request),
      futureTimestamps: new FutureTimestamps(options, { clock, telemetry }),
    });
    configManager.watch(() => {
      for (const peer of membership.follow()) this.#heartbeats.beat(peer);
      ownership.onConfig();
      // The only member of a cluster receives no heartbeats that would trigger this.
      maintenance.enrolment.wake();
    });
  }

  #createHeartbeats(options: PeeringOptions): Heartbeats {
    const { clock, coordinators, clusterConfig, configManager, ownership } = this.#modules;
    const { membership, rng, store, telemetry, maintenance } = this.#modules;
    const { tombstoneGc, resync } = ownership;
    return new Heartbeats(options, {
      clock,
      clusterConfig,
      membership,
      rng,
      telemetry,
      report: () => ({
        directory: store.directory.state,
        configVersion: this.#mayReportVersion ? configManager.announcedVersion : 0,
        resynchronising: !resync.isFullyInSync,
        readOnly: store.space.readOnly,
        transferring: ownership.isTransferring,
        listening: !this.#mayReportVersion && configManager.announcedVersion > 0,
        counts: clusterConfig().voters !== undefined && membership.propagation.checkInEffect(),
        lagging: coordinators.areLagging,
        claims: clusterConfig().voters !== undefined && store.directory.claims,
        watermark: tombstoneGc.state,
        drain: ownership.epochDrain.report,
      }),
      remembered: (peer) => resync.remembered(peer),
      onHeartbeatResponse: (peer, response) => {
        ownership.onHeartbeatResponse(peer, response);
        if (response.listening !== true)
          configManager.onHeartbeatResponse(peer, response.configVersion);
      },
      onRecorded: () => {
        ownership.wake();
        maintenance.transfers.wake();
        maintenance.enrolment.wake();
        maintenance.changeRecovery.wake();
      },
      onHeartbeatRequest: (heartbeat) => {
        resync.onHeartbeatRequest(heartbeat);
        if (resync.view?.cause === "lost") coordinators.onDataLoss();
      },
    });
  }

  /**
   * Whether this node may report its configuration version. With majority voting, peers' leases depend on that report,
   * so it is withheld until peers have had time to detect that this node has lost data.
   */
  get #mayReportVersion(): boolean {
    const { clusterConfig, ownership, store } = this.#modules;
    if (clusterConfig().voters === undefined) return true;
    return ownership.resync.hasWaitedForPeers && !store.directory.isAwaitingNewId;
  }

  /** Starts accepting peer connections. Requests arrive from then on, so all other parts must already exist. */
  open(): Promise<void> {
    const { clusterConfig, configManager, handshakes, membership, transport, maintenance } =
      this.#modules;
    return transport.open({
      handler: (payload, response, requester) => this.#server.handle(payload, response, requester),
      layout: () => clusterConfig().layout,
      nodeInfo: (peer) => handshakes.nodeInfoFor(peer),
      refusalOfPeer: (peer, reported) => handshakes.refusalOf(peer, reported),
      onLaterEpoch: () => configManager.onLaterEpoch(),
      onConnected: (peer) => {
        membership.connected(peer);
        this.#heartbeats.beat(peer);
        maintenance.treeExchange.onMissed();
        maintenance.scrub.requestPass();
      },
    });
  }

  start(): void {
    this.#heartbeats.start();
    this.#modules.membership.start();
  }

  /** Asks peers to stop forwarding writes to this node. Resolves when they know, or on timeout. */
  announceStop(): Promise<void> {
    return this.#heartbeats.announceStop();
  }

  /** Responses that are already complete are still sent. */
  async close(): Promise<void> {
    this.#heartbeats.close();
    this.#modules.membership.close();
    await this.#modules.transport.close();
    await this.#modules.coordinators.close();
  }
}
