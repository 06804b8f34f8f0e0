import { GET_ONCE, type RequestOptions } from "../../client/calls/call-options.ts";
import type { ClusterStatus, KvClient } from "../../client/client.ts";
import { jsonObject } from "../../client/responses/response.ts";
import { hasCode } from "../../core/errors.ts";
import { isDiskFull } from "../../health/limits/disks.ts";
import { newestOf } from "../../health/progress.ts";
import type { EndpointReport } from "../../health/report.ts";
import type { ProcessView } from "../../ports/node-view.ts";

/** An entry of `GET /v1/nodes`. */
export type NodeReport = Omit<EndpointReport, "endpoint"> & {
  readonly node: string;
  readonly process?: ProcessView;
};

/** Only a member itself knows that it is read-only or resyncing, and it may not be among the endpoints. */
export async function peerReports(
  client: KvClient,
  endpoint: string,
  options: RequestOptions,
): Promise<readonly NodeReport[]> {
  try {
    const nodes = jsonObject(await client[GET_ONCE](endpoint, "/v1/nodes", options))?.get("nodes");
    return Array.isArray(nodes) ? (nodes as readonly NodeReport[]) : [];
  } catch (error) {
    // Older nodes lack the route.
    if (hasCode(error, "route-not-found")) return [];
    throw error;
  }
}

/**
 * The statuses of the reachable members that are not among the endpoints. Only a member itself knows of its full disk,
 * its resync and its progress in a rebalance. Empty if they cannot be fetched.
 */
export async function relayedStatuses(
  client: KvClient,
  reports: readonly EndpointReport[],
  options: RequestOptions,
): Promise<readonly ClusterStatus[]> {
  const statuses = reports.flatMap(({ status }) => status ?? []);
  const newest = newestOf(statuses);
  const endpoint = reports.find(({ status }) => status === newest)?.endpoint;
  if (newest === undefined || endpoint === undefined) return [];
  const isMissing = (id: string): boolean => !statuses.some(({ node }) => node === id);
  if (!newest.members.some(({ id, state }) => isMissing(id) && state !== "unreachable")) return [];
  const peers = await peerReports(client, endpoint, options).catch(() => []);
  options.signal?.throwIfAborted();
  return (
    peers
      .flatMap(({ status }) => status ?? [])
      .filter(({ node }) => isMissing(node) && newest.members.some(({ id }) => id === node))
      // A member with a full disk may be unable to store the newest configuration.
      .filter((status) => status.documentVersion === newest.documentVersion || isDiskFull(status))
      .map((status) => ({ ...status, buckets: newest.buckets }))
  );
}
