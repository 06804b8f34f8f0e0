import { fieldsOf } from "../../../../core/encoding/json-fields.ts";
import { KvError } from "../../../../core/errors.ts";
import type { Exchange } from "../exchange.ts";
import { checkConditionals } from "../request/conditions.ts";
import { parseConfigRequest, readJson } from "./config-request.ts";
import { respondJson, type NodeRouteModules } from "./node-routes.ts";

/** `GET /v1/repair` shows which members are behind, and `POST` also starts a repair. Neither needs a quorum. */
export async function handleRepair(exchange: Exchange, { view }: NodeRouteModules): Promise<void> {
  const { access, request } = exchange;
  const action = request.method === "POST" ? "repair" : "show";
  if (action === "repair") access.authorize({ role: "operator" });
  const { timeoutMs } = parseConfigRequest(exchange);
  if (action === "repair") {
    checkConditionals(request, "write");
    if (fieldsOf(await readJson(exchange, "request-invalid"))?.size !== 0) {
      throw new KvError("request-invalid", "a repair covers all buckets, and takes no options");
    }
  }
  exchange.respondOverBudget();
  respondJson(exchange, await view.convergence(action, timeoutMs));
}
