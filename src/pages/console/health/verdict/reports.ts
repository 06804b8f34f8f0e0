import { assessHealth } from "../../../../health/assess.ts";
import type { EndpointReport, Health } from "../../../../health/report.ts";
import type { NodeReport, Nodes } from "../../node/nodes-response.ts";

/** What `kv status` would say, by what one node heard from all of them. */
export function healthOf({ nodes }: Nodes): Health {
  return assessHealth(nodes.map(reportOf));
}

function reportOf({ node, reason, state, status }: NodeReport): EndpointReport {
  return {
    endpoint: node,
    // The browser asked one node only, and that one answered.
    state: state === "unreachable" ? "silent" : state,
    reason,
    status,
  };
}
