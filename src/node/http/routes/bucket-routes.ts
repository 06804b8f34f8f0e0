import { parseProperties } from "../../../core/buckets/bucket-properties.ts";
import { bucketNotFound } from "../../../core/buckets/bucket.ts";
import { KvError } from "../../../core/errors.ts";
import { parseBucketName, type BucketName } from "../../../core/ids.ts";
import { checkRemovable } from "../../../core/layout/config-change.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { propertiesJson } from "../../../core/layout/config-json.ts";
import { checkNoGrants, mayReadAll, mayUse } from "../../../core/access/permissions.ts";
import type { User } from "../../../core/access/users.ts";
import { clusterUsage } from "../../../core/usage/cluster-usage.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { changeConfig, parseConfigRequest, readJson } from "./config-request.ts";
import type { Exchange } from "../exchange.ts";
import { respondJson } from "./node-routes.ts";
import type { RouteModules } from "./route.ts";

// Lists, creates, changes and removes buckets, which are entries in the cluster configuration, and reports their sizes.

const BUCKET_PATH_PREFIX = "/v1/buckets/";

/** `GET /v1/buckets` */
export async function handleBuckets(
  exchange: Exchange,
  { operations, view }: RouteModules,
): Promise<void> {
  const { timeoutMs } = parseConfigRequest(exchange);
  // Wait for the newest configuration, if this node is behind. "not-applied" is the outcome if that fails.
  await operations.caughtUp("not-applied", timeoutMs);
  respondJson(exchange, bucketListJson(view.clusterConfig, exchange.access.user));
}

/** `GET | PUT | DELETE /v1/buckets/{bucket}` */
export async function handleBucket(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { method } = exchange.request;
  const { path, timeoutMs } = parseConfigRequest(exchange);
  const name = parseBucketName(path.slice(BUCKET_PATH_PREFIX.length));
  if (method === "DELETE") {
    rejectConditionalHeaders(exchange.request, "write");
    checkGrants(name, modules);
    await changeConfig(exchange, modules, { requested: { kind: "remove", name }, timeoutMs });
    return exchange.respond(204, []);
  }
  if (method === "PUT") {
    const expect = expectedExistence(exchange);
    const properties = parseProperties(await readJson(exchange, "bucket-property-invalid"));
    const requested = { kind: "put", name, properties, expect } as const;
    const changed = await changeConfig(exchange, modules, { requested, timeoutMs });
    return respondJson(exchange, versionedBucketJson(changed, name));
  }
  exchange.access.authorize({ role: "reader", bucket: name, isAnyKey: true });
  await modules.operations.caughtUp("not-applied", timeoutMs);
  respondJson(exchange, versionedBucketJson(modules.view.clusterConfig, name));
}

/** The change checks the cluster's users too, but only after the removal has ended the bucket's transactions. */
function checkGrants(name: BucketName, { users, view }: RouteModules): void {
  if (users !== undefined && view.clusterConfig.buckets.has(name))
    checkNoGrants(name, users.all, `the users file of ${view.id}`);
  checkRemovable(view.clusterConfig, name);
}

/** `If-None-Match: *` creates, `If-Match: *` changes what exists; without them it may do either. */
function expectedExistence({ request }: Exchange): "any" | "absent" | "present" {
  const { "if-match": present, "if-none-match": absent } = request.headers;
  const all = [present, absent].filter((value) => value !== undefined);
  if (all.length > 1 || all.some((value) => value.trim() !== "*")) {
    throw new KvError(
      "header-invalid",
      "a request for a bucket takes only the conditions If-Match: * and If-None-Match: *",
    );
  }
  if (present !== undefined) return "present";
  return absent === undefined ? "any" : "absent";
}

function bucketListJson(clusterConfig: ClusterConfig, user: User): unknown {
  const { version, buckets, removed } = clusterConfig;
  const shown = (names: Iterable<BucketName>) =>
    [...names].filter((name) => mayUse(user, name)).toSorted();
  const names = shown(buckets.keys());
  const transitions = names.flatMap((name) => {
    const transition = buckets.get(name)?.transition;
    return transition === undefined ? [] : [[name, transition] as const];
  });
  return {
    documentVersion: version,
    buckets: names.map((name) => bucketJson(clusterConfig, name)),
    // Not in the buckets, whose fields are the properties that a client may store and send back.
    transitions: transitions.length === 0 ? undefined : Object.fromEntries(transitions),
    // The names of removed buckets, which stay reserved while a member may still store their data.
    removed: shown(removed),
  };
}

function versionedBucketJson(clusterConfig: ClusterConfig, name: BucketName): unknown {
  const transition = clusterConfig.buckets.get(name)?.transition;
  return { documentVersion: clusterConfig.version, ...bucketJson(clusterConfig, name), transition };
}

function bucketJson({ buckets }: ClusterConfig, name: BucketName): object {
  const properties = buckets.get(name);
  if (properties === undefined) throw bucketNotFound(name);
  const { isNDefault, quotaBytes } = properties;
  // An unset quota is omitted, not null.
  return {
    name,
    ...propertiesJson(properties),
    quotaBytes,
    ...(isNDefault === true && { isNDefault }),
  };
}

/**
 * `GET /v1/usage`: the estimated size of the buckets that the user may read in full. It needs no quorum. Like other
 * monitoring responses, it is sent even when the byte budget for clients is exhausted.
 */
export async function showUsage(exchange: Exchange, { view }: RouteModules): Promise<void> {
  const { timeoutMs } = parseConfigRequest(exchange);
  exchange.exemptFromBudget();
  const responses = await view.usage(timeoutMs);
  const names = [...view.clusterConfig.buckets.keys()].filter((name) =>
    mayReadAll(exchange.access.user, name),
  );
  respondJson(exchange, clusterUsage(names.toSorted(), responses));
}
