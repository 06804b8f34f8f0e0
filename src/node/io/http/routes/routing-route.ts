import { bucketNotFound } from "../../../../core/buckets/bucket.ts";
import { parseBucketName } from "../../../../core/ids.ts";
import type { NodeRoutes } from "../../../../core/node-routes.ts";
import type { Exchange } from "../exchange.ts";
import { looksProxied } from "../request/origin-guard.ts";
import { splitTarget } from "../request/target.ts";
import { checkPlain, respondJson, type NodeRouteModules } from "./node-routes.ts";

const PATH = "/v1/routing/";

/** `GET /v1/routing/{bucket}`: the partitions for which this node is the best coordinator. It needs no quorum. */
export function showRouting(exchange: Exchange, { view }: NodeRouteModules): void {
  checkPlain(exchange);
  const { request } = exchange;
  const name = parseBucketName(splitTarget(request.url ?? "").path.slice(PATH.length));
  exchange.access.authorize({ role: "reader", bucket: name });
  const { buckets, finalisation, layout } = view.clusterConfig;
  const bucket = buckets.get(name);
  if (bucket === undefined) throw bucketNotFound(name);
  const ranks = Array.from({ length: layout.partitionCount }, (_, partition) =>
    layout.replicaSet(partition, bucket).list.findIndex((id) => id === view.id),
  );
  const reads = ranks.flatMap((rank, partition) => (rank < 0 ? [] : [partition]));
  respondJson(exchange, {
    node: view.id,
    cluster: finalisation?.identity ?? view.clusterId,
    direct: view.role === "member" && !looksProxied(request),
    members: layout.members.map(({ id }) => id),
    partitionSegments: bucket.partitionSegments ?? 0,
    reads,
    // The first replica is the proposer. Any replica can sequence a `siblings` write, but each adds to the key's context.
    writes: bucket.mode === "lww" ? reads : reads.filter((partition) => ranks[partition] === 0),
  } satisfies NodeRoutes);
}
