import type { NodeId } from "../../../core/ids.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { ConfigLease } from "./config-lease.ts";
import type { Coordinators } from "./coordinators.ts";
import type { MonitoredModules } from "./liveness-monitor.ts";

interface ConfigurationPropagationModules extends MonitoredModules {
  /** undefined on a coordinator-only node. */
  readonly coordinators: Pick<Coordinators, "areLagging"> | undefined;
  readonly lease: Pick<ConfigLease, "haveOlderLeasesExpired">;
}

/**
 * Tracks how far the current cluster configuration has propagated. A version is in effect once no node can coordinate
 * with an older one: either all nodes have it, or a majority has had it so long that the configuration leases of the
 * others have expired.
 *
 * A configuration lease lets a node coordinate for a few seconds after a majority has confirmed, in heartbeat
 * responses, that there is no newer version.
 */
export class ConfigurationPropagation {
  readonly #modules: ConfigurationPropagationModules;
  readonly #openedAt: Instant;
  #versionInEffect = 0;

  constructor(modules: ConfigurationPropagationModules) {
    this.#modules = modules;
    this.#openedAt = modules.clock.now();
  }

  /**
   * Checks whether the current version is in effect, and records it if so. The evidence can disappear again, for
   * example when a peer restarts, but the version stays in effect.
   */
  checkInEffect(): boolean {
    const { clusterConfig, lease } = this.#modules;
    const { version, voters } = clusterConfig();
    // Until the configuration lists voters there are no configuration leases, so every member must confirm the version
    // each time.
    if (voters === undefined) return this.#areAllMembersUpToDate();
    if (
      version > this.#versionInEffect &&
      (this.#hasReachedAllNodes() || lease.haveOlderLeasesExpired)
    ) {
      this.recordInEffect(version);
    }
    return version <= this.#versionInEffect;
  }

  /** Records that this node or a peer has found the version to be in effect. */
  recordInEffect(version: number): void {
    this.#versionInEffect = Math.max(this.#versionInEffect, version);
  }

  /** A coordinator-only node may still hold a lease on an earlier configuration that this node confirmed. */
  get areCoordinatorsLagging(): boolean {
    return this.#modules.coordinators?.areLagging === true;
  }

  /** No rebalance is in progress, and all other members are responsive and know that. */
  get isSteady(): boolean {
    return (
      this.#modules.clusterConfig().layout.transfer === undefined && this.#areAllMembersUpToDate()
    );
  }

  /** Records that this node has reported its version to the peer, which extends the peer's configuration lease. */
  recordLeaseGrant(peer: NodeId): void {
    const member = this.#modules.members.get(peer);
    if (member !== undefined) member.leaseGrantedAt = this.#modules.clock.now();
  }

  /**
   * For each peer: how long ago this node last extended its lease on the previous configuration. The proposer of a
   * change collects these from the voters, and computes when those leases have expired.
   */
  previousLeaseAgesMs(): Readonly<Record<string, number>> {
    const now = this.#modules.clock.now();
    // Grants from before this node's start are not recorded, so the start stands in for them.
    const ages = [...this.#modules.members].map(
      ([peer, { previousLeaseGrantedAt = this.#openedAt }]) => [peer, now - previousLeaseGrantedAt],
    );
    return Object.fromEntries(ages);
  }

  /** Every member has reported the current version, and none of them knows a coordinator-only node that lags behind. */
  #hasReachedAllNodes(): boolean {
    const { clusterConfig, members, self } = this.#modules;
    const { layout, version } = clusterConfig();
    const hasVersion = (peer: NodeId): boolean => {
      const { configVersion = 0, lagging } = members.get(peer)?.response ?? {};
      return configVersion >= version && lagging !== true;
    };
    return layout.others(self).every(hasVersion) && !this.areCoordinatorsLagging;
  }

  /** Every other member is responsive and has the current version or a newer one. */
  #areAllMembersUpToDate(): boolean {
    const { monitor, clusterConfig, self } = this.#modules;
    const { layout, version } = clusterConfig();
    return layout.others(self).every((peer) => {
      const response = monitor.lastResponse(peer);
      return response !== undefined && response.configVersion >= version;
    });
  }
}
