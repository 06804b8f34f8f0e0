import { assessHealth } from "../../../../health/assess.ts";
import type { EndpointReport, Health } from "../../../../health/report.ts";
import type { NodeReport, Nodes } from "../../node/nodes-response.ts";

/** Runs the health check of `kv status` on the reports that the serving node has collected. */
export function healthOf({ nodes }: Nodes): Health {
  return assessHealth(nodes.map(reportOf));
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
