import { fieldsOf } from "../../../../core/encoding/json-fields.ts";
import { KvError } from "../../../../core/errors.ts";
import type { Exchange } from "../exchange.ts";
import { checkConditionals } from "../request/conditions.ts";
import { parseConfigRequest, readJson } from "./config-request.ts";
import { respondJson, type NodeRouteModules } from "./node-routes.ts";

/** `GET /v1/repair` shows which members are behind, and `POST` also starts a repair. Neither needs a quorum. */
export async function handleRepair(exchange: Exchange, { view }: NodeRouteModules): Promise<void> {
  const { isStart, timeoutMs } = await parseRequest(exchange, "repair");
  respondJson(exchange, await view.convergence(isStart ? "repair" : "show", timeoutMs));
}

/** `GET /v1/compaction` shows its progress, and `POST` also starts one. Neither needs a quorum. */
export async function handleCompaction(
  exchange: Exchange,
  { view }: NodeRouteModules,
): Promise<void> {
  // Its report names buckets.
  exchange.access.authorize({ role: "operator" });
  const { isStart, timeoutMs } = await parseRequest(exchange, "compaction");
  respondJson(exchange, await view.compaction(isStart ? "compact" : "show", timeoutMs));
}

/** `POST /v1/pause` pauses writes for a consistent backup, and `DELETE` ends the pause early. */
export async function handlePause(exchange: Exchange, { view }: NodeRouteModules): Promise<void> {
  const { isStart } = await parseRequest(exchange, "pause");
  if (!isStart) {
    checkConditionals(exchange.request, "write");
    await view.writePause.resume();
    return exchange.respond(204, []);
  }
  const { atMs, buckets } = await view.writePause.pause();
  // Each of two members may be that far from the majority.
  const clockErrorMs = 2 * view.clockOffsetMaxMs;
  respondJson(exchange, { at: new Date(atMs).toISOString(), clockErrorMs, buckets });
}

async function parseRequest(
  exchange: Exchange,
  job: string,
): Promise<{ readonly isStart: boolean; readonly timeoutMs: number | undefined }> {
  const { access, request } = exchange;
  const isStart = request.method === "POST";
  if (isStart) access.authorize({ role: "operator" });
  const { timeoutMs } = parseConfigRequest(exchange);
  if (isStart) {
    checkConditionals(request, "write");
    if (fieldsOf(await readJson(exchange, "request-invalid"))?.size !== 0) {
      throw new KvError("request-invalid", `a ${job} covers all buckets, and takes no options`);
    }
  }
  exchange.respondOverBudget();
  return { isStart, timeoutMs };
}
