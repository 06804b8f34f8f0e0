import type { Config } from "../../core/config/config.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Layout } from "../../core/layout/layout.ts";
import type { Member } from "../../core/layout/member.ts";
import type { FailureDetectorOptions } from "../../core/membership/failure-detector.ts";
import type { Clock, Timer } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { KnownMember } from "./known-member.ts";
import type { WatchedTransport } from "./watched-transport.ts";

export interface PeerConnectionsOptions extends FailureDetectorOptions {
  readonly id: NodeId;
  readonly role: Config["role"];
  readonly requestTimeoutMaxMs: number;
}

interface PeerConnectionsModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  /** One entry for each peer. Only this class adds and deletes entries. */
  readonly members: Map<NodeId, KnownMember>;
  readonly telemetry: Telemetry;
  readonly transport: Pick<WatchedTransport, "reach">;
}

/** Decides which peers this node keeps connections to: all members, and those that have only just left. */
export class PeerConnections {
  readonly #options: PeerConnectionsOptions;
  readonly #modules: PeerConnectionsModules;
  #targets: readonly Member[];
  /** The layout of the last update. */
  #layout: Layout;
  readonly #disconnectTimers = new Set<Timer>();

  constructor(options: PeerConnectionsOptions, modules: PeerConnectionsModules) {
    this.#options = options;
    this.#modules = modules;
    this.#layout = modules.clusterConfig().layout;
    this.#targets = this.#layout.members;
  }

  /**
   * Applies a change of the members. A joining node is connected at once. A leaving node stays connected for
   * `requestTimeoutMaxMs`, because requests in flight may still need it, and because it must learn that it has left.
   * That ends when partitions move again, and a dead member gets no such time. No transfer waits for their operations
   * (see `EpochDrain`), so this node must not acknowledge them.
   *
   * @returns the peers that have joined
   */
  update(): readonly NodeId[] {
    const { clock, clusterConfig } = this.#modules;
    const before = this.#layout;
    this.#layout = clusterConfig().layout;
    const { members, transfer } = this.#layout;
    const ids = new Set(members.map(({ id }) => id));
    const former = this.#targets.filter(({ id }) => !ids.has(id) && !before.isDead(id));
    const leaving = transfer?.stage === "moving" ? [] : former;
    if (leaving.length > 0 || !this.#needsConnections(members)) {
      const timer = clock.after(this.#options.requestTimeoutMaxMs, () => {
        this.#disconnectTimers.delete(timer);
        this.#disconnectFormerPeers();
      });
      this.#disconnectTimers.add(timer);
    }
    return this.#connectTo([...members, ...leaving]);
  }

  close(): void {
    for (const timer of this.#disconnectTimers) timer.cancel();
  }

  #disconnectFormerPeers(): void {
    const { members } = this.#modules.clusterConfig().layout;
    this.#connectTo(this.#needsConnections(members) ? members : []);
  }

  /** False once this node itself has left the cluster. */
  #needsConnections(members: readonly Member[]): boolean {
    const { id, role } = this.#options;
    return role === "coordinator" || members.some((member) => member.id === id);
  }

  /** @returns the peers that are new */
  #connectTo(targets: readonly Member[]): readonly NodeId[] {
    const { members, transport } = this.#modules;
    this.#targets = targets;
    const peers = new Set(targets.map(({ id }) => id).filter((id) => id !== this.#options.id));
    const joining = [...peers].filter((peer) => !members.has(peer));
    for (const peer of joining) members.set(peer, new KnownMember(this.#options));
    transport.reach(targets);
    for (const peer of members.keys()) if (!peers.has(peer)) this.#remove(peer);
    return joining;
  }

  #remove(peer: NodeId): void {
    this.#modules.members.delete(peer);
    const { metrics } = this.#modules.telemetry;
    const gauges = [
      metrics.clockOffset,
      metrics.hints,
      metrics.peerConnected,
      metrics.peerInflight,
      metrics.peerQueued,
      metrics.peerRoundTrip,
      metrics.peerSuspect,
    ];
    // The last values of a former peer must not trigger an alert.
    for (const gauge of gauges) gauge.with(peer).set(Number.NaN);
  }
}
