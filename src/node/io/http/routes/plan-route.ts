import { fieldsOf } from "../../../../core/encoding/json-fields.ts";
import { KvError } from "../../../../core/errors.ts";
import type { ClusterConfig } from "../../../../core/layout/cluster-config.ts";
import { changedConfig } from "../../../../core/layout/config-change.ts";
import { ownershipOf } from "../../../../core/plans/ownership.ts";
import { requestedBy } from "../../../../core/plans/requested-changes.ts";
import { TRANSFER_LIMITS, transferLimitChange } from "../../../../core/limits/transfer-limit.ts";
import { checkConditionals } from "../request/conditions.ts";
import { parsePlanRequest } from "../request/plan-request.ts";
import type { Exchange } from "../exchange.ts";
import { changeConfig, checkDead, parseConfigRequest, readJson } from "./config-request.ts";
import { memberFacts } from "../response/cluster-json.ts";
import { respondJson } from "./node-routes.ts";
import type { RouteModules } from "./route.ts";

/**
 * `GET | POST | DELETE /v1/plan`: shows, starts or cancels a plan, which is one rebalance with any number of changes. A
 * POST responds once the rebalance has started; it continues in the background.
 */
export async function handlePlan(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { method } = exchange.request;
  // `parseConfigRequest` authorizes a DELETE.
  if (method !== "DELETE") exchange.access.authorize({ role: "operator" });
  const { timeoutMs } = parseConfigRequest(exchange);
  if (method === "DELETE" || method === "POST") checkConditionals(exchange.request, "write");
  if (method === "DELETE") {
    const requested = { kind: "take-back" } as const;
    return respondJson(
      exchange,
      planJson(await changeConfig(exchange, modules, { requested, timeoutMs })),
    );
  }
  if (method === "POST") {
    const { change: requested, isDry } = parsePlanRequest(
      await readJson(exchange, "request-invalid"),
    );
    if (!isDry) {
      return respondJson(
        exchange,
        planJson(await changeConfig(exchange, modules, { requested, timeoutMs })),
      );
    }
    // A dry run applies the plan to a copy of the configuration. `caughtUp` first waits for the newest one, if this
    // node is behind; "not-applied" is the outcome if that fails.
    await modules.operations.caughtUp("not-applied", timeoutMs);
    checkDead(requested, modules.view);
    return respondJson(exchange, planJson(changedConfig(modules.view.clusterConfig, requested)));
  }
  await modules.operations.caughtUp("not-applied", timeoutMs);
  respondJson(exchange, planJson(modules.view.clusterConfig));
}

/** `GET | PUT /v1/plan/limit`: the rate limit for rebalances and resyncs. */
export async function handleTransferLimit(
  exchange: Exchange,
  modules: RouteModules,
): Promise<void> {
  const { timeoutMs } = parseConfigRequest(exchange);
  const respond = ({ transferLimit }: ClusterConfig): void =>
    respondJson(exchange, { bytesPerSecond: transferLimit ?? null });
  if (exchange.request.method !== "PUT") {
    await modules.operations.caughtUp("not-applied", timeoutMs);
    return respond(modules.view.clusterConfig);
  }
  checkConditionals(exchange.request, "write");
  const fields = fieldsOf(await readJson(exchange, "request-invalid"));
  const requested =
    fields?.size === 1 ? transferLimitChange(fields.get("bytesPerSecond")) : undefined;
  if (requested === undefined) {
    const { min, max } = TRANSFER_LIMITS;
    const detail = `the body must have only the field bytesPerSecond: a whole number from ${min} to ${max}, or null`;
    throw new KvError("request-invalid", detail);
  }
  respond(await changeConfig(exchange, modules, { requested, timeoutMs }));
}

/** The rebalance in progress in this cluster configuration. */
function planJson(clusterConfig: ClusterConfig): unknown {
  const { layout, version } = clusterConfig;
  const wanted = requestedBy(clusterConfig);
  return {
    documentVersion: version,
    epoch: layout.epoch.number,
    plan:
      wanted === undefined
        ? null
        : {
            stage: layout.transfer?.stage,
            join: wanted.join.map(memberFacts),
            leave: wanted.leave,
            dead: wanted.dead,
            adjust: wanted.adjust.map(memberFacts),
            sizes: Object.fromEntries(wanted.sizes),
            from: layout.fullMembers.map(memberFacts),
            to: layout.transfer?.to.map(memberFacts),
            holdings: ownershipOf(clusterConfig),
          },
  };
}
