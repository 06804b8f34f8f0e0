import type { Config } from "../../../core/config/config.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { Layout } from "../../../core/layout/layout.ts";
import type { Member } from "../../../core/layout/member.ts";
import type { FailureDetectorOptions } from "../../../core/membership/failure-detector.ts";
import type { Timer } from "../../../ports/clock.ts";
import { KnownMember, type PeerTableModules } from "./known-member.ts";
import type { WatchedTransport } from "./watched-transport.ts";

export interface PeerConnectionsOptions extends FailureDetectorOptions {
  readonly id: NodeId;
  readonly role: Config["role"];
  readonly requestTimeoutMaxMs: number;
}

/** Decides which peers this node keeps connections to: all members, and those that have only just left. */
export class PeerConnections {
  readonly #options: PeerConnectionsOptions;
  readonly #modules: PeerTableModules;
  readonly #transport: Pick<WatchedTransport, "reach">;
  /** The nodes last passed to the transport: the members, and former ones that are still connected. */
  #targets: readonly Member[];
  /** The layout of the last update. */
  #layout: Layout;
  readonly #disconnectTimers = new Set<Timer>();

  constructor(
    options: PeerConnectionsOptions,
    modules: PeerTableModules,
    transport: Pick<WatchedTransport, "reach">,
  ) {
    this.#options = options;
    this.#modules = modules;
    this.#transport = transport;
    this.#layout = modules.clusterConfig().layout;
    this.#targets = this.#layout.members;
  }

  /**
   * Applies a change of the members. A joining node is connected at once. A node that has left stays connected for
   * `requestTimeoutMaxMs`, because requests in flight may still need it, and because it must learn that it has left.
   *
   * It is disconnected at once if it was declared dead, or when the next rebalance starts to move partitions. A rebalance
   * waits only for the operations of current members (see `EpochDrain`). If n4 has left and this node still acknowledged
   * a write that n4 began under the old layout, that write could land on a replica that has already been copied, and be
   * lost in the handoff.
   *
   * @returns the peers that have joined
   */
  update(): readonly NodeId[] {
    const { clock, clusterConfig } = this.#modules;
    const before = this.#layout;
    this.#layout = clusterConfig().layout;
    const { members, transfer } = this.#layout;
    const ids = new Set(members.map(({ id }) => id));
    // Only the previous layout says whether a node was declared dead: the mark ends with the rebalance that removes it.
    const former = this.#targets.filter(({ id }) => !ids.has(id) && !before.isDead(id));
    const lingering = transfer?.stage === "moving" ? [] : former;
    // Disconnect later: from the nodes that have left, or from all of them if this node has left.
    if (lingering.length > 0 || !this.#needsConnections(members)) {
      const timer = clock.after(this.#options.requestTimeoutMaxMs, () => {
        this.#disconnectTimers.delete(timer);
        this.#disconnectFormerPeers();
      });
      this.#disconnectTimers.add(timer);
    } else {
      // An earlier timer would otherwise disconnect the next node that leaves too soon.
      this.close();
    }
    return this.#connectTo([...members, ...lingering]);
  }

  close(): void {
    for (const timer of this.#disconnectTimers) timer.cancel();
    this.#disconnectTimers.clear();
  }

  #disconnectFormerPeers(): void {
    const { members } = this.#modules.clusterConfig().layout;
    this.#connectTo(this.#needsConnections(members) ? members : []);
  }

  /**
   * False once this node itself has left the cluster. A coordinator-only node is never a member, and always connects.
   */
  #needsConnections(members: readonly Member[]): boolean {
    const { id, role } = this.#options;
    return role === "coordinator" || members.some((member) => member.id === id);
  }

  /**
   * Connects to exactly these nodes, and makes the table of peer states (`modules.members`) match.
   *
   * @returns the peers that are new
   */
  #connectTo(targets: readonly Member[]): readonly NodeId[] {
    const { members: peerStates } = this.#modules;
    this.#targets = targets;
    const peers = new Set(targets.map(({ id }) => id).filter((id) => id !== this.#options.id));
    const added = [...peers].filter((peer) => !peerStates.has(peer));
    for (const peer of added) peerStates.set(peer, new KnownMember(this.#options));
    this.#transport.reach(targets);
    for (const peer of peerStates.keys()) if (!peers.has(peer)) this.#remove(peer);
    return added;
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
