import type { ClusterStatus } from "../../../client/calls/cluster-status.ts";

/** What a node did in one interval. */
export interface TrafficSample {
  /** How many reads took how long: one count for each bound, and one for all that were slower. */
  readonly reads: readonly number[];
  readonly writes: readonly number[];
  /** Requests that were answered with an error of the node or the cluster, not of the client. */
  readonly failed: number;
}

export interface Traffic {
  readonly intervalMs: number;
  /** When the newest sample ended, in milliseconds since 1970. */
  readonly endedAtMs: number;
  /** Upper bounds of the counts in each sample. */
  readonly boundsMs: readonly number[];
  /** The oldest first. */
  readonly samples: readonly TrafficSample[];
}

/** One node, as `GET /v1/nodes` tells it. */
export interface NodeReport {
  readonly node: string;
  readonly state: "ready" | "not-ready" | "unreachable";
  /** Why it is not ready, or not reached. */
  readonly reason: string | null;
  readonly status: ClusterStatus | null;
  readonly traffic: Traffic | null;
}

/** For a node of which the one that was asked says nothing. */
export function unheard(node: string): NodeReport {
  return { node, state: "unreachable", reason: null, status: null, traffic: null };
}

/** What `kv dev` can do with its nodes: it started their processes. */
export interface DevNode {
  readonly node: string;
  readonly url: string;
  readonly state: "running" | "paused" | "ended";
}

export interface Nodes {
  /** The node that answered. */
  readonly node: string;
  readonly nodes: readonly NodeReport[];
  /** Null unless `kv dev` runs these nodes. */
  readonly dev: readonly DevNode[] | null;
}
