import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import { DEV_ACTIONS } from "../../../ports/dev-nodes.ts";
import type { Exchange } from "../exchange.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import { splitTarget } from "../request/target.ts";
import { readJson } from "./config-request.ts";
import type { RouteModules } from "./route.ts";

const PATH = "/v1/dev/";
const KILL_WORKER = "kill-worker";
const ACTIONS = [...DEV_ACTIONS, KILL_WORKER] as const;
/** The worker may be the one that passes the response on to the client. */
const KILL_DELAY_MS = 200;

/**
 * `POST /v1/dev/{node}`: kills, pauses, resumes or starts a node that `kv dev` runs. It can also kill one of this
 * node's workers, the child processes that serve client requests.
 */
export async function handleDev(
  exchange: Exchange,
  { dev, view, workers }: RouteModules,
): Promise<void> {
  const action = actionOf(await readDevRequest(exchange));
  const id = splitTarget(exchange.request.url ?? "").path.slice(PATH.length);
  const known = dev.all?.map(({ node }) => node) ?? [];
  if (!known.includes(id)) {
    const detail = `kv dev runs ${known.join(", ")}, but not '${id.slice(0, 80)}'`;
    throw new KvError("route-not-found", detail);
  }
  if (action === KILL_WORKER) {
    if (view.role === "member" && id !== view.id) {
      throw new KvError(
        "request-invalid",
        `only ${id} itself can kill its workers: send the request there`,
      );
    }
    if (workers !== undefined)
      exchange.response.onceSent(() => setTimeout(() => workers.killOne(), KILL_DELAY_MS));
  } else {
    // An action that would kill or pause this node is deferred until the response has been sent.
    const runDeferred = await dev.act(id, action);
    exchange.response.onceSent(runDeferred);
  }
  exchange.respond(204, []);
}

/** Checks a request to a route of `kv dev`. @returns its body */
export async function readDevRequest(exchange: Exchange): Promise<unknown> {
  const { request, access } = exchange;
  access.authorize({ role: "operator" });
  parseQuery(splitTarget(request.url ?? "").query, "plain");
  checkKvHeaders(request);
  rejectConditionalHeaders(request, "write");
  return readJson(exchange, "request-invalid");
}

function actionOf(body: unknown): (typeof ACTIONS)[number] {
  const fields = fieldsOf(body);
  const action = ACTIONS.find((one) => one === fields?.get("action"));
  if (action !== undefined && fields?.size === 1) return action;
  const all = ACTIONS.map((one) => `"${one}"`).join(" or ");
  throw new KvError("request-invalid", `the body must be {"action": ${all}}`);
}
