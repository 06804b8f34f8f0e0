import type { ClusterStatus } from "../../../client/calls/cluster-status.ts";
import type { User } from "../../../core/access/users.ts";
import type { DevNetwork } from "../../../core/membership/dev-network.ts";
import type { ProcessView } from "../../../ports/node-view.ts";
import type { Traffic } from "../../../ports/debug.ts";
import type { DevNodeView } from "../../../ports/dev-nodes.ts";

/** One node in the response of `GET /v1/nodes`. */
export interface NodeReport {
  readonly node: string;
  readonly state: "ready" | "not-ready" | "unreachable";
  /** Why the node is not ready or is unreachable. */
  readonly reason: string | null;
  readonly status: ClusterStatus | null;
  readonly traffic: Traffic | null;
  /** Absent if the node is unreachable. */
  readonly process?: ProcessView;
}

export function unreachableReport(node: string): NodeReport {
  return { node, state: "unreachable", reason: null, status: null, traffic: null };
}

export interface Nodes {
  /** The node that served the request. */
  readonly node: string;
  /** Absent if the node has no users. */
  readonly user?: Pick<User, "name" | "role" | "grants" | "requestsPerSecond">;
  readonly nodes: readonly NodeReport[];
  /** Null unless `kv dev` runs these nodes. */
  readonly dev: readonly DevNodeView[] | null;
  /** Absent unless `kv dev` runs these nodes. */
  readonly devNetwork?: DevNetwork;
}

/**
 * Copies the serving node's bucket list into every report. All nodes have the same buckets, possibly thousands, so the
 * response lists them once.
 */
export function withCommonBuckets(response: Nodes): Nodes {
  const own = response.nodes.find(({ node }) => node === response.node)?.status;
  if (own === undefined || own === null) return response;
  const { buckets, bucketsShown } = own;
  const common = { buckets, bucketsShown };
  const nodes = response.nodes.map((report) =>
    report.status === null ? report : { ...report, status: { ...report.status, ...common } },
  );
  return { ...response, nodes };
}
