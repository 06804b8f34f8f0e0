import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { Backlog } from "../core/limits/backlog.ts";
import type { Clock } from "./clock.ts";
import type { Telemetry } from "./telemetry.ts";

// A part of a node receives its dependencies as one object, its modules. These are the ones that most parts need, so
// that a part's own interface lists only what is particular to it.

export interface BaseModules {
  readonly clock: Clock;
  readonly telemetry: Telemetry;
}

export interface BacklogModules {
  /** Undefined if the node has no admission control. */
  readonly backlog?: Backlog | undefined;
}

/** For a part that depends on the buckets, members or layout. */
export interface ClusterModules extends BaseModules {
  /** The configuration that this node has now. It may have changed after any `await`. */
  readonly clusterConfig: () => ClusterConfig;
}
