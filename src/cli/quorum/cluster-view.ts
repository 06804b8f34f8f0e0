import type { RequestOptions } from "../../client/calls/call-options.ts";
import type { ClusterStatus, KvClient } from "../../client/client.ts";
import type { Layout } from "../../core/layout/layout.ts";
import { absentOf } from "../../health/effects.ts";
import { layoutOf } from "../../health/placement.ts";
import type { Absent } from "../../core/quorum/availability.ts";
import type { EndpointReport } from "../../health/report.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { examine } from "../status/examine.ts";
import { peerReports } from "../status/peer-reports.ts";

/** The cluster as one coordinator sees it. In a network partition, the other side sees a different one. */
export interface ClusterView {
  readonly endpoint: string;
  readonly status: ClusterStatus;
  readonly layout: Layout;
  readonly absent: Absent;
  /** The other endpoints that are ready members on the coordinator's side. */
  readonly otherEndpoints: readonly string[];
}

/** Takes the view of the endpoint that serves clients best: a ready one that reaches the most members. */
export async function viewCluster(
  client: KvClient,
  endpoints: readonly string[],
  options: RequestOptions,
): Promise<ClusterView> {
  const reports = await Promise.all(endpoints.map((one) => examine(client, one, options)));
  const [best, ...others] = reports
    .flatMap(({ endpoint, state, status }) =>
      status === null ? [] : [{ endpoint, status, isReady: state === "ready" }],
    )
    .toSorted(
      (a, b) =>
        Number(b.isReady) - Number(a.isReady) ||
        absentOf([a.status]).down.size - absentOf([b.status]).down.size,
    );
  if (best === undefined) throw noNode(reports);
  const { endpoint, status } = best;
  if (others.some((other) => other.status.clusterId !== status.clusterId)) {
    throw new CliError(EXIT.usage, "the endpoints belong to different clusters: see `kv status`");
  }
  const layout = layoutOf(status);
  if (layout === undefined) {
    throw new CliError(
      EXIT.usage,
      `this kv places keys differently from ${status.node}: use the kv of release ${status.version}`,
    );
  }
  const peers = await peerReports(client, endpoint, options);
  const statuses = [best, ...others, ...peers].flatMap((report) => report.status ?? []);
  const { full, unread } = absentOf(statuses);
  // A hung member is only a suspect at first, but it has just failed to send its report.
  const silent = peers.filter(({ state }) => state === "unreachable").map(({ node }) => node);
  const down = new Set([...absentOf([status]).down, ...silent]);
  const otherEndpoints = others
    .filter((other) => other.isReady && other.status.role !== "coordinator")
    .filter((other) => !down.has(other.status.node))
    .map((other) => other.endpoint);
  return { endpoint, status, layout, absent: { down, full, unread }, otherEndpoints };
}

function noNode(reports: readonly EndpointReport[]): CliError {
  const reasons = reports.map(({ endpoint, reason }) => `${endpoint}: ${reason}`).join("; ");
  if (reports.some(({ state }) => state === "refused"))
    return new CliError(EXIT.forbidden, reasons);
  return new CliError(
    EXIT.unreachable,
    `no node responded: ${reasons}`,
    "Pass the client port of a running node with -e. Proxies do not forward status requests.",
  );
}
