import {
  KEY_OPERATION_NAMES,
  KEY_OPERATIONS,
  type KeyOperation,
} from "../../../core/key-operations.ts";
import type { Exchange } from "../exchange.ts";
import { slotOf } from "../overload/key-contention.ts";
import { countRefused } from "../overload/refusals.ts";
import { parseKeyTarget, type KeyTarget } from "../request/target.ts";
import { getKey } from "./key-reads.ts";
import { putKey, deleteKey, touchKey, incrementKey, allowanceOf, kindOf } from "./key-writes.ts";
import type { RouteModules } from "./route.ts";

const OPERATION_BY_METHOD: ReadonlyMap<string | undefined, KeyOperation> = new Map(
  KEY_OPERATION_NAMES.map((name) => [KEY_OPERATIONS[name].method, name]),
);

/**
 * `/v1/kv/{bucket}/{key}` and `/v1/kv64/{bucket}/{base64url}`. Authorizes and rate-limits a request for one key. The
 * handler of its method then parses the rest, calls the coordinator and formats the result.
 */
export function handleKey(exchange: Exchange, modules: RouteModules): Promise<void> | void {
  const { method, url = "" } = exchange.request;
  const target = parseKeyTarget(url);
  const isWrite = method !== "GET" && method !== "HEAD";
  const { bucket, key } = target;
  exchange.access.authorize({ role: isWrite ? "writer" : "reader", bucket, key });
  const allowance = allowanceOf(exchange.request);
  exchange.access.charge(1, allowance);
  modules.diagnostics.hotKeys.count(bucket, key, isWrite ? "writes" : "reads");
  const kind = isWrite ? kindOf(allowance, 0) : "read";
  if (
    modules.shedder.isRefusing(kind, exchange, [slotOf(target)]) &&
    mayRefuseUnparsed(exchange, target)
  ) {
    countRefused(method === "DELETE" ? "delete" : isWrite ? "write" : "read", bucket, modules);
    return modules.shedder.refuse(kind, (error) => exchange.fail(error, modules.telemetry));
  }
  // HEAD is a get whose body is not sent.
  switch (OPERATION_BY_METHOD.get(method) ?? "get") {
    case "get":
      return getKey(exchange, target, modules);
    case "put":
      return putKey(exchange, target, modules);
    case "delete":
      return deleteKey(exchange, target, modules);
    case "touch":
      return touchKey(exchange, target, modules);
    case "increment":
      return incrementKey(exchange, target, modules);
  }
}

/** An unread body would cost the connection. Long polls have limits of their own, and `explain` is a diagnostic. */
function mayRefuseUnparsed({ progress }: Exchange, { query }: KeyTarget): boolean {
  return progress === "in-progress" && !/wait|explain/.test(query);
}
