import { mayUse } from "../../../../core/access/users.ts";
import { clusterUsage } from "../../../../core/usage/cluster-usage.ts";
import type { Exchange } from "../exchange.ts";
import { parseConfigRequest } from "./config-request.ts";
import { respondJson } from "./node-routes.ts";
import type { NodeRouteModules } from "./node-routes.ts";

/** `GET /v1/usage`: the estimated size of the buckets that the user may access. It needs no quorum. */
export async function showUsage(exchange: Exchange, { view }: NodeRouteModules): Promise<void> {
  const { timeoutMs } = parseConfigRequest(exchange);
  exchange.respondOverBudget();
  const responses = await view.usage(timeoutMs);
  const names = [...view.clusterConfig.buckets.keys()].filter((name) =>
    mayUse(exchange.access.user, name),
  );
  respondJson(exchange, clusterUsage(names.toSorted(), responses));
}
