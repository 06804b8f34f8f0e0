import { ANYBODY } from "../../../core/access/users.ts";
import { utf8 } from "../../../core/encoding/bytes.ts";
import { bucketsJson, statusVisibleTo } from "../response/cluster-json.ts";
import { codingFor, compressed } from "../response/content-coding.ts";
import { peerReport, nodeReport } from "../response/node-report.ts";
import type { Exchange } from "../exchange.ts";
import { checkNoParameters } from "./node-routes.ts";
import type { RouteModules } from "./route.ts";

/** `GET /v1/nodes`: every node's status report. It needs no quorum, and a dead node delays it by at most a second. */
export async function showNodes(
  exchange: Exchange,
  { dev, process, traffic, view }: RouteModules,
): Promise<void> {
  checkNoParameters(exchange);
  exchange.exemptFromBudget();
  const reports = await view.reports();
  const caller = exchange.access.user;
  const own = nodeReport(view, traffic.recent, process());
  // Only this node lists the buckets: the other lists would be identical, and there may be thousands.
  const status = { ...own.status, ...bucketsJson(view.clusterConfig, caller) };
  const ids = view.clusterConfig.layout.members.map(({ id }) => id);
  const nodes = [{ ...own, status }, ...reports.map(peerReport)]
    .map((report) => ({
      ...report,
      status: report.status && statusVisibleTo(caller, report.status),
    }))
    .toSorted((a, b) => placeOf(a.node, ids) - placeOf(b.node, ids));
  const { name, role, grants, requestsPerSecond } = caller;
  const user = caller === ANYBODY ? undefined : { name, role, grants, requestsPerSecond };
  const ofDev = { dev: dev.all ?? null, devNetwork: dev.all && dev.network };
  const text = utf8(`${JSON.stringify({ node: view.id, user, nodes, ...ofDev })}\n`);
  const headers = ["Content-Type", "application/json", "Cache-Control", "no-store"];
  // Open consoles poll this route, and the response compresses well.
  const coding = codingFor(exchange.request);
  if (coding === undefined) return exchange.respond(200, headers, text);
  headers.push("Content-Encoding", coding);
  exchange.respond(200, headers, await compressed(text, coding));
}

/** Sorts coordinator-only nodes after the members. */
function placeOf(node: string, members: readonly string[]): number {
  const place = members.indexOf(node);
  return place < 0 ? members.length : place;
}
