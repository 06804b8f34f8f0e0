import { KvError } from "../../../core/errors.ts";
import { parseNodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { Layout } from "../../../core/layout/layout.ts";
import type { ConfigChange } from "../../../core/layout/config-change.ts";
import { NO_PLAN } from "../../../core/layout/plan.ts";
import { parseMember, type Member } from "../../../core/layout/member.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import type { Parameters } from "../request/parameters.ts";
import { asRequestError } from "../request/plan-request.ts";
import { changeConfig, parseConfigRequest, readJson } from "./config-request.ts";
import type { Exchange } from "../exchange.ts";
import { memberFacts } from "../response/cluster-json.ts";
import { respondJson } from "./node-routes.ts";
import type { RouteModules } from "./route.ts";

// Lists, adds and removes members. Each change is a rebalance of one member; `plan-route.ts` combines several.

const MEMBER_PATH_PREFIX = "/v1/members/";
const INVALID = "request-invalid";
const FIELDS: ReadonlySet<string> = new Set(["address", "zone", "weight"]);

/** `GET /v1/members` */
export async function handleMembers(
  exchange: Exchange,
  { operations, view }: RouteModules,
): Promise<void> {
  const { timeoutMs } = parseConfigRequest(exchange);
  // Wait for the newest configuration, if this node is behind. "not-applied" is the outcome if that fails.
  await operations.caughtUp("not-applied", timeoutMs);
  respondJson(exchange, membersJson(view.clusterConfig));
}

/** `PUT | DELETE /v1/members/{id}`: responds once the rebalance has started; it continues in the background. */
export async function handleMember(exchange: Exchange, modules: RouteModules): Promise<void> {
  const isRemoval = exchange.request.method === "DELETE";
  const parameters = parseConfigRequest(exchange, isRemoval ? "removal" : "config");
  const { path, timeoutMs } = parameters;
  rejectConditionalHeaders(exchange.request, "write");
  const id = path.slice(MEMBER_PATH_PREFIX.length);
  const requested: ConfigChange = isRemoval
    ? removalOf(id, parameters)
    : { kind: "add-member", member: memberOf(id, await readJson(exchange, INVALID)) };
  const changed = await changeConfig(exchange, modules, { requested, timeoutMs });
  respondJson(exchange, membersJson(changed));
}

function removalOf(
  idText: string,
  { acceptDataLoss, dead }: Pick<Parameters, "acceptDataLoss" | "dead">,
): ConfigChange {
  const id = asRequestError(() => parseNodeId(idText));
  if (dead) return { ...NO_PLAN, dead: [id], acceptsLoss: acceptDataLoss };
  if (!acceptDataLoss) return { kind: "remove-member", id };
  throw new KvError(INVALID, "acceptDataLoss requires dead=true");
}

/** Unknown fields are refused, so that a misspelt `zone` does not count as no zone. */
function memberOf(id: string, body: unknown): Member {
  const fields = typeof body === "object" && body !== null ? body : {};
  const isKnown = Object.keys(fields).every((name) => FIELDS.has(name));
  const member = isKnown ? asRequestError(() => parseMember({ ...fields, id })) : undefined;
  if (member !== undefined) return member;
  throw new KvError(
    INVALID,
    'the body must be {"address": "HOST:PORT", "zone": "NAME" or null, "weight": 1 to 100}',
  );
}

function membersJson({ layout, version }: ClusterConfig): unknown {
  const { epoch, members, transfer } = layout;
  return {
    documentVersion: version,
    epoch: epoch.number,
    members: members.map((member) => ({ ...memberFacts(member), state: stateOf(member, layout) })),
    transfer: transfer === undefined ? null : { stage: transfer.stage },
  };
}

/** During a rebalance (`transfer`), the full members are those from before it, and `to` lists those after it. */
function stateOf({ id }: Member, layout: Layout): "member" | "joining" | "leaving" {
  if (!layout.isFullMember(id)) return "joining";
  const stays = layout.transfer?.to.some((member) => member.id === id) ?? true;
  return stays ? "member" : "leaving";
}
