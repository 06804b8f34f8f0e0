import { VERSION } from "../../../core/releases/build.ts";
import type { NodeInfo } from "../../../core/releases/node-info.ts";
import { isAtBaseline } from "../../../core/layout/finalisation.ts";
import type { MemberReleaseInfo } from "../../../core/layout/member-releases.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { NodeId } from "../../../core/ids.ts";
import {
  refusalOfPeer,
  refusalOfRemovedPeer,
  refusalOfReplacedPeer,
} from "../../../core/membership/peer-rejection.ts";
import { directoryIdsOf } from "../../../core/resync/directory-history.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { ConfigManager } from "../config/config-manager.ts";
import type { Resync } from "../resync/resync.ts";
import type { Store } from "../../replica/store/store.ts";
import type { Membership } from "../membership/membership.ts";

/** This node's entry in its own `--peers`, which may differ from the one in the stored configuration, and its `--listen`. */
export type OwnEntry = Pick<NodeInfo, "ownAddress" | "zone" | "listen">;

interface HandshakesModules {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "wallMs">;
  readonly clusterConfig: () => ClusterConfig;
  readonly configManager: Pick<
    ConfigManager,
    "current" | "hasClusterConfig" | "otherClusterDirectoryOf"
  >;
  readonly membership: Pick<Membership, "has" | "nodeInfoOf">;
  readonly resync: Pick<Resync, "consent" | "remembered">;
  readonly store: Pick<Store, "directory">;
  readonly own: OwnEntry;
}

/**
 * A member's side of the peer handshake, above the transport: what it says about itself (`NodeInfo`), and whether it
 * accepts a peer, given what that says. `core/membership/peer-rejection.ts` has the rules.
 */
export class Handshakes {
  readonly #modules: HandshakesModules;

  constructor(modules: HandshakesModules) {
    this.#modules = modules;
  }

  /** What this node tells the peer. `remembered` and `established` describe the peer, as this node knows it. */
  nodeInfoFor(peer: NodeId): NodeInfo {
    const { configManager, store } = this.#modules;
    const { directory } = store;
    return {
      release: VERSION,
      // When an earlier release last used this data directory.
      since: directory.releaseSinceMs,
      // The cluster's identity. It has none until it is finalised.
      identity: configManager.current.finalisation?.identity,
      directoryId: directory.state.directoryId,
      acceptsDataLoss: this.#modules.resync.consent.isSet,
      remembered: this.#remembered(peer),
      // Whether the peer stores data of this cluster, as opposed to being only invited to join.
      established: configManager.current.layout.isEstablished(peer),
      ...this.#modules.own,
    };
  }

  /** Why this node rejects the peer; undefined if it accepts it. */
  refusalOf(peer: NodeId, nodeInfo: NodeInfo | undefined): string | undefined {
    const { clock, configManager, self, store } = this.#modules;
    if (nodeInfo?.role === "coordinator" && !isAtBaseline(configManager.current))
      return `'${peer}' is a coordinator-only node, and the cluster is still starting`;
    const host = {
      id: self,
      finalisation: configManager.current.finalisation,
      mirrors: configManager.current.mirrors,
      directoryId: store.directory.state.directoryId,
      remembered: this.#remembered(peer),
      // Set if the peer's data directory is known to belong to another cluster.
      otherClusterDirectoryId: configManager.otherClusterDirectoryOf(peer),
      since: configManager.hasClusterConfig ? store.directory.releaseSinceMs : undefined,
      wallMs: clock.wallMs(),
    };
    return (
      this.#removalOf(peer, nodeInfo) ??
      refusalOfReplacedPeer(configManager.current, { peer, nodeInfo }) ??
      refusalOfPeer(host, { peer, nodeInfo })
    );
  }

  /**
   * The reason to reject a peer that was removed from the cluster. A member that has just left is exempt while
   * `Membership` still tracks it, so that it stays connected and learns that it has left.
   */
  #removalOf(peer: NodeId, nodeInfo: NodeInfo | undefined): string | undefined {
    const { configManager, membership } = this.#modules;
    const { layout } = configManager.current;
    const isLeaving = membership.has(peer) && !layout.members.some(({ id }) => id === peer);
    return isLeaving ? undefined : refusalOfRemovedPeer(configManager.current, { peer, nodeInfo });
  }

  /** The release that each member runs, as far as this node is connected to it. */
  releases(): readonly MemberReleaseInfo[] {
    const { clusterConfig, membership, self } = this.#modules;
    return clusterConfig().layout.members.map(({ id }) => {
      const nodeInfo = id === self ? this.nodeInfoFor(id) : membership.nodeInfoOf(id);
      const { release, since, identity, directoryId } = nodeInfo ?? {};
      return { id, release, since, identity, directoryId };
    });
  }

  /** The ids of the data directories with which this node has seen the peer. */
  #remembered(peer: NodeId): readonly string[] | undefined {
    const { configManager, resync } = this.#modules;
    // Two nodes that each remember only other directories for the other may conclude that they belong to different
    // clusters, and reject each other. So a node that has lost its configuration reports none: it must be able to
    // connect to any member and adopt that member's configuration.
    const known = configManager.hasClusterConfig ? resync.remembered(peer) : undefined;
    return known && directoryIdsOf(known);
  }
}
