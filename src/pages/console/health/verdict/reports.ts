import type { ClusterUsage } from "../../../../core/usage/cluster-usage.ts";
import { assessHealth } from "../../../../health/assess.ts";
import type { EndpointReport, Health } from "../../../../health/report.ts";
import type { NodeReport, Nodes } from "../../node/nodes-response.ts";

/** Runs the health check of `kv status` on the reports that the serving node has collected. */
export function healthOf({ nodes }: Nodes, usage?: ClusterUsage): Health {
  return assessHealth(nodes.map(reportOf), [], usage);
}

function reportOf({ node, reason, state, status }: NodeReport): EndpointReport {
  return {
    endpoint: node,
    // The browser contacted only the serving node, so "unreachable" means unreachable from that node.
    state: state === "unreachable" ? "silent" : state,
    reason,
    status,
  };
}
