import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ConfigChange } from "../../core/layout/config-change.ts";

/** A cluster configuration that a node used from time `at` on. */
export interface SeenConfig {
  readonly node: string;
  readonly at: number;
  readonly clusterConfig: ClusterConfig;
}

/** One attempt to change the cluster configuration, as its caller saw it. */
export interface RequestedChange {
  readonly change: ConfigChange;
  readonly call: number;
  /** As for a client operation: an `unknown` attempt may take effect at any time, or never. */
  readonly outcome: "ok" | "not-applied" | "unknown";
  /** If the outcome is ok: the configuration in the response, which contains the change. */
  readonly clusterConfig: ClusterConfig | undefined;
}

export interface ConfigHistory {
  /** Sorted by time. */
  readonly seen: readonly SeenConfig[];
  readonly requests: readonly RequestedChange[];
  /** The configuration that each member uses at the end, after all faults were healed. */
  readonly last: readonly SeenConfig[];
}
