// What an endpoint says about its cluster, and how to read that.
import type { KvError } from "../../core/errors.ts";
import { problemOf, refusalOf, type HttpResponse } from "../responses/response.ts";
import { membershipIn, type Membership } from "../responses/routing.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { probe } from "./exchange.ts";

/** It has neither `status` nor `error` if the endpoint did not respond. */
export interface Report {
  readonly endpoint: Endpoint;
  readonly status?: Membership;
  readonly error?: KvError;
  /** The error is a node's own, and not a proxy's. */
  readonly isFromNode?: boolean;
  readonly isTemporary?: boolean;
}

/** Never rejects. `/v1/cluster` needs no bucket, and every user may read it. */
export async function queryCluster(endpoint: Endpoint, { headers }: EndpointSet): Promise<Report> {
  const response = await probe(endpoint.priorityPool, "/v1/cluster", headers);
  if (response === undefined) return { endpoint };
  const status = membershipIn(response);
  return status === undefined ? refusedReport(endpoint, response) : { endpoint, status };
}

export function refusedReport(endpoint: Endpoint, response: HttpResponse): Report {
  const { error, retry } = refusalOf(response);
  const isOfProxy = error.code === "route-not-found" || error.code.startsWith("gateway-");
  const isFromNode = problemOf(response) !== undefined && !isOfProxy;
  return { endpoint, error, isFromNode, isTemporary: retry !== "no" };
}

/**
 * The cluster's identity, or its name until it has one, as in the header `Quorate-Cluster`. Two clusters may have the
 * same name and node ids, but not the same identity.
 */
export function clusterOf({ identity, clusterId }: Membership): string {
  return identity ?? clusterId;
}

/** Behind a proxy that drops the header, a node responds whichever cluster a request names. */
export function isOfOtherCluster({ status, error }: Report, cluster: string | undefined): boolean {
  if (cluster === undefined) return false;
  return status ? clusterOf(status) !== cluster : error?.data.reason === "other-cluster";
}

/** Whether the report shows that the cluster still has a running node. */
export function isSignOfLife(report: Report, cluster: string): boolean {
  const { status } = report;
  if (status === undefined) return report.isFromNode === true && !isOfOtherCluster(report, cluster);
  return !status.hasLeft && [status.identity, status.clusterId].includes(cluster);
}

/** The cluster with the most votes. Of several, the larger wins, then the current one, then that of the earlier vote. */
export function winnerOf(votes: readonly Membership[], current?: string): Membership | undefined {
  const isCurrent = (vote: Membership): number => Number(clusterOf(vote) === current);
  return votes.toSorted(
    (a, b) =>
      votesFor(b, votes) - votesFor(a, votes) ||
      b.members.length - a.members.length ||
      isCurrent(b) - isCurrent(a),
  )[0];
}

export function votesFor(cluster: Membership, votes: readonly Membership[]): number {
  return votes.filter((vote) => agree(vote, cluster)).length;
}

export function agree(a: Membership, b: Membership): boolean {
  return clusterOf(a) === clusterOf(b);
}
