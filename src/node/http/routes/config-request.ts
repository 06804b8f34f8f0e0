import { utf8Text } from "../../../core/encoding/bytes.ts";
import { KvError, type ErrorCode } from "../../../core/errors.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { changeJson, type ConfigChange } from "../../../core/layout/config-change.ts";
import type { PlanChange } from "../../../core/layout/plan.ts";
import { traceFields } from "../../../core/trace-context.ts";
import { readBody } from "../request-body.ts";
import { checkDigests } from "../request/digests.ts";
import type { Exchange } from "../exchange.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseQuery, type Parameters } from "../request/parameters.ts";
import { splitTarget } from "../request/target.ts";
import type { RouteModules } from "./route.ts";

// What the routes that read or change the cluster configuration share: buckets, members, plans and upgrades.

const BODY_BYTES_MAX = 16 * 1024;

export async function changeConfig(
  exchange: Exchange,
  modules: RouteModules,
  {
    requested,
    timeoutMs,
  }: { readonly requested: ConfigChange; readonly timeoutMs: number | undefined },
): Promise<ClusterConfig> {
  const { change, operations, view } = modules;
  if (requested.kind === "plan") rejectLiveAsDead(requested, view);
  const { sentAfter, access } = exchange;
  // A request that waited in a paused node may have been meant for an earlier bucket of the same name.
  if (requested.kind === "put" || requested.kind === "remove")
    await operations.checkNotDelayed({ bucket: requested.name, sentAfter, arrival: exchange });
  access.recheck();
  const clusterConfig = await change(requested, timeoutMs);
  // The hashes of tokens are never logged.
  const logged = requested.kind === "users" ? { kind: "users" } : changeJson(requested);
  logConfigChange(exchange, modules, { change: logged, configVersion: clusterConfig.version });
  return clusterConfig;
}

export function logConfigChange(
  { access, requestId, span, traceparent }: Exchange,
  { telemetry }: RouteModules,
  made: { readonly change: unknown; readonly configVersion: number },
): void {
  const traced = { requestId, traceparent, ...traceFields(span, traceparent) };
  const auditLine = { audit: "config-changed", user: access.user.name, ...traced, ...made };
  telemetry.log.info(auditLine, "a user changed the cluster configuration");
}

/**
 * Rejects declaring a connected member dead. Either the id is wrong, or the member can be decommissioned without
 * risking data.
 * @throws KvError `members-refused`
 */
export function rejectLiveAsDead(
  { dead }: Pick<PlanChange, "dead">,
  view: RouteModules["view"],
): void {
  const { layout } = view.clusterConfig;
  const alive = dead.filter((node) => {
    const isNewlyDead = layout.members.some(({ id }) => id === node) && !layout.isDead(node);
    return isNewlyDead && (node === view.id || view.member(node).state.kind === "connected");
  });
  if (alive.length === 0) return;
  const who = alive.length === 1 ? `${alive.join()} is` : `${alive.join(", ")} are`;
  const advice = "stop a member permanently before declaring it dead, or decommission it normally";
  throw new KvError("members-refused", `${who} running and connected: ${advice}`);
}

/**
 * Parses the query and checks the role: any user may read members and permitted buckets, but only operators may change
 * them.
 * @param kind `removal` also accepts `dead` and `acceptDataLoss`; `config` accepts only `timeout`
 * @throws KvError `forbidden`, `parameter-invalid`, `header-invalid`
 */
export function parseConfigRequest(
  { request, access }: Exchange,
  kind: "config" | "removal" = "config",
): Pick<Parameters, "acceptDataLoss" | "dead" | "timeoutMs"> & { readonly path: string } {
  const { method } = request;
  if (method === "PUT" || method === "DELETE") access.authorize({ role: "operator" });
  const { path, query } = splitTarget(request.url ?? "");
  const { acceptDataLoss, dead, timeoutMs } = parseQuery(query, kind);
  checkKvHeaders(request);
  return { acceptDataLoss, dead, path, timeoutMs };
}

/** Parses the body; an empty one counts as an empty object. @throws KvError of the given code when it is not JSON */
export async function readJson(
  exchange: Exchange,
  code: ErrorCode,
  bytesMax: number = BODY_BYTES_MAX,
): Promise<unknown> {
  const body = await readBody(exchange, { bytesMax });
  checkDigests(exchange.request, body);
  const text = utf8Text(body);
  if (text === "") return {};
  try {
    return JSON.parse(text ?? "");
  } catch {
    throw new KvError(code, "the body is not JSON");
  }
}
