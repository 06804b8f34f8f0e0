import {
  KEY_OPERATION_NAMES,
  KEY_OPERATIONS,
  type KeyOperation,
} from "../../../core/key-operations.ts";
import { readableKey, writableKey } from "../access/granted.ts";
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
const WRITES = { put: putKey, delete: deleteKey, touch: touchKey, increment: incrementKey };

/**
 * `/v1/kv/{bucket}/{key}` and `/v1/kv64/{bucket}/{base64url}`. Authorizes and rate-limits a request for one key. The
 * handler of its method then parses the rest, calls the coordinator and formats the result.
 */
export function handleKey(exchange: Exchange, modules: RouteModules): Promise<void> | void {
  const { access, request } = exchange;
  const target = parseKeyTarget(request.url ?? "");
  // HEAD is a get whose body is not sent.
  const operation = OPERATION_BY_METHOD.get(request.method) ?? "get";
  return operation === "get"
    ? run(getKey, exchange, readableKey(access, target), modules)
    : run(WRITES[operation], exchange, writableKey(access, target), modules);
}

function run<Target extends KeyTarget>(
  handle: (exchange: Exchange, target: Target, modules: RouteModules) => Promise<void>,
  exchange: Exchange,
  target: Target,
  modules: RouteModules,
): Promise<void> | void {
  const { method } = exchange.request;
  const isWrite = method !== "GET" && method !== "HEAD";
  const { bucket, key } = target;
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
  return handle(exchange, target, modules);
}

/** An unread body would cost the connection. Long polls have limits of their own, and `explain` is a diagnostic. */
function mayRefuseUnparsed({ progress }: Exchange, { query }: KeyTarget): boolean {
  return progress === "in-progress" && !/wait|explain/.test(query);
}
