import type { NodeId } from "../../../core/ids.ts";
import { isAtLeast } from "../../../core/membership/liveness.ts";
import type { Purpose } from "../../../ports/replicas.ts";
import type { MonitoredModules } from "./liveness-monitor.ts";

/** The peer with the lowest cost is queried first. */
const COST = {
  /** A worker process prefers the member that started it, as a member prefers its local replica. */
  ownMember: -1,
  healthy: 0,
  distantOrRebalancing: 1,
  slow: 2,
  unresponsive: 3,
  likelyToRefuse: 4,
  unreachable: 5,
} as const;

/** A peer is distant if its round trip exceeds the fastest peer's by this factor, and also by `DISTANT_MS_MIN`. */
const DISTANT_FACTOR = 4;
/** A smaller difference in round-trip time is not noticed by clients, and should not change the order. */
const DISTANT_MS_MIN = 20;

/**
 * Decides in which order a coordinator queries the replicas of a key, from each peer's liveness and its latest heartbeat
 * response. A read needs only R of the N replicas, so it starts with those that are likely to respond first.
 */
export class PeerRanking {
  readonly #modules: MonitoredModules;
  /** Set only in a worker process: the member that started it, on the same machine. */
  readonly #ownMember: NodeId | undefined;

  constructor(
    { ownMember }: { readonly ownMember?: NodeId | undefined },
    modules: MonitoredModules,
  ) {
    this.#ownMember = ownMember;
    this.#modules = modules;
  }

  cost(peer: NodeId, purpose: Purpose): number {
    const liveness = this.#modules.monitor.liveness(peer);
    // Until heartbeats have gone both ways ("met"), the peer's responses do not count towards a quorum.
    if (!isAtLeast(liveness, "met")) return COST.unreachable;
    const { response, isStopping } = this.#modules.members.get(peer) ?? {};
    if (isStopping === true || response?.resynchronising === true) return COST.likelyToRefuse;
    if (purpose === "forward" && !this.acceptsForwardedWrites(peer)) return COST.likelyToRefuse;
    // A "late" peer still responds. One that is only "met" has gone silent.
    if (liveness !== "prompt") return liveness === "late" ? COST.slow : COST.unresponsive;
    // A peer that is still copying partitions may need a read repair first.
    const isSecondChoice = this.#isDistant(peer) || response?.transferring === true;
    if (isSecondChoice) return COST.distantOrRebalancing;
    return peer === this.#ownMember ? COST.ownMember : COST.healthy;
  }

  /** By its own report, the peer has the disk space to store a new version, and is not shutting down. */
  acceptsForwardedWrites(peer: NodeId): boolean {
    const { response, isStopping } = this.#modules.members.get(peer) ?? {};
    return isStopping !== true && response?.readOnly !== true;
  }

  #isDistant(peer: NodeId): boolean {
    const { members } = this.#modules;
    const peerMs = members.get(peer)?.roundTripMs;
    if (peerMs === undefined) return false;
    let fastestMs = peerMs;
    for (const { roundTripMs } of members.values()) {
      if (roundTripMs !== undefined && roundTripMs < fastestMs) fastestMs = roundTripMs;
    }
    return peerMs > DISTANT_FACTOR * fastestMs && peerMs > fastestMs + DISTANT_MS_MIN;
  }
}
