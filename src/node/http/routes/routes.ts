import { handleHistory } from "../history/history-route.ts";
import { handleBatch } from "./batch-route.ts";
import { handleBucket, handleBuckets, showUsage } from "./bucket-routes.ts";
import { handleChanges } from "./changes-route.ts";
import { profileHandler, showActivity, showDebugState } from "./debug-routes.ts";
import { handleDevNetwork } from "./dev-network-route.ts";
import { handleDev } from "./dev-route.ts";
import { handleKey } from "./key-routes.ts";
import { handleList } from "./list-route.ts";
import { handleMember, handleMembers } from "./member-routes.ts";
import {
  handleMirror,
  handleReplication,
  showDifferences,
  showRecentKeys,
  handleMirrors,
} from "./mirror-routes.ts";
import { livez, metrics, readyz, showCluster, showError, showRouting } from "./node-routes.ts";
import { showNodes } from "./nodes-route.ts";
import type { RequestHead } from "../request/request-head.ts";
import { isListTarget, splitTarget } from "../request/target.ts";
import { handlePlan, handleTransferLimit } from "./plan-route.ts";
import {
  handleCompaction,
  handlePause,
  handlePausedReads,
  handleRepair,
  handleUpgrade,
  handleUsedKeys,
} from "./maintenance-routes.ts";
import { handleAtomicRead, handleTransaction } from "./transaction-routes.ts";
import { KEY_METHODS } from "../../../core/key-operations.ts";
import type { Route, RouteModules } from "./route.ts";
import { exportUsers, handleUsers } from "./user-routes.ts";

const READ = ["GET", "HEAD"] as const;
const ALL = ["GET", "HEAD", "PUT", "DELETE"] as const;

/** Keys cannot be empty, so the path of the empty key lists the bucket. */
const LIST: Route = {
  path: "/v1/kv/{bucket}/",
  methods: READ,
  handle: handleList,
  isForWorkers: true,
  awaitsConfig: () => true,
};

const KEY: Omit<Route, "path"> = {
  methods: KEY_METHODS,
  handle: handleKey,
  isForWorkers: true,
  // With `wait`, the member sees a change as it commits it. `explain` shows the member's view of the replicas.
  needsMember: (request) => !isChange(request) && /[?&](?:wait|explain)\b/.test(request.url ?? ""),
  awaitsConfig: (request) =>
    isChange(request) || !/[?&]explain(=true)?(&|$)/.test(request.url ?? ""),
};

/** For a route that does not wait for the cluster configuration. */
const AT_ONCE = { awaitsConfig: () => false };

/**
 * The one table of routes; docs/openapi.yaml describes these and no others.
 *
 * - `isForWorkers`: a worker process serves the route itself. It relays the others to the node's main process.
 * - `isOpen`: the route needs no client certificate and no user.
 */
