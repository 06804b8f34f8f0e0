import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { changedConfig } from "../../../core/layout/config-change.ts";
import { ownershipOf } from "../../../core/plans/ownership.ts";
import { planInProgress } from "../../../core/plans/requested-changes.ts";
import { TRANSFER_LIMITS, transferLimitChange } from "../../../core/limits/transfer-limit.ts";
import { isUnresponsive } from "../../../ports/node-view.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { parsePlanRequest } from "../request/plan-request.ts";
import type { Exchange } from "../exchange.ts";
import { changeConfig, rejectLiveAsDead, parseConfigRequest, readJson } from "./config-request.ts";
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
  const { operations, view } = modules;
  let shown: ClusterConfig;
  if (method === "DELETE") {
    rejectConditionalHeaders(exchange.request, "write");
    shown = await changeConfig(exchange, modules, { requested: { kind: "take-back" }, timeoutMs });
  } else if (method === "POST") {
    rejectConditionalHeaders(exchange.request, "write");
    const body = await readJson(exchange, "request-invalid");
    const { change: requested, isDryRun } = parsePlanRequest(body);
    if (isDryRun) {
      // Apply the plan to a copy of the newest configuration.
      await operations.caughtUp("not-applied", timeoutMs);
      rejectLiveAsDead(requested, view);
      const members = view.clusterConfig.layout.members.map(({ id }) => id);
      const unreachable = members.filter((id) => isUnresponsive(view.member(id).state));
      shown = changedConfig(view.clusterConfig, requested, unreachable);
    } else {
      shown = await changeConfig(exchange, modules, { requested, timeoutMs });
    }
  } else {
    // Wait for the newest configuration, if this node is behind. "not-applied" is the outcome if that fails.
    await operations.caughtUp("not-applied", timeoutMs);
    shown = view.clusterConfig;
  }
  respondJson(exchange, planJson(shown));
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
  rejectConditionalHeaders(exchange.request, "write");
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

function planJson(clusterConfig: ClusterConfig): unknown {
  const { layout, version } = clusterConfig;
  return {
    documentVersion: version,
    epoch: layout.epoch.number,
    plan: rebalanceJson(clusterConfig),
  };
}

/** The rebalance in progress; null if there is none. */
function rebalanceJson(clusterConfig: ClusterConfig): object | null {
  const { layout } = clusterConfig;
  const wanted = planInProgress(clusterConfig);
  if (wanted === undefined) return null;
  return {
    stage: layout.transfer?.stage,
    join: wanted.join.map(memberFacts),
    leave: wanted.leave,
    dead: wanted.dead,
    adjust: wanted.adjust.map(memberFacts),
    sizes: Object.fromEntries(wanted.sizes),
    from: layout.fullMembers.map(memberFacts),
    to: layout.transfer?.to.map(memberFacts),
    holdings: ownershipOf(clusterConfig),
  };
}
