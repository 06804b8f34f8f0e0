import { ERROR_DOCS } from "../../../core/error-docs.ts";
import { ERRORS, isErrorCode, KvError } from "../../../core/errors.ts";
import { metricsVisibleTo } from "../../io/usage-metrics.ts";
import { bucketsJson, clusterJson, statusVisibleTo } from "../response/cluster-json.ts";
import { notReadyReason } from "../response/node-report.ts";
import type { Exchange } from "../exchange.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import { splitTarget } from "../request/target.ts";
import { bucketNotFound } from "../../../core/buckets/bucket.ts";
import { parseBucketName } from "../../../core/ids.ts";
import type { NodeRoutes } from "../../../core/node-routes.ts";
import { looksProxied } from "../access/origin-guard.ts";
import type { RouteModules } from "./route.ts";

// The routes that a node answers from its own state, without other nodes: health probes, metrics, its view of the
// cluster, error descriptions and routing hints.

const ERRORS_PATH = "/v1/errors/";

/** The liveness probe: the process is running and its event loop responds. */
export function livez(exchange: Exchange, { view }: RouteModules): void {
  checkNoParameters(exchange);
  respondJson(exchange, { state: "live" }, probeHeaders(view));
}

/** Lets a client whose calls hang tell an isolated node from a slow one. */
function probeHeaders({ arePeersSilent }: RouteModules["view"]): readonly string[] {
  return arePeersSilent ? ["Quorate-Peers", "silent"] : [];
}

export function respondJson(
  exchange: Exchange,
  body: unknown,
  headers: readonly string[] = [],
): void {
  exchange.respond(
    200,
    ["Content-Type", "application/json", "Cache-Control", "no-store", ...headers],
    `${JSON.stringify(body, undefined, 2)}\n`,
  );
}

export function readyz(exchange: Exchange, { view }: RouteModules): void {
  checkNoParameters(exchange);
  const rejection = notReadyReason(view);
  if (rejection !== undefined) throw rejection;
  respondJson(exchange, { state: view.state }, probeHeaders(view));
}

export async function metrics(exchange: Exchange, { telemetry }: RouteModules): Promise<void> {
  checkNoParameters(exchange);
  // Monitoring must work even when the memory budget for responses is exhausted.
  exchange.exemptFromBudget();
  const { body, contentType } = await telemetry.scrape();
  exchange.respond(
    200,
    ["Content-Type", contentType],
    metricsVisibleTo(exchange.access.user, body),
  );
}

export function showCluster(exchange: Exchange, { view }: RouteModules): void {
  checkNoParameters(exchange);
  exchange.exemptFromBudget();
  respondJson(exchange, {
    ...statusVisibleTo(exchange.access.user, clusterJson(view)),
    ...bucketsJson(view.clusterConfig, exchange.access.user),
  });
}

/** `GET /v1/errors/{code}`: explains an error code. The `type` of every problem document links here. */
export function showError(exchange: Exchange): void {
  checkNoParameters(exchange);
  const { path } = splitTarget(exchange.request.url ?? "");
  const code = path.slice(ERRORS_PATH.length);
  if (!isErrorCode(code)) {
    throw new KvError("route-not-found", `'${code.slice(0, 80)}' is not an error code`);
  }
  const { status = null, outcome, retry } = ERRORS[code];
  const { title, doc } = ERROR_DOCS[code];
  respondJson(exchange, { code, title, status, outcome, retry, doc });
}

/** Rejects all query parameters and unknown KV headers, for routes that take no parameters. */
export function checkNoParameters({ request }: Exchange): void {
  parseQuery(splitTarget(request.url ?? "").query, "plain");
  checkKvHeaders(request);
}

const ROUTING_PATH = "/v1/routing/";

/** `GET /v1/routing/{bucket}`: the partitions for which this node is the best coordinator. It needs no quorum. */
export function showRouting(exchange: Exchange, { view }: RouteModules): void {
  checkNoParameters(exchange);
  const { request } = exchange;
  const name = parseBucketName(splitTarget(request.url ?? "").path.slice(ROUTING_PATH.length));
  exchange.access.authorize({ role: "reader", bucket: name, isAnyKey: true });
  const { buckets, finalisation, layout } = view.clusterConfig;
  const bucket = buckets.get(name);
  if (bucket === undefined) throw bucketNotFound(name);
  // This node's position in each partition's preference list; -1 if it is not a replica.
  const ranks = Array.from({ length: layout.partitionCount }, (_, partition) =>
    layout.replicaSet(partition, bucket).list.findIndex((id) => id === view.id),
  );
  const reads = ranks.flatMap((rank, partition) => (rank < 0 ? [] : [partition]));
  respondJson(exchange, {
    node: view.id,
    // Clients only compare this between nodes, to be sure that they belong to one cluster.
    cluster: finalisation?.identity ?? view.clusterId,
    // Whether the client reached a member itself, and not through a proxy or a coordinator-only node.
    direct: view.role === "member" && !looksProxied(request),
    members: layout.members.map(({ id }) => id),
    // How many leading segments of a key decide its partition; 0 if the whole key does.
    partitionSegments: bucket.partitionSegments ?? 0,
    reads,
    // Any replica is as good as another for an `lww` write. In a `strong` bucket, the first replica is the Paxos
    // proposer. Any replica can sequence a `siblings` write, but each one that does enlarges the key's causal context.
    writes: bucket.mode === "lww" ? reads : reads.filter((partition) => ranks[partition] === 0),
  } satisfies NodeRoutes);
}
