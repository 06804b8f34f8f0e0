import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import {
  blockerOf,
  participants,
  type AwaitedMember,
  type MemberReport,
} from "../../../core/plans/blockers.ts";
import type { ConfigManager } from "../../cluster/config/config-manager.ts";
import type { ConfigurationPropagation } from "../../cluster/membership/configuration-propagation.ts";
import type { Membership } from "../../cluster/membership/membership.ts";

interface StageModules {
  readonly self: NodeId;
  readonly configManager: Pick<ConfigManager, "current" | "isBehind">;
  readonly ownership: {
    readonly isTransferring: boolean;
    readonly resync: { readonly isFullyInSync: boolean };
  };
  readonly membership: Pick<Membership, "responseOf"> & {
    readonly propagation: Pick<ConfigurationPropagation, "checkInEffect">;
  };
}

/**
 * Tells whether the current stage of a rebalance is finished, from the heartbeat responses of the members that join or
 * gain partitions. `Transfers` then starts the next stage, and status reports show which members are awaited.
 */
export class Stage {
  readonly #modules: StageModules;
  #cached:
    | { readonly clusterConfig: ClusterConfig; readonly participants: readonly NodeId[] }
    | undefined;

  constructor(modules: StageModules) {
    this.#modules = modules;
  }

  /** The members that the stage is waiting for; empty if no rebalance is in progress. */
  get awaited(): readonly AwaitedMember[] {
    const clusterConfig = this.#modules.configManager.current;
    if (clusterConfig.layout.transfer === undefined) return [];
    return this.#participants(clusterConfig).flatMap((node) => {
      const why = blockerOf(clusterConfig, this.#reportOf(node));
      return why === undefined ? [] : [{ node, why }];
    });
  }

  /** Whether every member has done its part, and the current cluster configuration is in effect. */
  checkDone(): boolean {
    const { configManager, membership } = this.#modules;
    return (
      !configManager.isBehind && membership.propagation.checkInEffect() && this.awaited.length === 0
    );
  }

  #reportOf(node: NodeId): MemberReport | undefined {
    const { configManager, ownership, membership, self } = this.#modules;
    if (node !== self) return membership.responseOf(node);
    return {
      configVersion: configManager.current.version,
      resynchronising: !ownership.resync.isFullyInSync,
      transferring: ownership.isTransferring,
    };
  }

  /** Cached per configuration, because it examines every partition. */
  #participants(clusterConfig: ClusterConfig): readonly NodeId[] {
    if (this.#cached?.clusterConfig !== clusterConfig) {
      this.#cached = { clusterConfig, participants: participants(clusterConfig) };
    }
    return this.#cached.participants;
  }
}
