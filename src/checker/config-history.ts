import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { ConfigChange } from "../core/layout/config-change.ts";

/** A cluster document that a node went by, from this instant on. */
export interface SeenConfig {
  readonly node: string;
  readonly at: number;
  readonly document: ClusterConfig;
}

/** One attempt to change the document, as whoever asked for it saw it. */
export interface RequestedChange {
  readonly change: ConfigChange;
  readonly call: number;
  /** As of a client's operation: an attempt in doubt may take effect at any time, or never. */
  readonly outcome: "ok" | "not-applied" | "unknown";
  /** In the answer, if the outcome is ok: the document with the change. */
  readonly document: ClusterConfig | undefined;
}

/** What became of the cluster document in a run. */
export interface ConfigHistory {
  /** In the order of their instants. */
  readonly seen: readonly SeenConfig[];
  readonly asked: readonly RequestedChange[];
  /** What each member goes by in the end, when nothing is broken any more. */
  readonly last: readonly SeenConfig[];
}
