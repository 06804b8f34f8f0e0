import type { Address } from "../../../core/address.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { Voter } from "../../../core/layout/voters.ts";
import type { Liveness } from "../../../core/membership/liveness.ts";
import { isSameStatus, type HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import { VERSION } from "../../../core/releases/build.ts";
import type { NodeInfo } from "../../../core/releases/node-info.ts";
import type { BacklogModules, ClusterModules } from "../../../ports/base-modules.ts";
import type { MemberView } from "../../../ports/node-view.ts";
import type { Purpose } from "../../../ports/replicas.ts";
import type { Transport } from "../../../ports/transport.ts";
import { ConfigLease } from "./config-lease.ts";
import { ClockGuard } from "./clock-guard.ts";
import { ConfigurationPropagation } from "./configuration-propagation.ts";
import type { Coordinators } from "./coordinators.ts";
import { LivenessMonitor, type LivenessMonitorOptions } from "./liveness-monitor.ts";
import { KnownMember, type ReceivedHeartbeat } from "./known-member.ts";
import { PeerConnections, type PeerConnectionsOptions } from "./peer-connections.ts";
import { PeerRanking } from "./peer-ranking.ts";
import { IsolationGuard } from "./isolation-guard.ts";
import { WatchedTransport } from "./watched-transport.ts";

export interface MembershipOptions extends LivenessMonitorOptions, PeerConnectionsOptions {
  /** The limit on requests in flight to a peer that is unresponsive. */
  readonly peerSuspectInFlightMax: number;
  readonly clockOffsetMaxMs: number;
  /** In a worker process: the member that started it. */
  readonly ownMember?: NodeId | undefined;
}

interface MembershipModules extends ClusterModules, BacklogModules {
  /** The identity with which this node votes on the cluster configuration. */
  readonly voter: () => Voter;
  readonly transport: Transport;
  /** The coordinator-only nodes that are connected to this member; undefined on a coordinator-only node. */
  readonly coordinators?: Pick<Coordinators, "areLagging" | "onConfig"> | undefined;
}

/**
 * What this node knows about its peers. It keeps one `KnownMember` per peer, updates it from heartbeats, and leaves
 * the decisions to these parts:
 *
 * - {@link PeerConnections}: which peers to stay connected to
 * - {@link LivenessMonitor}: which peers are alive
 * - {@link PeerRanking}: which replica to query first
 * - {@link ConfigurationPropagation}: whether the current cluster configuration is in effect everywhere
 * - {@link ConfigLease}, {@link ClockGuard} and {@link IsolationGuard}: whether this node itself is fit to coordinate
 */
export class Membership {
  readonly configLease: ConfigLease;
  readonly clockGuard: ClockGuard;
  readonly isolationGuard: IsolationGuard;
  readonly propagation: ConfigurationPropagation;
  /** All requests to peers must use this transport, because the failure detector depends on seeing them. */
  readonly transport: WatchedTransport;
  /** Set by `IdleMode` while this node has long sent nothing but heartbeats, which are then sent less often. */
  isIdle = false;
  readonly #self: NodeId;
  readonly #modules: MembershipModules;
  readonly #members: Map<NodeId, KnownMember>;
  readonly #connections: PeerConnections;
  readonly #monitor: LivenessMonitor;
  readonly #ranking: PeerRanking;

  constructor(options: MembershipOptions, modules: MembershipModules) {
    const { clock, coordinators, clusterConfig, telemetry, voter } = modules;
    const self = options.id;
    const peers = clusterConfig().layout.others(self);
    const members = new Map(peers.map((peer) => [peer, new KnownMember(options)]));
    const shared = { self, clock, clusterConfig, members, telemetry };
    const transport = new WatchedTransport(options, shared, modules.transport);
    const monitor = new LivenessMonitor(options, {
      ...shared,
      backlog: modules.backlog,
      isIdle: () => this.isIdle,
      onChecked: (pausedMs) => this.#checkSelf(pausedMs),
      transport,
    });
    const monitored = { ...shared, monitor };
    this.#self = self;
    this.#modules = modules;
    this.#members = members;
    this.#monitor = monitor;
    this.transport = transport;
    this.#connections = new PeerConnections(options, shared, transport);
    this.#ranking = new PeerRanking(options, monitored);
    this.configLease = new ConfigLease(monitored, voter);
    this.propagation = new ConfigurationPropagation({
      ...monitored,
      coordinators,
      lease: this.configLease,
    });
    this.clockGuard = new ClockGuard(options, monitored);
    this.isolationGuard = new IsolationGuard(options, monitored);
  }

  start(): void {
    this.#monitor.start();
  }

  close(): void {
    this.#connections.close();
    this.#monitor.close();
  }

  /**
   * Called when the cluster configuration has changed.
   * @returns the peers that have joined
   */
  onConfig(): readonly NodeId[] {
    this.configLease.onConfig();
    this.#modules.coordinators?.onConfig();
    return this.#connections.update();
  }

  /** Called when a new connection to the peer has been established. */
  onConnected(peer: NodeId): void {
    const member = this.#members.get(peer);
    if (member === undefined) return;
    member.connected(this.#modules.clock.now());
    member.listen = this.nodeInfoOf(peer)?.listen;
  }

  recordInboundHeartbeat(peer: NodeId): void {
    this.#members.get(peer)?.recordRequest();
  }

  recordResponse(peer: NodeId, received: ReceivedHeartbeat): void {
    this.#members.get(peer)?.recordResponse(received, this.#modules.clusterConfig().version);
    // "In effect" means that no node uses an earlier configuration any more.
    if (received.response.isConfigInEffect === true)
      this.propagation.recordInEffect(received.response.configVersion);
  }

  /**
   * Whether evaluating this response can wait: it repeats the peer's previous one, and this node has a lease and a safe
   * clock, so no request is waiting for a heartbeat. Call this before `recordResponse`.
   */
  isRoutine(peer: NodeId, response: HeartbeatResponse): boolean {
    const before = this.#monitor.lastResponse(peer);
    const canServe = this.configLease.holds && this.clockGuard.problem === undefined;
    return canServe && before !== undefined && isSameStatus(before, response);
  }

  /** Derives the configuration lease and the clock check from the recorded responses. */
  evaluate(): void {
    this.configLease.renew();
    // Requests use the cached result of this check, unless the clock has jumped.
    this.clockGuard.evaluate();
  }

  /** Called when the peer has announced its shutdown. Other replicas are preferred from then on. */
  onPeerStopping(peer: NodeId): void {
    const member = this.#members.get(peer);
    if (member !== undefined) member.isStopping = true;
  }

  /** The other members, to which this node keeps connections. */
  get peers(): readonly NodeId[] {
    return [...this.#members.keys()];
  }

  has(peer: NodeId): boolean {
    return this.#members.has(peer);
  }

  /** At least half of the other members report that this node has been removed. */
  get isRemoved(): boolean {
    return this.isolationGuard.isRemoved;
  }

  /** The longest time for which a request can currently be pending before its peer is suspected. */
  get suspectAfterMsMax(): number {
    return Math.max(0, ...[...this.#members.values()].map((one) => one.detector.suspectAfterMsMax));
  }

  /** Compares the peer's {@link Liveness} with a level. Each level includes those before it. */
  isAtLeast(peer: NodeId, level: Liveness): boolean {
    return this.#monitor.isAtLeast(peer, level);
  }

  /** See `Replicas.whileSuspect`. */
  whileSuspect(peer: NodeId, onCheck: () => void): () => void {
    const subscribers = this.#members.get(peer)?.subscribers;
    if (subscribers === undefined) return () => {};
    const id = subscribers.add(onCheck);
    return () => subscribers.take(id);
  }

  isCongested(peer: NodeId): boolean {
    return this.#members.get(peer)?.isCongested === true;
  }

  isDistant(peer: NodeId): boolean {
    return this.#members.get(peer)?.isDistant === true;
  }

  wasSilentSince(peer: NodeId, since: number): boolean {
    return (this.#members.get(peer)?.silentAt ?? -Infinity) >= since;
  }

  stalledMsSince(since: number): number {
    return this.#monitor.stalledMsSince(since);
  }

  /** See `Replicas.witnessesSilence`. */
  witnessesSilence(witness: NodeId, suspect: NodeId): boolean {
    const since = this.#members.get(suspect)?.detector.silentSince;
    if (since === undefined) return false;
    if (witness === this.#self) return true;
    return this.#members.get(witness)?.wasQuickDuring(since, this.#modules.clock.now()) === true;
  }

  /** The peer's latest heartbeat response; undefined while the peer is unresponsive. */
  responseOf(peer: NodeId): HeartbeatResponse | undefined {
    return this.#monitor.lastResponse(peer);
  }

  /** The peer responds promptly and reports that it is in sync. */
  isInSync(peer: NodeId): boolean {
    const now = this.#modules.clock.now();
    return this.isAtLeast(peer, "prompt") && this.#members.get(peer)?.isInSync(now) === true;
  }

  /** The peer with the lowest cost is queried first. */
  cost(peer: NodeId, purpose: Purpose): number {
    return this.#ranking.cost(peer, purpose);
  }

  /** Whether a write can be forwarded to the peer, for it to generate the new version. */
  canSequence(peer: NodeId): boolean {
    return this.#ranking.acceptsForwardedWrites(peer);
  }

  /** The smoothed round-trip time; undefined until the peer has responded to a heartbeat on the current connection. */
  roundTripMs(peer: NodeId): number | undefined {
    return this.#members.get(peer)?.roundTripMs;
  }

  /** Translates an instant of this node's monotonic clock to the peer's, erring on the early side. */
  toPeerClock(peer: NodeId, instant: number): number | undefined {
    return this.#members.get(peer)?.readingBefore(instant);
  }

  /** Like {@link toPeerClock}, but also for a future instant. It may err either way, by a heartbeat's round trip. */
  estimatePeerClock(peer: NodeId, instant: number): number | undefined {
    const offsetMs = this.#members.get(peer)?.monotonicOffsetMs;
    return offsetMs === undefined ? undefined : instant + offsetMs;
  }

  /** What the peer reported about itself in the handshake. */
  nodeInfoOf(peer: NodeId): NodeInfo | undefined {
    return this.transport.nodeInfoOf(peer);
  }

  /** The address at which this node is connected to the peer; undefined if it is not connected. */
  addressOf(peer: NodeId): Address | undefined {
    const state = this.transport.peerState(peer);
    return state.kind === "connected" ? state.address : undefined;
  }

  /** What operators see of a member, which may be this node. */
  view(node: NodeId): MemberView {
    return {
      state: this.#monitor.stateOf(node),
      release: this.#releaseOf(node),
      clockOffset: this.clockGuard.offset(node),
      listen: this.#members.get(node)?.listen,
    };
  }

  #releaseOf(node: NodeId): string | undefined {
    if (node === this.#self) return VERSION;
    if (!this.isAtLeast(node, "connected")) return undefined;
    return this.nodeInfoOf(node)?.release;
  }

  /** After each check of the peers: is this node's clock wrong, or is this node partitioned from the others? */
  #checkSelf(pausedMs: number): void {
    const { clockOffset } = this.#modules.telemetry.metrics;
    for (const peer of this.#members.keys()) {
      const offsetMs = this.clockGuard.offset(peer)?.offsetMs;
      if (offsetMs !== undefined) clockOffset.with(peer).set(offsetMs / 1_000);
    }
    this.clockGuard.evaluate();
    this.isolationGuard.evaluate(pausedMs);
  }
}