export const ROUTES: readonly Route[] = [
  LIST,
  { path: "/v1/kv/{bucket}/{key}", ...KEY },
  // The same, with the key in base64url.
  { path: "/v1/kv64/{bucket}/{key}", ...KEY },
  { path: "/v1/changes/{bucket}", methods: READ, handle: handleChanges },
  { path: "/v1/history/{bucket}", methods: [...READ, "DELETE"], handle: handleHistory },
  { path: "/v1/routing/{bucket}", methods: ["GET"], handle: showRouting },
  { path: "/v1/buckets/{bucket}", methods: ALL, handle: handleBucket },
  { path: "/v1/buckets", methods: READ, handle: handleBuckets },
  { path: "/v1/members/{id}", methods: ["PUT", "DELETE"], handle: handleMember },
  { path: "/v1/members", methods: READ, handle: handleMembers },
  { path: "/v1/users", methods: [...READ, "PUT"], handle: handleUsers },
  { path: "/v1/users/export", methods: READ, handle: exportUsers },
  {
    path: "/v1/mirrors/{bucket}/replication",
    methods: ["GET", "POST"],
    handle: handleReplication,
    isForMirrors: true,
  },
  { path: "/v1/mirrors/{bucket}/differences", methods: ["GET"], handle: showDifferences },
  { path: "/v1/mirrors/{bucket}/recent", methods: ["GET"], handle: showRecentKeys },
  { path: "/v1/mirrors/{bucket}", methods: [...READ, "POST", "DELETE"], handle: handleMirror },
  { path: "/v1/mirrors", methods: [...READ, "POST"], handle: handleMirrors },
  { path: "/v1/plan", methods: ["GET", "HEAD", "POST", "DELETE"], handle: handlePlan },
  { path: "/v1/plan/limit", methods: [...READ, "PUT"], handle: handleTransferLimit },
  {
    path: "/v1/upgrade/{release}",
    methods: ["PUT"],
    handle: handleUpgrade,
    // A member refuses to finalise at once, unless it is connected to all others.
    awaitsConfig: (request, { role }) => isChange(request) && role !== "member",
  },
  {
    path: "/v1/dev-network",
    methods: ["POST"],
    handle: handleDevNetwork,
    isEnabled: isDev,
    ...AT_ONCE,
  },
  { path: "/v1/dev/{node}", methods: ["POST"], handle: handleDev, isEnabled: isDev, ...AT_ONCE },
  { path: "/v1/batch", methods: ["POST"], handle: handleBatch, isForWorkers: true },
  { path: "/v1/transaction", methods: ["POST"], handle: handleTransaction, isForWorkers: true },
  { path: "/v1/transaction/read", methods: ["POST"], handle: handleAtomicRead, isForWorkers: true },
  { path: "/v1/errors/{code}", methods: READ, handle: showError, isOpen: true },
  { path: "/v1/cluster", methods: READ, handle: showCluster },
  { path: "/v1/nodes", methods: READ, handle: showNodes },
  { path: "/v1/debug/cpu-profile", methods: ["GET"], handle: profileHandler("cpu") },
  { path: "/v1/debug/heap-profile", methods: ["GET"], handle: profileHandler("heap") },
  { path: "/v1/debug/activity", methods: ["GET"], handle: showActivity },
  { path: "/v1/debug/state", methods: ["GET"], handle: showDebugState },
  { path: "/v1/usage", methods: READ, handle: showUsage },
  { path: "/v1/repair", methods: ["GET", "HEAD", "POST"], handle: handleRepair, ...AT_ONCE },
  {
    path: "/v1/compaction",
    methods: ["GET", "HEAD", "POST"],
    handle: handleCompaction,
    ...AT_ONCE,
  },
  { path: "/v1/pause", methods: ["POST", "DELETE"], handle: handlePause },
  { path: "/v1/pause/keys", methods: ["POST"], handle: handleUsedKeys },
  { path: "/v1/pause/changes", methods: ["POST"], handle: handlePausedReads },
  { path: "/livez", methods: READ, handle: livez, isOpen: true },
  { path: "/readyz", methods: READ, handle: readyz, isOpen: true },
  { path: "/metrics", methods: READ, handle: metrics },
];

const BY_PATH = new Map(ROUTES.map((route) => [route.path, route]));
/**
 * The routes with a parameter, with the text before the first one (prefix) and after the last one (suffix). The first
 * match wins, so in `ROUTES` a path with a suffix must precede the same path without one. `LIST` has the same prefix as
 * the route for a key, so `routeOf` tells those two apart itself.
 */
const PREFIXES = ROUTES.filter((route) => route !== LIST && route.path.includes("{")).map(
  (route) => ({
    prefix: route.path.slice(0, route.path.indexOf("{")),
    suffix: route.path.slice(route.path.lastIndexOf("}") + 1),
    route,
  }),
);

/** The route of a request target. The route itself checks whether the rest of the target is well formed. */
export function routeOf(url: string): Route | undefined {
  // A plain loop: every request passes here.
  for (const { prefix, suffix, route } of PREFIXES) {
    if (!url.startsWith(prefix)) continue;
    if (suffix === "") return isListTarget(url) ? LIST : route;
    if (splitTarget(url).path.slice(prefix.length).endsWith(suffix)) return route;
  }
  const queryAt = url.indexOf("?");
  return BY_PATH.get(queryAt < 0 ? url : url.slice(0, queryAt));
}

export function isChange({ method }: RequestHead): boolean {
  return method !== "GET" && method !== "HEAD";
}

/** Whether the node is one of a local cluster that `kv dev` runs. */
function isDev({ dev }: RouteModules): boolean {
  return dev.all !== undefined;
}
