import { fieldsOf } from "../../../../core/encoding/json-fields.ts";
import { KvError } from "../../../../core/errors.ts";
import { DEV_ACTIONS, type DevAction, type DevNodes } from "../../../../ports/dev-nodes.ts";
import type { Exchange } from "../exchange.ts";
import { checkConditionals } from "../request/conditions.ts";
import { checkKvHeaders, parseQuery } from "../request/parameters.ts";
import { splitTarget } from "../request/target.ts";
import { readJson } from "./config-request.ts";

const PATH = "/v1/dev/";

export interface DevRouteModules {
  readonly dev: DevNodes;
}

/** `POST /v1/dev/{node}`: kills, pauses, resumes or starts a node that `kv dev` runs. */
export async function handleDev(exchange: Exchange, { dev }: DevRouteModules): Promise<void> {
  const { request, access } = exchange;
  access.authorize({ role: "operator" });
  const { path, query } = splitTarget(request.url ?? "");
  parseQuery(query, "plain");
  checkKvHeaders(request);
  checkConditionals(request, "write");
  const action = actionOf(await readJson(exchange, "request-invalid"));
  const id = path.slice(PATH.length);
  const known = dev.all?.map(({ node }) => node) ?? [];
  if (!known.includes(id)) {
    const detail = `kv dev runs ${known.join(", ")}, but not '${id.slice(0, 80)}'`;
    throw new KvError("route-not-found", detail);
  }
  const onResponded = await dev.act(id, action);
  exchange.onceSent(onResponded);
  exchange.respond(204, []);
}

function actionOf(body: unknown): DevAction {
  const fields = fieldsOf(body);
  const action = DEV_ACTIONS.find((one) => one === fields?.get("action"));
  if (action !== undefined && fields?.size === 1) return action;
  const all = DEV_ACTIONS.map((one) => `"${one}"`).join(" or ");
  throw new KvError("request-invalid", `the body must be {"action": ${all}}`);
}
